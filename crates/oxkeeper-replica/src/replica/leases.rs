//! Renews the [lease](crate::lease), and disconnects the clients whose lease has ended.
//!
//! A leader renews its lease when a quorum answers its pings. A learner sends a *probe* after each
//! report of its sessions, and the answer proves that the report has arrived. The probe is a
//! REVALIDATE for a session that cannot exist, so Apache ZooKeeper answers and forwards it too, and
//! it never waits for a disk. If a learner lags, pings and answers wait behind proposals. It then
//! reports by a timer, and the leader also answers on the election port.
//! Source: `docs/spec/failover.md` 5.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::extensions::{Grant, Notice, Probe, ProbeReply, UNSOLICITED};
use oxkeeper_proto::quorum::PacketKind;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{ElectionRequest, LinkId, Zab};

use super::protocol::revalidate_packet;
use super::{Now, Output, Replica, Sequencer};
use crate::client::Client;

/// The state that the replica needs to renew its lease and to notice its end.
#[derive(Debug, Default)]
pub(super) struct Leases {
    /// Learner: this role's unanswered lease renewal requests (probes), oldest first.
    probes: VecDeque<ProbeSender>,
    /// Learner: when this server last asked to renew its lease, in ms.
    probed_ms: u64,
    /// Learner: when the last measured round trip to the leader ended, in ms.
    measured_ms: u64,
    /// Learner: see [`Probe::leader_ms`].
    leader_ms: u64,
    /// Learner: set if the leader sends no grants, as Apache ZooKeeper and Oxkeeper 0.2.0.
    last_answer: Option<LastAnswer>,
    /// A lower bound on the timeouts of the global sessions connected here, if there are any.
    shortest_timeout_ms: Option<i32>,
}

/// The newest answer to a probe from a leader that sends no grants.
#[derive(Debug)]
struct LastAnswer {
    arrived_ms: u64,
    /// The number of pings that have arrived since.
    pings: u32,
}

/// The sender of an unanswered probe, which is a request to renew a lease.
#[derive(Debug, PartialEq, Eq)]
enum ProbeSender {
    /// This server sent the probe.
    Own { sent_ms: u64 },
    /// This observer master has forwarded the probe of an observer.
    Observer(LinkId),
}

impl Leases {
    /// Learner: whether this server's own request to renew its lease is still unanswered.
    fn is_lagging(&self) -> bool {
        self.probes.iter().any(|sender| matches!(sender, ProbeSender::Own { .. }))
    }
}

impl Replica {
    /// Obtains the first lease of a role that has begun to serve.
    pub(super) fn begin_lease(&mut self, now: Now, out: &mut Vec<Output>) {
        self.leases.probes.clear();
        self.leases.leader_ms = 0;
        self.leases.last_answer = None;
        self.shared.lease.limit(now.mono_ms);
        let has_clients = self.connections.sessions().len() > 0;
        match self.is_leader() {
            true => self.extend_leader_lease(now),
            false if has_clients && self.zab().is_some_and(Zab::may_report_unsolicited) => {
                self.report_sessions(now, UNSOLICITED, out)
            }
            false => self.send_probe(now, out),
        }
    }

    /// Renews the lease if this server leads an ensemble.
    pub(super) fn renew_leader_lease(&mut self, now: Now) {
        if !self.zab().is_some_and(Zab::serving) || !self.is_leader() {
            return;
        }
        if let Some(leading) = &mut self.leading {
            let previous_ms = self.shared.lease.confirmed_ms();
            leading.contacts.record_gap(previous_ms, now.mono_ms, &self.shared.settings);
        }
        self.extend_leader_lease(now);
    }

    fn extend_leader_lease(&self, now: Now) {
        let followed_ms = self.zab().and_then(|zab| zab.quorum_followed_ms(None)).unwrap_or(0);
        if followed_ms != u64::MAX {
            // The lease was unlimited if this server was the only voter until now.
            self.shared.lease.limit(now.mono_ms);
        }
        self.shared.lease.renew(followed_ms, true);
    }

    /// Learner: reports the active sessions in a PING with this zxid, and asks for a new lease.
    pub(super) fn report_sessions(&mut self, now: Now, zxid: Zxid, out: &mut Vec<Output>) {
        let touches = self.next_report(now, self.shared.settings.limits.max_buffer);
        self.zab_input(now, oxkeeper_zab::Input::PingReply { zxid, touches }, out);
        self.send_probe(now, out);
    }

