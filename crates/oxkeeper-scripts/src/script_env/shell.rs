//! Runs the environment files in Bash, as Apache ZooKeeper's `zkEnv.sh` does.
//!
//! Bash runs as a child, and `source.bash` reports the variables and limits that the files leave.
//! The server thus keeps the process id of the script.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Seek};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use oxkeeper_admin::text::quote_literal;
use oxkeeper_cli_common::errln;
use oxkeeper_common::bounded;
use rustix::fs::{MemfdFlags, Mode, memfd_create};
use rustix::process::{Resource, Rlimit, geteuid, getrlimit, setrlimit, umask};

use super::{DEBIAN_CONFIG, DEBIAN_DEFAULTS, Finding, JAVA_ENV, ScriptEnv, ZOOKEEPER_ENV};
use crate::flags::{self, search};
use crate::start::files::is_same_file;

/// The group without rights.
const NOGROUP: u32 = 65534;

/// The limits that reach the server: the option of `ulimit`, its resource, and its unit.
const LIMITS: [(&str, Resource, u64); 9] = [
    ("c", Resource::Core, 1024),
    ("d", Resource::Data, 1024),
    ("f", Resource::Fsize, 1024),
    ("l", Resource::Memlock, 1024),
    ("n", Resource::Nofile, 1),
    ("s", Resource::Stack, 1024),
    ("t", Resource::Cpu, 1),
    ("u", Resource::Nproc, 1),
    ("v", Resource::As, 1024),
];

/// The state that a program would have inherited from the shell, apart from limits and the umask.
#[derive(Clone, Debug, Default)]
pub struct ShellState {
    /// The exported variables.
    pub environment: BTreeMap<OsString, OsString>,
    /// The working directory, if a file has changed it.
    pub directory: Option<PathBuf>,
}

/// Why the files are run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// To act as the server's user. The files' `ulimit` and `umask` are applied to this process.
    Act,
    /// Only to learn the variables. Root runs the files of another user as that user.
    Inspect,
}

/// Runs the environment files of `conf_dir` in Bash, and returns what is wrong with them. They see
/// `arguments` as `$0`, `$1` and so on. Without Bash, this is [`super::read_files`].
pub fn run_files(
    conf_dir: &Path,
    arguments: &[String],
    purpose: Purpose,
    env: &mut ScriptEnv,
) -> Vec<Finding> {
    // A file may change the working directory before the next one is read.
    let dir = std::path::absolute(conf_dir).unwrap_or_else(|_| conf_dir.to_owned());
    let mut files = super::shell_files(&dir);
    let Some(bash) = find_bash().filter(|_| !files.is_empty()) else {
        return super::read_files(conf_dir, env);
    };
    let mut findings = Vec::from_iter(super::read_package_defaults(&dir, env));
    files.retain(|file| check_form(file).map_err(|finding| findings.push(finding)).is_ok());
    let mut command = Command::new(bash);
    command.args(["--norc", "-c", &script(&dir, &files, purpose)]).args(arguments);
    let outputs = prepare(&mut command, &files, purpose, env).and_then(|()| run(command));
    let result = outputs.and_then(|[report, printed]| {
        let (mut found, printed) =
            (apply(&report, purpose, env)?, String::from_utf8_lossy(&printed));
        if found.is_empty() {
            found.extend(printed.lines().find_map(|message| dropped_statement(message, env)));
        }
        // Bash's messages and traces quote the files, which may hold passwords.
        if purpose == Purpose::Act && found.is_empty() && !printed.is_empty() {
            errln!("{}", printed.trim_end());
        }
        Ok(found)
    });
    match result {
        Ok(found) => findings.extend(found),
        Err(error) => findings.push(Finding::error(format!(
            "Bash cannot run the environment files of {}: {error}",
            dir.display()
        ))),
    }
    findings.extend(super::unused_defaults(&dir, Path::new(DEBIAN_DEFAULTS), env));
    findings
}

fn find_bash() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(["/bin".into()]).filter(|dir| dir.is_absolute());
    dirs.map(|dir| dir.join("bash")).find(|bash| bash.is_file())
}

