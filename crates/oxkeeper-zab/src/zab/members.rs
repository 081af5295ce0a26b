//! Applies a change of the configuration to the election and to the current role.

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::Notification;

use super::{Role, Vote, Zab};
use crate::core::MembersChanged;
use crate::membership::stays_voter;
use crate::{Lost, Output};

/// After this long without serving, a server drops a proposed configuration that its log lacks.
const UNLOGGED_CONFIG_TIMEOUT_MS: u64 = 90_000;

impl Zab {
    /// While this server has no leader, activates a newer configuration from any notification. A
    /// server that has a leader gets configurations only from that leader.
    pub(super) fn learn_members(&mut self, n: &Notification, out: &mut Vec<Output>) {
        let overruled = self.is_overruled() && matches!(self.role, Role::Stopping);
        let looks = overruled || matches!(self.role, Role::Looking);
        let Some(text) = n.config.as_deref().filter(|_| looks) else { return };
        let newest = self.core.members.committed().version;
        let members = &self.core.members;
        if !members.is_dynamic() || text == members.text() || !self.trusts_members(n) {
            return;
        }
        // An unreadable configuration is ignored, but the vote still counts.
        let config =
            std::str::from_utf8(text).ok().and_then(|text| EnsembleConfig::parse(text).ok());
        if let Some(config) = config.filter(|config| newest < config.version) {
            self.core.activate_members(config, None, out);
            self.apply_members_change(out);
        }
    }

    /// Returns true after dropping a proposed configuration that this server's log lacks. That is
    /// safe: if the old members elect this server, no quorum of them has acknowledged the reconfig.
    /// The server first tries for a while to win the new members too, which completes the reconfig.
    pub(super) fn forget_members(&mut self, out: &mut Vec<Output>) -> bool {
        let keeps_waiting = self.core.now_ms < self.idle_since_ms + UNLOGGED_CONFIG_TIMEOUT_MS
            && !self.core.cannot_win_proposed_members();
        if keeps_waiting || !self.core.members.forget_unlogged(self.core.marks.applied()) {
            return false;
        }
        out.push(Output::Members(Box::new(self.core.members.clone())));
        true
    }

    /// After a change of the members, restarts the election, or ends the role if it no longer fits.
    /// Source: `docs/spec/quorum-protocol.md` 15.4, 15.5.
    pub(super) fn apply_members_change(&mut self, out: &mut Vec<Output>) {
        let Some(MembersChanged { before, leader }) = self.core.take_change() else { return };
        let (me, members) = (self.core.config.me, &self.core.members);
        let zxid = self.core.marks.applied();
        let named = leader.map(|leader| Vote { leader, zxid, ..self.vote });
        match &self.role {
            // The votes so far belong to the old configuration.
            Role::Looking => self.start_election(out),
            Role::Stopping => {}
            Role::Learning(learner) => {
                let stays = match leader {
                    Some(leader) => leader == learner.leader,
                    None => stays_voter(&before, members.committed(), learner.leader),
                };
                if !stays || learner.observer != members.observes(me) {
                    self.next_vote = named;
                    self.end_role(Lost::MembersChanged, out);
                }
            }
            // The role ends when the learners have left. This server then follows the new leader.
            Role::Leading(_) => self.next_vote = named.filter(|vote| vote.leader != me),
        }
    }
}
