//! The tree that a learner builds from its leader's snapshot stream.
//!
//! Two trees might not fit into the memory, so each is freed before the next one is built. The
//! link's task begins the new tree only after the replica has freed the old one. If the transfer
//! fails, closing the link frees the half-built tree, before the replica reloads the old one.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::packets::PROGRESS_EVERY;

/// Passes a sender to the replica task, which drops it once it has handled all earlier events, and
/// has returned the memory that they have freed. It must not block.
pub type AfterStep = Arc<dyn Fn(oneshot::Sender<()>) + Send + Sync>;

/// The receiver of a snapshot stream, which the link's task shares with the link's owner.
pub(super) struct NewTree<S> {
    new_sink: Box<dyn Fn() -> S + Send + Sync>,
    after_step: AfterStep,
    sink: Mutex<Option<S>>,
}

impl<S> NewTree<S> {
    pub fn new(new_sink: impl Fn() -> S + Send + Sync + 'static, after_step: AfterStep) -> Self {
        NewTree { new_sink: Box::new(new_sink), after_step, sink: Mutex::new(None) }
    }

    /// Waits until the replica has handled the SNAP packet, and then creates the sink. It calls
    /// `waiting` now and then, so that this wait does not count as the leader's silence.
    pub async fn begin(&self, waiting: impl Fn()) {
        let (sender, mut handled) = oneshot::channel();
        (self.after_step)(sender);
        while timeout(PROGRESS_EVERY, &mut handled).await.is_err() {
            waiting();
        }
        *self.sink.lock() = Some((self.new_sink)());
    }

    /// Calls `add` with the sink. Returns `None` if the tree was discarded.
    pub fn fill<T>(&self, add: impl FnOnce(&mut S) -> T) -> Option<T> {
        self.sink.lock().as_mut().map(add)
    }

    /// Takes the sink, unless the tree was discarded.
    pub fn take(&self) -> Option<S> {
        self.sink.lock().take()
    }

    /// Frees a half-built tree on the caller's thread, and returns its pages to the system.
    pub fn discard(&self) {
        if let Some(sink) = self.take() {
            drop(sink);
            oxkeeper_host::heap::give_back_free_memory();
        }
    }
}
