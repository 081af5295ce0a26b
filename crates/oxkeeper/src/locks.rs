//! `oxkeeper locks`: the locks and elections of an ensemble, with their holders and waiters.

use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_admin::locks::{self, Contender, Discovered, Found, Queue, Rank, Recipe};
use oxkeeper_admin::now_ms;
use oxkeeper_admin::sessions::{Clients, Selection};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Table, block_on, output, terminal};
use oxkeeper_common::escape;
use oxkeeper_host::units::{duration, plain_count};
use oxkeeper_live_tree::path::graft;
use oxkeeper_live_tree::survey::Limits;

use crate::ask::AskArgs;
use crate::listing;

const AFTER_HELP: &str = "\
Without a path, the command lists locks, semaphores, elections and roles. Contended locks come \
first, and service registries last. With a path, it shows the holders and the waiters. It \
recognizes the names of Curator, kazoo, Hive and ZooKeeper's own recipes, and the roles of Hadoop, \
Kafka and HBase. For other names, it shows the owners of the znodes and names no holder.

The clients' addresses need the super user (--auth, --jaas or --cert), an AdminServer, or cons in \
4lw.commands.whitelist. The list of locks needs dump instead, or else walks the tree.

Columns:
  AGE   Time since the contender joined the queue
  FROM  The client's address, `none` if it has no connection, or - if that is unknown
  DATA  The data of the contender's znode, which often names its host

Exit codes:
  0  The list is complete
  1  It is incomplete, a holder or a counter needs attention, or the znode cannot be read
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper locks                   All locks and elections that have a contender
  oxkeeper locks /app/locks/batch  Who holds this lock, and who waits for it";

