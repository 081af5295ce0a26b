//! Reads proposals from the log for a learner that is behind the proposals cached in memory.
//! Source: `docs/spec/quorum-protocol.md` 10.4.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::Shared;
use oxkeeper_storage::{Disk, StorageError, diff_limit, read_range};
use oxkeeper_zab::Proposal;

use crate::loading::proposal;
use crate::store::StoreSettings;

/// Reads the log in parallel with the disk queue that appends to it. Clones share their state.
#[derive(Clone, Debug)]
pub struct OldProposals<D> {
    disk: D,
    /// The log on disk is known to have no gap from this zxid on.
    proven_from: Arc<AtomicI64>,
    /// `snapshotSizeFactor`.
    factor: f64,
    /// See [`StoreSettings::max_diff_bytes`].
    max_bytes: usize,
    shared: Arc<Shared>,
    /// Maximum size of a transaction, in bytes.
    record_limit: usize,
}

impl<D: Disk> OldProposals<D> {
    /// Creates a reader for the log on `disk`.
    pub(crate) fn new(
        disk: D,
        shared: Arc<Shared>,
        proven_from: Zxid,
        settings: &StoreSettings,
    ) -> Self {
        let proven_from = Arc::new(AtomicI64::new(proven_from.0));
        OldProposals {
            disk,
            proven_from,
            factor: settings.snapshot_size_factor,
            max_bytes: settings.max_diff_bytes,
            shared,
            record_limit: settings.log.record_limit,
        }
    }

    /// Records that the log has no gap from `zxid` on, after the history was replaced or reloaded.
    pub(crate) fn prove_from(&self, zxid: Zxid) {
        self.proven_from.store(zxid.0, Ordering::Release);
    }

    /// Returns the proposals after `from`, up to at least `to`, or `None` if the learner should get
    /// a snapshot. An extra first entry without payload holds the last logged zxid at or below
    /// `from`. The leader needs that zxid to choose between DIFF and TRUNC.
    pub fn read(&self, from: Zxid, to: Zxid) -> Option<Vec<Proposal>> {
        let span = match self.span(from, to) {
            Ok(span) => span?,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "Cannot read the transaction log to synchronize a learner, so it gets a \
                     snapshot instead. Check the log with `oxkeeper log verify`"
                );
                return None;
            }
        };
        let base = Proposal { zxid: span.base, payload: Bytes::new() };
        Some(std::iter::once(base).chain(span.proposals.into_iter().map(proposal)).collect())
    }

    fn span(
        &self,
        from: Zxid,
        to: Zxid,
    ) -> Result<Option<oxkeeper_storage::LogSpan>, StorageError> {
        let Some(limit) = self.limit(from)? else { return Ok(None) };
        let proven_from = Zxid(self.proven_from.load(Ordering::Acquire));
        read_range(&self.disk, from, to, proven_from, self.record_limit, limit)
    }

    /// Returns the size of the largest DIFF from `from`, or `None` if a snapshot is preferred.
    fn limit(&self, from: Zxid) -> Result<Option<usize>, StorageError> {
        let tree = self.shared.state.read().live_bytes() as usize;
        // A learner is assumed to have as much memory as this server. The program and its other
        // buffers get as much as a normal DIFF.
        let free =
            self.shared.guard.memory_limit().saturating_sub(tree).saturating_sub(self.max_bytes);
        // A learner of an earlier release holds two trees while it receives a snapshot. If they
        // might not fit, any DIFF is better that fits twice into the memory, and once into a queue.
        if free < tree && self.factor >= 0.0 {
            return Ok(Some((free / 2).min((self.max_bytes / 4).saturating_mul(7))));
        }
        Ok(diff_limit(&self.disk, from, self.factor)?.map(|limit| limit.min(self.max_bytes)))
    }
}
