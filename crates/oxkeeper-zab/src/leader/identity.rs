//! The leader chooses the ensemble id, in two phases.
//!
//! Two different ids must never be confirmed for one history, or its members would lock each other
//! out. So the leader first proposes an id, and confirms it once a quorum has stored it. Servers
//! that ignore ids count for neither phase: an ensemble gets its id when a quorum of its voters
//! exchanges ids. Source: `docs/spec/quorum-protocol.md` 4.3.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::Packet;

use super::{Leader, Wait};
use crate::core::Core;
use crate::error::Misbehaved;
use crate::links::{Link, Stage};
use crate::{LinkId, Output, identity};

impl Leader {
    /// The identity that a new leader announces before it has heard any learner.
    pub(super) fn first_identity(core: &Core) -> Identity {
        let own = Identity { recovering: false, ..core.identities.own.clone() };
        match own.standing {
            Standing::Confirmed => own,
            // Keep the proposed ensemble id. Had a later epoch chosen another id, this server would
            // not have been elected.
            Standing::Proposed(epoch) if core.current <= epoch => own,
            // No leader has been established yet, so no id can have been chosen.
            _ if core.current == 0 && core.identities.is_enabled() => Identity {
                id: core.identities.fresh,
                standing: Standing::Proposed(0),
                founded: core.is_as_good_as_empty(),
                ..Identity::default()
            },
            _ => Identity::default(),
        }
    }

    /// Whether the new epoch continues a recovery. The election alone does not always show that,
    /// because the recovering server may already follow when its first notification arrives.
    pub(super) fn leads_recovery(&self, core: &Core) -> bool {
        core.identities.is_recovery() || self.has_recovering_learner
    }

    /// Saves the ensemble id for the new epoch. Call it before saving currentEpoch, so that a crash
    /// cannot leave the founder of an ensemble with an epoch but no ensemble id.
    pub(super) fn enter_epoch_with_identity(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let mut identity = self.identity.clone();
        match identity.standing {
            Standing::Proposed(_) => identity.standing = Standing::Proposed(self.epoch),
            Standing::Confirmed => {
                let recovery = self.leads_recovery(core);
                for theirs in self.links.values().filter_map(|link| link.identity.as_ref()) {
                    if theirs.confirmed() == Some(identity.id) {
                        identity.add_replaced(theirs.replaces.iter().copied());
                    } else if recovery {
                        identity.add_replaced([theirs.id]);
                    }
                }
                if recovery {
                    identity.recovery =
                        core.identities.fresh.0.wrapping_mul(self.epoch.into()).max(1);
                    identity.add_replaced(core.identities.foreign.values().copied());
                }
            }
            Standing::Unassigned | Standing::Abandoned => return,
        }
        self.set_identity(core, identity, out);
    }

    /// A learner reports the identity that it has stored.
    pub(super) fn on_identity(
        &mut self,
        core: &mut Core,
        id: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let theirs = identity::from_packet(packet)?;
        if let Some(known) = self.links.get_mut(&id).and_then(|link| link.identity.as_mut()) {
            *known = theirs;
        }
        self.advance_identity(core, out);
        Ok(())
    }

    /// Proposes an ensemble id once a quorum is synchronized, and confirms it once a quorum has
    /// stored it.
    pub(super) fn advance_identity(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if self.wait != Wait::Broadcast || !core.identities.is_enabled() {
            return;
        }
        let next = match self.identity.standing {
            Standing::Unassigned => self.choose_identity(core),
            Standing::Proposed(_) if self.is_stored_by_quorum(core) => {
                Some(Identity { standing: Standing::Confirmed, ..self.identity.clone() })
            }
            _ => None,
        };
        if let Some(identity) = next {
            self.set_identity(core, identity, out);
        }
    }

    /// Chooses the id for an ensemble that already has data. Returns `None` while too few members
    /// are synchronized to tell whether an earlier leader has chosen an id.
    fn choose_identity(&self, core: &Core) -> Option<Identity> {
        let claims = || self.synchronized().map(|(_, theirs)| theirs).chain([&core.identities.own]);
        if let Some(confirmed) = claims().find(|claim| claim.confirmed().is_some()) {
            return Some(Identity { recovering: false, ..confirmed.clone() });
        }
        // A quorum may include a member that lost the ensemble id with its disk. So also wait until
        // every connected member that knows an ensemble id is synchronized.
        let knows_an_id =
            |link: &&Link| link.identity.as_ref().is_some_and(|it| it.id != EnsembleId::NONE);
        let is_awaited = self.links.values().filter(knows_an_id).any(|link| !is_synchronized(link));
        if is_awaited || !self.is_quorum_with(core, |_| true) {
            return None;
        }
        let proposals = claims().filter_map(|claim| match claim.standing {
            Standing::Proposed(epoch) => Some((epoch, claim.id)),
            _ => None,
        });
        let id = proposals.max().map_or(core.identities.fresh, |(_, id)| id);
        Some(Identity { id, standing: Standing::Proposed(self.epoch), ..Identity::default() })
    }

    fn is_stored_by_quorum(&self, core: &Core) -> bool {
        let stored = |theirs: &Identity| {
            theirs.id == self.identity.id
                && [Standing::Proposed(self.epoch), Standing::Confirmed].contains(&theirs.standing)
        };
        core.identities.saving == 0 && self.is_quorum_with(core, stored)
    }

    /// Whether this server forms a quorum with the synchronized learners that `wanted` accepts.
    fn is_quorum_with(&self, core: &Core, wanted: impl Fn(&Identity) -> bool) -> bool {
        core.members.is_quorum(|id| {
            id == core.config.me
                || self.synchronized().any(|(server, theirs)| server == id && wanted(theirs))
        })
    }

    /// The identities of the learners that have this leader's history. The id of any other learner
    /// may belong to another history.
    fn synchronized(&self) -> impl Iterator<Item = (ServerId, &Identity)> {
        let links = self.links.values();
        links
            .filter(|link| is_synchronized(link))
            .filter_map(|link| Some((link.server?, link.identity.as_ref()?)))
    }

    fn set_identity(&mut self, core: &mut Core, identity: Identity, out: &mut Vec<Output>) {
        if core.may_predate(&identity) {
            core.identities.shared_from = self.epoch;
        }
        core.save_identity(identity.clone(), out);
        if self.identity != identity {
            self.links.announce(&identity, out);
            self.identity = identity;
        }
    }
}

fn is_synchronized(link: &Link) -> bool {
    matches!(link.stage, Stage::Acknowledged | Stage::UpToDate)
}
