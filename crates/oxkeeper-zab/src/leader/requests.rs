//! What learners and local clients ask a leader that serves.
//!
//! Source: `docs/spec/quorum-protocol.md` 13.

use oxkeeper_proto::quorum::{Packet, Request};
use oxkeeper_proto::{OpCode, Zxid};

use super::{Leader, Sync};
use crate::core::Core;
use crate::error::Misbehaved;
use crate::links::{Link, MAX_SYNCS, SyncFor};
use crate::{Effect, LinkId, Output};

impl Leader {
    pub(super) fn on_request(
        &mut self,
        core: &Core,
        id: LinkId,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let data = packet.data.unwrap_or_default();
        let request = Request::decode(&data)
            .map_err(|error| Misbehaved::Malformed { packet: "REQUEST", error })?;
        if self.is_draining() || self.retires() || self.restores() {
            // No write is proposed any more, so a sync would overtake the writes before it. The
            // learner sends both to the next leader, or closes its clients' connections.
            return Ok(());
        }
        if request.op == OpCode::Sync.code() {
            if MAX_SYNCS <= self.syncs.len() {
                return Err(Misbehaved::TooManySyncs(MAX_SYNCS));
            }
            self.sync(core, SyncFor::Link(id), out);
        } else {
            let auth = packet.auth.unwrap_or_default();
            out.push(Output::Replica(Effect::Forwarded { link: id, data, auth }));
        }
        Ok(())
    }

    /// A sync of a local client.
    pub fn local_sync(&mut self, core: &Core, out: &mut Vec<Output>) {
        self.sync(core, SyncFor::Local, out);
    }

    /// Queues a sync. It is done once everything proposed so far is committed, and a quorum is known
    /// to have followed this leader after the sync arrived. No other leader can have committed
    /// anything before then, so a read after the sync is linearizable.
    pub(super) fn sync(&mut self, core: &Core, who: SyncFor, out: &mut Vec<Output>) {
        self.links.syncs += 1;
        let after = self.outstanding.back().map_or(self.committed, |last| last.zxid);
        self.syncs.push_back(Sync { after, number: self.links.syncs, who });
        if !self.followed_by_quorum(core, self.links.syncs, who) {
            self.unconfirmed_sync = self.links.syncs;
        }
        self.answer_syncs(core, out);
        self.confirm_leadership(core, out);
    }

    /// Pings the voters whose answer a waiting sync may need. Each voter has at most one such ping
    /// to answer, so all syncs that arrive meanwhile share the next one.
    pub(super) fn confirm_leadership(&mut self, core: &Core, out: &mut Vec<Output>) {
        if self.syncs.front().is_some_and(|sync| sync.number <= self.unconfirmed_sync) {
            self.links.confirm(core, self.unconfirmed_sync, self.proposed, out);
        }
    }

    pub(super) fn answer_syncs(&mut self, core: &Core, out: &mut Vec<Output>) {
        while let Some(Sync { after, number, who }) = self.syncs.front().copied() {
            if self.committed < after || !self.followed_by_quorum(core, number, who) {
                return;
            }
            self.syncs.pop_front();
            who.done(out);
        }
    }

    /// Answers the syncs that arrived before `zxid` was proposed. Call it when `zxid` has a quorum
    /// and before it is committed, because the reads after these syncs must not see it.
    ///
    /// The ACKs show that a quorum followed this leader after the syncs had arrived, so the syncs
    /// need not wait for the answers to a ping.
    pub(super) fn answer_syncs_before(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        while let Some(sync) = self.syncs.pop_front_if(|sync| sync.after < zxid) {
            sync.who.done(out);
        }
    }

    /// Whether a quorum is known to have followed this leader after the client sent the sync with
    /// this number. The learner that forwards a sync did so when it sent the request.
    fn followed_by_quorum(&self, core: &Core, number: u64, who: SyncFor) -> bool {
        let me = core.config.me;
        core.members.is_quorum(|id| {
            let followed = |(link, learner): (&LinkId, &Link)| {
                let asks = matches!(who, SyncFor::Link(asking) if asking == *link);
                learner.server == Some(id) && (asks || learner.followed_since(number))
            };
            id == me || self.links.iter().any(followed)
        })
    }
}
