//! `oxkeeper server`: hands its arguments to the server.

use std::io::Read;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use oxkeeper_cli_common::variables::super_password;
use oxkeeper_scripts::launch;
use oxkeeper_server::LogFormat;
use rustix::process::{Signal, getpid, kill_process};

const AFTER_HELP: &str = "\
The server runs in the foreground and logs to standard output. It reads the zoo.cfg and the data \
directory of Apache ZooKeeper as they are.

-Dname=value sets a system property. Other JVM flags are ignored. Like java, the server also reads \
properties from JAVA_TOOL_OPTIONS, JDK_JAVA_OPTIONS, _JAVA_OPTIONS, @argfiles and \
-XX:VMOptionsFile.

Only `oxkeeper control` applies the variables of start scripts, such as SERVER_JVMFLAGS. This \
command warns about settings in them, and refuses to start if it would lose a security setting.

The log level comes from the first of these that is set: oxkeeper.logLevel, RUST_LOG, the \
property zookeeper.console.threshold, and logback.xml or log4j.properties in the directory of \
zoo.cfg. The default is INFO.

A minimal zoo.cfg:
  tickTime=2000
  dataDir=/var/lib/oxkeeper
  clientPort=2181

Exit codes, which `oxkeeper errors exit CODE` explains:
  2    The configuration or the command line is invalid.
  3    The data directory cannot be used.
  4    The AdminServer's port cannot be opened.
  10   A snapshot could not be written.
  13   The log could not be truncated as the leader requested.
  14   The election port cannot be opened.
  143  The server was stopped by SIGTERM (130 for SIGINT, 129 for SIGHUP).
  1    Any other failure.

Examples:
  oxkeeper server conf/zoo.cfg
  oxkeeper server -Djute.maxbuffer=4194304 -Dzookeeper.snapCount=50000 conf/zoo.cfg";

/// Run one server, standalone or as a member of an ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ServerArgs {
    /// Exit when standard input is closed, which happens when the parent process ends
    #[arg(long, hide = true)]
    exit_with_parent: bool,
    /// Log format: pattern for lines like Apache ZooKeeper's, or json for one object per line
    #[arg(long, env = "OXKEEPER_LOG_FORMAT", value_enum, default_value = "pattern")]
    #[arg(value_name = "FORMAT", hide_env_values = true)]
    log_format: Format,
    /// System properties, followed by the configuration file
    #[arg(
        value_name = "-Dkey=value … zoo.cfg",
        allow_hyphen_values = true,
        trailing_var_arg = true,
        required = true
    )]
    args: Vec<String>,
}

/// Log lines as ZooKeeper writes them, or one JSON object a line.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Pattern,
    Json,
}

/// How long a server may take to end by itself once its parent is gone.
const LIMIT: Duration = Duration::from_secs(6);

/// Runs the server to its end.
pub fn run(mut args: ServerArgs) -> ExitCode {
    if args.exit_with_parent {
        // Ends with the process.
        std::thread::spawn(end_with_parent);
    }
    // The servers of `oxkeeper ensemble` have nothing to do with the variables of the user's shell.
    args.args = match launch::server_arguments(&args.args, args.exit_with_parent) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let format = match args.log_format {
        Format::Pattern => LogFormat::Pattern,
        Format::Json => LogFormat::Json,
    };
    if let Some(password) = super_password() {
        // Not by whoever starts the server: the system shows its command line to everybody.
        let digest = oxkeeper_server::digest(&format!("super:{password}"));
        let key = "zookeeper.DigestAuthenticationProvider.superDigest";
        args.args.push(format!("-D{key}={digest}"));
    }
    match u8::try_from(oxkeeper_server::main(args.args, format)) {
        Ok(code) => code.into(),
        Err(_) => ExitCode::FAILURE,
    }
}

fn end_with_parent() {
    let mut buf = [0; 64];
    // Bytes have no meaning; the end of input or an error says that the parent is gone.
    while matches!(std::io::stdin().read(&mut buf), Ok(n) if n > 0) {}
    let asked = kill_process(getpid(), Signal::TERM);
    if asked.is_ok() {
        std::thread::sleep(LIMIT);
    }
    std::process::exit(143);
}
