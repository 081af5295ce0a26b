//! Starts the background work that changes the data directory. On a member with damaged files, it
//! begins only after a leader's snapshot has replaced them.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use oxkeeper_node::{OldProposals, Store};
use oxkeeper_storage::{EpochPreparer, RealDisk};

use super::{DiskSettings, purge};
use crate::base::lifecycle::Lifecycle;

/// Writes the caller's own files. It runs once the log is open, before the first purge.
pub type OnOpen = Box<dyn FnOnce() + Send>;

/// The background work, before it has begun.
pub(super) struct Upkeep {
    pub on_open: OnOpen,
    pub settings: DiskSettings,
    /// Wakes the purge thread.
    pub purge_due: mpsc::Receiver<()>,
    /// Receives the store's reader of old proposals.
    pub old_proposals: Arc<OnceLock<OldProposals<RealDisk>>>,
}

impl Upkeep {
    /// Fails if a thread cannot be started.
    pub fn begin(self, store: &Store<RealDisk>, lifecycle: &Arc<Lifecycle>) -> std::io::Result<()> {
        (self.on_open)();
        self.old_proposals.get_or_init(|| store.old_proposals());
        sync_mark(store, lifecycle)?;
        purge::schedule(store.purger(), self.settings, self.purge_due, lifecycle)
    }
}

/// Once a second, syncs the log's durable watermark and prepares the files of the next epoch.
fn sync_mark(store: &Store<RealDisk>, lifecycle: &Arc<Lifecycle>) -> std::io::Result<()> {
    let mark = match store.watermark_sync() {
        Ok(mark) => mark,
        Err(error) => {
            lifecycle.fail(error);
            return Ok(());
        }
    };
    let server = lifecycle.clone();
    let mut epochs = EpochPreparer::new(store.disk());
    lifecycle.spawn("mark", move || {
        loop {
            if let Err(error) = mark.sync() {
                return server.fail(error);
            }
            if !server.sleep(Duration::from_secs(1)) {
                return;
            }
            if let Err(error) = epochs.prepare() {
                return server.fail(error);
            }
        }
    })
}
