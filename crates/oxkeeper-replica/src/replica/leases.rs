//! Renews the [lease](crate::lease), and disconnects the clients whose lease has ended.
//!
//! A leader renews its lease when a quorum answers its pings. A learner sends a *probe* after each
//! report of its sessions, and the answer proves that the report has arrived. The probe is a
//! REVALIDATE for a session that cannot exist, so Apache ZooKeeper answers and forwards it too, and
//! it never waits for a disk. If a learner lags, pings and answers wait behind proposals. It then
//! reports by a timer, and the leader also answers on the election port.
//! Source: `docs/spec/failover.md` 5.

mod messages;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{ElectionRequest, LinkId, UNSOLICITED, Zab};

use super::{Mode, Now, Output, Replica};
use crate::client::Client;
use crate::session::{Due, Owner};
pub(super) use messages::{Grant, PROBE_SESSION};
use messages::{Probe, probe_reply, quorum_age_of};

/// The replica's part of the lease.
#[derive(Debug, Default)]
pub(super) struct Leases {
    /// Learner: the probes of this role that the leader has not answered, oldest first.
    probes: VecDeque<Asker>,
    /// Learner: when it sent its last probe, in ms.
    probed_ms: u64,
    /// Learner: see [`Probe::leader_ms`].
    leader_ms: u64,
    /// Leader: when the last probe arrived on each link, in ms. A closed link stays for a while,
    /// because its learner may not have noticed the close.
    granted: BTreeMap<LinkId, u64>,
    /// Leader: the recent periods in which no quorum answered, as their start and end, in ms.
    quorum_gaps: BTreeMap<u64, u64>,
    /// No connection with a global session has a shorter timeout than this.
    shortest_timeout_ms: Option<i32>,
}

/// The origin of an unanswered probe.
#[derive(Debug, PartialEq, Eq)]
enum Asker {
    /// This server's own.
    Own { sent_ms: u64 },
    /// One that this observer master has forwarded.
    Observer(LinkId),
}

impl Leases {
    /// Learner: whether one of its own probes is unanswered.
    fn is_lagging(&self) -> bool {
        self.probes.iter().any(|asker| matches!(asker, Asker::Own { .. }))
    }

    /// Leader: the time from which the timeout of a session counts instead of its last heartbeat,
    /// if a lease may have ended while its client was alive.
    pub fn timeout_start_ms(&self, due: &Due, tick_ms: u64) -> Option<u64> {
        // Clients ping after a third of the timeout, and give up a connection after two thirds.
        let alive_until_ms = due.touched_ms + due.timeout_ms * 2 / 3;
        // The client of a silent learner needs time to move. Without an owner, any may serve it.
        let grants = match due.owner {
            Some(Owner::Local) => None,
            Some(Owner::Learner(link)) => Some(self.granted.range(link..=link)),
            None => Some(self.granted.range(..)),
        };
        let grants = grants.into_iter().flatten().map(|(_, ms)| *ms);
        // Without a quorum no member had a lease, so the client had nowhere to go.
        let gap = self
            .quorum_gaps
            .range(..alive_until_ms)
            .rev()
            .take_while(|(_, end_ms)| due.touched_ms < **end_ms)
            .find(|(start_ms, end_ms)| due.timeout_ms / 2 <= *end_ms - *start_ms + tick_ms / 4);
        grants.filter(|ms| *ms < alive_until_ms).max().max(gap.map(|(_, end_ms)| *end_ms))
    }
}

fn revalidate_packet(data: impl Into<Bytes>) -> Packet {
    Packet::with(PacketKind::Revalidate, Zxid(-1), data)
}

impl Replica {
    /// Obtains the first lease of a role that has begun to serve.
    pub(super) fn begin_lease(&mut self, now: Now, out: &mut Vec<Output>) {
        self.leases.probes.clear();
        self.leases.granted.clear();
        self.leases.leader_ms = 0;
        self.shared.lease.limit(now.mono_ms);
        match self.leading() {
            true => self.renew_leader_lease(now),
            false => self.send_probe(now, out),
        }
        self.leases.quorum_gaps.clear();
    }

    /// Renews the lease if this server leads an ensemble.
    pub(super) fn renew_leader_lease(&mut self, now: Now) {
        let Some(zab) = self.zab().filter(|zab| zab.serving() && self.leading()) else { return };
        let followed_ms = zab.quorum_followed_ms(None).unwrap_or(0);
        let previous_ms = self.shared.lease.confirmed_ms();
        if self.shared.settings.tick_ms / 2 <= now.mono_ms.saturating_sub(previous_ms)
            && self.leases.quorum_gaps.insert(previous_ms, now.mono_ms).is_none()
        {
            self.forget_old_contacts(now);
        }
        if followed_ms != u64::MAX {
            // A single voter has had an unlimited lease until others were added.
            self.shared.lease.limit(now.mono_ms);
        }
        self.shared.lease.renew(followed_ms, true);
    }

    /// Drops the grants and gaps that can no longer delay the expiry of any session.
    fn forget_old_contacts(&mut self, now: Now) {
        let settings = &self.shared.settings;
        let keep_ms = u64::from(settings.max_session_timeout_ms.unsigned_abs()) + settings.tick_ms;
        for contacts in [&mut self.leases.granted, &mut self.leases.quorum_gaps] {
            contacts.retain(|_, at_ms| now.mono_ms <= *at_ms + keep_ms);
        }
    }

