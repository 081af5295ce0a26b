//! What the Zab state machine tells the replica: roles begin and end, learners forward requests.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::failover::{last_move_of, revalidate_reply};
use oxkeeper_proto::quorum::{
    Packet, PacketKind, Request, RevalidateReply, RevalidateRequest, decode_touches, put_touch,
};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::prepare::{Prepare, SessionCheck};
use oxkeeper_zab::{DiskRequest, Effect, HistoryRelation, LinkId, PortRequest};

use super::acks::Timed;
use super::clients::Requester;
use super::leases::{Grant, PROBE_SESSION};
use super::local::UNKNOWN;
use super::moves::Moves;
use super::{Mode, Now, Output, Replica, Revalidating};
use crate::client::Client;
use crate::session::Owner;
use crate::shared::Service;

/// The size of one entry of a PING reply: a session id and its timeout.
const TOUCH_BYTES: usize = 12;

impl Replica {
    pub(super) fn on_zab(&mut self, now: Now, input: oxkeeper_zab::Input, out: &mut Vec<Output>) {
        let saved = matches!(input, oxkeeper_zab::Input::SnapshotSaved);
        if let Mode::Solo(solo) = &mut self.mode {
            if let oxkeeper_zab::Input::Flushed(zxid) = input {
                self.to_apply.extend(solo.flushed(zxid));
            }
            if saved {
                self.note_saved(now);
            }
            return;
        }
        if let oxkeeper_zab::Input::Notified { from, notification } = &input
            && let Some(grant) = Grant::of(notification)
        {
            return self.on_grant(*from, grant);
        }
        if let oxkeeper_zab::Input::FromLeader(packet) = &input {
            let metrics = &self.shared.metrics;
            if let Some(PacketKind::Proposal | PacketKind::Inform) = packet.known_kind() {
                Timed::begin(&mut self.timed, packet.zxid, now, std::iter::empty());
                metrics.learner_proposal_received_count.fetch_add(1, Ordering::Relaxed);
            }
        }
        if let oxkeeper_zab::Input::FromLearner(link, packet) = &input
            && !self.admits_learner_packet(now, *link, packet, out)
        {
            return;
        }
        if let (Some(timed), Mode::Ensemble(zab)) = (&mut self.timed, &self.mode) {
            timed.look(&input, zab, now, &self.shared.metrics);
        }
        let answers_ping = matches!(&input, oxkeeper_zab::Input::FromLearner(_, packet)
            if packet.known_kind() == Some(PacketKind::Ping));
        self.zab_input(now, input, out);
        if answers_ping {
            self.renew_leader_lease(now);
        }
        if saved {
            self.note_saved(now);
        }
        self.check_restore();
    }

    pub(super) fn zab_input(
        &mut self,
        now: Now,
        input: oxkeeper_zab::Input,
        out: &mut Vec<Output>,
    ) {
        let Mode::Ensemble(zab) = &mut self.mode else { return };
        let mut zab_out = std::mem::take(&mut self.zab_out);
        zab.handle(now.mono_ms, input, &mut zab_out);
        self.note_election(now);
        self.perform(zab_out, now, out);
    }

    /// Carries out what concerns the tree and the clients; passes the rest on, in order.
    pub(super) fn perform(
        &mut self,
        mut zab_out: Vec<oxkeeper_zab::Output>,
        now: Now,
        out: &mut Vec<Output>,
    ) {
        use oxkeeper_zab::Output as Z;
        for output in zab_out.drain(..) {
            match output {
                Z::Replica(effect) => self.effect(effect, now, out),
                Z::Election(request) => out.push(Output::Election(request)),
                Z::ReadLog(read) => out.push(Output::ReadLog(read)),
                Z::Members(members) => out.push(Output::Members(members)),
                Z::Port(request) => {
                    if let PortRequest::SnapshotToLearner(_) = request {
                        // It reads the tree: what was committed before must be in it.
                        self.apply_all(now);
                        self.stream_state = self.shared.state_id();
                    }
                    out.push(Output::Port(request));
                }
                Z::Disk(mut request) => {
                    match &mut request {
                        // It reads the tree: what was committed before must be in it.
                        DiskRequest::SaveSnapshot => self.apply_all(now),
                        // Clients would wait in vain, because the tree is about to be replaced.
                        DiskRequest::Truncate(_) | DiskRequest::Reload if self.holds_clients() => {
                            self.stop_serving(now);
                        }
                        // Whatever the ids say, this tree holds something that the leader's lacks.
                        DiskRequest::Replacing(lineage)
                            if self.shared.state.read().first_digest_mismatch().is_some() =>
                        {
                            *lineage = HistoryRelation::Foreign;
                        }
                        _ => {}
                    }
                    out.push(Output::Disk(request));
                }
            }
        }
        // Keep the capacity for the next call, unless a nested one has put its own back.
        if self.zab_out.capacity() < zab_out.capacity() {
            self.zab_out = zab_out;
        }
    }

