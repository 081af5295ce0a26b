//! The leader's part of a reconfiguration.
//!
//! Source: `docs/spec/quorum-protocol.md` 9.3, 11.1, 15.

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::{ServerId, Zxid};

use super::Leader;
use crate::core::Core;
use crate::links::{Stage, commit_and_activate, inform_and_activate};
use crate::membership::stays_voter;
use crate::{Output, Proposal};

impl Leader {
    /// If the configuration has no version yet, gives it one for NEWLEADER to announce. A versioned
    /// configuration overrides the unversioned one that a joining server reads from its own file.
    pub(super) fn establish_members(&self, core: &mut Core, out: &mut Vec<Output>) {
        if core.members.last_seen().version == 0 {
            let version = Zxid::new(self.epoch, 0).0;
            let config =
                EnsembleConfig { version, ..EnsembleConfig::clone(core.members.committed()) };
            core.announce_members(config, out);
        }
    }

    /// Activates the configuration of NEWLEADER, once quorums of the old and the new members have
    /// acknowledged it. This also completes a reconfig that an earlier leader left unfinished.
    pub(super) fn complete_change(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let Some(config) = core.members.proposed().cloned() else { return };
        let acked = |id: &ServerId| self.new_leader_acks.contains(id);
        let leader = self.leader_of(core, &config, config.voters().filter(acked).max());
        core.activate_members(EnsembleConfig::clone(&config), Some(leader), out);
        self.retire_unless(core, leader);
    }

    /// Commits a reconfig: tells all learners to activate it, and names its leader.
    pub(super) fn activate(
        &mut self,
        core: &mut Core,
        config: EnsembleConfig,
        proposal: &Proposal,
        out: &mut Vec<Output>,
    ) {
        // Prefer the voter that has logged the most, so that the fewest proposals are lost.
        let acked = |id: &ServerId| self.acked.get(id).filter(|acked| proposal.zxid <= **acked);
        let voters = config.voters().filter(|id| *id != core.config.me);
        let best = voters.filter_map(|id| Some((*acked(&id)?, id))).max().map(|(_, id)| id);
        let leader = self.leader_of(core, &config, best);
        let zxid = proposal.zxid;
        for (id, link) in self.links.iter_mut() {
            if !link.forwards() {
                continue;
            }
            if link.observer {
                out.push(Output::to_learner(*id, inform_and_activate(proposal, leader)));
            } else if link.stage == Stage::UpToDate {
                out.push(Output::to_learner(*id, commit_and_activate(zxid, leader)));
            } else {
                link.deferred_commits.push(zxid, Some(leader));
            }
        }
        core.activate_members(config, Some(leader), out);
        self.retire_unless(core, leader);
        if !self.is_retiring() {
            for proposal in self.outstanding.clone() {
                self.send_proposal(core, &proposal, out);
            }
        }
    }

    /// Whether the proposal `zxid` must be held back because an earlier reconfig is uncommitted.
    /// Sending it could put a joining server ahead of all old members. If this leader then failed,
    /// no election could succeed: the joiner would refuse the old members, who would not know it.
    pub(super) fn waits_for_change(core: &Core, zxid: Zxid) -> bool {
        core.members.proposed().is_some_and(|change| change.version < zxid.0)
    }

    /// Chooses the leader for `config`: this server if it stays a voter with the same address, and
    /// otherwise `best`.
    fn leader_of(&self, core: &Core, config: &EnsembleConfig, best: Option<ServerId>) -> ServerId {
        let me = core.config.me;
        if stays_voter(core.members.committed(), config, me) { me } else { best.unwrap_or(me) }
    }

    /// Gives up leadership if `leader` is another server. The links stay open for up to a tick, so
    /// that the learners can read who leads next.
    fn retire_unless(&mut self, core: &Core, leader: ServerId) {
        if leader != core.config.me {
            self.retires_ms = Some(core.now_ms + core.config.tick_ms);
        }
    }
}
