//! The reasons for which a connection takes no more input for now, and their counters.

use std::sync::atomic::{AtomicU64, Ordering};

/// Why a connection is paused. The pause ends with a wake-up, or when the output is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The replica has not answered the handshake yet.
    Handshake,
    /// The driver is evaluating a SASL token.
    Login,
    /// The earlier writes of the resumed session are not applied yet.
    Barrier,
    /// The next request must be alone in the queue. It detects Keeper's features, is a multiRead
    /// above `jute.maxbuffer`, or follows a large read that holds a grant.
    EarlierRequests,
    /// The connection has used up its turn, and other tasks run first.
    Turn,
    /// Earlier replies are still being built or sent.
    Replies,
    /// The connection has reached a limit.
    Limit(Limit),
    /// A limit delays the next request. Input that arrives meanwhile should still be passed on
    /// within a fraction of the session timeout.
    Delay {
        /// The limit that causes the delay.
        limit: Limit,
        /// When the pause ends without a wake-up, in monotonic µs.
        until_us: u64,
    },
}

/// A limit that makes requests wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// `globalOutstandingLimit`.
    Outstanding,
    /// `request_throttle_max_requests`.
    Throttle,
    /// The number, bytes or operations of this connection's unanswered requests.
    ConnectionQueue,
    /// The bytes of the requests of all connections.
    ServerQueue,
    /// The output that the client has not read.
    Output,
    /// The cost of the queued reads that precede the next write.
    QueuedReads,
    /// The share of a heavy client while a quiet one is active.
    Fairness,
    /// `oxkeeper.rateLimits`, or a limit that an operator has set.
    Rate,
    /// The delay of a client that the guard keeps refusing.
    Guard,
}

/// The label of each [`Limit`] in the metric `connection_pauses_total`.
const LABELS: [(Limit, &str); 9] = [
    (Limit::Outstanding, "outstanding"),
    (Limit::Throttle, "throttle"),
    (Limit::ConnectionQueue, "connection_queue"),
    (Limit::ServerQueue, "server_queue"),
    (Limit::Output, "output"),
    (Limit::QueuedReads, "queued_reads"),
    (Limit::Fairness, "fairness"),
    (Limit::Rate, "rate_limit"),
    (Limit::Guard, "guard"),
];

impl Pause {
    /// The limit that causes the pause, unless it is an ordinary step of the protocol.
    pub fn limit(self) -> Option<Limit> {
        match self {
            Pause::Limit(limit) | Pause::Delay { limit, .. } => Some(limit),
            _ => None,
        }
    }

    /// When the pause ends without a wake-up, in monotonic µs.
    pub fn until_us(self) -> Option<u64> {
        if let Pause::Delay { until_us, .. } = self { Some(until_us) } else { None }
    }
}

/// The number of pauses that each [`Limit`] has caused.
#[derive(Debug, Default)]
pub struct PauseCounts([AtomicU64; LABELS.len()]);

impl PauseCounts {
    pub(crate) fn add(&self, limit: Limit) {
        self.0[limit as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The label and the count of each limit.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        LABELS
            .iter()
            .map(|(limit, label)| (*label, self.0[*limit as usize].load(Ordering::Relaxed)))
    }

    /// Sets all counts to zero.
    pub fn reset(&self) {
        self.0.iter().for_each(|count| count.store(0, Ordering::Relaxed));
    }
}
