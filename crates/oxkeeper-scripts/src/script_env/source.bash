# Sources the environment files of a server, and reports the state that they leave.
#
# `shell.rs` defines the variables `_ox_*` before this text. The report goes to standard output, as
# records of a kind, a name and a value, each of which ends with NUL. No function sources the files,
# because `declare` in a file would then make a variable local.
exec {_ox_report}>&1
_ox_record() { printf '%s\0' "$@" >&"$_ox_report"; }
exit() {
    local status=${1-$?}
    ((BASH_SUBSHELL)) || _ox_record failure '' "${BASH_SOURCE[1]-} line ${BASH_LINENO[0]} ends the shell. Remove its \`exit\`, or use \`return\`"
    builtin exit "$status"
}
# Without quotes, the second flag of `NAME=-Da -Db` is an unknown command or an invalid name.
trap '[[ $? != 127 && $BASH_COMMAND != export\ * ]] || _ox_record command "${BASH_SOURCE-} line $LINENO" "$BASH_COMMAND"' ERR
{
    for _ox_file in "${_ox_debian_files[@]}" zookeeper-env.sh java.env; do
        case $_ox_file in
        zookeeper-env.sh)
            # A copy of Debian's directory still names the original, which --config did not mean.
            if [[ ${ZOOCFG-} == "$_ox_debian_config" ]]; then ZOOCFG=$_ox_config; fi
            ZOOCFGDIR=$_ox_dir
            _ox_file=$_ox_zookeeper_env
            ;;
        java.env)
            _ox_file=$_ox_java_env
            if [[ ${ZOOCFGDIR:-$_ox_dir} != "$_ox_dir" && ! $ZOOCFGDIR -ef $_ox_dir ]]; then
                _ox_dir=$ZOOCFGDIR _ox_file=$ZOOCFGDIR/java.env
                if [[ ! -e $_ox_file ]]; then
                    _ox_file=
                elif [[ $EUID == 0 && $_ox_inspects == true && ! (-O $_ox_file && -O $_ox_dir) ]]; then
                    _ox_record failure '' "$_ox_file belongs to another user, who must run this command"
                    builtin exit 2
                fi
            fi
            # Apache ZooKeeper's script shows java.env the full path of the configuration file.
            _ox_config=${ZOOCFG-}
            [[ $_ox_config == */* ]] || ZOOCFG=$_ox_dir/${_ox_config:-zoo.cfg}
            _ox_shown=$ZOOCFG
            ;;
        esac
        [[ $_ox_file ]] || continue
        _ox_record file '' "$_ox_file"
        . "$_ox_file"
        # Bash goes on after a syntax error or an unreadable file, which would drop flags.
        if [[ $? != 0 ]] && ! _ox_error=$("$BASH" -O extglob -n "$_ox_file" 2>&1); then
            _ox_record failure '' "${_ox_error%%$'\n'*}"
            builtin exit 2
        fi
    done
    # A trace of the report would show secrets.
    { set +aeuvx; } 2>/dev/null
} >&2

IFS=$'\n'
ZOOCFGDIR=$_ox_dir
if [[ $ZOOCFG == "$_ox_shown" ]]; then ZOOCFG=$_ox_config; fi
_ox_names=$(compgen -v) || builtin exit 2
for _ox_name in $_ox_names; do printf '%s\0' variable "$_ox_name" "${!_ox_name}"; done
for _ox_name in $(compgen -e); do printf '%s\0' export "$_ox_name" "${!_ox_name}"; done
# In POSIX mode, `ulimit` has other units.
set +o posix
for _ox_name in "${_ox_limits[@]}"; do
    printf '%s\0' limit "$_ox_name"
    ulimit -S "-$_ox_name"
    ulimit -H "-$_ox_name"
    printf '\0'
done
printf '%s\0' umask '' "$(umask)" directory '' "$(pwd -P)" end '' ''
exec >&2
