//! Shows the members, this member's vote, and the members that it can reach.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::View;
use crate::monitor::four_letter::Quorum;

/// A quorum link counts as working if it has delivered a packet within a tick, or within this many
/// ms if that is longer. A leader pings at least twice per tick.
const MIN_SILENCE_MS: u64 = 1000;

impl View<'_> {
    pub(super) fn gather_quorum(&self) -> Option<Quorum> {
        let members = self.members()?;
        let reachable = self.role.known.then(|| self.reachable(&members));
        Some(Quorum { members, vote: self.role.vote, reachable })
    }

    /// Returns the other members with a working quorum link or election connection, by id.
    fn reachable(&self, members: &EnsembleConfig) -> Vec<ServerId> {
        let limit_ms = MIN_SILENCE_MS.max(self.port.shared.settings.tick_ms);
        let since_ms = self.inspector.clock.mono_ms().saturating_sub(limit_ms);
        // The time of the last packet, if there is a quorum link to that member.
        let heard_ms = |id: ServerId| {
            self.role.contacts.iter().filter(|(peer, _)| *peer == id).map(|(_, ms)| *ms).max()
        };
        let (mut reachable, others): (Vec<_>, Vec<_>) =
            members.servers.keys().partition(|id| Some(since_ms) <= heard_ms(**id));
        if let Some(checks) = &self.inspector.peer_checks {
            // Without a check, the open connection counts unless a quorum link shows silence.
            let checked = checks.check(members, &others).into_iter();
            let working =
                checked.filter(|(id, responds)| responds.unwrap_or(heard_ms(*id).is_none()));
            reachable.extend(working.map(|(id, _)| id));
        }
        reachable.sort_unstable();
        reachable
    }
}
