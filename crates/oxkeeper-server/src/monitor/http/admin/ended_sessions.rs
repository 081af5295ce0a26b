//! The command `ended_sessions`: the sessions that have ended recently.

use oxkeeper_replica::ended::EndedSession;
use serde::{Serialize, Serializer};

use super::queries::{QueryError, Server};
use super::show::Query;

#[derive(Serialize)]
pub(super) struct Ended {
    now_ms: i64,
    #[serde(serialize_with = "rows")]
    sessions: Vec<EndedSession>,
}

#[derive(Serialize)]
struct Row<'a> {
    session: String,
    ended_ms: i64,
    reason: &'static str,
    message: String,
    address: Option<String>,
    identities: Option<&'a [String]>,
    timeout_ms: Option<i32>,
    ephemerals: Option<usize>,
    last_contact_ms: Option<i64>,
}

/// Formats the sessions during serialization, which runs on a blocking thread.
fn rows<S: Serializer>(sessions: &[EndedSession], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(sessions.iter().map(|ended| {
        let connection = ended.connection.as_ref();
        Row {
            session: format!("{:#x}", ended.session),
            ended_ms: ended.ended_ms,
            reason: ended.reason.name(),
            message: ended.message(),
            address: connection.map(|it| it.address.to_string()),
            identities: connection.map(|it| &it.identities[..]),
            timeout_ms: ended.timeout_ms,
            ephemerals: ended.ephemerals,
            last_contact_ms: connection.map(|it| it.last_contact_ms),
        }
    }))
}

/// Returns the sessions, oldest first. It waits for neither the replica nor the state.
pub(super) async fn answer(server: Server, _: Query) -> Result<Ended, QueryError> {
    let sessions = server.inspector.ended_sessions.read();
    Ok(Ended { now_ms: server.inspector.now().wall_ms, sessions })
}
