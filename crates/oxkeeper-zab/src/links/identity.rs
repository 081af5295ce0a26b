//! The exchange of ensemble ids with learners, at a leader or an observer master.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::identity::{EnsembleId, Identity};
use oxkeeper_proto::quorum::Packet;

use super::Links;
use crate::core::Core;
use crate::error::Misbehaved;
use crate::{LinkId, Output, identity};

impl Links {
    /// If the learner's first packet `info` carries an ensemble identity, replies with `announced`.
    ///
    /// Fails if the learner belongs to another ensemble. The reply is sent even then, and the
    /// caller must close the link.
    pub fn exchange_identities(
        &mut self,
        core: &Core,
        id: LinkId,
        info: &Packet,
        announced: &Identity,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let link = self.get_mut(&id).filter(|_| core.identities.is_enabled());
        let Some(link) = link else { return Ok(()) };
        let Some(theirs) = link.capabilities.read_info(info) else { return Ok(()) };
        out.push(Output::to_learner(id, identity::packet(announced)));
        let ours = announced.id;
        match link.identity.insert(theirs).confirmed() {
            Some(theirs) if ours != EnsembleId::NONE && ours != theirs => {
                Err(Misbehaved::ForeignEnsemble { theirs, ours })
            }
            _ => Ok(()),
        }
    }

    /// Treats a learner as empty if its zxids may come from an unrelated history. The learner then
    /// gets a SNAP, and keeps a copy of its old data. `ours` is the identity of this server's
    /// history, if that is known.
    ///
    /// A zxid of epoch 0 never proves a common history. Only standalone servers write in that
    /// epoch, and each of them counts from 1.
    pub fn disregard_unrelated_history(
        &mut self,
        core: &Core,
        id: LinkId,
        ours: Option<&Identity>,
    ) {
        let is_unrelated = |(theirs, ours): (&Identity, &Identity)| {
            theirs.is_unrelated_to(ours) || core.may_predate(theirs)
        };
        if let Some(link) = self.get_mut(&id)
            && (link.identity.as_ref().zip(ours).is_some_and(is_unrelated)
                || link.last_zxid.epoch() < core.identities.shared_from.max(1))
            && Zxid::ZERO < link.last_zxid
        {
            // To force a SNAP, the learner's zxid must be below this server's, even if that is 0.
            link.last_zxid = if Zxid::ZERO < core.marks.applied() { Zxid::ZERO } else { Zxid(-1) };
        }
    }

    /// Sends a changed identity to every learner that exchanges ensemble ids.
    pub fn announce(&self, identity: &Identity, out: &mut Vec<Output>) {
        let capable = self.iter().filter(|(_, link)| link.capabilities.ensemble_ids);
        out.extend(capable.map(|(id, _)| Output::to_learner(*id, identity::packet(identity))));
    }
}
