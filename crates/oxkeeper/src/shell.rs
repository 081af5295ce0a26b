//! `oxkeeper shell`: its command line. The shell itself is the crate `oxkeeper-shell`.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Args, Command, ValueEnum};
use oxkeeper_cli::{ServersArgs, context, time};
use oxkeeper_shell::{Settings, plain};

const AFTER_HELP: &str = "\
With a command it runs that and ends. Without one it reads commands: with history and completion in a terminal, one
after another from a pipe, where the exit code is that of the last one. `oxkeeper shell help` lists the commands.
The options of zkCli.sh (-server, -timeout ms, -r, -waitforconnection, -auth) are understood, too.

Exit codes: 0 done; 1 failed, or only partly done; 2 wrong options; 127 no such command; 130 interrupted; 141 nobody
reads the output any more.

Examples:
  oxkeeper shell ls -R /
  oxkeeper shell -c a:2181,b:2181 create -s /jobs/job- 'some data'
  oxkeeper shell get -o json /jobs | jq .data
  oxkeeper shell watch /jobs                 shows changes until Ctrl-C
  oxkeeper shell --ca ca.crt -c zk-0:2281 get /jobs
  printf 'create /a 1\\nget /a\\n' | oxkeeper shell";

/// Work with znodes, by the commands of zkCli.sh and more
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ShellArgs {
    /// Session timeout, and how long to look for a server
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = time::parse)]
    timeout: Duration,
    /// Accept a server without a quorum, for reads
    #[arg(long, short)]
    read_only: bool,
    /// Keep trying until the timeout, also if every server refuses
    #[arg(long)]
    wait: bool,
    /// How results are shown
    #[arg(long, short, value_enum, default_value = "text", value_name = "FORM")]
    output: Output,
    /// A command with its words
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    command: Vec<String>,
    #[command(flatten)]
    servers: ServersArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// For people
    Text,
    /// One object a line
    Json,
}

/// Runs the shell; the exit code is that of the last command.
pub fn run(args: ShellArgs) -> ExitCode {
    let settings = args.servers.chosen().and_then(|(name, servers)| {
        oxkeeper_cli::servers::parse(&servers.connect)?;
        let access = servers.access()?;
        Ok(Settings { name, access, ..Settings::new(servers.connect) })
    });
    let settings = match settings {
        Ok(settings) => Settings {
            timeout: args.timeout.max(Duration::from_millis(1)),
            read_only: args.read_only,
            wait: args.wait,
            book: context::lookup_for_shell,
            ..settings
        },
        Err(failure) => {
            eprintln!("{failure}");
            return failure.code.into();
        }
    };
    plain::run(settings, args.output == Output::Json, &args.command).into()
}

/// Words behind `oxkeeper shell` as it has them now: the options of zkCli.sh by their new names, and options that
/// stand behind the command, where they can mean nothing else, before it.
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
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let text = &word.to_string_lossy().into_owned();
        let new = match text.as_str() {
            "-server" | "-connect" => "--connect",
            "-auth" => "--auth",
            "-waitforconnection" => "--wait",
            "-timeout" => "--timeout",
            text => text,
        };
        let is_command = !command.is_empty();
        if text == "--" || (!is_command && !text.starts_with('-')) {
            command.push(word);
            if text == "--" {
                command.extend(words.by_ref());
            }
        } else if !is_command || (new.starts_with("--") && takes_value(new).is_some()) {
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
        check("config -c -o json", "config -c -o json");
        check("set /a -- --tls", "set /a -- --tls");
        check("--ca=x get --nonsense /a", "--ca=x get --nonsense /a");
    }
}
