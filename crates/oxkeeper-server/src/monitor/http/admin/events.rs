//! The command `events`: the recent history of this server.

use oxkeeper_api::queries::answers;
use oxkeeper_api::queries::answers::About;
use oxkeeper_replica::events::{Entry, Event, Events, Subject};

use super::queries::{QueryError, Server, number};
use super::show::Query;

fn about(subject: &Subject, value: Option<u64>, is_authorized: bool) -> About {
    let shown = is_authorized.then_some(subject);
    let client = shown.and_then(|it| it.client);
    About {
        value,
        operation: subject.operation.map(|op| op.name().to_owned()),
        is_redacted: !is_authorized,
        detail: shown.map(Subject::sentence),
        path: shown.and_then(|it| it.path.clone()),
        client: client.map(|(address, _)| address.to_string()),
        session: client.map(|(_, session)| format!("{session:#x}")),
    }
}

fn row(Entry { seq, time_ms, event }: Entry, is_authorized: bool) -> answers::Event {
    let Event { kind, message, cause, epoch, leader, peer, duration_ms, count, value, subject } =
        event;
    let (kind, epoch) = (kind.name().to_owned(), epoch.map(i64::from));
    let about = subject.map(|it| about(&it, value, is_authorized));
    answers::Event {
        seq,
        time_ms,
        kind,
        message,
        cause,
        epoch,
        leader,
        peer,
        duration_ms,
        count,
        about,
    }
}

/// Returns the events after the parameter `after`. It waits for neither the replica nor the state.
pub(super) async fn answer(server: Server, query: Query) -> Result<answers::Events, QueryError> {
    let after = number(&query, "after", 0..=u64::MAX, 0)?;
    let now = server.inspector.now();
    let Events { started_ms, dropped, entries } = server.inspector.events.read(now, after);
    Ok(answers::Events {
        server_id: server.inspector.config().server_id(),
        now_ms: now.wall_ms,
        started_ms,
        dropped,
        events: entries.into_iter().map(|entry| row(entry, server.is_authorized)).collect(),
    })
}
