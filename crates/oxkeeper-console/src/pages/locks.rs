//! The page Locks: the locks and elections that have contenders, and the queue of one of them.

use std::cmp::Reverse;
use std::sync::Arc;

use oxkeeper_admin::answers::session_id;
use oxkeeper_admin::join_all;
use oxkeeper_admin::locks::{Contender, Discovered, Queue, Recipe, discover_by_walk};
use oxkeeper_client::{Client, Error};
use oxkeeper_live_tree::paced::Limits;

use super::data::path_form;
use super::lists;
use crate::request::{Outcome, Problem, Request};
use crate::shared::Timed;
use crate::view::format::{count, duration, grouped, now_ms, quote, shortened, time};
use crate::view::{Block, Cell, Page, Panel, Span, Table, Tone, href};
use crate::znodes::explain;

/// Maximum number of locks in the list. Those with the longest waits are shown.
const MAX_LOCKS: usize = 50;
/// Maximum number of queues that are read to find those waits.
const MAX_READ_LOCKS: usize = 1000;
/// Maximum number of contenders on the page of one lock.
const MAX_CONTENDERS: usize = 500;
/// The number of contenders that are read for a lock in the list.
const FIRST_CONTENDERS: usize = 8;
/// A wait of at least this many milliseconds is marked. In an election, that is normal.
const LONG_WAIT_MS: i64 = 60_000;

pub async fn show(request: Request) -> Outcome {
    match request.get("path") {
        "" => list(&request).await,
        _ => queue(&request, request.path()?).await,
    }
}

async fn list(request: &Request) -> Outcome {
    let session = request.login().account.session(request).await?;
    let found = discover(request).await?;
    let all = &found.value.queues;
    // The longest queues come first, and a lock with one contender has no wait.
    let contended = all.partition_point(|lock| lock.contenders > 1);
    let read = &all[..contended.clamp(MAX_LOCKS, MAX_READ_LOCKS).min(all.len())];
    let mut queues = Vec::new();
    for batch in read.chunks(MAX_LOCKS) {
        let reads = Vec::from_iter(
            batch.iter().map(|it| read_front(session.client.clone(), it.path.clone())),
        );
        queues.extend(join_all(reads).await);
    }
    add_connections(request, queues.iter_mut().flatten().collect()).await;
    let mut rows = Vec::new();
    for (lock, queue) in read.iter().zip(&queues) {
        let link = Span::code(lock.path.as_str()).to(href("locks", &[("path", &lock.path)]));
        let contenders = queue.as_ref().map_or(&[][..], |queue| &queue.contenders);
        let (holder, waiter) = (contenders.first(), contenders.iter().find(|it| !it.holds));
        let waiting = queue
            .as_ref()
            .ok()
            .filter(|it| has_all_holders(it))
            .map(|it| it.omitted + contenders.iter().filter(|it| !it.holds).count());
        let who = match queue {
            Ok(queue) if holder.is_none() && queue.omitted > 0 => Cell::unknown(),
            Ok(_) => holder.map_or("Released".into(), |holder| owner(request, holder)),
            Err(error) => Cell::unknown().note(explain(request, &lock.path, error).message),
        };
        let is_election = matches!(lock.recipe, Recipe::CuratorLeaderLatch | Recipe::PlainElection);
        let wait = match waiter {
            None if waiting == Some(0) => Span::muted("none").into(),
            _ => Cell::known(waiter.and_then(age_ms), |ms| {
                Cell::warn_if(ms >= LONG_WAIT_MS && !is_election, duration(ms))
            }),
        };
        let held = Cell::known(holder.and_then(age_ms), duration);
        let cells = [
            Cell::from(link).note(lock.recipe.label()),
            who,
            held,
            Cell::known(waiting, |it| grouped(it as u64)),
            wait,
        ];
        rows.push(((waiter.is_some() && !is_election, waiter.and_then(age_ms)), cells));
    }
    rows.sort_by_key(|(urgency, _)| Reverse(*urgency));
    let mut table =
        Table::new(&["Lock", "Holder", ">Held for at most", ">Waiting", ">Longest wait"]);
    rows.into_iter().take(MAX_LOCKS).for_each(|(_, cells)| table.row(cells));
    let explanation = "A znode with ephemeral sequential children appears here, as Curator and kazoo create them for locks and elections.";
    let nothing =
        if found.value.problems.is_empty() { "No lock is held" } else { "No lock is visible" };
    let mut panel = Panel::new("locks", "Locks and elections")
        .source(found.read_ms, "oxkeeper locks")
        .with(path_form("locks", "Path of a lock", "", "Show its queue"))
        .problems(&found.value.problems)
        .table_or(table, Block::empty(nothing, explanation));
    if !read.is_empty() {
        panel.push(Block::footnote("A long wait is normal in an election. kazoo's elections and Curator's LeaderSelector look like locks, and other elections are listed lower"));
    }
    if all.len() > MAX_LOCKS {
        let mut note = format!("These are {MAX_LOCKS} of {} queues", grouped(all.len() as u64));
        if contended > read.len() {
            note += &format!(". Only the {} longest were read", grouped(read.len() as u64));
        }
        panel.push(Block::footnote(&note));
    }
    Ok(Page::new("Locks")
        .subtitle("Who holds each lock? The longest wait comes first")
        .full(panel)
        .into())
}

