//! The learner checks its leader's ensemble id, and adopts it together with the history.
//!
//! Source: `docs/spec/quorum-protocol.md` 4.3, 4.4.

use oxkeeper_proto::Epoch;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::Packet;

use super::{Learner, Step};
use crate::Output;
use crate::core::Core;
use crate::error::Misbehaved;
use crate::identity::{self, HistoryRelation};

impl Learner {
    /// The leader announces its identity: before LEADERINFO, and whenever it changes.
    pub(super) fn on_identity(
        &mut self,
        core: &mut Core,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let theirs = identity::from_packet(packet)?;
        if let Some(ours) = core.identities.own.confirmed()
            && ![EnsembleId::NONE, ours].contains(&theirs.id)
        {
            // Record a conflict only for a confirmed id: a proposed id may never get a quorum.
            if theirs.confirmed().is_some() {
                core.identities.note_foreign(self.serving_server(), theirs.id);
            }
            return Err(Misbehaved::ForeignEnsemble { theirs: theirs.id, ours });
        }
        if let Some(observers) = &mut self.observers {
            observers.identity.clone_from(&theirs);
            observers.links.announce(&theirs, out);
        }
        self.leader_identity = Some(theirs);
        if matches!(
            self.step,
            Step::SavingCurrent { .. } | Step::Acknowledged { .. } | Step::Broadcast
        ) {
            self.adopt_identity(core, out);
        }
        Ok(())
    }

    /// Refuses a leader without a confirmed ensemble id, if this server is running `oxkeeper
    /// recover` or is waiting for a member that is.
    pub(super) fn check_leader_identity(&self, core: &mut Core) -> Result<(), Misbehaved> {
        let confirmed = self.leader_identity.as_ref().and_then(Identity::confirmed);
        if confirmed.is_some() || !core.identities.own.recovering && !core.only_follows() {
            return Ok(());
        }
        let identities = &mut core.identities;
        let leader = self.serving_server();
        if identities.own.recovering && identities.refused_leader.replace(leader) != Some(leader) {
            tracing::error!(
                "The recovery cannot overrule server {leader}, which leads without an ensemble id, \
                 as Apache ZooKeeper and older releases do. This server does not follow it, and \
                 keeps its data. Stop the servers that lost their data, move their new data \
                 directories away, and start them again one at a time"
            );
        }
        Err(Misbehaved::NoEnsembleId)
    }

    /// Returns the leader's identity if this server's data may be older than the leader's ensemble.
    pub fn doubted(&self, core: &Core) -> Option<&Identity> {
        self.leader_identity.as_ref().filter(|theirs| core.may_predate(theirs))
    }

    /// Refuses the leader if the epochs prove that this server's data comes from elsewhere. The
    /// leader's ensemble cannot have written in epoch 0, or in an epoch later than `epoch`.
    pub(super) fn check_origin(
        &self,
        core: &mut Core,
        epoch: Epoch,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        // An observer master may not have heard of the new leader yet.
        let is_ahead = epoch < core.current && self.master.is_none();
        match core.marks.applied().epoch() == 0 || is_ahead {
            true => self.keep_unrelated_history(core, out),
            false => Ok(()),
        }
    }

    /// Refuses a [doubted](Self::doubted) leader whose history is unrelated to the local data. This
    /// server takes its own ensemble id, so that later elections keep it out of that ensemble.
    pub fn keep_unrelated_history(
        &self,
        core: &mut Core,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let Some(theirs) = self.doubted(core).map(|theirs| theirs.id) else { return Ok(()) };
        let held = match core.damaged {
            Some(_) => "in damaged files".to_owned(),
            None => format!("last zxid {}", core.marks.applied()),
        };
        tracing::error!(
            "Refusing to follow server {}: its ensemble {theirs} began empty, and does not have \
             this server's data ({held}). This happens if new members are started before the \
             server that has the data. This server keeps its data and does not serve. To give that \
             data to all members, run `oxkeeper recover` on this server. See \"Growing a standalone \
             server\" in the manual",
            self.serving_server(),
        );
        core.save_identity(core.identities.confirmed_alone(), out);
        Err(Misbehaved::ForeignEnsemble { theirs, ours: core.identities.own.id })
    }

    /// How this server's history is related to the leader's.
    pub(super) fn lineage(&self, core: &Core) -> HistoryRelation {
        let ours = core.identities.own.confirmed();
        let theirs = self.leader_identity.as_ref().and_then(Identity::confirmed);
        // An ensemble that was recovered without this server may lack writes stored here.
        let forked = |theirs: &Identity| core.identities.own.is_forked_from(theirs);
        match core.identities.is_abandoned() || self.leader_identity.as_ref().is_some_and(forked) {
            true => HistoryRelation::Foreign,
            false if ours.is_some() && ours == theirs => HistoryRelation::Same,
            false => HistoryRelation::Unknown,
        }
    }

    /// Saves the leader's ensemble id. The leader's history must be durable already, or a crash
    /// could leave the new id on disk together with this server's old history.
    pub(super) fn adopt_identity(&self, core: &mut Core, out: &mut Vec<Output>) {
        let Some(theirs) = &self.leader_identity else { return };
        let confirmed = core.identities.own.confirmed() == Some(theirs.id);
        let mut identity = match theirs.standing {
            Standing::Unassigned | Standing::Abandoned => return,
            _ if confirmed => Identity { recovery: theirs.recovery, ..core.identities.own.clone() },
            Standing::Confirmed => theirs.clone(),
            Standing::Proposed(_) => {
                Identity { standing: Standing::Proposed(self.epoch), ..theirs.clone() }
            }
        };
        identity.add_replaced(theirs.replaces.iter().copied());
        core.save_identity(identity, out);
    }

    /// Tells the leader which ensemble id is now on disk here. The leader confirms a proposed id
    /// once a quorum has reported it.
    pub(super) fn on_identity_saved(&self, core: &Core, out: &mut Vec<Output>) {
        if self.leader_identity.is_some() && core.identities.saving == 0 {
            out.push(Output::to_leader(identity::packet(&core.identities.own)));
        }
    }
}
