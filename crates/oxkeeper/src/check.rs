//! `oxkeeper check`: is all as a server needs it? Before its first start, or while it runs.
//!
//! Nothing is changed. A measurement of the log's disk writes a file, which is gone afterwards.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::check::{disk, host, network, settings};
use oxkeeper_admin::{Finding, Level};
use oxkeeper_cli::{Failure, block_on, output, time};
use oxkeeper_config::ServerConfig;
use oxkeeper_scripts::environment;

const AFTER_HELP: &str = "\
Reads the configuration as the server does, then looks at directories, disks, clock, limits, names
and ports. Run it as the user that runs the server. Nothing is changed; for a second or two a file
is written where the log is, to measure how long the disk takes.

Without FILE it is the configuration that zkServer.sh would find. With --config-only, or as
`oxkeeper check-config FILE`, only the file is read: for files that are made on another machine.

Exit codes: 0 all is well; 1 warnings; 2 problems.

Examples:
  oxkeeper check /etc/zookeeper/zoo.cfg
  oxkeeper check-config deploy/zoo.cfg";

/// Examine a configuration and the machine that it is for, before a start or beside a running server
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CheckArgs {
    /// Look at the configuration file alone
    #[arg(long)]
    config_only: bool,
    #[command(flatten)]
    file: FileArgs,
    /// How long a name, a port or another server may take
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = time::parse)]
    timeout: Duration,
}

/// Examine a configuration file alone, as `check --config-only`
#[derive(Args, Debug)]
pub struct CheckConfigArgs {
    #[command(flatten)]
    file: FileArgs,
}

#[derive(Args, Clone, Debug)]
struct FileArgs {
    /// The configuration
    #[arg(value_name = "zoo.cfg")]
    path: Option<PathBuf>,
    /// A process property of the server, as on its command line
    #[arg(short = 'D', value_name = "name=value")]
    properties: Vec<String>,
}

/// Of who does not say it.
const LIMIT: Duration = Duration::from_secs(2);

/// `oxkeeper check-config`
pub fn config_only(args: CheckConfigArgs) -> Result<ExitCode, Failure> {
    run(&CheckArgs { config_only: true, file: args.file, timeout: Duration::ZERO })
}

/// `oxkeeper check`
pub fn run(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let (path, mut properties) = match &args.file.path {
        Some(path) => (path.clone(), Vec::new()),
        None => environment::own_server().map_err(Failure::new)?,
    };
    properties.extend(args.file.properties.iter().map(|property| format!("-D{property}")));
    let mut worst = Level::Ok;
    let tell = |finding: Finding| {
        worst = worst.max(finding.level);
        output::print(&format!("{finding}\n"));
    };
    examine(
        &path,
        &properties,
        Scope { config_only: args.config_only, limit: args.timeout },
        tell,
    )?;
    Ok((worst as u8).into())
}

/// All findings as text.
pub fn text(path: &Path) -> String {
    let mut text = String::new();
    let scope = Scope { config_only: false, limit: LIMIT };
    match examine(path, &[], scope, |finding| text += &format!("{finding}\n")) {
        Ok(()) => text,
        Err(failure) => format!("{text}{failure}\n"),
    }
}

/// How much is looked at.
struct Scope {
    config_only: bool,
    /// How long a name, a port or another server may take.
    limit: Duration,
}

fn examine(
    path: &Path,
    properties: &[String],
    scope: Scope,
    mut tell: impl FnMut(Finding),
) -> Result<(), Failure> {
    let (config, findings) = settings::check(path, properties, scope.config_only);
    findings.into_iter().for_each(&mut tell);
    if let Some(config) = config.filter(|_| !scope.config_only) {
        keys(&config).into_iter().for_each(&mut tell);
        disk::check(&config).into_iter().for_each(&mut tell);
        host::check().into_iter().for_each(&mut tell);
        block_on(network::check(&config, scope.limit))?.into_iter().for_each(&mut tell);
    }
    Ok(())
}

/// Can the keys, certificates and logins be used that it names?
pub fn keys(config: &ServerConfig) -> Option<Finding> {
    let Err(error) = oxkeeper_server::check_security(&config.security) else {
        let remedy = "issue a certificate with that host name or its address, or set \
                      ssl.quorum.hostnameVerification=false on all servers until you have one";
        let mismatch = oxkeeper_server::own_certificate_mismatch(config)?;
        return Some(Finding::warning("keys", mismatch, remedy));
    };
    let remedy =
        "the server does not start with this: check the file, its password, and who may read it";
    Some(Finding::problem("keys", error.to_string(), remedy))
}
