//! Steps of logins that may have to wait: for a keytab on a disk, or for a KDC.
//!
//! The C library waits for half a minute if nobody answers, and cannot be told to stop. So its calls have threads of
//! their own, but only a few at a time: a KDC that is gone takes none from others. Whoever waits here may give up
//! earlier; the place is free again once the call has ended.

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

/// Calls of one kind that may run at once.
#[derive(Debug)]
pub struct BlockingPool(Semaphore);

/// For clients that log in.
pub static CLIENTS: BlockingPool = BlockingPool::new();
/// For servers that come in.
pub static MEMBERS: BlockingPool = BlockingPool::new();
/// For connections to other servers: these ask a KDC.
pub static CALLS: BlockingPool = BlockingPool::new();

impl BlockingPool {
    const fn new() -> BlockingPool {
        BlockingPool(Semaphore::const_new(16))
    }

    /// Runs `step` on a thread that may wait, once there is a place for it.
    pub async fn run<T: Send + 'static>(
        &'static self,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let place = self.0.acquire().await.expect("nobody closes it");
        let step = move || {
            let done = step();
            drop(place);
            done
        };
        spawn_blocking(step).await.expect("a step does not panic")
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
        static HANGING: BlockingPool = BlockingPool::new();
        static OTHERS: BlockingPool = BlockingPool::new();
        let (release, hangs) = mpsc::channel::<()>();
        let hangs = std::sync::Arc::new(parking_lot::Mutex::new(hangs));
        let hang = || {
            let hangs = hangs.clone();
            tokio::spawn(HANGING.run(move || hangs.lock().recv().is_err()))
        };
        let all: Vec<_> = (0..600).map(|_| hang()).collect();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(timeout(Duration::from_millis(50), HANGING.run(|| ())).await.is_err());
        timeout(Duration::from_secs(20), OTHERS.run(|| ())).await.expect("others have threads");
        drop(release);
        for call in all {
            assert!(call.await.unwrap());
        }
    }
}