/// Refuses a file that cannot be read, or that Bash would misread without failing.
fn check_form(file: &Path) -> Result<(), Finding> {
    let bytes = super::read_bytes(file).map_err(|error| super::unreadable(file, &error))?;
    for (line, number) in bytes.split(|byte| *byte == b'\n').zip(1..) {
        let cause = match line {
            _ if line.contains(&0) => "a NUL character, as in UTF-16",
            [0xef, 0xbb, 0xbf, ..] => "a byte-order mark",
            _ if line.contains(&b'\r') => "a carriage return, as in Windows line endings",
            _ => continue,
        };
        return Err(Finding::error(format!(
            "{} line {number} has {cause}, which Bash misreads. Save the file as UTF-8 without a \
             byte-order mark and with LF line endings, for example with dos2unix",
            file.display()
        )));
    }
    Ok(())
}

/// Returns `source.bash` with the variables that it needs.
fn script(dir: &Path, files: &[PathBuf], purpose: Purpose) -> String {
    let quoted = |path: &Path| quote_literal(&path.to_string_lossy());
    let [mut debian, mut zookeeper_env, mut java_env] = [const { String::new() }; 3];
    for file in files {
        match file {
            _ if file.ends_with(ZOOKEEPER_ENV) => zookeeper_env = quoted(file),
            _ if file.ends_with(JAVA_ENV) => java_env = quoted(file),
            _ => debian += &format!(" {}", quoted(file)),
        }
    }
    format!(
        "_ox_dir={} _ox_debian_files=({debian}) _ox_debian_config={DEBIAN_CONFIG} \
         _ox_zookeeper_env={zookeeper_env} _ox_java_env={java_env} _ox_limits=({}) \
         _ox_inspects={} _ox_config=${{ZOOCFG-}} ZOOCFGDIR=$_ox_dir\n{}",
        quoted(dir),
        LIMITS.map(|(option, ..)| option).join(" "),
        purpose == Purpose::Inspect,
        include_str!("source.bash")
    )
}

/// Gives Bash its user and its variables.
fn prepare(
    command: &mut Command,
    files: &[PathBuf],
    purpose: Purpose,
    env: &ScriptEnv,
) -> io::Result<()> {
    let mut variables = env.values.clone();
    if purpose == Purpose::Inspect {
        command.stdin(Stdio::null());
        if geteuid().is_root()
            && let Some((user, group)) = other_owner(files)?
        {
            command.uid(user).gid(group).process_group(0);
            // Root's other variables may be secrets.
            variables.retain(|name, _| {
                name == "PATH" || name.starts_with("ZOO") || flags::is_variable(name)
            });
        }
    }
    command.env_clear();
    for (name, value) in variables {
        // A value that is not UTF-8 is inherited unchanged.
        let own = std::env::var_os(&name).filter(|own| own.to_string_lossy() == value);
        command.env(name, own.unwrap_or(value.into()));
    }
    Ok(())
}

/// Returns the user other than root who decides what `files` hold, as the owner of one of them, of
/// a link to it or of its directory. Also returns the group of that file, unless it is root's.
fn other_owner(files: &[PathBuf]) -> io::Result<Option<(u32, u32)>> {
    let mut found = Vec::new();
    for file in files {
        for path in [file, &fs::canonicalize(file)?] {
            found.push(fs::symlink_metadata(path)?);
            found.push(fs::metadata(path.parent().unwrap_or(path))?);
        }
    }
    found.retain(|it| it.uid() != 0);
    if found.iter().map(MetadataExt::uid).collect::<BTreeSet<_>>().len() > 1 {
        return Err(io::Error::other(
            "they and their directory belong to several users other than root. Run this command as \
             the user of the server",
        ));
    }
    Ok(found.first().map(|it| (it.uid(), if it.gid() == 0 { NOGROUP } else { it.gid() })))
}

/// Runs Bash, and returns the report of `source.bash` and all that the files have printed.
fn run(mut command: Command) -> io::Result<[Vec<u8>; 2]> {
    // A pipe would stay open as long as any background job that a file has started.
    let create = || memfd_create("environment", MemfdFlags::CLOEXEC).map(File::from);
    let (report, printed) = (create()?, create()?);
    // In another locale, Bash translates its messages.
    command.env("LC_ALL", "C").stdout(report.try_clone()?).stderr(printed.try_clone()?).status()?;
    let read =
        |mut file: File| file.rewind().and_then(|()| bounded::read_from(file, bounded::TEXT));
    Ok([read(report)?, read(printed)?])
}

