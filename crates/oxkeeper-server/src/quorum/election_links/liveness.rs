//! Decides when an election connection needs a ping, and when its silence calls for a check.
//!
//! Source: `docs/spec/quorum-protocol.md` 5.4.

use std::time::Duration;

use tokio::time::Instant;

/// A peer that answers pings gets one after this much silence.
const PING_AFTER: Duration = Duration::from_secs(1);
/// The time for an answer to a vote or a suspicion. It is short because clients are waiting.
const URGENT_LIMIT: Duration = Duration::from_millis(100);
/// The time for any other answer, and the pause after a check that has proved nothing.
const ROUTINE_LIMIT: Duration = Duration::from_secs(1);
/// A peer without pings need not answer a vote for this long after its last frame. The last vote of
/// an election often gets no answer.
const RECENT: Duration = Duration::from_millis(500);
/// A connection without pings may have been forgotten if it has carried nothing for this long.
const IDLE: Duration = Duration::from_secs(5);
/// A new connection is not replaced for at least this long.
pub(super) const MIN_TRUST: Duration = Duration::from_secs(1);
/// The upper limit of [`Liveness::next_trust`].
const MAX_TRUST: Duration = Duration::from_secs(60);

/// The next step in watching a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    Ping,
    /// An answer is late. Find out whether a new connection reaches the peer sooner.
    Check,
}

/// The evidence that one connection works.
#[derive(Clone, Copy, Debug)]
pub(super) struct Liveness {
    opened: Instant,
    /// The connection is not checked until it has this age.
    trust: Duration,
    answers_pings: bool,
    heard: Option<Instant>,
    /// When the connection was last used, in either direction.
    used: Instant,
    /// When the peer must have sent a frame, if one is expected.
    deadline: Option<Instant>,
}

impl Liveness {
    pub(super) fn new(now: Instant, trust: Duration) -> Liveness {
        Liveness {
            opened: now,
            trust,
            answers_pings: false,
            heard: None,
            used: now,
            deadline: None,
        }
    }

    /// Records a received frame, and whether it shows that the peer answers pings.
    pub(super) fn received(&mut self, now: Instant, answers_pings: bool) {
        (self.heard, self.used, self.deadline) = (Some(now), now, None);
        self.answers_pings |= answers_pings;
    }

    /// Records that a LOOKING vote or a suspicion is sent. Returns whether a ping must follow it.
    pub(super) fn asked(&mut self, now: Instant) -> bool {
        if self.answers_pings || self.heard.is_none_or(|heard| heard + RECENT <= now) {
            self.expect_by(now + URGENT_LIMIT);
        }
        self.used = now;
        self.answers_pings
    }

    /// Records that the connection is needed for something that gets no answer, such as a grant.
    /// Without pings, nothing can show that an idle connection still works, so it is checked once.
    pub(super) fn needed(&mut self, now: Instant) {
        if !self.answers_pings && self.used + IDLE <= now {
            self.expect_by(now + ROUTINE_LIMIT);
        }
        self.used = now;
    }

    /// Gives the peer time to answer, after a ping or a check that has proved nothing.
    pub(super) fn wait(&mut self, now: Instant) {
        self.deadline = Some(now + ROUTINE_LIMIT);
    }

    fn expect_by(&mut self, deadline: Instant) {
        self.deadline = Some(self.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
    }

    /// When the last frame arrived.
    pub(super) fn heard(&self) -> Option<Instant> {
        self.heard
    }

    /// Returns the next step and its time.
    pub(super) fn next(&self) -> Option<(Instant, Due)> {
        match self.deadline {
            Some(deadline) => Some((deadline.max(self.opened + self.trust), Due::Check)),
            None => self.answers_pings.then_some((self.heard? + PING_AFTER, Due::Ping)),
        }
    }

    /// Whether the peer is dialed again if the connection ends now. A young connection does not
    /// count, because a proxy accepts and then closes each connection to a server that is down.
    pub(super) fn is_missed(&self, now: Instant) -> bool {
        self.deadline.is_some() && self.opened + self.trust <= now
    }

    /// The trust for the connection that replaces this one. It doubles while replacements do not
    /// help, as with a peer without pings that has nothing to say.
    pub(super) fn next_trust(&self, now: Instant) -> Duration {
        match now < self.opened + 3 * self.trust {
            true => MAX_TRUST.min(2 * self.trust),
            false => MIN_TRUST,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection whose last frame arrived at the returned time, long after it was opened.
    fn established(answers_pings: bool) -> (Liveness, Instant) {
        let mut link = Liveness::new(Instant::now(), MIN_TRUST);
        let now = link.opened + MAX_TRUST;
        link.received(now, answers_pings);
        (link, now)
    }

    #[test]
    fn a_vote_shortens_the_wait_for_a_ping_and_further_votes_do_not_extend_it() {
        let (mut link, now) = established(true);
        assert_eq!(link.next(), Some((now + PING_AFTER, Due::Ping)));
        link.wait(now);
        assert!(link.asked(now) && link.asked(now + URGENT_LIMIT / 2));
        assert_eq!(link.next(), Some((now + URGENT_LIMIT, Due::Check)));
    }

    #[test]
    fn a_peer_without_pings_need_not_answer_the_last_vote_of_an_election() {
        let (mut link, now) = established(false);
        assert!(!link.asked(now));
        assert_eq!(link.next(), None);
        link.asked(now + RECENT);
        assert_eq!(link.next(), Some((now + RECENT + URGENT_LIMIT, Due::Check)));
    }

    #[test]
    fn grants_to_a_peer_without_pings_cause_a_check_only_after_an_idle_time() {
        let (mut link, mut now) = established(false);
        for _ in 0..100 {
            now += IDLE / 2;
            link.needed(now);
        }
        assert_eq!(link.next(), None);
        link.needed(now + IDLE);
        assert_eq!(link.next(), Some((now + IDLE + ROUTINE_LIMIT, Due::Check)));
    }

    #[test]
    fn useless_replacements_become_rare_and_are_forgotten_after_a_quiet_time() {
        let mut link = Liveness::new(Instant::now(), MIN_TRUST);
        for _ in 0..10 {
            link.asked(link.opened);
            let (now, _) = link.next().unwrap();
            link = Liveness::new(now, link.next_trust(now));
        }
        assert_eq!(link.trust, MAX_TRUST);
        assert_eq!(link.next_trust(link.opened + 3 * MAX_TRUST), MIN_TRUST);
    }
}
