//! Computes the time until which a session cannot expire, on the client's own clock.
//!
//! The leader expires a session one timeout after it last heard of it. A reply to a ping does not
//! show that the leader has heard anything, because a follower answers pings itself, even while it
//! is cut off. A follower reports its sessions to the leader every half tick, which is at most a
//! quarter of the timeout. A write takes the same link as those reports. So a successful write shows
//! that the leader knows of each ping that was answered a quarter of the timeout before the write
//! was sent. A handshake always goes to the leader, and counts at once.
//!
//! A write also shows that the leader still had a quorum, so any later leader restarts the timeout.
//! A sync would not, because a leader of Apache ZooKeeper answers it even after it was replaced.
//!
//! The timeout counts from the time at which the ping or handshake was sent, so a delayed reply
//! never extends the lease.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Maximum number of answered pings that are kept. They cover more than one session timeout.
const MAX_PINGS: usize = 16;

/// The evidence that the leader has heard of a session.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// The number of the current connection, from 1.
    pub(super) connection: u64,
    /// The shortest timeout that a server has granted. A new leader may not know of a longer one.
    pub(super) timeout: Option<Duration>,
    /// The time at which the current connection's handshake began, unless it is read-only.
    handshake: Option<Instant>,
    /// The times at which the unanswered pings were sent.
    unanswered: VecDeque<Instant>,
    /// The times at which the latest pings were sent and answered.
    answered: VecDeque<(Instant, Instant)>,
}

impl Lease {
    /// Starts over for a new connection, whose handshake was sent at `began` or later.
    pub(super) fn connected(&mut self, began: Instant, timeout: Duration, read_only: bool) {
        *self = Lease {
            connection: self.connection + 1,
            timeout: Some(self.timeout.unwrap_or(timeout).min(timeout)),
            handshake: (!read_only).then_some(began),
            ..Lease::default()
        };
    }

    pub(super) fn ping_sent(&mut self, now: Instant) {
        self.unanswered.push_back(now);
    }

    pub(super) fn ping_answered(&mut self, now: Instant) {
        self.answered.extend(self.unanswered.pop_front().map(|sent| (sent, now)));
        if self.answered.len() > MAX_PINGS {
            self.answered.pop_front();
        }
    }

    /// Returns the earliest expiry of the session, provided that a write succeeds which is sent at
    /// `now` or later on the current connection.
    pub(super) fn end_after_write(&self, now: Instant) -> Option<Instant> {
        let (handshake, timeout) = (self.handshake?, self.timeout?);
        let reported = self.answered.iter().rfind(|(_, answered)| *answered + timeout / 4 <= now);
        Some(reported.map_or(handshake, |(sent, _)| *sent) + timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_ping_counts_from_its_sending_once_the_leader_must_know_of_it() {
        let (start, mut lease) = (Instant::now(), Lease::default());
        let at = |seconds| start + SECOND * seconds;
        lease.connected(at(0), SECOND * 12, false);
        lease.ping_sent(at(1));
        lease.ping_sent(at(2));
        lease.ping_answered(at(5));
        assert_eq!(lease.end_after_write(at(7)), Some(at(12)));
        assert_eq!(lease.end_after_write(at(8)), Some(at(13)));
        assert_eq!(lease.end_after_write(at(60)), Some(at(13)));
    }

    #[test]
    fn neither_a_raised_timeout_nor_a_read_only_server_extends_the_lease() {
        let (now, mut lease) = (Instant::now(), Lease::default());
        lease.connected(now, SECOND * 4, false);
        lease.connected(now, SECOND * 40, false);
        assert_eq!(lease.end_after_write(now), Some(now + SECOND * 4));
        lease.connected(now, SECOND * 4, true);
        assert_eq!(lease.end_after_write(now), None);
    }
}