    /// Learner: asks the leader to confirm that it has received all earlier packets.
    fn send_probe(&mut self, now: Now, out: &mut Vec<Output>) {
        self.leases.probed_ms = now.mono_ms;
        let probe = Probe {
            server: self.shared.settings.server,
            sent_ms: now.mono_ms,
            leader_ms: self.leases.leader_ms,
            is_direct: !self.is_behind_master(),
            is_lagging: self.leases.is_lagging(),
        };
        self.forward_probe(
            now,
            ProbeSender::Own { sent_ms: now.mono_ms },
            self.with_guard_notice(probe.to_bytes()).into(),
            out,
        );
    }

    fn forward_probe(&mut self, now: Now, sender: ProbeSender, data: Bytes, out: &mut Vec<Output>) {
        if self.zab().is_some_and(Zab::serving) {
            self.leases.probes.push_back(sender);
            self.zab_input(now, oxkeeper_zab::Input::Forward(revalidate_packet(data)), out);
        }
    }

    /// Learner: when to report the active sessions if no PING from the leader asks for them first.
    /// `None` if this server may not report unasked.
    pub(super) fn next_report_ms(&self) -> Option<u64> {
        self.zab().filter(|zab| zab.may_report_unsolicited())?;
        // The leader normally pings four times per tick, which is enough for an extended lease.
        // With a shorter lease or a lagging link, report more often.
        let relies_on_pings = self.shared.lease.is_extended() && !self.leases.is_lagging();
        let per_tick = if relies_on_pings { 3 } else { 8 };
        Some(self.leases.probed_ms + self.shared.settings.tick_ms.div_ceil(per_tick))
    }

