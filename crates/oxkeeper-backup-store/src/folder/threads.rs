//! Runs file operations with a time limit, on a bounded number of threads.
//!
//! A call to a network file system can block forever, and cannot be cancelled. The service opens
//! the store again after each failure, so the bound holds for a path in the whole process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::request::{BASE_TIMEOUT, transfer_time};

/// Maximum number of threads in the file operations of one folder, including blocked ones.
pub(crate) const FILE_THREADS: usize = 4;

/// The threads of one top folder.
pub(crate) struct Threads {
    permits: Arc<Semaphore>,
    /// Each caller holds a clone while its operation runs within its time limit.
    callers: Arc<()>,
    base_timeout: Duration,
}

impl Threads {
    /// Returns the threads that all stores at `top` share.
    pub fn of(top: &Path) -> Arc<Threads> {
        Threads::with_timeout(top, BASE_TIMEOUT)
    }

    /// Like [`Threads::of`]. `base_timeout` applies unless `top` is in use already.
    pub fn with_timeout(top: &Path, base_timeout: Duration) -> Arc<Threads> {
        static IN_USE: Mutex<BTreeMap<PathBuf, Weak<Threads>>> = Mutex::new(BTreeMap::new());
        let mut in_use = IN_USE.lock();
        in_use.retain(|_, threads| threads.strong_count() > 0);
        in_use.get(top).and_then(Weak::upgrade).unwrap_or_else(|| {
            let permits = Arc::new(Semaphore::new(FILE_THREADS));
            let threads = Arc::new(Threads { permits, callers: Arc::new(()), base_timeout });
            in_use.insert(top.to_owned(), Arc::downgrade(&threads));
            threads
        })
    }

    /// Runs `operation`, which extends its time limit by storing the number of bytes that it
    /// transfers in its argument. After a timeout, the operation may still take effect.
    /// The error is a cause with a hint.
    pub async fn run<T: Send + 'static>(
        self: Arc<Self>,
        operation: impl FnOnce(&AtomicU64) -> T + Send + 'static,
    ) -> Result<T, String> {
        let started = Instant::now();
        let timed_out = || {
            format!(
                "operation timed out after {} s. Check the folder's disk, or the server of its \
                 network file system",
                started.elapsed().as_secs()
            )
        };
        let mut turn = pin!(self.permits.clone().acquire_owned());
        let permit = loop {
            match timeout(self.base_timeout, &mut turn).await {
                Ok(permit) => break permit,
                // Slow transfers are ahead of this operation, and have their own limits.
                Err(_) if Arc::strong_count(&self.callers) > 1 => {}
                Err(_) => return Err(timed_out()),
            }
        };
        let _caller = self.callers.clone();
        let bytes = Arc::new(AtomicU64::new(0));
        let (reported, threads) = (bytes.clone(), self.clone());
        let mut task = tokio::task::spawn_blocking(move || {
            // A blocked thread must still count after its store has been dropped.
            let _held = (permit, threads);
            operation(&reported)
        });
        let ended = match timeout(self.base_timeout, &mut task).await {
            Err(_) => timeout(transfer_time(bytes.load(Ordering::Relaxed)), task).await,
            ended => ended,
        };
        ended.map_err(|_| timed_out())?.map_err(|error| error.to_string())
    }
}
