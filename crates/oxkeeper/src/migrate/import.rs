//! `oxkeeper migrate import`: copies a live tree and follows it until the clients switch.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::migrate::import::{self, Options, Outcome, Progress};
use oxkeeper_cli::output::{self, counted};
use oxkeeper_cli::{Failure, ServersArgs, block_on, time};
use oxkeeper_client::{Client, Error};

use super::compare::connect;

const AFTER_HELP: &str = "\
For ClickHouse Keeper, RaftKeeper and whoever else speaks ZooKeeper's client protocol but cannot be
joined server by server. Apache's servers are better replaced in place: `oxkeeper migrate plan`.

It copies, then follows. Stop the clients of the source when it says that it has caught up: once
nothing changes any more for the time of --quiet, it compares the data, ACL and next sequence number
of every znode, says that the trees are equal, and ends. Then start the clients with the new servers.

Not carried over: sessions and their ephemeral znodes, zxids, versions and times; whether a znode is
a container or has a time to live; what is below /zookeeper. Sequence numbers go on where they were.

Exit codes: 0 equal; 1 not; 2 wrong arguments.

Example:
  oxkeeper migrate import keeper1:9181,keeper2:9181 zk1:2181,zk2:2181";

/// Copy a live tree from servers that cannot be joined, and follow it until you switch
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ImportArgs {
    /// Where it comes from: a connect string or the name of a context
    from: String,
    /// Where it goes
    to: String,
    /// How long nothing may change until it is done
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = time::parse)]
    quiet: Duration,
    /// Go on with a copy that was begun. What the source does not have is deleted there
    #[arg(long)]
    over: bool,
    /// Watch each znode, as is done where the source has no recursive watches
    #[arg(long)]
    watch_each: bool,
    /// How both are entered
    #[command(flatten)]
    servers: ServersArgs,
}

/// Maximum number of failed znodes that are named one by one.
const MAX_LISTED: usize = 20;

/// Runs it.
pub fn run(args: &ImportArgs) -> Result<ExitCode, Failure> {
    block_on(async {
        let source = connect(&args.from, &args.servers).await?;
        let target = connect(&args.to, &args.servers).await?;
        let done = import(args, &source, &target).await;
        target.close().await;
        source.close().await;
        done
    })?
}

async fn import(args: &ImportArgs, source: &Client, target: &Client) -> Result<ExitCode, Failure> {
    let failed = |error: Error| {
        Failure::new(format!("the copy is not complete: {error}"))
            .hint("--over goes on with what is there")
    };
    let there = target.get_children("/", false).await.map_err(failed)?;
    if !args.over && there.iter().any(|name| name != "zookeeper") {
        return Err(Failure::usage(format!("{} has znodes already", args.to))
            .hint("--over replaces them: what the source does not have is deleted"));
    }
    let options = Options { quiet: args.quiet, watch_each: args.watch_each };
    match import::import(source, target, options, &mut print_progress).await.map_err(failed)? {
        Outcome::Equal { znodes } => {
            let znodes = counted(znodes, "znode");
            output::print(&format!("equal: {znodes}. Start the clients with {} now.\n", args.to));
            return Ok(ExitCode::SUCCESS);
        }
        Outcome::Refused(refused) => {
            for (path, error) in refused.iter().take(MAX_LISTED) {
                eprintln!("not copied: {}: {error}", path.escape_debug());
            }
            eprintln!("{} not copied; --auth shows who may", counted(refused.len(), "znode"));
        }
        Outcome::Unequal(paths) => {
            for path in paths.iter().take(MAX_LISTED) {
                eprintln!("not equal: {}", path.escape_debug());
            }
            eprintln!("copying again does not help with {}", counted(paths.len(), "znode"));
        }
    }
    Ok(ExitCode::FAILURE)
}

fn print_progress(progress: Progress) {
    match progress {
        Progress::Copying { copied, pending } => {
            eprintln!("{} copied, {pending} to look at", counted(copied, "znode"));
        }
        Progress::CaughtUp { copied } => {
            eprintln!("caught up: {} copied; now it follows", counted(copied, "znode"));
        }
    }
}