/// Returns an error if `message` is one with which Bash drops a statement or a part of it, and goes
/// on. The error does not quote the message.
fn dropped_statement(message: &str, env: &ScriptEnv) -> Option<Finding> {
    let (file, rest) = message.split_once(": line ").filter(|(file, _)| file.contains('/'))?;
    let (line, text) = rest.split_once(": ").filter(|(line, _)| line.parse::<u32>().is_ok())?;
    // systemd needs no quotes, and may have passed the same flags on.
    let is_lost_flag = text.starts_with('-') && !search::is_set(text.split(": ").next()?, env);
    let cause = if is_lost_flag || text.ends_with("not a valid identifier") {
        "has a value with blanks outside quotes. Write NAME=\"value\""
    } else if text.ends_with("bad substitution") {
        "has a ${...} that is not a variable. Put it into single quotes"
    } else if ["syntax error", "unexpected EOF", "(error token"].iter().any(|it| text.contains(it))
    {
        "has a syntax error. Correct it"
    } else {
        return None;
    };
    Some(Finding::error(format!("{file} line {line} {cause}, because Bash drops its flags")))
}

/// Takes the variables of a report into `env`, and its limits into this process. Returns the errors
/// of files that Bash has run to their end.
fn apply(report: &[u8], purpose: Purpose, env: &mut ScriptEnv) -> io::Result<Vec<Finding>> {
    let fields: Vec<_> = report.split(|byte| *byte == 0).map(OsStr::from_bytes).collect();
    let (mut state, mut values) = (ShellState::default(), BTreeMap::new());
    let (mut findings, mut commands) = (Vec::new(), Vec::new());
    let mut failure = "it ended before the first file".to_owned();
    for &[kind, name, value] in fields.as_chunks().0 {
        let (key, text) = (name.to_string_lossy().into_owned(), value.to_string_lossy());
        match kind.as_bytes() {
            b"file" => {
                // The `java.env` of a changed `ZOOCFGDIR` has not been checked yet.
                findings.extend(check_form(Path::new(value)).err());
                failure = format!("{text} ends the shell. Check it for `exec` and for errors");
            }
            b"failure" => failure = text.into_owned(),
            b"command" => commands.push((key, text)),
            b"variable" => drop(values.insert(key, text.into_owned())),
            b"export" => {
                env.exported.insert(key);
                state.environment.insert(name.into(), value.into());
            }
            b"limit" | b"umask" if purpose == Purpose::Inspect => {}
            b"limit" => set_limit(&key, &text)?,
            b"umask" => {
                let mask = u32::from_str_radix(&text, 8).map_err(io::Error::other)?;
                umask(Mode::from_raw_mode(mask));
            }
            b"directory" => {
                state.directory = Some(PathBuf::from(value))
                    .filter(|it| it.is_dir() && !is_same_file(it, Path::new(".")));
            }
            b"end" => {
                (env.values, env.shell) = (values, Some(state));
                findings.extend(commands.iter().find_map(|(at, text)| lost_flags(at, text, env)));
                return Ok(findings);
            }
            _ => return Err(io::Error::other("a file has written into the list of variables")),
        }
    }
    Err(io::Error::other(failure))
}

/// Returns an error if the failed `command` at `place` names settings that `env` lacks.
fn lost_flags(place: &str, command: &str, env: &ScriptEnv) -> Option<Finding> {
    let names = flags::listed(search::missing(command, env));
    (!names.is_empty()).then(|| {
        Finding::error(format!(
            "{place} fails in Bash, which loses {names}. Write NAME=\"value\", with the whole value \
             in quotes and without blanks around the ="
        ))
    })
}

/// Applies the soft and the hard limit that `ulimit` has printed for `option`, if they are new.
fn set_limit(option: &str, lines: &str) -> io::Result<()> {
    let found = LIMITS.iter().find(|limit| limit.0 == option).zip(lines.trim().split_once('\n'));
    let Some((&(_, resource, unit), (soft, hard))) = found else { return Ok(()) };
    // `None` stands for "unlimited". Bash rounds a limit down to its unit.
    let limit = |text: &str, old: Option<u64>| match text.parse::<u64>().ok() {
        new if new == old.map(|old| old / unit) => old,
        new => new.map(|new| new.saturating_mul(unit)),
    };
    let old = getrlimit(resource);
    let new = Rlimit { current: limit(soft, old.current), maximum: limit(hard, old.maximum) };
    if new != old {
        setrlimit(resource, new)?;
    }
    Ok(())
}