/// Show who holds a lock and who waits for it
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct LocksArgs {
    /// The znode of a lock, a semaphore, an election or a role
    #[arg(value_parser = listing::absolute_path)]
    path: Option<String>,
    /// Show at most this many rows [default: 1000 contenders, 100 locks, or all locks in JSON]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Skip this many locks of the list
    #[arg(long, default_value = "0", value_name = "N", conflicts_with = "path")]
    offset: usize,
    /// List only the locks at or below this znode
    #[arg(long, value_name = "PATH", value_parser = listing::absolute_path, conflicts_with = "path")]
    below: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Runs `oxkeeper locks`.
pub fn run(args: &LocksArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let path = graft(
        &inspector.connect.chroot,
        args.path.as_deref().or(args.below.as_deref()).unwrap_or("/"),
    );
    let activity = Activity::start("Querying the servers");
    let is_json = args.output.is_json();
    let (result, problems) = if args.path.is_some() {
        let queue = block_on(read(&inspector, &path, args.limit.unwrap_or(1000) as usize))??;
        (if is_json { output::json(&queue) } else { queue_text(&queue, now_ms()) }, queue.problems)
    } else {
        let mut found = block_on(discover(&inspector, &path))??;
        let limit = args.limit.unwrap_or(if is_json { u32::MAX } else { 100 });
        let mut footer = keep_page(&mut found, args.offset, limit as usize);
        if !inspector.connect.chroot.is_empty() && !found.queues.is_empty() {
            footer += "These paths include the chroot. Leave it out when you pass one of them.\n";
        }
        (if is_json { output::json(&found) } else { list_text(&found, &footer) }, found.problems)
    };
    drop(activity);
    let notes = if is_json { String::new() } else { listing::notes(&problems) };
    Ok(listing::print(&result, &notes, args.output, problems.is_empty()))
}

async fn read(inspector: &Arc<Inspector>, path: &str, limit: usize) -> Result<Queue, Failure> {
    let ensemble = listing::serving(inspector).await?;
    let read = async |client: &_| Queue::read(client, path, limit).await;
    let mut queue = listing::with_session(inspector, &ensemble, path, read).await?;
    let owners = queue.owners();
    if !owners.is_empty() {
        let wanted = Selection { sessions: Some(owners), ..Selection::connections() };
        queue.add_connections(&Clients::ask(inspector, &ensemble, &wanted).await);
    }
    Ok(queue)
}

/// Finds the queues at or below `top`, by a walk if no server lists its ephemeral znodes.
async fn discover(inspector: &Arc<Inspector>, top: &str) -> Result<Discovered, Failure> {
    let ensemble = listing::serving(inspector).await?;
    let listed = locks::discover(inspector, &ensemble.servers, top).await;
    if listed.is_known {
        return Ok(listed);
    }
    let walk = async |client: &_| locks::discover_by_walk(client, top, &Limits::default()).await;
    let mut walked = listing::with_session(inspector, &ensemble, top, walk).await?;
    if !walked.problems.is_empty() {
        walked.problems.extend(listed.problems);
    }
    Ok(walked)
}

/// Cuts the list to one page. Returns a line that says how to see the rest, if there is any.
fn keep_page(found: &mut Discovered, offset: usize, limit: usize) -> String {
    let total = found.queues.len() + found.omitted;
    found.queues.drain(..offset.min(found.queues.len()));
    let later = found.queues.len().saturating_sub(limit);
    found.queues.truncate(limit);
    found.omitted += later;
    let shown = found.queues.len();
    let advice = match (later, found.omitted) {
        _ if shown == total => return String::new(),
        (0, 0) => String::new(),
        (0, _) => " The server lists no more at once. Choose a subtree with --below.".to_owned(),
        _ => format!(" Add --offset {} for the next page.", offset + shown),
    };
    format!("This page shows {shown} of {total}.{advice}\n")
}

fn list_text(found: &Discovered, footer: &str) -> String {
    if found.queues.is_empty() && footer.is_empty() {
        return "No lock or election with a contender was found.\n".to_owned();
    }
    let row = |it: &Found| {
        let state = match it.rank {
            Rank::CounterEnds => "counter ends",
            Rank::Contended => "contended",
            Rank::Leadership | Rank::Held => "held",
            Rank::Other => "-",
        };
        vec![
            it.contenders.to_string(),
            state.to_owned(),
            it.recipe.label().to_owned(),
            it.path.clone(),
        ]
    };
    let table =
        Table::new(&[">CONTENDERS", "STATE", "RECIPE", "PATH"], found.queues.iter().map(row));
    table.wrapped().text() + &terminal::fit(footer)
}

fn queue_text(queue: &Queue, now_ms: i64) -> String {
    let path = escape::field(&queue.path);
    if queue.contenders.is_empty() && queue.omitted > 0 {
        return terminal::fit(&format!("{path} has too many children to find its contenders.\n"));
    }
    if queue.contenders.is_empty() {
        return terminal::fit(&format!(
            "No contender was found among the children of {path}. Run `oxkeeper locks` to list \
             the locks that have one.\n"
        ));
    }
    let row = |it: &Contender| {
        let from = if it.is_connected == Some(false) { Some("none") } else { it.from.as_deref() };
        vec![
            it.state().to_owned(),
            output::or_dash(queue.recipe.has_holders().then(|| it.mode.label())),
            output::or_dash(it.since_ms.map(|since| duration(now_ms.saturating_sub(since)))),
            output::or_dash(it.session.as_ref()),
            output::or_dash(from),
            output::or_dash(it.data.as_ref()),
            it.name.clone(),
        ]
    };
    let header = ["STATE", "MODE", ">AGE", "SESSION", "FROM", "DATA", "ZNODE"];
    let table = Table::new(&header, queue.contenders.iter().map(row));
    let table = table.shortened("DATA").optional(["ZNODE", "MODE", "SESSION"]).text();
    let (holders, waiters) = (queue.holders().count(), queue.waiters().count());
    let mut totals = match queue.recipe {
        Recipe::Role => format!("\n{path} has 1 holder."),
        _ if queue.is_certain() => format!(
            "\n{path} has {} and {}.",
            plain_count(holders, "holder"),
            plain_count(waiters, "waiter")
        ),
        _ => format!("\nThe list for {path} has {}.", plain_count(queue.contenders.len(), "znode")),
    };
    if queue.omitted > 0 {
        totals += &format!(" The list leaves out {}.", plain_count(queue.omitted, "later znode"));
    }
    totals += &format!(" {}\n", queue.explanation());
    table + &terminal::fit(&totals)
}
