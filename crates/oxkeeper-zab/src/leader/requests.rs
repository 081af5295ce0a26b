//! The leader handles forwarded requests, and the syncs of learners and local clients.
//!
//! Source: `docs/spec/quorum-protocol.md` 13.

use oxkeeper_proto::failover::SERVER_CXID;
use oxkeeper_proto::quorum::{Packet, Request};
use oxkeeper_proto::{OpCode, SessionId, Zxid};

use super::{Leader, Sync};
use crate::core::Core;
use crate::error::Misbehaved;
use crate::links::{Link, MAX_SYNCS, SyncFor};
use crate::{Effect, Forwarded, LinkId, Output};

/// How many proposals a resumed session's sync searches for that session's writes. The sync waits
/// for all older proposals unsearched. This bounds the work when many sessions resume together.
const MAX_SEARCHED_PROPOSALS: usize = 1024;

impl Leader {
    pub(super) fn on_request(
        &mut self,
        core: &Core,
        request: Forwarded,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        if !self.links.accept_request(&request, core.now_ms)? {
            return Ok(());
        }
        if self.is_draining() || self.is_retiring() || self.is_restoring() {
            // Drop syncs as well as writes, or a sync would overtake the dropped writes before it.
            // The learner resends both to the next leader, or closes its clients' connections.
            return Ok(());
        }
        if request.op == OpCode::Sync.code() {
            if MAX_SYNCS <= self.syncs.len() {
                return Err(Misbehaved::TooManySyncs(MAX_SYNCS));
            }
            let barrier = (request.cxid == SERVER_CXID).then_some(request.session);
            self.sync(core, SyncFor::Link(request.link), barrier, out);
        } else {
            out.push(Output::Replica(Effect::Forwarded(request)));
        }
        Ok(())
    }

    /// Queues the sync of a local client.
    pub fn local_sync(&mut self, core: &Core, packet: &Packet, out: &mut Vec<Output>) {
        let request = packet.data.as_deref().and_then(|data| Request::decode(data).ok());
        let barrier = request.filter(|it| it.cxid == SERVER_CXID).map(|it| it.session);
        self.sync(core, SyncFor::Local, barrier, out);
    }

    /// The zxid of the session's last outstanding proposal, or an upper bound on that zxid.
    fn last_proposal_of(&self, session: SessionId) -> Zxid {
        let newest_first = self.outstanding.iter().rev();
        // A transaction begins with its session id.
        let found = newest_first.enumerate().find(|(searched, proposal)| {
            *searched == MAX_SEARCHED_PROPOSALS
                || proposal.payload.starts_with(&session.to_be_bytes())
        });
        found.map_or(self.committed, |(_, proposal)| proposal.zxid)
    }

    /// Queues a sync. It is done once everything proposed so far is committed, and a quorum is
    /// known to have followed this leader after the sync arrived. No other leader can have
    /// committed anything before then, so a read after the sync is linearizable.
    ///
    /// If `barrier` names a resumed session, the sync waits only for that session's proposals. A
    /// client without a write in flight can thus reconnect and read while disks are stalled.
    fn sync(
        &mut self,
        core: &Core,
        who: SyncFor,
        barrier: Option<SessionId>,
        out: &mut Vec<Output>,
    ) {
        self.links.syncs += 1;
        let after = self.outstanding.back().map_or(self.committed, |last| last.zxid);
        let awaited = barrier.map_or(after, |session| self.last_proposal_of(session));
        self.syncs.push_back(Sync { after, awaited, number: self.links.syncs, who });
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
        while let Some(Sync { awaited, number, who, after: _ }) = self.syncs.front().copied() {
            if self.committed < awaited || !self.followed_by_quorum(core, number, who) {
                return;
            }
            self.syncs.pop_front();
            who.done(out);
        }
    }

    /// Answers the syncs that arrived before `zxid` was proposed. Call this after `zxid` has a
    /// quorum but before its commit, because reads after these syncs must not see that transaction.
    ///
    /// The ACKs show that a quorum followed this leader after the syncs had arrived, so the syncs
    /// need not wait for the answers to a ping.
    pub(super) fn answer_syncs_before(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        while let Some(sync) = self.syncs.pop_front_if(|sync| sync.after < zxid) {
            sync.who.done(out);
        }
    }

    /// Whether a quorum is known to have followed this leader after the client sent sync `number`.
    /// The learner that forwarded the sync always counts, since forwarding proves that it followed.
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
