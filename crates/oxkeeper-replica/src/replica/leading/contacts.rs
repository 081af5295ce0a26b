//! Delays the expiry of sessions whose server has lost its [lease](crate::lease).
//!
//! Such a server disconnects live clients, and they need time to reach another one.
//! Source: `docs/spec/failover.md` 5.

use std::collections::BTreeMap;

use oxkeeper_proto::ServerId;
use oxkeeper_zab::LinkId;

use crate::session::{Due, Owner};
use crate::shared::ClientPortSettings;

/// The leader's record of when it was in contact with each learner, and with a quorum.
#[derive(Debug, Default)]
pub struct Contacts {
    /// When the last lease renewal request (probe) arrived on each link, in ms. A closed link stays
    /// for a while, because its learner may not have noticed the close.
    granted: BTreeMap<LinkId, u64>,
    /// When the last probe of each member arrived, directly or through an observer master, in ms.
    pub probed: BTreeMap<ServerId, u64>,
    /// The recent periods in which no quorum answered, as their start and end, in ms.
    quorum_gaps: BTreeMap<u64, u64>,
}

impl Contacts {
    /// Records that the lease of the learner on `link` was renewed.
    pub fn record_grant(&mut self, link: LinkId, now_ms: u64, settings: &ClientPortSettings) {
        if self.granted.insert(link, now_ms).is_none() {
            self.forget_old(now_ms, settings);
        }
    }

    /// Records that no quorum has answered since `start_ms`, if that is at least half a tick ago.
    pub fn record_gap(&mut self, start_ms: u64, now_ms: u64, settings: &ClientPortSettings) {
        if settings.tick_ms / 2 <= now_ms.saturating_sub(start_ms)
            && self.quorum_gaps.insert(start_ms, now_ms).is_none()
        {
            self.forget_old(now_ms, settings);
        }
    }

    /// Closes the record of a former leader, which no quorum has answered since `confirmed_ms`.
    pub fn end(&mut self, confirmed_ms: u64, tick_ms: u64) {
        // The next leader waits for the members that were in contact until then, so only the clients
        // of the others need more time.
        let was_in_contact = |at_ms: u64| confirmed_ms <= at_ms + tick_ms;
        self.probed.retain(|_, at_ms| was_in_contact(*at_ms));
        self.granted.retain(|_, at_ms| !was_in_contact(*at_ms));
    }

    /// Drops the lease renewals and quorum gaps that can no longer delay a session's expiry.
    fn forget_old(&mut self, now_ms: u64, settings: &ClientPortSettings) {
        let keep_ms = u64::from(settings.max_session_timeout_ms.unsigned_abs()) + settings.tick_ms;
        for contacts in [&mut self.granted, &mut self.quorum_gaps] {
            contacts.retain(|_, at_ms| now_ms <= *at_ms + keep_ms);
        }
    }

    /// Returns a later start for the session's timeout, if its server may have lost its lease and
    /// disconnected the live client. With `None`, the timeout counts from the last heartbeat.
    pub fn timeout_start_ms(&self, due: &Due, tick_ms: u64) -> Option<u64> {
        let alive_until_ms = due.alive_until_ms();
        // The client of a silent learner needs time to move. If the owner is unknown, the client
        // may be connected to any learner.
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
