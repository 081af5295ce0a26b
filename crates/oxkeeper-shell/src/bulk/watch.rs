//! `watch`: every change as it happens, with the data before and after.
//!
//! The changes that arrive while others are shown wait in a bounded backlog, and are then read
//! together. If it overflows, the command says so, and compares the subtree with what it has seen.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use jiff::Timestamp;
use oxkeeper_client::{Error, ErrorCode, Event, EventKind, State};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::walk::{Options, Walk};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::short;
use crate::fail::{Done, Fail, unless};
use crate::format::{data_value, verb, verb_text};
use crate::run::Run;

/// Maximum number of changes that wait to be read. Each takes 40 bytes and its path.
const MAX_BACKLOG: usize = 200_000;

/// The events that have not been shown yet.
#[derive(Default)]
struct Backlog {
    events: Vec<Event>,
    /// The number of later changes, which did not fit.
    skipped: usize,
}

/// Moves `events` into `backlog`. As a task of its own, it also runs while the output is blocked.
async fn collect(mut events: mpsc::UnboundedReceiver<Event>, backlog: watch::Sender<Backlog>) {
    let mut received = Vec::new();
    while events.recv_many(&mut received, MAX_BACKLOG).await > 0 {
        backlog.send_modify(|backlog| {
            for event in received.drain(..) {
                match is_change(&event) && backlog.events.len() >= MAX_BACKLOG {
                    true => backlog.skipped += 1,
                    false => backlog.events.push(event),
                }
            }
        });
    }
}

fn is_change(event: &Event) -> bool {
    matches!(event, Event::Changed { .. })
}

/// The last known data of each path.
type Seen = BTreeMap<String, Data>;