    fn effect(&mut self, effect: Effect, now: Now, out: &mut Vec<Output>) {
        match effect {
            Effect::Apply(proposal) => self.to_apply.push(proposal),
            Effect::InstallSnapshot(zxid) => {
                self.apply_committed(now);
                let mut state =
                    self.received.take().expect("a snapshot is adopted once it was received");
                state.set_last_zxid(zxid);
                self.note_adoption(now, &mut state);
                self.replace_state(*state);
            }
            Effect::StartServing { epoch, leading } => {
                self.end_hold(now);
                self.start_serving(now, Some(epoch), leading);
                self.begin_lease(now, out);
            }
            Effect::StopServing => {
                self.apply_committed(now);
                self.stop_serving(now);
            }
            Effect::Drain => self.pause(now),
            Effect::SendMovedSessions(link) => self.send_all_turned(now, link, out),
            Effect::SessionsMoved(sessions) => self.on_turned(now, &sessions, out),
            Effect::Pause => self.pause_between_roles(now),
            Effect::Hold { until_ms } => self.begin_hold(now, until_ms),
            Effect::SyncDone => {
                self.apply_committed(now);
                self.on_sync_done(now, out);
            }
            Effect::Forwarded { link, data, auth } => {
                self.on_forwarded(now, link, &data, &auth, out);
            }
            Effect::Revalidate { link, data } => self.on_revalidate(now, link, &data, out),
            Effect::Touched { touches, .. } if self.leading() => {
                for (session, timeout_ms) in decode_touches(&touches) {
                    self.tracker.touch(session, Some(timeout_ms), now.mono_ms);
                }
            }
            Effect::Touched { touches, .. } => {
                let state = self.shared.state.read();
                let known = |(session, _): &(SessionId, i32)| state.session(*session).is_some();
                self.touched.extend(decode_touches(&touches).filter(known));
            }
            Effect::Pinged(zxid) => self.report_sessions(now, zxid, out),
            Effect::Revalidated(data) => self.on_revalidated(now, &data, out),
        }
    }

    pub(super) fn replace_state(&mut self, state: State) {
        // Clients would miss what lies between the two states, and the new one may not be exact.
        // Closing them ends the pause, so new clients must be refused until the next role serves.
        if self.service == Service::ReadOnly || self.is_paused() {
            self.service = Service::None;
            self.shared.set_service(Service::None);
            self.close_clients();
        }
        let old = {
            let mut current = self.shared.state.write();
            self.shared.next_state_id();
            std::mem::replace(&mut *current, state)
        };
        // Freeing a large tree takes a while: not under the lock.
        drop(old);
        self.to_apply.clear();
    }

    /// A role is established. A standalone server has no epoch, and leads.
    pub(super) fn start_serving(&mut self, now: Now, epoch: Option<u32>, leading: bool) {
        {
            let mut state = self.shared.state.write();
            // A role starts to serve only with a complete history.
            state.mark_exact();
            // Everything of earlier epochs is here. A client that was at the leader before may have
            // seen this zxid already.
            if let Some(epoch) = epoch {
                let start = Zxid::new(epoch, 0).max(state.last_zxid());
                state.set_last_zxid(start);
            }
            if let Mode::Ensemble(zab) = &self.mode {
                let members = zab.members();
                let version = members.committed().version;
                state.set_config_node(members.text(), version, now.wall_ms, &mut ());
            }
            if leading {
                state.remove_orphan_ephemerals();
                let expiry_start_ms = self.zab().map_or(0, |zab| zab.expiry_start_ms());
                self.tracker.reset(state.sessions(), now.mono_ms.max(expiry_start_ms));
                self.next_reap_ms = now.mono_ms + self.config.reap_interval_ms;
            } else {
                self.tracker.reset(std::iter::empty(), now.mono_ms);
            }
            self.prepare = Prepare::new(&state, self.config.prepare.clone());
        }
        self.closes = Default::default();
        self.set_closes_finish(
            leading || self.zab().is_some_and(|zab| zab.leader_capabilities().ending_sessions),
        );
        if leading {
            self.take_over_closes();
        }
        self.update_keeper_offer(leading);
        // Clients that have waited through a handover were heard meanwhile, and a leader that serves already does
        // not know of it.
        self.touched_ms = if self.is_paused() { self.unavailable_since_ms } else { now.mono_ms };
        self.lag.clear();
        self.service = Service::Full;
        self.shared.set_serving_since(now.mono_ms);
        if epoch.is_some() {
            self.measure_start(now, leading);
        }
        let for_peers_only = leading && epoch.is_some() && !self.config.leader_serves;
        if for_peers_only {
            self.close_clients();
        }
        self.resumes = self.is_paused();
        self.shared.set_service(if for_peers_only { Service::None } else { Service::Full });
    }

