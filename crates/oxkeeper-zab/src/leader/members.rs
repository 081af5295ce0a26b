//! The leader changes who belongs to the ensemble.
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
    /// Members that were never established are from now on: with a version, so that they go before those
    /// of a server that knows only its own file. They are announced with NEWLEADER.
    pub(super) fn establish_members(&self, core: &mut Core, out: &mut Vec<Output>) {
        if core.members.last_seen().version == 0 {
            let version = Zxid::new(self.epoch, 0).0;
            let config =
                EnsembleConfig { version, ..EnsembleConfig::clone(core.members.committed()) };
            core.announce_members(config, out);
        }
    }

    /// A quorum of the old members and of the new has acknowledged NEWLEADER: what was announced with it
    /// is in force, be it a change that an earlier leader could not complete.
    pub(super) fn complete_change(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let Some(config) = core.members.proposed().cloned() else { return };
        let acked = |id: &ServerId| self.new_leader_acks.contains(id);
        let leader = self.leader_of(core, &config, config.voters().filter(acked).max());
        core.activate_members(EnsembleConfig::clone(&config), Some(leader), out);
        self.retire_unless(core, leader);
    }

    /// The commit of a change of members: everyone is told to put them in force, and who leads them.
    pub(super) fn activate(
        &mut self,
        core: &mut Core,
        config: EnsembleConfig,
        proposal: &Proposal,
        out: &mut Vec<Output>,
    ) {
        // The one that has logged most of what is under way, so that least of it is lost.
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

    /// What is proposed behind a change of members is sent when that is committed. Else one that is about to
    /// join could have more than all old members: it would refuse them, they do not know it, and nobody
    /// could lead if this leader were gone.
    pub(super) fn waits_for_change(core: &Core, zxid: Zxid) -> bool {
        core.members.proposed().is_some_and(|change| change.version < zxid.0)
    }

    /// Who leads these members: this server, if it has a vote among them at the address where learners
    /// know it; else `best`.
    fn leader_of(&self, core: &Core, config: &EnsembleConfig, best: Option<ServerId>) -> ServerId {
        let me = core.config.me;
        if stays_voter(core.members.committed(), config, me) { me } else { best.unwrap_or(me) }
    }

    /// Another server leads from now on. The connections stay until the others have read that.
    fn retire_unless(&mut self, core: &Core, leader: ServerId) {
        if leader != core.config.me {
            self.retires_ms = Some(core.now_ms + core.config.tick_ms);
        }
    }
}