/// Reads the holders of a lock and its first waiting contender.
async fn read_front(client: Client, path: String) -> Result<Queue, Error> {
    match Queue::read(&client, &path, FIRST_CONTENDERS).await? {
        queue if has_all_holders(&queue) => Ok(queue),
        _ => Queue::read(&client, &path, MAX_CONTENDERS).await,
    }
}

/// Whether the contenders that were not read must be waiting. Many readers can hold one lock.
fn has_all_holders(queue: &Queue) -> bool {
    queue.omitted == 0 || queue.contenders.iter().any(|contender| !contender.holds)
}

/// The servers' list ignores ACLs, so it is for admins. Other users get a walk with their session.
async fn discover(request: &Request) -> Result<Arc<Timed<Discovered>>, Problem> {
    let mut problems = Vec::new();
    if request.is_admin() {
        let found = lists::locks(&request.app).await;
        if found.value.is_known {
            return Ok(found);
        }
        problems.clone_from(&found.value.problems);
    }
    let session = request.login().account.session(request).await?;
    let walked = discover_by_walk(&session.client, "/", &Limits::default()).await;
    let mut found = walked.map_err(|error| explain(request, "/", &error))?;
    // Why the faster way has failed matters only if the walk has missed something.
    if !found.problems.is_empty() {
        found.problems.append(&mut problems);
    }
    Ok(Arc::new(Timed::now(found)))
}

async fn queue(request: &Request, path: &str) -> Outcome {
    let session = request.login().account.session(request).await?;
    let read = Queue::read(&session.client, path, MAX_CONTENDERS).await;
    let mut queue = read.map_err(|error| explain(request, path, &error))?;
    add_connections(request, vec![&mut queue]).await;
    let mut table = Table::new(&["Place", "Client", "Session", "Znode", ">In the queue for"]);
    for (place, contender) in (1..).zip(&queue.contenders) {
        let state = if contender.holds {
            Span::badge(Tone::Good, "holds")
        } else {
            Span::badge(Tone::Neutral, "waits")
        };
        let znode =
            href("data", &[("path", &oxkeeper_live_tree::path::join(path, &contender.name))]);
        let session = |id: &String| {
            if request.is_admin() { Span::session(id) } else { Span::code(id.as_str()) }
        };
        table.row([
            vec![
                Span::plain(format!("{place} ")),
                state,
                Span::muted(format!(" {}", contender.mode.label())),
            ]
            .into(),
            owner(request, contender),
            Cell::known(contender.session.as_ref(), session),
            Span::code(contender.name.as_str()).to(znode).into(),
            Cell::known(age_ms(contender), duration).note(
                contender.since_ms.map(|ms| format!("since {}", time(ms))).unwrap_or_default(),
            ),
        ]);
    }
    let explanation = "This znode has no ephemeral sequential children, so no client holds it as a lock or waits for it.";
    let nothing = match queue.omitted {
        0 => Block::empty("No contenders", explanation),
        _ => {
            Block::empty("Unavailable", "This znode has too many children to find its contenders.")
        }
    };
    let mut panel = Panel::new("queue", "Queue")
        .source(now_ms(), format!("oxkeeper locks {}", quote(path)))
        .action("Open the znode", href("data", &[("path", path)]))
        .problems(&queue.problems)
        .table_or(table, nothing);
    if queue.omitted > 0 {
        panel.push(Block::footnote(&format!(
            "{} later children are not shown",
            grouped(queue.omitted as u64)
        )));
    }
    if queue.contenders.iter().any(|contender| !contender.holds) {
        panel.push(Block::footnote(
            "To free a lock that is stuck, stop the holder's process. The lock passes on when its session ends. \
             Deleting its znode instead can leave two clients that each act as the holder",
        ));
    }
    if !request.is_admin() {
        panel.push(Block::footnote("The clients' addresses need the role admin"));
    }
    let subtitle = format!(
        "{} · recipe: {}",
        count((queue.contenders.len() + queue.omitted) as u64, "contender"),
        queue.recipe.label()
    );
    Ok(Page::new(format!("Lock {path}")).subtitle(subtitle).live().full(panel).into())
}

/// Adds the owners' addresses for an admin.
async fn add_connections(request: &Request, queues: Vec<&mut Queue>) {
    let contenders = queues.iter().flat_map(|queue| &queue.contenders);
    let owners: Vec<_> = contenders.filter_map(|it| session_id(it.session.as_ref()?)).collect();
    if request.is_admin() && !owners.is_empty() {
        let clients = lists::connections_with(&request.app, &owners).await;
        queues.into_iter().for_each(|queue| queue.add_connections(&clients.value));
    }
}

fn age_ms(contender: &Contender) -> Option<i64> {
    Some(now_ms().saturating_sub(contender.since_ms?))
}

/// The client of a contender: its address for an admin, and the name that it has stored.
fn owner(request: &Request, contender: &Contender) -> Cell {
    let name = contender.data.as_deref().map(|data| shortened(data, 60));
    let address = match (contender.is_connected, &contender.from, &contender.session) {
        (Some(false), ..) => Span::badge(Tone::Warning, "disconnected"),
        (_, Some(from), Some(id)) if request.is_admin() => {
            Span { text: from.as_str().into(), ..Span::session(id) }
        }
        _ => return Cell::known(name.or_else(|| contender.session.clone()), Span::plain),
    };
    let details: Vec<_> =
        name.into_iter().chain(contender.identities.iter().flatten().cloned()).collect();
    Cell::from(address).note(details.join(" · "))
}