    /// No leader for a while: clients that only read get what there is.
    pub(super) fn serve_readers(&mut self, now: Now) {
        tracing::warn!(
            "This server has no quorum. Until it has one, it serves only read-only clients, and \
             its data may be out of date"
        );
        self.offer_keeper_writes(false);
        self.set_closes_finish(false);
        self.service = Service::ReadOnly;
        self.shared.set_serving_since(now.mono_ms);
        self.shared.set_service(Service::ReadOnly);
    }

    /// How long clients of this member had to wait for it.
    fn measure_start(&self, now: Now, leading: bool) {
        let metrics = &self.shared.metrics;
        let unavailable_ms = now.mono_ms.saturating_sub(self.unavailable_since_ms);
        metrics.unavailable_time.record(unavailable_ms);
        let sync_ms = now.mono_ms.saturating_sub(self.elected_ms);
        match self.mode_name() {
            _ if leading => metrics.leader_unavailable_time.record(unavailable_ms),
            Some("observer") => metrics.observer_sync_time.record(sync_ms),
            _ => metrics.follower_sync_time.record(sync_ms),
        }
    }

    pub(super) fn stop_serving(&mut self, now: Now) {
        if self.is_serving() {
            self.unavailable_since_ms = now.mono_ms;
        }
        self.service = Service::None;
        self.shared.set_service(Service::None);
        self.close_clients();
        self.reaping = Default::default();
        self.closes = Default::default();
        self.next_reap_ms = u64::MAX;
        self.tracker.reset(std::iter::empty(), 0);
    }

    /// Closes all connections, and forgets what they have asked for.
    pub(super) fn close_clients(&mut self) {
        self.abandon_hold();
        self.drop_waiting_work();
        self.local.reset(std::iter::empty(), 0);
        for (_, client) in std::mem::take(&mut self.clients) {
            client.close();
            Self::queue_wake(&mut self.woken, &client);
        }
        self.sessions.clear();
        self.in_flight.clear();
        self.syncs.clear();
        self.resumed.clear();
        self.moves = Moves::default();
        self.revalidating.clear();
        self.touched.clear();
        self.unreported_touches.clear();
    }

    /// A learner sent a client's request.
    fn on_forwarded(
        &mut self,
        now: Now,
        link: LinkId,
        data: &Bytes,
        auth: &[Id],
        out: &mut Vec<Output>,
    ) {
        let request = Request::decode(data).expect("the leader passes on only what it can decode");
        let (session, cxid) = (request.session, request.cxid);
        if request.op == OpCode::CloseSession.code() && self.adopt_close_request(session, cxid) {
            return;
        }
        let owner = Owner::Learner(link);
        let mut check = SessionCheck::LIVE;
        if request.op == OpCode::CreateSession.code() {
            let timeout_ms = i32::from_bytes(request.body).unwrap_or(0);
            self.tracker.insert(session, timeout_ms, Some(owner), now.mono_ms);
        } else if self.may_be_local_elsewhere(session) {
            check = UNKNOWN;
        } else if let Err(code) = self.tracker.check(session, owner) {
            check = SessionCheck::failed(code);
        }
        if request.op == OpCode::CloseSession.code() {
            // Also from where the session was before: whoever asks for its end gets it.
            self.tracker.set_closing(session);
        } else if check.any == Err(ErrorCode::SessionMoved) {
            // With any other result, the transaction could answer a write with the same xid on the
            // session's current connection.
            return self.propose_error(now, session, cxid, ErrorCode::SessionMoved, out);
        }
        let from = Requester { session, cxid, ids: auth, check };
        if let Err(code) = self.propose(now, from, request.op, request.body, out) {
            // The learner waits for a transaction with this session and cxid.
            self.propose_error(now, session, cxid, code, out);
        }
    }

