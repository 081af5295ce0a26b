//! The command line as a whole.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, CommandFactory, Parser, Subcommand};
use oxkeeper_bench::{journal, load};
use oxkeeper_cli::{Failure, Verdict};
use oxkeeper_scripts::{control, gen_config, links, metrics, purge, ready, start, zkcli};

use crate::{
    bundle, certs, check, context, digest, ensemble, errors, log, members, migrate, recover,
    server_cmd, sessions, settings, shell, snapshot, status, test_server, top,
};

const AFTER_HELP: &str = "\
Five minutes:
  oxkeeper ensemble                    three servers on this machine, data in ./oxkeeper-data
  oxkeeper shell create /hello world   in another terminal
  oxkeeper shell get /hello
  oxkeeper status                      how do its servers do?
  oxkeeper members                     who belongs to it, and who leads
  oxkeeper bench --workload mixed      how fast is it?
  oxkeeper ensemble --tls              the same with TLS everywhere
  oxkeeper certs ca                    an authority and certificates for servers of your own

In the tests of an application:
  oxkeeper test-server                 a temporary server on a free port

Before a start, and when something is wrong:
  oxkeeper check zoo.cfg               configuration, disks, names, ports
  oxkeeper debug bundle                all that helps to understand a fault, without secrets
  oxkeeper recover zoo.cfg             a majority has lost its data: continue from this member's

In a pod:
  oxkeeper start --servers=3           writes zoo.cfg by the host name, runs the server
  oxkeeper ready 2181                  does it serve?

From Apache ZooKeeper, one server at a time:
  oxkeeper migrate check zoo.cfg       what to change first
  oxkeeper migrate plan                the steps, and the way back from each

With data directories:
  oxkeeper log verify /var/lib/zookeeper         is every transaction there?
  oxkeeper snapshot big /var/lib/zookeeper       what fills it?
  oxkeeper errors ConnectionLoss                 what does it mean?

Under the names start-zookeeper, zookeeper-ready, zookeeper-metrics, zkServer.sh, zkCli.sh,
zkCleanup.sh, zkServer-initialize.sh, zkTxnLogToolkit.sh, zkSnapShotToolkit.sh,
zkSnapshotComparer.sh, zkSnapshotRecursiveSummaryToolkit.sh, zkGenConfig.sh, zkOk.sh and
zkMetrics.sh this program does what those do.

`oxkeeper <command> --help` shows more, and examples.";

const COMPLETIONS: &str = "\
Examples:
  source <(oxkeeper completions bash)                                 in ~/.bashrc
  oxkeeper completions zsh > \"${fpath[1]}/_oxkeeper\"
  oxkeeper completions fish > ~/.config/fish/completions/oxkeeper.fish";

/// Coordination server that takes the place of Apache ZooKeeper: same clients, same files,
/// same ensemble
#[derive(Parser, Debug)]
#[command(
    name = "oxkeeper",
    version,
    after_help = AFTER_HELP,
    max_term_width = 100,
    arg_required_else_help = true
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Server(server_cmd::ServerArgs),
    Ensemble(ensemble::EnsembleArgs),
    TestServer(test_server::TestServerArgs),
    Shell(shell::ShellArgs),
    Bench(load::BenchArgs),
    Members(members::MembersArgs),
    Status(status::StatusArgs),
    Top(top::TopArgs),
    Sessions(sessions::SessionsArgs),
    Watches(sessions::WatchesArgs),
    Recover(recover::RecoverArgs),
    Check(check::CheckArgs),
    CheckConfig(check::CheckConfigArgs),
    Migrate(Box<migrate::MigrateArgs>),
    Debug(bundle::DebugArgs),
    Ready(ready::ReadyArgs),
    Metrics(metrics::MetricsArgs),
    Start(StartArgs),
    GenConfig(gen_config::GenConfigArgs),
    Control(control::ControlArgs),
    Purge(purge::PurgeArgs),
    Cli(CliArgs),
    Journal(journal::JournalArgs),
    Certs(certs::CertsArgs),
    Config(settings::ConfigArgs),
    Log(log::LogArgs),
    Snapshot(snapshot::SnapshotArgs),
    Digest(digest::DigestArgs),
    Errors(errors::ErrorsArgs),
    Context(context::ContextArgs),
    /// Print what makes Tab complete this command line in bash, zsh or fish
    #[command(after_help = COMPLETIONS)]
    Completions {
        /// For which shell
        shell: clap_complete::Shell,
    },
    /// Show version and protocols
    Version,
}

/// Make the configuration of a pod and run its server (`start -h` shows the flags)
#[derive(Args, Debug)]
#[command(disable_help_flag = true)]
struct StartArgs {
    /// Flags of start-zookeeper
    #[arg(value_name = "--name=value …", allow_hyphen_values = true, trailing_var_arg = true)]
    args: Vec<String>,
}

/// Work with znodes, with the options and the output of zkCli.sh
#[derive(Args, Debug)]
#[command(disable_help_flag = true)]
struct CliArgs {
    /// Options and command of zkCli.sh
    #[arg(value_name = "-option … command …", allow_hyphen_values = true, trailing_var_arg = true)]
    args: Vec<String>,
}

