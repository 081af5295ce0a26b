//! Passes inputs to the Zab state machine, and carries out its outputs.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::Zxid;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::extensions::{Grant, READS_ROOT_CHECKS};
use oxkeeper_proto::quorum::{Packet, PacketKind, Request};
use oxkeeper_state::State;
use oxkeeper_zab::{DiskRequest, Effect, HistoryRelation, Input, PortRequest, Zab};

use super::apply::is_keeper_write;
use super::roles::LeaderChange;
use super::{Now, Output, Replica, Sequencer};
use crate::session::Owner;

pub(super) fn request_packet(request: Request<'_>, ids: Option<Arc<Vec<Id>>>) -> Packet {
    let mut data = Vec::with_capacity(16 + request.body.len());
    request.encode(&mut data);
    let zxid = if is_keeper_write(request.op) { READS_ROOT_CHECKS } else { Zxid(-1) };
    Packet { kind: PacketKind::Request as i32, zxid, data: Some(data.into()), auth: ids }
}

pub(super) fn revalidate_packet(data: impl Into<Bytes>) -> Packet {
    Packet::with(PacketKind::Revalidate, Zxid(-1), data)
}

impl Replica {
    /// Handles an event from another server or from the disk.
    pub(super) fn on_zab(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        if let Input::Notified { from, notification } = &input
            && let Some(grant) = Grant::of(notification)
        {
            return self.on_grant(*from, grant);
        }
        match &mut self.sequencer {
            Sequencer::Standalone(standalone) => match input {
                Input::Flushed(zxid) => self.to_apply.extend(standalone.flushed(zxid)),
                Input::MayFound(true) if self.config.awaits_founding => {
                    self.config.awaits_founding = false;
                    self.start_serving(now, None, true);
                }
                _ => {}
            },
            Sequencer::Ensemble(zab) => {
                let (sample, metrics) = (&mut self.statistics.ack_sample, &self.shared.metrics);
                if let Input::FromLeader(packet) = &input
                    && let Some(PacketKind::Proposal | PacketKind::Inform) = packet.known_kind()
                {
                    sample.begin(packet.zxid, now.mono_ms, std::iter::empty());
                    metrics.learner_proposal_received_count.fetch_add(1, Ordering::Relaxed);
                }
                sample.observe(&input, zab, now.mono_ms, metrics);
            }
        }
        self.follow_lagging_answers(now, &input);
        let saved = matches!(input, Input::SnapshotSaved);
        let answers_ping = matches!(&input, Input::FromLearner(_, packet)
            if packet.known_kind() == Some(PacketKind::Ping));
        let is_snap = matches!(&input, Input::FromLeader(it) if it.kind == PacketKind::Snap as i32);
        self.zab_input(now, input, out);
        if is_snap {
            self.make_room_for_snapshot(now);
        }
        if answers_ping {
            self.renew_leader_lease(now);
        }
        if saved {
            self.on_snapshot_saved(now);
        }
        self.check_restore();
    }

    pub(super) fn on_snapshot_received(
        &mut self,
        now: Now,
        state: Box<State>,
        out: &mut Vec<Output>,
    ) {
        if self.zab().is_some_and(Zab::doubts_leader)
            && crate::lineage::are_unrelated(&self.shared.state.read(), &state)
        {
            return self.zab_input(now, Input::SnapshotUnrelated, out);
        }
        self.received = Some(state);
        self.zab_input(now, Input::SnapshotReceived, out);
    }

    /// Passes an input to Zab and carries out the outputs. It does nothing on a standalone server.
    pub(super) fn zab_input(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let Sequencer::Ensemble(zab) = &mut self.sequencer else { return };
        if let Input::LearnerClosed(link) = &input {
            self.role_events.learner_lost(now, zab, *link, None);
        }
        let mut zab_out = std::mem::take(&mut self.zab_out);
        zab.handle(now.mono_ms, input, &mut zab_out);
        self.perform(zab_out, now, out);
    }

    pub(super) fn check_zab_timeout(&mut self, now: Now, out: &mut Vec<Output>) {
        if let Sequencer::Ensemble(zab) = &mut self.sequencer
            && zab.next_timeout().is_some_and(|at_ms| at_ms <= now.mono_ms)
        {
            let mut zab_out = std::mem::take(&mut self.zab_out);
            zab.on_timeout(now.mono_ms, &mut zab_out);
            self.perform(zab_out, now, out);
        }
    }

