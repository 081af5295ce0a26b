//! `oxkeeper shell`: its command line. The shell itself is the crate `oxkeeper-shell`.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Args, Command};
use oxkeeper_cli_common::{OutputArgs, ServersArgs, context};
use oxkeeper_host::units::parse_timeout;
use oxkeeper_shell::{Settings, plain};

const AFTER_HELP: &str = "\
With a COMMAND, the shell runs it and exits. Without one, it is interactive in a terminal, and otherwise runs the \
commands from standard input, one per line. Run `oxkeeper shell help` to list the commands.

With -o json, `help` still prints text, and `export -b` still writes its binary format.

The options of zkCli.sh also work: -server, -timeout (in milliseconds), -r, -waitforconnection and -auth.

Exit codes (in a script, of the command that failed):
  0    The command succeeded
  1    It failed or succeeded only in part, or diff found differences
  2    The options of the shell are wrong
  127  The command is unknown
  130  It was interrupted
  141  The output pipe was closed

Examples:
  oxkeeper shell ls -R /
  oxkeeper shell -c zk-1:2181,zk-2:2181 create -p -s /jobs/job- 'some data'
  oxkeeper shell get -o json /jobs | jq .data
  oxkeeper shell watch /jobs
  oxkeeper shell --ca ca.crt -c zk-1:2281 get /jobs
  printf 'create /a 1\\nget /a\\n' | oxkeeper shell";

/// Read and change znodes, interactively or from a script
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ShellArgs {
    /// Session timeout; also the longest wait for a connection or a reply
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    /// Also connect to a read-only server, which has no quorum
    #[arg(long, short)]
    read_only: bool,
    /// Keep trying to connect until the timeout, even if every server refuses
    #[arg(long)]
    wait: bool,
    /// Stop a script at the first command that fails, and exit with its code. This is the default
    #[arg(long, short = 'e')]
    stop_on_error: bool,
    /// Go on with a script after a command other than `cd` and `connect` has failed, and exit with
    /// the code of the last failure
    #[arg(long, conflicts_with = "stop_on_error")]
    keep_going: bool,
    /// Consent to `deleteall /`, which otherwise asks, or fails without a terminal
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    output: OutputArgs,
    /// A shell command and its arguments, such as `get /app`
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    command: Vec<String>,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Runs the shell, and returns its exit code.
pub fn run(args: ShellArgs) -> ExitCode {
    let mut options = plain::Options::default();
    options.json = args.output.is_json();
    options.keep_going = args.keep_going;
    options.yes = args.yes;
    let settings = args.servers.chosen().and_then(|(name, servers)| {
        oxkeeper_cli_common::servers::parse(&servers.connect)?;
        let access = servers.access()?;
        Ok(Settings { name, access, ..Settings::new(servers.connect) })
    });
    let settings = match settings {
        Ok(settings) => Settings {
            timeout: args.timeout.max(Duration::from_millis(1)),
            read_only: args.read_only,
            wait: args.wait,
            book: context::lookup_for_shell,
            passwords_may_go_to: match args.servers.has_password_in_environment() {
                true => oxkeeper_cli_common::passwords::may_go_to,
                false => settings.passwords_may_go_to,
            },
            ..settings
        },
        Err(failure) => return plain::report(&failure, options, &args.command).into(),
    };
    plain::run_with(settings, options, &args.command).into()
}

/// Prepares the arguments after `oxkeeper shell` for clap. Translates the options of `zkCli.sh`,
/// and moves the shell's long options and `-c` from after the command to before it.
pub fn modernize(words: Vec<OsString>) -> Vec<OsString> {
    let known = ShellArgs::augment_args(Command::new("shell"));
    let takes_value = |word: &str| {
        let is_it = |arg: &&clap::Arg| match word.strip_prefix("--") {
            Some(long) => {
                arg.get_long() == Some(long)
                    || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&long))
            }
            None => word.chars().eq(['-'].into_iter().chain(arg.get_short())),
        };
        let option = known.get_arguments().filter(|arg| !arg.is_positional()).find(is_it);
        option.map(|arg| matches!(arg.get_action(), ArgAction::Set))
    };
    let (mut options, mut command) = (Vec::new(), Vec::new());
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next() {
        let text = &word.to_string_lossy().into_owned();
        let new = match text.as_str() {
            "-server" | "-connect" => "--connect",
            "-auth" => "--auth",
            "-waitforconnection" => "--wait",
            "-timeout" => "--timeout",
            "-c" if words.peek().is_some() && is_unknown_to(&command, text) => "--connect",
            text => text,
        };
        let name = new.split('=').next().unwrap_or_default();
        let is_command = !command.is_empty();
        if text == "--" || (!is_command && !text.starts_with('-')) {
            command.push(word);
            if text == "--" {
                command.extend(words.by_ref());
            }
        } else if !is_command || (new.starts_with("--") && takes_value(name).is_some()) {
            options.push(if new == text { word } else { new.into() });
            if takes_value(new) == Some(true) {
                let unit = if text == "-timeout" { "ms" } else { "" };
                options.extend(words.next().map(|mut value| {
                    value.push(unit);
                    value
                }));
            }
        } else {
            command.push(word);
        }
    }
    options.into_iter().chain(command).collect()
}

/// Returns whether `option` has no meaning of its own after `command`, as `-c` has after `create`.
fn is_unknown_to(command: &[OsString], option: &str) -> bool {
    let words = command.iter().map(|word| word.to_string_lossy().into_owned());
    oxkeeper_shell::ends_with_unknown_option(&words.chain([option.to_owned()]).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_understood_by_old_names_and_behind_the_command() {
        let check = |words: &str, expected: &str| {
            let words = words.split(' ').map(OsString::from).collect();
            assert_eq!(modernize(words).join(&OsString::from(" ")), expected);
        };
        check("-server a:1 -timeout 500 ls /", "--connect a:1 --timeout 500ms ls /");
        check("-r -c a:1 ls -s /", "-r -c a:1 ls -s /");
        check("get /a --connect a:1 -s", "--connect a:1 get /a -s");
        check("get /a -server a:1 --tls", "--connect a:1 --tls get /a");
        check("get /a -c a:1", "--connect a:1 get /a");
        check("get /a --connect=a:1", "--connect=a:1 get /a");
        for unchanged in ["create /a -c data", "find -d -c /a", "set /a -c"] {
            check(unchanged, unchanged);
        }
        check("config -c -o json", "config -c -o json");
        check("deleteall / --yes --json", "--yes --json deleteall /");
        check("set /a -- --tls", "set /a -- --tls");
        check("--ca=x get --nonsense /a", "--ca=x get --nonsense /a");
    }
}