/// The data of one znode, as far as the output needs it.
#[derive(Clone, PartialEq)]
struct Data {
    preview: String,
    /// Reveals a change after the end of the preview.
    hash: u64,
    /// The key and the whole value. Only JSON output keeps them in memory.
    whole: Option<(&'static str, Value)>,
}

impl Data {
    fn new(run: &Run<'_>, data: Option<&[u8]>) -> Data {
        Data {
            preview: short(data),
            hash: BuildHasherDefault::<DefaultHasher>::new().hash_one(data),
            whole: run.show.is_json().then(|| data_value(data)),
        }
    }
}

/// Shows changes until Ctrl-C or the end of the session.
pub async fn run(run: &Run<'_>) -> Done {
    let (path, recursive) = (run.p.path(), run.is_recursive()?);
    let (backlog, mut collector) = (watch::Sender::default(), JoinSet::new());
    collector.spawn(collect(run.client_for(path)?.events(), backlog.clone()));
    run.wait(path, run.client.add_watch(path, recursive)).await?;
    let was_on = run.show.is_on();
    run.show.switch(false);
    let done = tokio::select! {
        done = follow(run, path, &backlog) => done,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    run.show.switch(was_on);
    // Nobody waits for the answer: with the session the watch is gone, too.
    let kind = run.client.watches(path, None).last().copied();
    drop(run.client.remove_watches(path, kind));
    done
}

async fn follow(run: &Run<'_>, top: &str, backlog: &watch::Sender<Backlog>) -> Done {
    let mut seen = look(run, top).await?;
    let mut was_lost = false;
    loop {
        // Waiting for a change is no work in progress.
        run.show.end_progress();
        drop(backlog.subscribe().wait_for(|backlog| !backlog.events.is_empty()).await);
        let Backlog { events, skipped } = backlog.send_replace(Backlog::default());
        for events in events.chunk_by(|one, next| is_change(one) && is_change(next)) {
            match events[0] {
                Event::Changed { .. } => show_changes(run, events, &mut seen).await?,
                Event::State(State::Connected | State::ConnectedReadOnly) if was_lost => {
                    was_lost = false;
                    seen = catch_up(run, top, seen).await?;
                }
                Event::State(State::Connecting) => was_lost = true,
                Event::State(state) if state.is_final() => {
                    let error = match state {
                        State::AuthFailed => ErrorCode::AuthFailed,
                        _ => ErrorCode::SessionExpired,
                    };
                    return Err(Fail::Refused(Error::Refused(error), top.to_owned()));
                }
                _ => {}
            }
        }
        if skipped > 0 {
            run.show.note(&format!(
                "warning: the output has fallen behind, and leaves out {}. The znodes that differ \
                 as a result follow, marked with \"meanwhile\".",
                plain_count(skipped, "change")
            ));
            seen = catch_up(run, top, seen).await?;
        }
    }
}

/// Shows the changes among `events` in their order, and reads their data with pipelined requests.
async fn show_changes(run: &Run<'_>, events: &[Event], seen: &mut Seen) -> Done {
    let changes = events.iter().filter_map(|event| match event {
        Event::Changed { kind, path, zxid } => Some((*kind, path, *zxid)),
        _ => None,
    });
    let existing = changes.clone().filter(|(kind, ..)| *kind != EventKind::NodeDeleted);
    let paths = existing.map(|(_, path, _)| path.clone()).collect();
    let mut walk = Some(Walk::of_all(&run.link(), paths, Options::DATA.only_tops()));
    for (kind, path, zxid) in changes {
        let after = match kind {
            EventKind::NodeDeleted => None,
            _ => read_next(run, &mut walk).await?,
        };
        let change = Change { verb: verb(kind), path, before: seen.remove(path), after, zxid };
        change.show(run)?;
        if let Some(after) = change.after {
            seen.insert(path.clone(), after);
        }
    }
    Ok(())
}

/// Servers do not tell what happened while nobody listened, so it is found out.
async fn catch_up(run: &Run<'_>, top: &str, mut seen: Seen) -> Result<Seen, Fail> {
    let now = match look(run, top).await {
        // The next loss comes at once: what was seen last still counts.
        Err(Fail::Refused(Error::ConnectionLoss(_), _)) => return Ok(seen),
        now => now?,
    };
    for (path, after) in &now {
        let before = seen.remove(path);
        if before.as_ref() != Some(after) {
            let verb = if before.is_some() { "changed meanwhile" } else { "created meanwhile" };
            Change { verb, path, before, after: Some(after.clone()), zxid: -1 }.show(run)?;
        }
    }
    for (path, before) in seen {
        let verb = "deleted meanwhile";
        Change { verb, path: &path, before: Some(before), after: None, zxid: -1 }.show(run)?;
    }
    Ok(now)
}

struct Change<'a> {
    verb: &'static str,
    path: &'a str,
    before: Option<Data>,
    after: Option<Data>,
    /// -1: not known.
    zxid: i64,
}

impl Change<'_> {
    fn show(&self, run: &Run<'_>) -> Done {
        let now = Timestamp::now();
        let [before, after] =
            [&self.before, &self.after].map(|data| data.as_ref().map(|data| &data.preview));
        let (verb, path) = (self.verb, self.path);
        if !run.show.is_json() {
            let values = match (before, after) {
                (Some(before), Some(after)) if before != after => format!("  {before} -> {after}"),
                (_, Some(after)) => format!("  {after}"),
                (Some(before), None) => format!("  {before}"),
                (None, None) => String::new(),
            };
            let text = format!("{} {} {path}{values}", now.strftime("%T%.3f"), verb_text(verb));
            return run.row(Value::Null, text);
        }
        let mut value = json!({
            "time": format!("{now:.3}"), "event": verb, "path": path,
            "before": before, "after": after,
            "zxid": (self.zxid >= 0).then(|| format!("{:#x}", self.zxid)),
        });
        for (prefix, data) in [("before_", &self.before), ("", &self.after)] {
            if let Some((key, whole)) = data.as_ref().and_then(|data| data.whole.clone()) {
                value[format!("{prefix}{key}")] = whole;
            }
        }
        run.row(value, String::new())
    }
}

/// Returns the data of the next znode of `walk`, if it can be read. A lost connection ends the walk.
async fn read_next(run: &Run<'_>, walk: &mut Option<Walk<'_>>) -> Result<Option<Data>, Fail> {
    let Some(reading) = walk else { return Ok(None) };
    let znode = match reading.next_any().await {
        // What happened meanwhile is found out when the connection is back.
        Err((_, Error::ConnectionLoss(_))) => {
            *walk = None;
            return Ok(None);
        }
        znode => znode?.expect("a walk returns each of its tops"),
    };
    match znode.error {
        None => Ok(Some(Data::new(run, znode.data.as_deref()))),
        Some(Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth)) => Ok(None),
        Some(error) => Err(Fail::Refused(error, znode.path)),
    }
}

/// What there is now; nothing, if the top does not exist yet.
async fn look(run: &Run<'_>, top: &str) -> Result<Seen, Fail> {
    let (mut walk, mut seen) = (run.walk(top, Options::DATA)?, Seen::new());
    while let Some(Some(znode)) = unless(ErrorCode::NoNode, walk.next().await.map_err(Fail::from))?
    {
        if znode.error.is_none() {
            seen.insert(znode.path, Data::new(run, znode.data.as_deref()));
        }
    }
    Ok(seen)
}