    /// Handles Zab's outputs in order. Effects on the tree and the clients are carried out here,
    /// and the other outputs are passed on to the driver.
    pub(super) fn perform(
        &mut self,
        mut zab_out: Vec<oxkeeper_zab::Output>,
        now: Now,
        out: &mut Vec<Output>,
    ) {
        use oxkeeper_zab::Output as Z;
        if let Some(zab) = self.sequencer.zab() {
            self.role_events.observe(now, zab, &zab_out, &self.shared.metrics);
        }
        self.note_election(now);
        for output in zab_out.drain(..) {
            match output {
                Z::Replica(effect) => self.on_effect(effect, now, out),
                Z::Election(request) => out.push(Output::Election(request)),
                Z::ReadLog(read) => out.push(Output::ReadLog(read)),
                Z::Members(members) => out.push(Output::Members(members)),
                Z::Port(request) => {
                    if let PortRequest::SnapshotToLearner(_) = request {
                        self.apply_before_snapshot(now);
                        self.stream_state = self.shared.state_id();
                    }
                    out.push(Output::Port(request));
                }
                Z::Disk(mut request) => {
                    self.before_disk_request(now, &mut request);
                    out.push(Output::Disk(request));
                }
            }
        }
        // A nested call may have stored a buffer too. The larger one is kept for reuse.
        if self.zab_out.capacity() < zab_out.capacity() {
            self.zab_out = zab_out;
        }
    }

    fn before_disk_request(&mut self, now: Now, request: &mut DiskRequest) {
        match request {
            DiskRequest::SaveSnapshot | DiskRequest::ReplaceDamaged(_) => {
                self.apply_before_snapshot(now);
            }
            DiskRequest::Truncate(zxid) if self.holds_clients() && self.last_applied <= *zxid => {
                // The uncommitted proposals have not reached the tree, so the clients can stay.
                self.to_apply.retain(|proposal| proposal.zxid <= *zxid);
                *request = DiskRequest::TruncateLog(*zxid);
            }
            DiskRequest::Truncate(_) | DiskRequest::Reload => {
                // Clients cannot stay connected, because the tree is about to be replaced.
                if self.holds_clients() {
                    self.stop_serving(now);
                }
                self.drop_large_tree(now);
            }
            DiskRequest::Replacing(relation) => {
                // After a digest mismatch, this tree may have data that the leader lacks, even if
                // the ensemble ids are equal. Set the data aside as if it came from another
                // ensemble.
                if self.had_digest_mismatch() {
                    *relation = HistoryRelation::Foreign;
                }
            }
            DiskRequest::Append(_)
            | DiskRequest::TruncateLog(_)
            | DiskRequest::SaveAcceptedEpoch(_)
            | DiskRequest::PrepareCurrentEpoch(_)
            | DiskRequest::SaveCurrentEpoch(_)
            | DiskRequest::SaveIdentity(_)
            | DiskRequest::EndRecovery => {}
        }
    }

    fn on_effect(&mut self, effect: Effect, now: Now, out: &mut Vec<Output>) {
        match effect {
            Effect::Apply(proposal) => self.to_apply.push(proposal),
            Effect::InstallSnapshot(zxid) => self.install_snapshot(now, zxid),
            Effect::StartServing { epoch, leading } => {
                self.start_serving(now, Some(epoch), leading);
                self.pass_on_deadlines(now, out);
                self.begin_lease(now, out);
            }
            Effect::StopServing => {
                self.apply_committed(now);
                self.stop_serving(now);
            }
            Effect::Deadlines(data) => self.send_deadlines(now, data, out),
            Effect::Drain => self.drain(now),
            Effect::Pause => self.wait_for_leader(now, LeaderChange::Transfer),
            Effect::Hold(hold) => self.wait_for_leader(now, LeaderChange::Election(hold)),
            Effect::Rejoined { old, new } => {
                if let Some(leading) = &mut self.leading {
                    leading.continue_link(old, new, self.shared.settings.tick_ms);
                }
            }
            Effect::SendMovedSessions(link) => self.send_all_moved(now, link, out),
            Effect::SessionsMoved(sessions) => self.on_sessions_moved(now, &sessions, out),
            Effect::SyncDone => {
                self.apply_committed(now);
                self.on_sync_done(now, out);
            }
            Effect::Forwarded(request) => self.propose_forwarded(now, &request, out),
            Effect::Revalidate { link, data } => self.on_revalidate(now, link, &data, out),
            Effect::Revalidated(data) => self.on_revalidated(now, &data, out),
            Effect::Pinged(zxid) => self.report_sessions(now, zxid, out),
            Effect::Touched { touches, link } => {
                self.on_report(now, Owner::Learner(link), &touches)
            }
        }
    }
}
