//! Measures ACKs, commits and elections for the metrics.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_zab::{Input, LinkId, Zab};

use crate::observe::metrics::Metrics;

/// A latency sample is abandoned after this time, even if ACKs are missing.
const SAMPLE_TIMEOUT_MS: u64 = 10_000;

/// Measures how long the servers take to acknowledge a proposal, on one proposal at a time.
#[derive(Debug, Default)]
pub(super) struct AckSample {
    zxid: Zxid,
    since_ms: u64,
    /// The links whose ACK is missing. `None` stands for this server's own disk.
    waiting: Vec<Option<LinkId>>,
}

impl AckSample {
    /// Starts to time the ACKs of this server and of `learners`, unless a sample is in progress.
    pub fn begin(&mut self, zxid: Zxid, now_ms: u64, learners: impl Iterator<Item = LinkId>) {
        if self.waiting.is_empty() || self.since_ms + SAMPLE_TIMEOUT_MS <= now_ms {
            let waiting = std::iter::once(None).chain(learners.map(Some)).collect();
            *self = AckSample { zxid, since_ms: now_ms, waiting };
        }
    }

    /// Records a latency if the input is a missing ACK of the sampled proposal.
    pub fn observe(&mut self, input: &Input, zab: &Zab, now_ms: u64, metrics: &Metrics) {
        let (sender, zxid) = match input {
            Input::Flushed(zxid) => (None, *zxid),
            Input::FromLearner(link, packet) if packet.kind == PacketKind::Ack as i32 => {
                (Some(*link), packet.zxid)
            }
            _ => return,
        };
        let position = self.waiting.iter().position(|waiting| *waiting == sender);
        let Some(position) = position.filter(|_| self.zxid <= zxid) else { return };
        self.waiting.swap_remove(position);
        let took_ms = now_ms.saturating_sub(self.since_ms);
        let server = match sender {
            None => {
                metrics.proposal_ack_creation_latency.record(took_ms);
                zab.leader().filter(|_| zab.state() == ServerState::Leading)
            }
            Some(link) => zab.learner(link).map(|learner| learner.server),
        };
        if let Some(server) = server {
            metrics.ack_latency.write().entry(server).or_default().record(took_ms);
        }
    }
}

/// Measures the time from proposing a transaction to applying it. Consecutive transactions usually
/// have the same latency, so each run of equal values is recorded in one step.
pub(super) struct CommitLatencies<'a> {
    metrics: &'a Metrics,
    leading: bool,
    took_ms: u64,
    /// The number of transactions that took `took_ms` and are not recorded yet.
    times: u64,
}

impl CommitLatencies<'_> {
    pub fn new(metrics: &Metrics, leading: bool) -> CommitLatencies<'_> {
        CommitLatencies { metrics, leading, took_ms: 0, times: 0 }
    }

    pub fn add(&mut self, took_ms: u64) {
        if took_ms != self.took_ms {
            self.record();
            (self.took_ms, self.times) = (took_ms, 0);
        }
        self.times += 1;
    }

    /// Records the current run of equal latencies. Call it once after the last transaction.
    pub fn record(&self) {
        self.metrics.propagation_latency.record_many(self.took_ms, self.times);
        match self.leading {
            true => self.metrics.proposal_latency.record_many(self.took_ms, self.times),
            false => self.metrics.commit_propagation_latency.record_many(self.took_ms, self.times),
        }
    }
}

/// The monotonic times of the last change of role.
#[derive(Debug)]
pub(super) struct RoleTimes {
    /// When the server last stopped serving writes, or when it started.
    pub unavailable_since_ms: u64,
    /// When the election began, if one is in progress.
    pub looking_since_ms: Option<u64>,
    /// When the last election ended.
    elected_ms: u64,
}

impl RoleTimes {
    pub fn new(now_ms: u64) -> RoleTimes {
        RoleTimes { unavailable_since_ms: now_ms, looking_since_ms: None, elected_ms: now_ms }
    }

    /// Notes the server's current state. Returns true if an election has just ended.
    pub fn update(&mut self, state: ServerState, now_ms: u64, metrics: &Metrics) -> bool {
        if state == ServerState::Looking {
            self.looking_since_ms.get_or_insert(now_ms);
            return false;
        }
        let Some(since_ms) = self.looking_since_ms.take() else { return false };
        self.elected_ms = now_ms;
        metrics.election_time.record(now_ms.saturating_sub(since_ms));
        true
    }

    /// Records how long clients have waited for the role that now begins to serve.
    pub fn record_start(&self, leading: bool, state: ServerState, now_ms: u64, metrics: &Metrics) {
        let unavailable_ms = now_ms.saturating_sub(self.unavailable_since_ms);
        metrics.unavailable_time.record(unavailable_ms);
        let sync_ms = now_ms.saturating_sub(self.elected_ms);
        if leading {
            metrics.leader_unavailable_time.record(unavailable_ms);
        } else if state == ServerState::Observing {
            metrics.observer_sync_time.record(sync_ms);
        } else {
            metrics.follower_sync_time.record(sync_ms);
        }
    }
}
