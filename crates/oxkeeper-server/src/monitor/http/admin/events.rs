//! The command `events`: the recent history of this server.

use oxkeeper_proto::{Epoch, ServerId};
use oxkeeper_replica::events::{Entry, Event, Events};
use serde::Serialize;

use super::queries::{QueryError, Server, number};
use super::show::Query;

#[derive(Serialize)]
pub(super) struct History {
    server_id: ServerId,
    now_ms: i64,
    started_ms: i64,
    dropped: u64,
    events: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    seq: u64,
    time_ms: i64,
    kind: &'static str,
    message: String,
    cause: Option<String>,
    epoch: Option<Epoch>,
    leader: Option<ServerId>,
    peer: Option<ServerId>,
    duration_ms: Option<u64>,
    count: Option<u64>,
}

impl From<Entry> for Row {
    fn from(Entry { seq, time_ms, event }: Entry) -> Row {
        let Event { kind, message, cause, epoch, leader, peer, duration_ms, count } = event;
        let kind = kind.name();
        Row { seq, time_ms, kind, message, cause, epoch, leader, peer, duration_ms, count }
    }
}

/// Returns the events after the parameter `after`. It waits for neither the replica nor the state.
pub(super) async fn answer(server: Server, query: Query) -> Result<History, QueryError> {
    let after = number(&query, "after", 0..=u64::MAX, 0)?;
    let now = server.inspector.now();
    let Events { started_ms, dropped, entries } = server.inspector.events.read(now, after);
    Ok(History {
        server_id: server.inspector.config().server_id(),
        now_ms: now.wall_ms,
        started_ms,
        dropped,
        events: entries.into_iter().map(Row::from).collect(),
    })
}
