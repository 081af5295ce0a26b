//! `oxkeeper migrate import`: copies a live tree and follows it until the clients switch.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::migrate::survey::Survey;
use oxkeeper_cli_common::output;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, ServersArgs, block_on, errln, outln};
use oxkeeper_client::{Client, Error};
use oxkeeper_host::units::{parse_timeout, plain_count};
use oxkeeper_live_tree::acl::{granted_to, or_open};
use oxkeeper_live_tree::link::Remote;
use oxkeeper_live_tree::mirror::{self, Options, Outcome, Progress};
use serde_json::json;

use super::compare::connect;

const AFTER_HELP: &str = "\
Use this for servers that speak ZooKeeper's client protocol but cannot share an ensemble with \
Oxkeeper, such as ClickHouse Keeper and RaftKeeper. For Apache ZooKeeper, use `oxkeeper migrate \
plan`, which keeps everything. For ClickHouse Keeper, prefer `oxkeeper migrate convert`, which is \
exact and faster.

The command copies all znodes, prints `caught up`, and then copies each change. Stop the clients \
of the source at that point. When nothing has changed for the --quiet time, it compares the data, \
the ACL, the version and the next sequence number of every znode, and exits. Then start the clients with the \
new connect string. The source is only read. The credentials and TLS flags apply to both sides.

Versions and sequence counters are reached by repeating writes at the target. The command reads \
the source first, and does not start if the versions need more than 10 million writes; see \
--max-version. Keeper does not show its sequence counters, so they continue at an upper bound.

Not copied: sessions and their ephemeral znodes; zxids, timestamps and ACL versions; the container \
or TTL type of a znode; Keeper's own /keeper; and everything below /zookeeper, such as quotas.

Exit codes: 0 the trees are equal; 1 the copy is incomplete or cannot be made; 2 wrong arguments, \
or the target is not empty.

Example:
  oxkeeper migrate import keeper1:9181,keeper2:9181 zk1:2181,zk2:2181";

/// Copy all znodes from another kind of server, and follow its changes until you switch clients
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ImportArgs {
    /// The source: a connect string or the name of a context
    from: String,
    /// The target: a connect string or the name of a context
    to: String,
    /// Finish when the source has not changed for this long
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = parse_timeout)]
    quiet: Duration,
    /// Allow a target that is not empty, to resume an import. This overwrites the target's znodes,
    /// and deletes those that the source does not have
    #[arg(long)]
    over: bool,
    /// Set a watch on each znode. This is automatic if the source is a Keeper or has no
    /// recursive watches
    #[arg(long)]
    watch_each: bool,
    /// Keep the versions up to N, however many writes that takes, and reset higher ones [default:
    /// keep all versions, or do not start]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    max_version: Option<i32>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Maximum number of failed znodes that are named one by one.
const MAX_LISTED: usize = 20;

/// Runs the command.
pub fn run(args: &ImportArgs) -> Result<ExitCode, Failure> {
    block_on(async {
        let source = connect(&args.from, &args.servers).await?;
        let target = connect(&args.to, &args.servers).await?;
        let done = import(args, &source, &target).await;
        target.client.close().await;
        source.client.close().await;
        done
    })?
}

async fn import(args: &ImportArgs, source: &Remote, target: &Remote) -> Result<ExitCode, Failure> {
    let there = target.client.get_children("/", false).await.map_err(|error| {
        Failure::new(format!("cannot list the root of the target {}: {error}", args.to))
            .hint("Nothing was copied. If an ACL forbids it, use --auth.")
    })?;
    if !args.over && there.iter().any(|name| name != "zookeeper") {
        return Err(Failure::usage(format!("the target {} has znodes already", args.to)).hint(
            "Nothing was copied. With --over, they are overwritten, and those that the source \
             does not have are deleted.",
        ));
    }
    if !args.over && widens_root(&source.client, &target.client).await {
        let what = format!(
            "the root of the target {} has a stricter ACL than that of the source",
            args.to
        );
        return Err(Failure::usage(what).hint(
            "Nothing was copied. Give the source's root the same ACL, or add --over to replace \
             that of the target.",
        ));
    }
    let survey = survey(args, source, target).await?;
    let max_version = args.max_version.unwrap_or(i32::MAX);
    let options = Options { quiet: args.quiet, watch_each: args.watch_each, max_version };
    let mut activity = Some(Activity::start("Copying znodes"));
    let mut progress = |progress| show_progress(progress, &mut activity, args.quiet);
    let outcome = mirror::import(source, target, options, &mut progress).await;
    drop(activity);
    let outcome = outcome.map_err(|error: Error| {
        Failure::new(format!("the import was interrupted, and the copy is incomplete: {error}"))
            .hint("Do not switch the clients. Run the command again with --over to resume.")
    })?;
    match args.output.is_json() {
        true => print_json(&outcome, &survey),
        false => print_text(&outcome, args),
    }
    Ok(u8::from(!matches!(outcome, Outcome::Equal { .. })).into())
}

