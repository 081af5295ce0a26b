//! Runs the steps of a login that may block on a keytab or on a KDC.
//!
//! The Kerberos library waits for half a minute if a KDC does not answer, and cannot be cancelled.
//! Each kind of login therefore has its own pool with a few threads, so that a lost KDC does not
//! take the threads of the others. A caller may give up earlier, but its permit is free only when
//! the call has returned.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

/// Maximum number of calls that one pool runs at once.
const MAX_CALLS: usize = 16;

/// Limits the blocking calls of one kind in one server. Clones share the limit.
#[derive(Clone, Debug)]
pub struct BlockingPool(Arc<Semaphore>);

impl Default for BlockingPool {
    fn default() -> BlockingPool {
        BlockingPool(Arc::new(Semaphore::new(MAX_CALLS)))
    }
}

impl BlockingPool {
    /// Waits for a permit, and then runs `step` on a thread that may block.
    pub async fn run<T: Send + 'static>(&self, step: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.0.clone().acquire_owned().await.expect("the semaphore is never closed");
        let step = move || {
            let done = step();
            drop(permit);
            done
        };
        match spawn_blocking(step).await {
            Ok(done) => done,
            // The runtime is shutting down, and will drop this task as well.
            Err(error) if error.is_cancelled() => std::future::pending().await,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn calls_that_hang_hold_up_only_their_own_kind() {
        let (hanging, others) = (BlockingPool::default(), BlockingPool::default());
        let (release, hangs) = mpsc::channel::<()>();
        let hangs = Arc::new(parking_lot::Mutex::new(hangs));
        let hang = || {
            let (hangs, hanging) = (hangs.clone(), hanging.clone());
            tokio::spawn(async move { hanging.run(move || hangs.lock().recv().is_err()).await })
        };
        let all: Vec<_> = (0..600).map(|_| hang()).collect();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(timeout(Duration::from_millis(50), hanging.run(|| ())).await.is_err());
        timeout(Duration::from_secs(20), others.run(|| ())).await.expect("others have threads");
        drop(release);
        for call in all {
            assert!(call.await.unwrap());
        }
    }
}
