//! `oxkeeper save`: makes a running server of this host write its data to its directories.

use std::time::Duration;

use clap::Args;
use oxkeeper_admin::reload::reload;
use oxkeeper_api::reload::Request;
use oxkeeper_cli_common::{Failure, OutputArgs, block_on, outln, output};
use oxkeeper_host::units::parse_timeout;
use serde_json::json;

use crate::reload::LocalServer;

const AFTER_HELP: &str = "\
Run this command if `oxkeeper status` reports that a server's data files were deleted, moved or \
replaced. The server writes a snapshot of its tree, and the small files that a start needs. Clients \
stay connected.

Do not run it while you restore files into the server's directories, because the next start would \
load the saved tree instead of yours. The server refuses if the directories hold later transactions \
than its own.

Run the command on the server's host or inside its container, as root or as the server's user. It \
needs no password and no quorum. Repeat it for each member of an ensemble.

Exit codes:
  0  The data is saved, and a restart would find all of it.
  1  The data is not saved, or the server was not found, refused or did not answer.
  2  The command line is wrong, or it selects several servers.

Examples:
  oxkeeper save
  oxkeeper save /etc/oxkeeper/zoo.cfg -o json";

/// Save a running server's data after its files were deleted or moved
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SaveArgs {
    #[command(flatten)]
    server: LocalServer,
    /// How long to wait for the server's answer
    #[arg(long, default_value = "10m", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper save`.
pub fn run(args: &SaveArgs) -> Result<(), Failure> {
    let mut request = Request::default();
    request.save = true;
    let outcome = block_on(reload(args.server.target(), request, args.timeout))??;
    let snapshot = outcome.snapshot.unwrap_or_default();
    if args.output.is_json() {
        output::print(&output::json(&json!({ "pid": outcome.pid, "snapshot": snapshot })));
    } else {
        outln!("The server with pid {} has saved its data to {snapshot}.", outcome.pid);
    }
    Ok(())
}
