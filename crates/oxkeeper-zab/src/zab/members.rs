//! Applies a change of the configuration to the election and to the current role.

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::Notification;

use super::{Role, Vote, Zab};
use crate::core::MembersChanged;
use crate::membership::stays_voter;
use crate::{Lost, Output};

/// A server that has not served for so long no longer waits for members that were proposed and are not in its
/// log.
const UNLOGGED_CONFIG_TIMEOUT_MS: u64 = 90_000;

impl Zab {
    /// A server that looks for a leader takes over newer members from whoever tells of them; one that has a
    /// leader hears of them from that.
    pub(super) fn learn_members(&mut self, n: &Notification, out: &mut Vec<Output>) {
        let overruled = self.is_overruled() && matches!(self.role, Role::Stopping);
        let looks = overruled || matches!(self.role, Role::Looking);
        let Some(text) = n.config.as_deref().filter(|_| looks) else { return };
        let newest = self.core.members.committed().version;
        let members = &self.core.members;
        if !members.is_dynamic() || text == members.text() || !self.trusts_members(n) {
            return;
        }
        // What cannot be read is ignored; the vote still counts.
        let config =
            std::str::from_utf8(text).ok().and_then(|text| EnsembleConfig::parse(text).ok());
        if let Some(config) = config.filter(|config| newest < config.version) {
            self.core.activate_members(config, None, out);
            self.apply_members_change(out);
        }
    }

    /// Members that were proposed, and are not in this server's log, are none that a quorum of the old ones has
    /// acknowledged, if such a quorum elects this server. At first it tries to win theirs, too, which completes
    /// the change; but they may be of no help. True: it waits for them no longer.
    pub(super) fn forget_members(&mut self, out: &mut Vec<Output>) -> bool {
        let keeps_waiting = self.core.now_ms < self.idle_since_ms + UNLOGGED_CONFIG_TIMEOUT_MS
            && !self.core.needs_newer_joiner();
        if keeps_waiting || !self.core.members.forget_unlogged(self.core.marks.applied()) {
            return false;
        }
        out.push(Output::Members(Box::new(self.core.members.clone())));
        true
    }

    /// Other members are in force: does this server still play the same part under the same leader?
    /// Source: `docs/spec/quorum-protocol.md` 15.4, 15.5.
    pub(super) fn apply_members_change(&mut self, out: &mut Vec<Output>) {
        let Some(MembersChanged { before, leader }) = self.core.take_change() else { return };
        let (me, members) = (self.core.config.me, &self.core.members);
        let zxid = self.core.marks.applied();
        let named = leader.map(|leader| Vote { leader, zxid, ..self.vote });
        match &self.role {
            // The votes so far were given to other members.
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
            // The others leave it once they have heard who leads them; then it follows.
            Role::Leading(_) => self.next_vote = named.filter(|vote| vote.leader != me),
        }
    }
}