/// Whether the source's root grants a permission that the target's root does not. The import itself
/// reports an ACL that cannot be read.
async fn widens_root(source: &Client, target: &Client) -> bool {
    let (Ok((wanted, _)), Ok((present, _))) =
        (source.get_acl("/").await, target.get_acl("/").await)
    else {
        return false;
    };
    let present = or_open(present);
    or_open(wanted).iter().any(|entry| entry.perms & !granted_to(&present, &entry.id) != 0)
}

/// Says what the import will not keep, and fails if it must not start.
async fn survey(args: &ImportArgs, source: &Remote, target: &Remote) -> Result<Survey, Failure> {
    let activity = Activity::start("Reading the versions and sequence counters");
    let survey = Survey::take(source, target, args.max_version).await.map_err(|error| {
        Failure::new(format!("cannot read the source and the target: {error}"))
            .hint("Nothing was copied. Check that both are serving, and run the command again.")
    })?;
    drop(activity);
    if let Some(obstacle) = survey.obstacle() {
        return Err(obstacle.into());
    }
    survey.warnings().iter().for_each(|warning| errln!("warning: {warning}"));
    Ok(survey)
}

fn show_progress(progress: Progress, activity: &mut Option<Activity>, quiet: Duration) {
    match (progress, &activity) {
        (Progress::Copying { copied }, Some(activity)) => {
            activity.set_message(format!("Copying: {} written", plain_count(copied, "znode")));
        }
        (Progress::Copying { .. }, None) => {}
        (Progress::CaughtUp { copied }, _) => {
            // The spinner must be gone before a line is printed.
            *activity = None;
            errln!(
                "caught up: {} copied. Stop the clients of the source now.",
                plain_count(copied, "znode")
            );
            *activity = Some(Activity::start(format!(
                "Copying changes until there is none for {quiet:?}, then comparing"
            )));
        }
    }
}

fn print_json(outcome: &Outcome, survey: &Survey) {
    let mut document = match outcome {
        Outcome::Equal { znodes } => json!({"outcome": "equal", "znodes": znodes}),
        Outcome::LockedDown(paths) => json!({"outcome": "locked_down", "locked_down": paths}),
        Outcome::Refused(refused) => {
            let errors = refused
                .iter()
                .map(|(path, error)| json!({"path": path, "error": error.to_string()}));
            json!({"outcome": "refused", "not_copied": errors.collect::<Vec<_>>()})
        }
        Outcome::Unequal(paths) => json!({"outcome": "unequal", "not_equal": paths}),
    };
    document["versions_reset"] = json!(survey.reset_versions());
    document["warnings"] = json!(survey.warnings());
    output::print(&output::json(&document));
}

fn print_text(outcome: &Outcome, args: &ImportArgs) {
    let target = &args.to;
    match outcome {
        Outcome::LockedDown(paths) => {
            for path in paths {
                errln!("locked down: {}", path.escape_debug());
            }
            errln!(
                "error: the copy is incomplete, because it would end a lock-down of the target\n  \
                 Do not switch the clients. Undo the lock-down, run the command again with --over, \
                 and lock the copy down."
            );
        }
        Outcome::Equal { znodes } => {
            outln!(
                "equal: {}. Start the clients with {target} now.",
                plain_count(*znodes, "znode")
            );
            outln!("Ephemeral znodes, zxids and timestamps were not copied.");
            if let Some(max_version) = args.max_version {
                outln!("Versions above {max_version} were not kept.");
            }
        }
        Outcome::Refused(refused) => {
            for (path, error) in refused.iter().take(MAX_LISTED) {
                errln!("not copied: {}: {error}", path.escape_debug());
            }
            errln!(
                "error: {} could not be copied\n  Do not switch the clients. If ACLs are the \
                 cause, run the command again with --over and the --auth of a super user.",
                plain_count(refused.len(), "znode")
            );
        }
        Outcome::Unequal(paths) => {
            for path in paths.iter().take(MAX_LISTED) {
                errln!("not equal: {}", path.escape_debug());
            }
            errln!(
                "error: the target still differs in {} after several attempts\n  Do not switch \
                 the clients. Check that nothing else writes to the target, and run the command \
                 again with --over.",
                plain_count(paths.len(), "znode")
            );
        }
    }
}