/// Parses the command line and runs it.
pub fn main() -> ExitCode {
    let mut words = std::env::args_os();
    let Some(called) = words.next() else { return ExitCode::FAILURE };
    let mut words: Vec<_> = words.collect();
    if let Some(code) = links::run(&called, &words) {
        return code;
    }
    if words.first().is_some_and(|word| word == "shell") {
        words.splice(1.., shell::modernize(words[1..].to_vec()));
    }
    let result = match Cli::parse_from(std::iter::once(called).chain(words)).command {
        Command::Server(args) => return server_cmd::run(args),
        Command::Shell(args) => return shell::run(args),
        Command::Ensemble(args) => ensemble::run(&args),
        Command::TestServer(args) => test_server::run(&args),
        Command::Bench(args) => load::run(args),
        Command::Start(args) => return start_pod(&args.args),
        Command::Control(args) => return control::run(args),
        Command::Purge(args) => return purge::run(args),
        Command::Cli(args) => return zkcli::run(args.args),
        Command::Members(args) => members::run(args),
        Command::Status(args) => return exit(status::run(&args)),
        Command::Top(args) => return exit(top::run(&args)),
        Command::Sessions(args) => return exit(sessions::sessions(&args)),
        Command::Watches(args) => return exit(sessions::watches(&args)),
        Command::Recover(args) => return exit(recover::run(&args)),
        Command::Check(args) => return exit(check::run(&args)),
        Command::CheckConfig(args) => return exit(check::config_only(args)),
        Command::Migrate(args) => return exit(migrate::run(&args)),
        Command::Debug(args) => return exit(bundle::run(args)),
        Command::Ready(args) => ready::run(&args),
        Command::Metrics(args) => metrics::run(&args),
        Command::GenConfig(_) => gen_config::run(),
        Command::Journal(args) => journal::run(args),
        Command::Certs(args) => certs::run(&args),
        Command::Config(args) => settings::run(&args),
        Command::Log(args) => return verdict(log::run(&args)),
        Command::Snapshot(args) => return verdict(snapshot::run(&args)),
        Command::Digest(args) => {
            digest::run(&args);
            Ok(())
        }
        Command::Errors(args) => errors::run(&args),
        Command::Context(args) => context::run(args),
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "oxkeeper", &mut std::io::stdout());
            Ok(())
        }
        Command::Version => {
            print!("{}", version());
            Ok(())
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => report(&failure),
    }
}

/// `oxkeeper start`, where `--help` helps as it does everywhere here; for `start-zookeeper` it is an
/// unknown option.
fn start_pod(words: &[String]) -> ExitCode {
    match words {
        [word] if word == "--help" => start::main(&["-h".to_owned()]),
        [] if !start::is_asked_for() => {
            report(&Failure::usage("`oxkeeper start` alone is for a container").hint(
                "outside it would serve every network this machine is in, with files in /opt/zookeeper \
                 and /var/lib/zookeeper\n\
                 to try Oxkeeper out:   oxkeeper ensemble\n\
                 to run a server:       oxkeeper server zoo.cfg\n\
                 to do it all the same: oxkeeper start --servers=1",
            ))
        }
        [] => start::container::main(),
        words => start::main(words),
    }
}

fn verdict(result: Result<Verdict, Failure>) -> ExitCode {
    exit(result.map(ExitCode::from))
}

/// Ends a command whose exit code says more than how it failed.
fn exit(result: Result<ExitCode, Failure>) -> ExitCode {
    result.unwrap_or_else(|failure| report(&failure))
}

fn report(failure: &Failure) -> ExitCode {
    // `eprintln` panics where the terminal is gone.
    let _ = writeln!(std::io::stderr(), "{failure}");
    failure.code.into()
}

fn version() -> String {
    format!(
        "oxkeeper {}\n\
         clients          ZooKeeper 3.4 to 3.9 (client protocol 0)\n\
         ensemble         Apache ZooKeeper 3.8 and 3.9 (quorum protocol 0x10000, election 2)\n\
         data directory   Apache ZooKeeper 3.4 to 3.9 (log and snapshot version 2)\n",
        env!("CARGO_PKG_VERSION")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn version_names_every_border() {
        let expected = format!(
            "\
oxkeeper {}
clients          ZooKeeper 3.4 to 3.9 (client protocol 0)
ensemble         Apache ZooKeeper 3.8 and 3.9 (quorum protocol 0x10000, election 2)
data directory   Apache ZooKeeper 3.4 to 3.9 (log and snapshot version 2)
",
            env!("CARGO_PKG_VERSION")
        );
        assert_eq!(version(), expected);
    }

    fn error(args: &[&str]) -> String {
        let args = std::iter::once("oxkeeper").chain(args.iter().copied());
        Cli::try_parse_from(args).unwrap_err().to_string()
    }

    #[test]
    fn a_wrong_argument_is_named_with_what_would_be_right() {
        assert_eq!(
            error(&["bench", "--connections", "0"]),
            "error: invalid value '0' for '--connections <N>': must be a whole number of at least \
             1\n\nFor more information, try '--help'.\n"
        );
        let text = error(&["bensh"]);
        assert!(text.contains("a similar subcommand exists: 'bench'"), "{text}");
        assert!(error(&["server"]).contains("zoo.cfg"), "{}", error(&["server"]));
    }

    #[test]
    fn server_words_reach_the_server_as_they_are() {
        let args = ["oxkeeper", "server", "-Da=b", "-Xmx1g", "zoo.cfg"];
        let Command::Server(args) = Cli::try_parse_from(args).unwrap().command else {
            panic!("not a server command")
        };
        let text = format!("{args:?}");
        assert!(text.contains(r#"["-Da=b", "-Xmx1g", "zoo.cfg"]"#), "{text}");
        assert!(text.contains("exit_with_parent: false"), "{text}");
        let args = ["oxkeeper", "server", "--exit-with-parent", "zoo.cfg"];
        let text = format!("{:?}", Cli::try_parse_from(args).unwrap().command);
        assert!(text.contains("exit_with_parent: true"), "{text}");
    }
}
