//! Merges the members' lists of the sessions that ended recently.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_api::queries::{ENDED_SESSIONS, answers};
use serde::Serialize;

use crate::ensemble::{Inspector, Server};
use crate::missing_answers::MissingAnswers;

/// A session that has ended. A field is `None` if no server reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EndedSession {
    /// The session id, in hexadecimal.
    pub id: String,
    /// The Unix time in milliseconds at which it ended.
    pub ended_ms: i64,
    /// `closed`, `expired`, or another short word.
    pub reason: String,
    /// A description of the end in whole sentences.
    pub message: String,
    /// The address of its last connection.
    pub from: Option<String>,
    /// The name of the server that had its last connection.
    pub server: Option<String>,
    /// The identities of that connection, such as `digest:alice`.
    pub identities: Option<Vec<String>>,
    /// The negotiated session timeout.
    pub timeout_ms: Option<i64>,
    /// The number of ephemeral znodes that were deleted with it.
    pub ephemerals: Option<u64>,
    /// The Unix time in milliseconds at which the client was last heard.
    pub last_contact_ms: Option<i64>,
}

/// The sessions that ended recently, as far as the members remember them.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Ended {
    /// The sessions, newest first.
    pub sessions: Vec<EndedSession>,
    /// Whether any server has answered. If not, the empty list means nothing.
    pub is_known: bool,
    /// One sentence for each group of servers that did not answer.
    pub problems: Vec<String>,
}

impl EndedSession {
    fn of(ended: answers::EndedSession, server: &Server) -> EndedSession {
        EndedSession {
            id: ended.session,
            ended_ms: ended.ended_ms,
            reason: ended.reason,
            message: ended.message,
            server: ended.address.is_some().then(|| server.name()),
            from: ended.address,
            identities: ended.identities,
            timeout_ms: ended.timeout_ms.map(i64::from),
            ephemerals: ended.ephemerals,
            last_contact_ms: ended.last_contact_ms,
        }
    }
}

impl Ended {
    /// Asks all servers. They answer also without a quorum.
    pub async fn ask(inspector: &Arc<Inspector>, servers: &[Server]) -> Ended {
        let command = ENDED_SESSIONS.request();
        let answers = inspector.ask_own_all(servers, &command).await;
        let is_known = answers.iter().any(Result::is_ok);
        let (mut problems, mut reports) = (MissingAnswers::default(), Vec::new());
        for (server, answer) in servers.iter().zip(answers) {
            let Some(list) = problems.take("the ended sessions", server, answer) else { continue };
            reports.extend(list.sessions.into_iter().map(|it| EndedSession::of(it, server)));
        }
        Ended { sessions: merge(reports), is_known, problems: problems.sentences() }
    }
}

/// Returns one entry for each session, newest first. The report of the server that had the last
/// connection counts, and the others fill its gaps.
fn merge(mut reports: Vec<EndedSession>) -> Vec<EndedSession> {
    let has_reason = |it: &EndedSession| matches!(it.reason.as_str(), "closed" | "expired");
    reports.sort_by_key(|it| Reverse((it.from.is_some(), it.last_contact_ms, has_reason(it))));
    let mut merged: BTreeMap<String, EndedSession> = BTreeMap::new();
    for report in reports {
        let Some(best) = merged.get_mut(&report.id) else {
            merged.insert(report.id.clone(), report);
            continue;
        };
        // A member that was away applies the end of a session late.
        best.ended_ms = best.ended_ms.min(report.ended_ms);
        best.timeout_ms = best.timeout_ms.or(report.timeout_ms);
        best.ephemerals = best.ephemerals.max(report.ephemerals);
        best.last_contact_ms = best.last_contact_ms.or(report.last_contact_ms);
    }
    let mut sessions: Vec<_> = merged.into_values().collect();
    sessions.sort_by_key(|session| Reverse(session.ended_ms));
    sessions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_with_the_last_connection_describes_a_session() {
        let json = r#"{"sessions":[
            {"session":"0x1","ended_ms":50,"reason":"expired","message":"a","ephemerals":2},
            {"session":"0x1","ended_ms":51,"reason":"expired","message":"b","address":"h:1","last_contact_ms":9},
            {"session":"0x1","ended_ms":52,"reason":"expired","message":"c","address":"h:2","last_contact_ms":20},
            {"session":"0x2","ended_ms":60,"reason":"closed","message":"d","address":null}]}"#;
        let ended: answers::Ended = serde_json::from_str(json).unwrap();
        let ended = ended.sessions.into_iter().map(|it| EndedSession::of(it, &Server::default()));
        let merged = merge(ended.collect());
        let [newer, older] = &merged[..] else { panic!("{merged:?}") };
        assert_eq!((&*newer.id, &*older.message, older.from.as_deref()), ("0x2", "c", Some("h:2")));
        assert_eq!((older.ended_ms, older.ephemerals), (50, Some(2)));
    }
}
