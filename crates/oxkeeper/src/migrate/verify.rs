//! `oxkeeper migrate verify`: checks after a step that all members serve the same data.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::Level;
use oxkeeper_admin::migrate::verify::{Options, verify};
use oxkeeper_cli::{AskArgs, Failure, block_on, output, time};

use super::tell;

const AFTER_HELP: &str = "\
Waits until every member serves, then compares what they hold: by the digests that servers keep of
their whole tree, if all tell them (hash in 4lw.commands.whitelist, or an AdminServer), else by
reading all znodes of each. Nothing is changed.

With --sessions FILE it also tells which sessions have ended since the last run with this file.

Exit codes: 0 all is well; 1 warnings; 2 do not go on.

Examples:
  oxkeeper migrate verify --connect zk1:2181
  oxkeeper migrate verify --connect zk1:2181 --sessions /tmp/sessions.json";

/// Tell whether all members serve, are up to date and hold the same
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct VerifyArgs {
    #[command(flatten)]
    ask: AskArgs,
    /// How long a member may take until it serves
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = time::parse)]
    wait: Duration,
    /// Read all znodes, also if digests would do
    #[arg(long)]
    walk: bool,
    /// Where the sessions of one run are kept for the next
    #[arg(long, value_name = "FILE")]
    sessions: Option<PathBuf>,
}

/// Runs it.
pub fn run(args: &VerifyArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let options = Options { wait: args.wait, walk: args.walk, sessions: args.sessions.clone() };
    let findings = block_on(verify(&inspector, &options))??;
    let worst = tell(&findings);
    if worst < Level::Problem {
        output::print("all is well\n");
    }
    Ok((worst as u8).into())
}
