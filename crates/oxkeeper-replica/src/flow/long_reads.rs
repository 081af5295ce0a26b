//! Limits the number of concurrent *long reads*: reads so costly that they are answered in steps.
//!
//! Each long read holds a growing reply, and makes every create and delete a little more expensive.
//! So only a few run at a time, and the others wait in the order of their arrival.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::connection::Connection;

/// Maximum number of long reads in progress.
pub(crate) const MAX_RUNNING: usize = 8;

/// The connections that have a long read, by order of arrival. The first [`MAX_RUNNING`] may run.
/// Its lock is taken after all others.
#[derive(Default)]
pub(crate) struct LongReadQueue(Mutex<BTreeMap<u64, Arc<dyn Connection>>>);

/// A position in the [`LongReadQueue`]. Dropping it lets the next connection run.
pub(crate) struct QueuePosition {
    queue: Arc<LongReadQueue>,
    number: u64,
}

impl LongReadQueue {
    /// Queues a connection's read. If the read must wait, the connection is woken once it may run.
    pub fn join(self: &Arc<Self>, connection: &Arc<dyn Connection>) -> QueuePosition {
        let mut queue = self.0.lock();
        let number = queue.last_key_value().map_or(0, |(last, _)| last + 1);
        queue.insert(number, connection.clone());
        QueuePosition { queue: self.clone(), number }
    }
}

impl QueuePosition {
    pub fn may_run(&self) -> bool {
        self.queue.0.lock().range(..self.number).nth(MAX_RUNNING - 1).is_none()
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        let mut queue = self.queue.0.lock();
        queue.remove(&self.number);
        if let Some((number, connection)) = queue.iter().nth(MAX_RUNNING - 1)
            && self.number < *number
        {
            connection.wake();
        }
    }
}

impl fmt::Debug for QueuePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "long read {}", self.number)
    }
}