    /// A learner asks whether a session that turned to it still lives.
    fn on_revalidate(&mut self, now: Now, link: LinkId, data: &Bytes, out: &mut Vec<Output>) {
        let Ok(request) = RevalidateRequest::from_bytes(data) else {
            tracing::warn!(link, "Ignoring a truncated REVALIDATE packet from a learner");
            return;
        };
        if request.session == PROBE_SESSION {
            return self.on_probe(now, link, data, out);
        }
        self.shared.metrics.revalidate_count.fetch_add(1, Ordering::Relaxed);
        let session = request.session;
        if !self.leading() {
            self.revalidating.entry(session).or_default().push(Revalidating::Observer(link));
            self.begin_move(now, session, Owner::Learner(link), out);
            let packet = Packet::with(PacketKind::Revalidate, Zxid(-1), data.clone());
            return self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
        }
        if self.service == Service::None {
            // A restored tree is being saved, and its sessions are not tracked yet. The role ends
            // next, and the learner then closes the connection.
            return;
        }
        let valid = self.tracker.touch(session, Some(request.timeout_ms), now.mono_ms);
        if valid {
            if !self.log_move(now, session, Owner::Learner(link), out) {
                // The role ends, and the learner asks the next leader or closes the connection.
                return;
            }
            self.move_session(now, session, Owner::Learner(link), out);
            // The client has left this server, if it was here.
            self.let_go(session);
        }
        let reply =
            revalidate_reply(RevalidateReply { session, valid }, self.moves.records.proposed);
        let packet = Packet::with(PacketKind::Revalidate, Zxid(-1), reply);
        self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, packet), out);
    }

    /// The leader's answer for a client that wants to resume its session, here or at an observer.
    fn on_revalidated(&mut self, now: Now, data: &Bytes, out: &mut Vec<Output>) {
        let Ok(reply) = RevalidateReply::from_bytes(data) else {
            tracing::warn!(
                "The leader sent a truncated REVALIDATE packet. Clients that are waiting to resume \
                 their sessions must connect again"
            );
            return self.abandon_revalidations();
        };
        if reply.session == PROBE_SESSION {
            return self.on_probe_reply(now, data, out);
        }
        let Some(waiting) = self.revalidating.remove(&reply.session) else { return };
        let mut waiting = waiting.into_iter();
        let Some(first) = waiting.next() else { return };
        let rest: Vec<_> = waiting.collect();
        if !rest.is_empty() {
            // Each asked; each gets an answer of its own.
            self.revalidating.insert(reply.session, rest);
        }
        if reply.valid {
            self.let_go(reply.session);
        }
        let is_ending = self.shared.state.read().is_ending(reply.session);
        match first {
            Revalidating::Gone => {}
            // Apache ZooKeeper and earlier releases take an ending session for a live one.
            Revalidating::Client { client, .. } if is_ending => self.refuse(&client),
            Revalidating::Client { client, timeout_ms } if reply.valid => {
                self.move_session(now, reply.session, Owner::Local, out);
                self.moves.records.resumed(reply.session, last_move_of(data));
                self.resume_session(now, &client, reply.session, timeout_ms, out);
            }
            Revalidating::Client { client, .. } => {
                self.refuse_once_closed(now, &client, reply.session)
            }
            Revalidating::Observer(link) => {
                if reply.valid {
                    self.move_session(now, reply.session, Owner::Learner(link), out);
                }
                let packet = Packet::with(PacketKind::Revalidate, Zxid(-1), data.clone());
                self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, packet), out);
            }
        }
    }

    /// Closes the connections that wait for a revalidation, because one answer has been lost.
    fn abandon_revalidations(&mut self) {
        for asks in std::mem::take(&mut self.revalidating).into_values().flatten() {
            if let Revalidating::Client { client, .. } = asks {
                self.close_client(&client);
            }
        }
    }

    /// Learner: reports the active sessions in a PING with this zxid, and asks for a new lease.
    pub(super) fn report_sessions(&mut self, now: Now, zxid: Zxid, out: &mut Vec<Output>) {
        let touches = self.next_touches(now);
        self.zab_input(now, oxkeeper_zab::Input::PingReply { zxid, touches }, out);
        self.send_probe(now, out);
    }

    /// Returns the data of the next PING reply. A report that the leader would refuse as too long is
    /// spread over several replies.
    fn next_touches(&mut self, now: Now) -> Bytes {
        if self.unreported_touches.is_empty() {
            self.unreported_touches = self.touches(now);
        }
        let max_touches = (self.shared.settings.limits.max_buffer / TOUCH_BYTES).max(1);
        let len = self.unreported_touches.len().min(max_touches * TOUCH_BYTES);
        self.unreported_touches.split_to(len)
    }

    /// Sessions heard since the last report, as a PING reply carries them.
    fn touches(&mut self, now: Now) -> Bytes {
        let mut data = Vec::new();
        for (session, timeout_ms) in self.touched.drain() {
            put_touch(&mut data, session, timeout_ms);
        }
        let global = |(session, _): &(&SessionId, &Arc<Client>)| !self.local.contains(**session);
        for (session, client) in self.sessions.iter().filter(global) {
            // One ms of overlap: a request in the very ms of the last report is not lost.
            if self.touched_ms <= client.heard_ms() + 1 {
                put_touch(&mut data, *session, client.timeout_ms());
            }
        }
        self.touched_ms = now.mono_ms;
        data.into()
    }
}
