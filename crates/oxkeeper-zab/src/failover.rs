//! The settings of a quick change of leader, and a learner's view of its leader's heartbeats.
//!
//! Source: `docs/spec/failover.md`.

use oxkeeper_proto::client::Id;
use oxkeeper_proto::quorum::Packet;

use crate::capabilities::marker_value;
use crate::core::Core;

/// The scheme of the `auth` entry in FOLLOWERINFO and UPTODATE that says for how many ms a new
/// leader must delay session expiry.
const EXPIRY_DELAY_SCHEME: &str = "oxkeeper-expiry-delay";

/// A learner suspects its leader after this many checks in a row without a packet. The first check
/// comes after half the timeout, and each later one after a tenth.
const CHECKS: u32 = 6;

/// A replaced leader needs about this many fsyncs in a row before it serves its clients again.
const FSYNCS_OF_AN_ELECTION: u64 = 10;

/// The silence after which a leader is replaced although fsyncs are slow, in ms. Members disconnect
/// their clients meanwhile, and a longer wait would make Curator give up a session of 4 s.
const SLOW_FSYNCS_WAIT_MS: u32 = 3_000;

/// How a member behaves when its leader fails. The default is Apache ZooKeeper's behavior.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Failover {
    /// `oxkeeper.electionHoldTime`: how long clients stay connected without a leader, in ms. With 0
    /// they are disconnected at once.
    pub hold_ms: u64,
    /// `oxkeeper.leaderTimeout`: how long this server may be silent as the leader before a majority
    /// replaces it, in ms. With 0 only `syncLimit` applies.
    pub leader_timeout_ms: u32,
}

/// Measures the silence of a leader.
///
/// Silence is counted in periodic checks, not in elapsed time. If the learner itself is paused, the
/// pause counts as only one check, and the learner reads its socket before the next check.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Silence {
    /// The leader's timeout in ms, or 0 if the leader must not be suspected.
    pub timeout_ms: u64,
    /// When the leader's last packet arrived, in ms. Not updated while `timeout_ms` is 0.
    pub ended_ms: u64,
    next_check_ms: u64,
    missed_checks: u32,
    /// True if [`Self::join`] created this value. Any packet from the leader then stops the checks.
    is_joined: bool,
    /// True if the leader cannot hear this learner (`NOT_HEARD`). The leader then counts as
    /// silent even though its packets arrive.
    pub is_one_way: bool,
}

impl Silence {
    /// Uses the leader's announced timeout. The checks begin with the next [`Self::end`].
    pub fn new(timeout_ms: u64) -> Silence {
        Silence { timeout_ms, ..Silence::default() }
    }

    /// Suspects the leader as other members already do, from the next check on, which is due now.
    pub fn join(timeout_ms: u64, now_ms: u64) -> Silence {
        Silence {
            next_check_ms: now_ms,
            missed_checks: CHECKS - 1,
            is_joined: true,
            ..Silence::new(timeout_ms)
        }
    }

    /// Ends the silence, because a packet has arrived from the leader.
    pub fn end(&mut self, now_ms: u64) {
        if self.is_joined {
            *self = Silence::default();
        }
        if self.timeout_ms > 0 && !self.is_one_way {
            self.ended_ms = now_ms;
            (self.next_check_ms, self.missed_checks) = (now_ms + self.timeout_ms.div_ceil(2), 0);
        }
    }

    /// When [`Self::check`] is due.
    pub fn next_check_ms(&self) -> Option<u64> {
        (self.timeout_ms > 0).then_some(self.next_check_ms)
    }

    /// Makes a check if one is due. Returns true if it made one and the leader is now suspected.
    pub fn check(&mut self, now_ms: u64) -> bool {
        if self.next_check_ms().is_none_or(|due_ms| now_ms < due_ms) {
            return false;
        }
        self.next_check_ms = now_ms + self.timeout_ms.div_ceil(10);
        self.missed_checks = CHECKS.min(self.missed_checks + 1);
        self.is_too_long()
    }

    /// Whether the leader has been silent for its whole timeout.
    pub fn is_too_long(&self) -> bool {
        self.timeout_ms > 0 && self.missed_checks == CHECKS
    }
}

impl Core {
    /// How long this server wants a silent leader to be waited for because its own fsyncs are slow,
    /// in ms, or 0. They are slow if those of an election would take longer than the leader
    /// timeout. Sitting out a short pause then costs the clients less than the election.
    pub fn slow_fsyncs_wait_ms(&self) -> u32 {
        let timeout_ms = self.config.failover.leader_timeout_ms;
        let is_slow = u64::from(timeout_ms) <= FSYNCS_OF_AN_ELECTION * self.fsync_ms;
        let sync_limit_ms = self.ticks_ms(self.config.sync_limit).try_into().unwrap_or(u32::MAX);
        if is_slow { SLOW_FSYNCS_WAIT_MS.min(sync_limit_ms).max(timeout_ms) } else { 0 }
    }

    /// When Apache ZooKeeper would replace a leader that has been silent since `heard_ms`. Such a
    /// leader pings every half tick, so it could have sent its last ping that much later.
    pub fn apache_elects_ms(&self, heard_ms: u64) -> u64 {
        heard_ms + self.ticks_ms(self.config.sync_limit) + self.config.tick_ms / 2
    }

    /// Keeps later leaders from starting the timeouts of inherited sessions before `until_ms`.
    pub fn delay_expiry(&mut self, until_ms: u64) {
        // Neither a faulty peer nor Oxkeeper 0.3.0, which can ask for `initLimit`, may exceed this.
        let latest_ms = self.apache_elects_ms(self.now_ms);
        self.expiry_start_ms = self.expiry_start_ms.max(until_ms.min(latest_ms));
    }

    /// Builds the `auth` entry that tells a peer how much longer to delay session expiry. Returns
    /// `None` if the delay has passed.
    pub fn expiry_delay_marker(&self) -> Option<Id> {
        let delay_ms = self.expiry_start_ms.saturating_sub(self.now_ms);
        (delay_ms > 0).then(|| Id::new(EXPIRY_DELAY_SCHEME, delay_ms.to_string()))
    }

    /// Delays session expiry by the time in the packet's [`Self::expiry_delay_marker`], if present.
    pub fn note_expiry_delay(&mut self, packet: &Packet) {
        if let Some(delay_ms) = marker_value(packet, EXPIRY_DELAY_SCHEME) {
            self.delay_expiry(self.now_ms.saturating_add(delay_ms));
        }
    }
}
