//! `watch`: every change as it happens, with the data before and after.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use jiff::Timestamp;
use oxkeeper_client::{Error, ErrorCode, Event, EventKind, State};
use oxkeeper_live_tree::walk::Options;
use serde_json::{Value, json};

use super::short;
use crate::fail::{Done, Fail, unless};
use crate::format::{data_value, verb, verb_text};
use crate::run::Run;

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
    let mut events = run.client_for(path)?.events();
    run.wait(path, run.client.add_watch(path, recursive)).await?;
    let was_on = run.show.is_on();
    run.show.switch(false);
    let done = tokio::select! {
        done = follow(run, path, &mut events) => done,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    run.show.switch(was_on);
    // Nobody waits for the answer: with the session the watch is gone, too.
    let kind = run.client.watches(path, None).last().copied();
    drop(run.client.remove_watches(path, kind));
    done
}

async fn follow(
    run: &Run<'_>,
    top: &str,
    events: &mut tokio::sync::mpsc::UnboundedReceiver<Event>,
) -> Done {
    let mut seen = look(run, top).await?;
    let mut was_lost = false;
    loop {
        // Waiting for a change is no work in progress.
        run.show.end_progress();
        let Some(event) = events.recv().await else { break };
        match event {
            Event::Changed { kind, path, zxid } => {
                let before = seen.remove(&path);
                let after = match kind {
                    EventKind::NodeDeleted => None,
                    _ => read(run, &path).await?,
                };
                let change = Change { verb: verb(kind), path: &path, before, after, zxid };
                change.show(run)?;
                if let Some(after) = change.after {
                    seen.insert(path, after);
                }
            }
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
        let values = match (before, after) {
            (Some(before), Some(after)) if before != after => format!("  {before} -> {after}"),
            (_, Some(after)) => format!("  {after}"),
            (Some(before), None) => format!("  {before}"),
            (None, None) => String::new(),
        };
        let (verb, path) = (self.verb, self.path);
        let text = format!("{} {} {path}{values}", now.strftime("%T%.3f"), verb_text(verb));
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
        run.row(value, text)
    }
}

async fn read(run: &Run<'_>, path: &str) -> Result<Option<Data>, Fail> {
    let answer = run.wait(path, run.client.get_data(path, false)).await;
    match unless(ErrorCode::NoNode, answer) {
        Ok(found) => Ok(found.map(|(data, _)| Data::new(run, data.as_deref()))),
        Err(fail) if fail.is(ErrorCode::NoAuth) => Ok(None),
        // What happened meanwhile is found out when the connection is back.
        Err(Fail::Refused(Error::ConnectionLoss(_), _)) => Ok(None),
        Err(fail) => Err(fail),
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
