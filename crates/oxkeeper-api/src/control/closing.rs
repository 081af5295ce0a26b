//! Decides when a session that an operator closes may end.
//!
//! A client must know that it is disconnected before its lock passes on. A ban alone ensures that,
//! because the session then expires like that of a client that is cut off. The session ends sooner
//! only if every server has banned it, and its client has shown that it has no connection.

use std::collections::BTreeMap;

use oxkeeper_proto::SessionId;

use super::{Answer, Banned};

/// The pause between two rounds of bans, in ms.
pub const ROUND_MS: u64 = 250;
/// The rounds that an application gets to react after its client library has seen the disconnect.
const GRACE_ROUNDS: u32 = 4;

/// The sessions that a command is closing. In each round the command bans [`Self::remaining`] on
/// all servers, and passes their answers to [`Self::advance`].
#[derive(Debug)]
pub struct Closing {
    sessions: BTreeMap<SessionId, Progress>,
    is_forced: bool,
}

#[derive(Debug, Default)]
struct Progress {
    rounds: u32,
    /// The rounds in a row in which every server already had the ban.
    confirmed_rounds: u32,
    /// Whether a ban has closed a connection. A server forgets that when it restarts.
    was_connected: bool,
    /// The round since which the client is known to have no connection.
    aware_since: Option<u32>,
}

impl Closing {
    /// Begins to close `sessions`. With `is_forced`, they end without evidence from their clients.
    pub fn new(sessions: impl IntoIterator<Item = SessionId>, is_forced: bool) -> Closing {
        let sessions = sessions.into_iter().map(|id| (id, Progress::default())).collect();
        Closing { sessions, is_forced }
    }

    /// The sessions that have not ended yet.
    pub fn remaining(&self) -> Vec<SessionId> {
        self.sessions.keys().copied().collect()
    }

    /// Takes the answers of one round, and returns the sessions that the leader may end now.
    pub fn advance(&mut self, answers: &[Answer]) -> Vec<SessionId> {
        let has_leader = answers.iter().any(|answer| answer.leads);
        let mut peers = answers.iter().flat_map(|answer| &answer.peers);
        let is_complete = has_leader && peers.all(|id| answers.iter().any(|it| it.server == *id));
        let mut bans = BTreeMap::<_, Vec<_>>::new();
        for answer in answers {
            // A member without a leader may never learn that a session has ended.
            let is_current = answer.serves || !has_leader || answer.leads;
            for ban in &answer.banned {
                let ban = Banned { exists: ban.exists && is_current, ..*ban };
                bans.entry(ban.session).or_default().push(ban);
            }
        }
        let mut due = Vec::new();
        for (session, bans) in bans {
            let Some(progress) = self.sessions.get_mut(&session) else { continue };
            progress.note(&bans, is_complete);
            let aware_since = if self.is_forced { Some(1) } else { progress.aware_since };
            // In the first round, a local session may be on its way to becoming a global one.
            if progress.rounds > 1 && !bans.iter().any(|ban| ban.exists) {
                self.sessions.remove(&session);
            } else if aware_since.is_some_and(|round| round + GRACE_ROUNDS <= progress.rounds) {
                due.push(session);
            }
        }
        due
    }
}

impl Progress {
    fn note(&mut self, bans: &[Banned], is_complete: bool) {
        self.rounds += 1;
        self.was_connected |= bans.iter().any(|ban| ban.was_connected);
        if !is_complete || bans.iter().any(|ban| ban.is_new) {
            (self.confirmed_rounds, self.aware_since) = (0, None);
            return;
        }
        self.confirmed_rounds += 1;
        // An earlier attempt may have been followed by one at a server that had no ban yet.
        let has_retried = self.confirmed_rounds > 1 && bans.iter().any(|ban| ban.has_retried);
        let had_left = !self.was_connected && bans.iter().any(|ban| ban.had_left);
        if has_retried || had_left {
            self.aware_since.get_or_insert(self.rounds);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first round in which a session may end, if each round has the same answer.
    fn first_due(ban: Banned, peers: &[i64], is_forced: bool) -> Option<u32> {
        let mut closing = Closing::new([0], is_forced);
        (1..20).find(|round| {
            let banned = vec![Banned { exists: true, is_new: ban.is_new || *round == 1, ..ban }];
            let peers = peers.to_vec();
            let answer = Answer { server: 1, leads: true, peers, banned, ..Answer::default() };
            !closing.advance(&[answer]).is_empty()
        })
    }

    #[test]
    fn a_session_ends_early_only_if_its_client_is_known_to_be_disconnected() {
        let silent = Banned { was_connected: true, ..Banned::default() };
        let retrying = Banned { has_retried: true, ..silent };
        assert_eq!(first_due(retrying, &[1], false), Some(7));
        assert_eq!(first_due(Banned { had_left: true, ..Banned::default() }, &[1], false), Some(6));
        assert_eq!(first_due(silent, &[1], false), None);
        assert_eq!(first_due(Banned { had_left: true, ..silent }, &[1], false), None);
        assert_eq!(first_due(Banned { is_new: true, ..retrying }, &[1], false), None);
        assert_eq!(first_due(retrying, &[1, 2], false), None);
        assert_eq!(first_due(silent, &[1, 2], true), Some(5));
    }
}
