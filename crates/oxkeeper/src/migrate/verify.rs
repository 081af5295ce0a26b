//! `oxkeeper migrate verify`: checks after a step that all members serve the same data.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::migrate::expectation::Expectation;
use oxkeeper_admin::migrate::verify::{Options, verify};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, block_on};
use oxkeeper_host::units::parse_timeout;

use super::findings::Findings;
use crate::ask::AskArgs;

const AFTER_HELP: &str = "\
Run this before the first step of a migration or an upgrade, and after each step. It waits until \
every member is serving, and then compares their data. It compares digests if all members report \
them (through mntr and hash in 4lw.commands.whitelist, or an AdminServer), and otherwise reads \
every znode from each member. It changes no znodes.

The last line is the verdict. It is `all is well` only if the exit code is 0.

Exit codes: 0 continue with the next member; 1 warnings to read first; 2 do not continue, or \
wrong arguments.

Examples:
  oxkeeper migrate verify --connect zk1:2181
  oxkeeper migrate verify --connect zk1:2181 --expect 2=oxkeeper
  oxkeeper migrate verify --connect zk1:2181 --sessions sessions.json";

/// Check that all members are serving, are up to date and hold the same data
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct VerifyArgs {
    /// How long to wait for all members to serve
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = parse_timeout)]
    wait: Duration,
    /// Read and compare all znodes, even if the members report digests
    #[arg(long)]
    walk: bool,
    /// Record the sessions in this file, and warn about those that have ended since the last run.
    /// This needs dump in 4lw.commands.whitelist, or an AdminServer
    #[arg(long, value_name = "FILE")]
    sessions: Option<PathBuf>,
    /// Fail unless the member with this id runs this server, `oxkeeper` or `apache`. Without an id,
    /// all members must run it. Can be repeated
    #[arg(long, value_name = "[ID=]SERVER")]
    expect: Vec<Expectation>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Runs the command.
pub fn run(args: &VerifyArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let options = Options { wait: args.wait, walk: args.walk, sessions: args.sessions.clone() };
    let activity = Activity::start("Querying the members");
    let progress = |message: &str| activity.set_message(message);
    let mut found = block_on(verify(&inspector, &options, &progress))??;
    if !args.expect.is_empty() {
        let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
        found.extend(args.expect.iter().flat_map(|expectation| expectation.check(&ensemble)));
    }
    drop(activity);
    let mut findings = Findings::new(args.output);
    findings.add(found);
    Ok(findings.conclude("all is well", "continue", serde_json::json!({})))
}
