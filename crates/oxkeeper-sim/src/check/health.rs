//! What must not be too long away, and what must not grow: a leader, the service, queues.

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_replica::guard::Pressure;
use oxkeeper_zab::{Lost, Misbehaved, Zab};

use crate::faults::leader_of;
use crate::features::Feature;
use crate::net::{ConnId, Kind};
use crate::plan::Plan;
use crate::server::Server;
use crate::violation::{Rule, Violation};
use crate::world::{Event, World};

/// A request, and what is beside it in a proposal.
const LONGEST: usize = 1 << 20;
/// How often is looked, in µs.
const LOOK: u64 = 50_000;

impl World<'_> {
    /// Nothing is wrong with those who are there: no line between them, no disk, no machine; and they make
    /// a quorum. Who is down or cut off from all others does not disturb.
    fn is_calm(&self) -> bool {
        self.net.slow == 0
            && self.faults.stalled_reader.1 <= self.now
            && !self.awaits_operator()
            && !self.awaits_survivor()
            && !self.waits_for_vanished_peer()
            && self.can_agree(|id| {
                let server = (id - 1) as usize;
                self.is_there(server) && !self.is_blank(server)
            })
            && (0..self.servers.len()).all(|a| {
                let sound = |b: usize| !self.is_there(b) || self.net.lines.is_sound(a, b);
                !self.is_there(a) || self.is_fit(a) && (0..a).all(sound)
            })
    }

    /// Whether a member has a link to a peer that has died during a synchronization, and no close has
    /// reached it. It may then wait for `initLimit`, as Apache ZooKeeper does.
    fn waits_for_vanished_peer(&self) -> bool {
        let waits = |server: usize, link| {
            self.servers[server].process.as_ref().is_some_and(|it| match it.seen.state {
                ServerState::Leading => !self.checks.leader_roles.is_up_to_date(server, link),
                _ => !it.seen.serving,
            })
        };
        let is_waited_on = |id: &ConnId| {
            let link = self.conns.get(id).filter(|link| link.kind == Kind::Quorum);
            link.is_some_and(|link| (0..2).any(|end| link.open[end] && waits(link.nodes[end], *id)))
        };
        self.plan.features.has(Feature::LongInitLimit)
            && self.faults.silent.iter().any(is_waited_on)
    }

    /// Whether the first fault has struck, and the last has not ended.
    pub(super) fn is_during_faults(&self) -> bool {
        0 < self.faults.strikes && self.now < self.plan.faults_end
    }

    fn is_there(&self, server: usize) -> bool {
        self.servers[server].is_up()
    }

    pub(super) fn is_fit(&self, server: usize) -> bool {
        self.has_sound_machine(server) && !self.has_slow_fsyncs(server)
    }

    pub(super) fn has_slow_fsyncs(&self, server: usize) -> bool {
        let Server { slow_fsync_us, slow_operation_until, .. } = &self.servers[server];
        0 < *slow_fsync_us || self.now < *slow_operation_until
    }

    /// Whether nothing is wrong with a server's machine and disk, other than slow fsyncs.
    pub(super) fn has_sound_machine(&self, server: usize) -> bool {
        let Server { disk_slow, hangs_until, trust, paused_until, frozen_until, .. } =
            &self.servers[server];
        *disk_slow == 1
            && *hangs_until <= self.now
            && trust.corruption.is_none()
            && (*paused_until).max(*frozen_until) <= self.now
    }

    /// Checks that a server that served has not left its role over a full queue while nothing was
    /// wrong. Back-pressure must keep the traffic of clients below the limits of the queues.
    pub(super) fn check_overload(&self, server: usize, why: &str) -> Result<(), Violation> {
        let calm_us = self.now - self.faults.disturbed;
        // A shortage has given this server a sample that shrinks its queues to a quarter.
        let process = self.servers[server].process.as_ref();
        let is_scarce =
            process.is_some_and(|it| it.replica().memory_pressure() == Pressure::Scarce);
        if !FULL_QUEUES.contains(&why) || calm_us < self.plan.sync_limit_us() || is_scarce {
            return Ok(());
        }
        Err(Rule::Overload.broken(format!(
            "nothing was wrong for {} ms, and s{} leaves its role: {why}",
            calm_us / 1000,
            server + 1
        )))
    }

    /// Somebody must lead soon in a calm, and all who are there must serve.
    pub fn check_calm(&mut self) -> Result<(), Violation> {
        self.after(LOOK, Event::Sample);
        let now = self.now;
        self.faults.served.resize(self.servers.len(), now);
        let calm = self.is_calm();
        if !calm {
            self.faults.disturbed = now;
        }
        if self.is_during_faults() {
            let (calm_us, armed) = (now - self.faults.disturbed, &mut self.summary.armed);
            armed.count("Liveness", self.plan.leader_within_us() < calm_us);
            armed.count("Answered", self.plan.answer_within_us() < calm_us);
        }
        self.follow_silence();
        self.check_grey()?;
        self.check_answered()?;
        self.follow_contact();
        self.check_lease_disconnects()?;
        self.check_recipe_znodes()?;
        if leader_of(&self.servers).is_some() {
            self.faults.led = now;
        }
        for (index, server) in self.servers.iter().enumerate() {
            let serves = |process: &crate::server::Process| process.replica().is_serving();
            if server.process.as_ref().is_none_or(serves) || self.is_turned_away(index) {
                self.faults.served[index] = now;
            }
        }
        let away = now - self.faults.led.max(self.faults.disturbed);
        let ticks = |us: u64, plan: &Plan| us / (plan.tick_ms * 1000);
        let longest = &mut self.summary.longest_without_leader;
        *longest = (*longest).max(ticks(away, &self.plan));
        if away > self.plan.leader_within_us() {
            return Err(Rule::Liveness.broken(format!(
                "nothing was wrong for {} ms, and nobody leads: {}",
                away / 1000,
                self.describe()
            )));
        }
        for server in 0..self.servers.len() {
            let away = now - self.faults.served[server].max(self.faults.disturbed);
            let longest = &mut self.summary.longest_without_service;
            *longest = (*longest).max(ticks(away, &self.plan));
            if away > self.plan.service_within_us() {
                return Err(Rule::Liveness.broken(format!(
                    "nothing was wrong for {} ms, and s{} does not serve: {}",
                    away / 1000,
                    server + 1,
                    self.describe()
                )));
            }
        }
        Ok(())
    }
}