    /// Learner: asks the leader to confirm that it has received all earlier packets.
    pub(super) fn send_probe(&mut self, now: Now, out: &mut Vec<Output>) {
        self.leases.probed_ms = now.mono_ms;
        let probe = Probe {
            server: self.shared.settings.server,
            sent_ms: now.mono_ms,
            leader_ms: self.leases.leader_ms,
            is_direct: !self.is_behind_master(),
            is_lagging: self.leases.is_lagging(),
        };
        self.forward_probe(now, Asker::Own { sent_ms: now.mono_ms }, probe.to_bytes().into(), out);
    }

    fn forward_probe(&mut self, now: Now, asker: Asker, data: Bytes, out: &mut Vec<Output>) {
        if self.zab().is_some_and(Zab::serving) {
            self.leases.probes.push_back(asker);
            self.zab_input(now, oxkeeper_zab::Input::Forward(revalidate_packet(data)), out);
        }
    }

    /// Learner: when it reports its sessions, unless a ping asks for them first.
    pub(super) fn next_report_ms(&self) -> Option<u64> {
        self.zab().filter(|zab| zab.may_report_unsolicited())?;
        // Pings normally come after a quarter of a tick, which is often enough for a long lease.
        let relies_on_pings = self.shared.lease.is_extended() && !self.leases.is_lagging();
        let per_tick = if relies_on_pings { 3 } else { 8 };
        Some(self.leases.probed_ms + self.shared.settings.tick_ms.div_ceil(per_tick))
    }

    /// Answers a learner's probe, or forwards it if this server is an observer master.
    pub(super) fn on_probe(&mut self, now: Now, link: LinkId, data: &Bytes, out: &mut Vec<Output>) {
        if !self.leading() {
            return self.forward_probe(now, Asker::Observer(link), data.clone(), out);
        }
        let Mode::Ensemble(zab) = &mut self.mode else { return };
        let followed_ms = zab.quorum_followed_ms(Some(link));
        let age_ms = followed_ms.map_or(u64::MAX, |at_ms| now.mono_ms.saturating_sub(at_ms));
        let probe = Probe::of(data);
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
            if self.leases.granted.insert(link, now.mono_ms).is_none() {
                self.forget_old_contacts(now);
            }
        }
        let reply = revalidate_packet(probe_reply(age_ms));
        self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, reply), out);
    }

    /// Learner: handles the leader's answer to the oldest probe.
    pub(super) fn on_probe_reply(&mut self, now: Now, data: &Bytes, out: &mut Vec<Output>) {
        match self.leases.probes.pop_front() {
            Some(Asker::Own { sent_ms }) => self.renew_learner_lease(sent_ms, quorum_age_of(data)),
            Some(Asker::Observer(link)) => {
                let reply = revalidate_packet(data.clone());
                self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, reply), out);
            }
            None => {}
        }
    }

    /// Learner: handles an answer on the election port. That port repeats its last message on each
    /// new connection, so only a grant for an unanswered probe of this role counts.
    pub(super) fn on_grant(&mut self, from: ServerId, grant: Grant) {
        let is_current = |zab: &Zab| zab.leader() == Some(from) && zab.epoch() == grant.epoch;
        if self.zab().is_some_and(is_current)
            && self.leases.probes.contains(&Asker::Own { sent_ms: grant.probe_ms })
        {
            self.leases.leader_ms = grant.leader_ms;
            self.renew_learner_lease(grant.probe_ms, Some(grant.age_ms));
        }
    }

    fn renew_learner_lease(&self, probe_ms: u64, age_ms: Option<u64>) {
        // The leader cannot notice that an observer behind a master has gone silent.
        let is_extended = age_ms.is_some() && !self.is_behind_master();
        self.shared.lease.renew(probe_ms.saturating_sub(age_ms.unwrap_or(0)), is_extended);
    }

    /// Whether the lease for sessions with this timeout has ended.
    pub(super) fn lease_has_ended(&self, now: Now, timeout_ms: i32) -> bool {
        self.shared.lease.end_ms(timeout_ms) <= now.mono_ms
    }

    /// Whether a handshake for a global session should fail at once, so that the client tries
    /// another server. In a new role, the answer to the first probe may still be on its way.
    pub(super) fn is_out_of_contact(&self, now: Now, timeout_ms: i32) -> bool {
        let serving_ms = now.mono_ms.saturating_sub(self.shared.serving_since_ms());
        self.lease_has_ended(now, timeout_ms)
            && self.shared.lease.duration_ms(timeout_ms) <= serving_ms
    }

    /// Makes the connection of a global session depend on the lease.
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
            .sessions
            .iter()
            .filter_map(|(session, client)| Some((*session, client.lease_timeout_ms()?)))
            .partition(|(_, timeout_ms)| self.lease_has_ended(now, *timeout_ms));
        self.leases.shortest_timeout_ms = others.iter().map(|(_, timeout_ms)| *timeout_ms).min();
        if let Some(longest_ms) = ended.iter().map(|(_, timeout_ms)| *timeout_ms).max() {
            tracing::info!(
                "Disconnecting {} clients with session timeouts of up to {longest_ms} ms: {}",
                ended.len(),
                crate::lease::ENDED
            );
        }
        let counter = &self.shared.metrics.session_lease_disconnects_total;
        counter.fetch_add(ended.len() as u64, Ordering::Relaxed);
        ended.into_iter().for_each(|(session, _)| self.let_go(session));
    }
}
