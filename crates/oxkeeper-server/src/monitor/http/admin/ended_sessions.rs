//! The command `ended_sessions`: the sessions that have ended recently.

use oxkeeper_api::queries::answers;
use oxkeeper_api::queries::answers::Ended;
use oxkeeper_replica::ended::EndedSession;
use serde::{Serialize, Serializer};

use super::queries::{QueryError, Server};
use super::show::Query;

/// Formats the sessions during serialization, which runs on a blocking thread.
pub(super) struct Lazy(Vec<EndedSession>);

impl Serialize for Lazy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|ended| {
            let connection = ended.connection.as_ref();
            answers::EndedSession {
                session: format!("{:#x}", ended.session),
                ended_ms: ended.ended_ms,
                reason: ended.reason.name().to_owned(),
                message: ended.message(),
                address: connection.map(|it| it.address.to_string()),
                identities: connection.map(|it| it.identities.to_vec()),
                timeout_ms: ended.timeout_ms,
                ephemerals: ended.ephemerals.map(|count| count as u64),
                last_contact_ms: connection.map(|it| it.last_contact_ms),
            }
        }))
    }
}

/// Returns the sessions, oldest first. It waits for neither the replica nor the state.
pub(super) async fn answer(server: Server, _: Query) -> Result<Ended<Lazy>, QueryError> {
    let sessions = Lazy(server.inspector.ended_sessions.read());
    Ok(Ended { now_ms: server.inspector.now().wall_ms, sessions })
}