/// After a step no role holds more than it may. One that has ended may still wait for the disk, for what a
/// learner had kept until the leader's history was its own, too.
pub(super) fn check_queues(server: usize, zab: &Zab, limit: usize) -> Result<(), Violation> {
    let may = match zab.state() {
        ServerState::Looking => limit.saturating_mul(2).saturating_add(LONGEST),
        _ => limit,
    };
    let bytes = zab.queued_bytes();
    if bytes <= may {
        return Ok(());
    }
    Err(Rule::Bounds.broken(format!("s{}: {bytes} bytes wait in one queue; {may} may", server + 1)))
}

/// Why a leader ends its role that has given out all zxids of its epoch.
pub(super) const ZXIDS_USED_UP: &str = "zxids used up";

/// Why a learner ends its role whose queue is too small for what it lacks; the next time it gets a snapshot.
pub(super) const TOO_MUCH_QUEUED: &str = "too much queued";

/// Why a learner leaves a silent leader before `syncLimit`.
pub(super) const LEADER_GIVEN_UP: &str = "leader given up by a majority";

/// The ends of roles that a short pause of the leader can cause.
pub(super) const AFTER_A_PAUSE: [&str; 3] = [LEADER_GIVEN_UP, NO_QUORUM, LEADER_CLOSED];

const NO_QUORUM: &str = "no quorum";
const LEADER_CLOSED: &str = "leader closed";
const DISK_TOO_SLOW: &str = "disk too slow";
const QUORUM_TOO_SLOW: &str = "quorum too slow";

/// The ends of roles that are caused by the bytes in a queue.
const FULL_QUEUES: [&str; 3] = [DISK_TOO_SLOW, QUORUM_TOO_SLOW, TOO_MUCH_QUEUED];

/// What the end of a role is counted as.
pub(super) fn name_of(lost: &Lost) -> &'static str {
    match lost {
        Lost::NoQuorumInTime { .. } => "no quorum in time",
        Lost::NoQuorum => NO_QUORUM,
        Lost::PromisedNewer { .. } => "newer epoch promised",
        Lost::ZxidsUsedUp => ZXIDS_USED_UP,
        Lost::HandedOver(_) => "handed over",
        Lost::SteppedDown => "stepped aside",
        Lost::Restored => "restored",
        Lost::Recovering => "recovering",
        Lost::Overruled => "overruled",
        Lost::Superseded(_) => "superseded",
        Lost::MembersChanged => "members changed",
        Lost::DiskHangs { .. } => "disk hangs",
        Lost::DiskTooSlow { .. } => DISK_TOO_SLOW,
        Lost::QuorumTooSlow { .. } => QUORUM_TOO_SLOW,
        Lost::TooMuchQueued { .. } => TOO_MUCH_QUEUED,
        Lost::LeaderClosed(_) => LEADER_CLOSED,
        Lost::Leader { error: Misbehaved::Silent(_), .. } => "leader silent",
        Lost::LeaderSilent { .. } => LEADER_GIVEN_UP,
        Lost::Leader { .. } => "leader refused",
        Lost::TruncateFailed(_) => "cannot cut",
    }
}
