//! The command `events`: the recent history of this server.

use oxkeeper_proto::{Epoch, OpCode, ServerId};
use oxkeeper_replica::events::{Entry, Event, Events, Subject};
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
    #[serde(flatten)]
    about: Option<About>,
}

/// The further keys of an event about a znode or a client.
#[derive(Serialize)]
struct About {
    value: Option<u64>,
    operation: Option<&'static str>,
    /// Whether the keys below are null because the caller is not authorized.
    is_redacted: bool,
    detail: Option<String>,
    path: Option<String>,
    client: Option<String>,
    session: Option<String>,
}

impl About {
    fn new(subject: &Subject, value: Option<u64>, is_authorized: bool) -> About {
        let shown = is_authorized.then_some(subject);
        let client = shown.and_then(|it| it.client);
        About {
            value,
            operation: subject.operation.map(OpCode::name),
            is_redacted: !is_authorized,
            detail: shown.map(Subject::sentence),
            path: shown.and_then(|it| it.path.clone()),
            client: client.map(|(address, _)| address.to_string()),
            session: client.map(|(_, session)| format!("{session:#x}")),
        }
    }
}

impl Row {
    fn new(Entry { seq, time_ms, event }: Entry, is_authorized: bool) -> Row {
        let Event { kind, message, cause, epoch, leader, peer, duration_ms, count, value, subject } =
            event;
        let (kind, about) = (kind.name(), subject.map(|it| About::new(&it, value, is_authorized)));
        Row { seq, time_ms, kind, message, cause, epoch, leader, peer, duration_ms, count, about }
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
        events: entries.into_iter().map(|entry| Row::new(entry, server.is_authorized)).collect(),
    })
}
