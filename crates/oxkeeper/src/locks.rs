//! `oxkeeper locks`: the locks and elections of an ensemble, with their holders and waiters.

use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_admin::locks::{self, Contender, Discovered, Found, Queue, Recipe};
use oxkeeper_admin::now_ms;
use oxkeeper_admin::sessions::{Clients, Selection};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{
    Activity, AskArgs, Failure, OutputArgs, Table, block_on, output, terminal,
};
use oxkeeper_files::escape;
use oxkeeper_host::units::{duration, plain_count};
use oxkeeper_live_tree::paced::Limits;
use oxkeeper_live_tree::path::{contains, graft};

use crate::listing;

const AFTER_HELP: &str = "\
Without a path, the command lists the znodes that have sequential ephemeral children. With a path, \
it shows that queue. It recognizes the names of Curator, kazoo and ZooKeeper's own recipes. For \
other names, it assumes that the first contender holds the lock.

The clients' addresses need the super user (--auth, --jaas or --cert), an AdminServer, or cons in \
4lw.commands.whitelist. The list of locks needs dump instead, or else walks the tree.

Columns:
  AGE   Time since the contender joined the queue
  FROM  The client's address, `none` if it has no connection, or - if that is unknown
  DATA  The data of the contender's znode, which often names its host

Exit codes:
  0  The list is complete
  1  It is incomplete, a holder needs attention, or the znode cannot be read
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper locks                   All locks and elections that have a contender
  oxkeeper locks /app/locks/batch  Who holds this lock, and who waits for it";

/// Show who holds a lock and who waits for it
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct LocksArgs {
    /// The znode of a lock, a semaphore's leases or an election
    #[arg(value_parser = listing::absolute_path)]
    path: Option<String>,
    /// Show at most this many contenders
    #[arg(long, default_value = "1000", value_name = "N", requires = "path")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Runs `oxkeeper locks`.
pub fn run(args: &LocksArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let path = graft(&inspector.connect.chroot, args.path.as_deref().unwrap_or("/"));
    let activity = Activity::start("Querying the servers");
    let is_json = args.output.is_json();
    let (result, problems) = if args.path.is_some() {
        let queue = block_on(read(&inspector, &path, args.limit as usize))??;
        (if is_json { output::json(&queue) } else { queue_text(&queue, now_ms()) }, queue.problems)
    } else {
        let found = block_on(discover(&inspector, &path))??;
        (if is_json { output::json(&found) } else { list_text(&found) }, found.problems)
    };
    drop(activity);
    let notes = if is_json { String::new() } else { listing::notes(&problems) };
    Ok(listing::print(&result, &notes, args.output, problems.is_empty()))
}

async fn read(inspector: &Arc<Inspector>, path: &str, limit: usize) -> Result<Queue, Failure> {
    let ensemble = listing::serving(inspector).await?;
    let read = async |client: &_| Queue::read(client, path, limit).await;
    let mut queue = listing::with_session(inspector, &ensemble, path, read).await?;
    if !queue.contenders.is_empty() {
        queue.add_connections(&Clients::ask(inspector, &ensemble, &Selection::connections()).await);
    }
    Ok(queue)
}

/// Finds the queues at or below `top`, by a walk if no server lists its ephemeral znodes.
async fn discover(inspector: &Arc<Inspector>, top: &str) -> Result<Discovered, Failure> {
    let ensemble = listing::serving(inspector).await?;
    let mut listed = locks::discover(inspector, &ensemble.servers).await;
    if listed.is_known {
        listed.queues.retain(|queue| contains(top, &queue.path));
        return Ok(listed);
    }
    let walk = async |client: &_| locks::discover_by_walk(client, top, &Limits::default()).await;
    let mut walked = listing::with_session(inspector, &ensemble, top, walk).await?;
    if !walked.problems.is_empty() {
        walked.problems.extend(listed.problems);
    }
    Ok(walked)
}

fn list_text(found: &Discovered) -> String {
    if found.queues.is_empty() {
        return "No lock or election with a contender was found.\n".to_owned();
    }
    let row =
        |it: &Found| vec![it.contenders.to_string(), it.recipe.label().to_owned(), it.path.clone()];
    Table::new(&[">CONTENDERS", "RECIPE", "PATH"], found.queues.iter().map(row)).wrapped().text()
}

fn queue_text(queue: &Queue, now_ms: i64) -> String {
    let path = escape::field(&queue.path);
    if queue.contenders.is_empty() {
        return terminal::fit(&format!(
            "No contender was found among the children of {path}. Run `oxkeeper locks` to list \
             the locks that have one.\n"
        ));
    }
    let row = |it: &Contender| {
        let from = if it.is_connected == Some(false) { Some("none") } else { it.from.as_deref() };
        vec![
            if it.holds { "holds" } else { "waits" }.to_owned(),
            it.mode.label().to_owned(),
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
    let holders = queue.contenders.iter().filter(|it| it.holds).count();
    let mut totals = format!(
        "\n{path} has {} and {}.",
        plain_count(holders, "holder"),
        plain_count(queue.contenders.len() - holders, "waiter"),
    );
    if queue.omitted > 0 {
        totals += &format!(" The list leaves out {}.", plain_count(queue.omitted, "later znode"));
    }
    totals += &match queue.recipe {
        Recipe::Inferred => " The holder is inferred, because the recipe is unknown.\n".to_owned(),
        recipe => format!(" The names are those of this recipe: {}.\n", recipe.label()),
    };
    table + &terminal::fit(&totals)
}