    /// Answers a learner's request to renew its lease. An observer master forwards it instead.
    pub(super) fn on_probe(&mut self, now: Now, link: LinkId, data: &Bytes, out: &mut Vec<Output>) {
        if !self.is_leader() {
            return self.forward_probe(now, ProbeSender::Observer(link), data.clone(), out);
        }
        let Sequencer::Ensemble(zab) = &mut self.sequencer else { return };
        let followed_ms = zab.quorum_followed_ms(Some(link));
        let age_ms = followed_ms.map_or(u64::MAX, |at_ms| now.mono_ms.saturating_sub(at_ms));
        let (probe, notice) = Probe::of(data).unzip();
        if let Some(probe) = probe.filter(|it| it.is_lagging && zab.members().contains(it.server)) {
            let grant = Grant {
                epoch: zab.epoch(),
                probe_ms: probe.sent_ms,
                age_ms,
                leader_ms: now.mono_ms,
            };
            let notification = grant.notification();
            out.push(Output::Election(ElectionRequest::Notify { to: probe.server, notification }));
        }
        if let Some(probe) = probe.filter(|probe| probe.is_direct) {
            zab.note_followed(link, probe.leader_ms.min(now.mono_ms));
            self.renew_leader_lease(now);
            if let Some(leading) = &mut self.leading {
                leading.contacts.record_grant(link, now.mono_ms, &self.shared.settings);
            }
        }
        if let Some(probe) = probe {
            self.note_member_serves(now, probe.server);
            if probe.is_direct {
                let notice = notice.and_then(Notice::of);
                self.on_learners_log(link, notice.is_some_and(|notice| notice.lacks_log));
            }
            self.on_guard_notice(now, Some(probe.server), notice.unwrap_or_default());
        }
        let reply = revalidate_packet(self.with_guard_notice(ProbeReply { age_ms }.to_bytes()));
        self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, reply), out);
    }

    /// Learner: handles the leader's answer to the oldest lease renewal request.
    pub(super) fn on_probe_reply(&mut self, now: Now, data: &Bytes, out: &mut Vec<Output>) {
        match self.leases.probes.pop_front() {
            Some(ProbeSender::Own { sent_ms }) => {
                // The probes that one pause has held up are a single wait.
                if self.leases.measured_ms <= sent_ms {
                    let round_trip_us = now.mono_ms.saturating_sub(sent_ms) * 1000;
                    self.shared.metrics.network_waits.add_if_slow(round_trip_us);
                    self.leases.measured_ms = now.mono_ms;
                }
                let (reply, notice) = ProbeReply::of(data).unzip();
                self.on_guard_notice(now, None, notice.unwrap_or_default());
                if let Some(ProbeReply { age_ms }) = reply {
                    return self.renew_learner_lease(sent_ms, age_ms);
                }
                self.leases.last_answer = Some(LastAnswer { arrived_ms: now.mono_ms, pings: 0 });
                self.shared.lease.renew(now.mono_ms, false);
            }
            Some(ProbeSender::Observer(link)) => {
                let reply = revalidate_packet(data.clone());
                self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, reply), out);
            }
            None => {}
        }
    }

    /// Learner: handles a lease renewal from the election port. That port repeats its last message
    /// on each new connection, so only a grant for an unanswered probe of this role counts.
    pub(super) fn on_grant(&mut self, from: ServerId, grant: Grant) {
        let is_current = |zab: &Zab| zab.leader() == Some(from) && zab.epoch() == grant.epoch;
        if self.zab().is_some_and(is_current)
            && self.leases.probes.contains(&ProbeSender::Own { sent_ms: grant.probe_ms })
        {
            self.leases.leader_ms = grant.leader_ms;
            self.renew_learner_lease(grant.probe_ms, grant.age_ms);
        }
    }

    fn renew_learner_lease(&self, probe_ms: u64, age_ms: u64) {
        // An observer behind an observer master gets no extended lease, because the leader cannot
        // notice when that observer goes silent.
        self.shared.lease.renew(probe_ms.saturating_sub(age_ms), !self.is_behind_master());
    }

    /// Learner: renews the lease while the answers of a leader without grants wait behind proposals.
    ///
    /// This server probes more often than the leader pings. So however long the queue is, it has an
    /// answer between any two pings, unless the probes have stopped reaching the leader.
    pub(super) fn follow_lagging_answers(&mut self, now: Now, input: &oxkeeper_zab::Input) {
        let answer = self.leases.last_answer.as_mut().filter(|_| self.serving.has_role());
        let Some(answer) = answer else { return };
        let kind = match input {
            oxkeeper_zab::Input::FromLeader(packet) => packet.known_kind(),
            // While this server serves, this is a part of a large proposal.
            oxkeeper_zab::Input::SnapshotProgress => Some(PacketKind::Proposal),
            _ => return,
        };
        answer.pings += u32::from(kind == Some(PacketKind::Ping));
        if answer.pings > 1 {
            self.shared.lease.limit(answer.arrived_ms);
            self.leases.last_answer = None;
        } else if matches!(kind, Some(PacketKind::Proposal | PacketKind::Inform)) {
            self.shared.lease.renew(now.mono_ms, false);
        }
    }

    /// Whether the lease for sessions with this timeout has ended.
    pub(super) fn lease_has_ended(&self, now: Now, timeout_ms: i32) -> bool {
        self.shared.lease.end_ms(timeout_ms) <= now.mono_ms
    }

    /// Whether this server has lost contact with the quorum. A global session's handshake then
    /// fails at once, so that the client tries another server. A new role gets one lease duration
    /// of grace, because its first renewal may still be on its way.
    pub(super) fn is_out_of_contact(&self, now: Now, timeout_ms: i32) -> bool {
        let serving_ms = now.mono_ms.saturating_sub(self.shared.serving_since_ms());
        self.lease_has_ended(now, timeout_ms)
            && self.shared.lease.duration_ms(timeout_ms) <= serving_ms
    }

    /// Makes a global session's connection close when this server's lease ends.
    pub(super) fn require_lease(&mut self, client: &Client, timeout_ms: i32) {
        client.require_lease(timeout_ms);
        let shortest_ms = self.leases.shortest_timeout_ms.get_or_insert(i32::MAX);
        *shortest_ms = timeout_ms.min(*shortest_ms);
    }

    /// When [`Self::check_lease`] is due.
    pub(super) fn lease_timeout_ms(&self) -> Option<u64> {
        Some(self.shared.lease.end_ms(self.leases.shortest_timeout_ms?))
            .filter(|ms| *ms != u64::MAX)
    }

    /// Renews the lease, and disconnects the clients whose sessions could soon expire elsewhere.
    pub(super) fn check_lease(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.next_report_ms().is_some_and(|due_ms| due_ms <= now.mono_ms) {
            self.report_sessions(now, UNSOLICITED, out);
        }
        self.renew_leader_lease(now);
        if self.lease_timeout_ms().is_none_or(|due_ms| now.mono_ms < due_ms) {
            return;
        }
        let (ended, others): (Vec<_>, Vec<_>) = self
            .connections
            .sessions()
            .filter_map(|(session, client)| Some((session, client.lease_timeout_ms()?)))
            .partition(|(_, timeout_ms)| self.lease_has_ended(now, *timeout_ms));
        self.leases.shortest_timeout_ms = others.iter().map(|(_, timeout_ms)| *timeout_ms).min();
        if let Some(longest_ms) = ended.iter().map(|(_, timeout_ms)| *timeout_ms).max() {
            tracing::info!(
                "Disconnecting {} clients with session timeouts of up to {longest_ms} ms: {}",
                ended.len(),
                crate::lease::ENDED
            );
        }
        let cause = "The member had lost contact with the quorum, so sessions could soon expire.";
        self.record_disconnects(now, ended.len(), cause);
        let counter = &self.shared.metrics.session_lease_disconnects_total;
        counter.fetch_add(ended.len() as u64, Ordering::Relaxed);
        ended.into_iter().for_each(|(session, _)| self.disconnect_session(session));
    }
}
