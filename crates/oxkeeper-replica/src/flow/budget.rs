//! Bounds the memory that the replies of all connections take together.
//!
//! Back-pressure bounds each connection's output, but always allows one reply of up to 64 MiB, and
//! a client may open many connections (CVE-2026-100302). So output beyond `FlowLimits::free_bytes`
//! is built only with a grant, which lasts until the socket has taken it:
//!
//! | the read | is granted below | or else |
//! |---|---|---|
//! | can wait | its pool's limit | it queues |
//! | will have a write or sync behind it | half of its pool's limit | the write waits |
//! | cannot wait, and has outgrown its grant | twice the limit | its connection is closed |
//!
//! A connection that queues holds grants only for output that is already built. Every grant
//! therefore ends without help from the budget: when a write commits, or when a socket takes
//! output. The driver moves the output of stalled clients elsewhere, or closes them.

use std::fmt;
use std::sync::Arc;

use super::admission::{Admission, Class, Grant};
use super::reply_bodies::ReplyBodies;

/// A connection with less output than this many bytes is light.
pub(crate) const LARGE_OUTPUT: usize = 64 << 10;
/// A read that is answered in steps holds at least the limit divided by this. That bounds the
/// number of such reads, each of which makes every create and delete a little more expensive.
pub(crate) const MAX_LONG_READS: usize = 16;

/// The class of a connection with this many bytes of output.
pub(crate) fn class_of(bytes: usize) -> Class {
    Class::of(bytes, LARGE_OUTPUT)
}

/// Whether a reply of `bytes` has outgrown a grant of `expected` bytes. A smaller difference is
/// always granted, so that a few new children never cost a client its connection.
pub(crate) fn has_outgrown(expected: usize, bytes: usize) -> bool {
    expected.saturating_mul(2) < bytes
}

/// The server's budget for unsent output.
pub struct OutputBudget {
    pub(crate) admission: Arc<Admission>,
    /// Outgrown replies may always exceed the limit by this many bytes, however small it is.
    min_overdraft: usize,
    /// The bodies of outgrown replies, which connections share.
    pub(crate) bodies: ReplyBodies,
}

impl fmt::Debug for OutputBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} bytes of output", self.charged(), self.limit())
    }
}

impl OutputBudget {
    pub(crate) fn new(limit: usize, min_overdraft: usize) -> OutputBudget {
        let admission = Admission::new(0, 0);
        let budget = OutputBudget { admission, min_overdraft, bodies: ReplyBodies::default() };
        budget.set_limit(limit);
        budget
    }

    /// The bytes for heavy connections. The last reply that is admitted may exceed them.
    pub fn limit(&self) -> usize {
        self.admission.limit(Class::Heavy)
    }

    /// Changes the budget, which shrinks as the data grows.
    pub(crate) fn set_limit(&self, limit: usize) {
        self.admission.set_limits(limit.max(self.min_overdraft) / 2, limit);
    }

    /// The bytes of all grants.
    pub fn charged(&self) -> usize {
        self.admission.bytes()
    }

    /// Whether a pool has reached its limit.
    pub fn is_exhausted(&self) -> bool {
        self.admission.has_reached(1)
    }

    /// Whether so much is granted that stalled clients must release their share.
    pub fn is_half_used(&self) -> bool {
        self.admission.has_reached(2)
    }

    /// Grows `grant` to `total` for a read with a reply of `bytes`, behind which a write or sync is
    /// about to be queued. The other half of the pool keeps a slow flush from delaying other reads.
    #[must_use]
    pub(crate) fn plan(&self, grant: &mut Grant, total: usize, bytes: usize) -> bool {
        let class = class_of(bytes);
        grant.grow_below(&self.admission, (total, class), self.admission.limit(class) / 2)
    }

    /// Grows `grant` to `bytes`, even beyond the limit. This is for the rest of a reply that was
    /// granted, and for output that no read has caused.
    pub(crate) fn overdraw(&self, grant: &mut Grant, bytes: usize) {
        grant.overdraw(&self.admission, bytes, class_of(bytes));
    }

    /// Grows `grant` to `bytes` for a reply that cannot wait, and for which `expected` bytes were
    /// granted. After false, the connection must be closed.
    #[must_use]
    pub(crate) fn cover(&self, grant: &mut Grant, expected: usize, bytes: usize) -> bool {
        // One reply may be larger than the whole budget, so its own bytes do not count.
        let overdraft = self.limit().max(self.min_overdraft).saturating_add(grant.bytes());
        let limit = if has_outgrown(expected, bytes) { overdraft } else { usize::MAX };
        grant.grow_below(&self.admission, (bytes, Class::Heavy), limit.saturating_add(self.limit()))
    }
}
