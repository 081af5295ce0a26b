//! Paces accepting and closing, so that a connection storm does not delay established clients.
//! Thousands of clients arrive at once when another server is lost.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::Instant;

/// Minimum number of connections that are accepted, or closed, in one turn.
const IN_ONE_TURN: u32 = 4;
/// After other tasks have run for long, a turn handles one connection for each period of this
/// length that they took.
const ONE_IN: Duration = Duration::from_micros(500);
/// Connections that may wait to be closed.
const MOST_WAITING: usize = 8192;

/// Makes a loop yield to other tasks regularly. Busy tasks cannot starve it, because sessions would
/// expire if their clients could not reconnect.
#[derive(Default)]
pub struct Pace {
    /// The number of connections that are left in this turn.
    left: u32,
}

impl Pace {
    /// To be called after each connection.
    pub async fn step(&mut self) {
        if self.left == 0 {
            let since = Instant::now();
            yield_now().await;
            self.left = IN_ONE_TURN.max(since.elapsed().div_duration_f32(ONE_IN) as u32);
        }
        self.left -= 1;
    }
}

/// Closes the sockets of disconnected clients at a [`Pace`], since no client waits for that.
#[derive(Clone)]
pub struct Closer(mpsc::Sender<Box<dyn FnOnce() + Send>>);

impl Closer {
    /// Its task ends with the last clone.
    pub fn start() -> Closer {
        let (queue, mut waiting) = mpsc::channel(MOST_WAITING);
        let closer = Closer(queue);
        tokio::spawn(async move {
            let mut pace = Pace::default();
            while let Some(close) = waiting.recv().await {
                close();
                pace.step().await;
            }
        });
        closer
    }

    /// Calls `close` soon; at once if too many wait.
    pub fn push(&self, close: impl FnOnce() + Send + 'static) {
        if let Err(refused) = self.0.try_send(Box::new(close)) {
            refused.into_inner()();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use super::*;

    /// Queues `connections` closes, and returns a counter of the finished ones. The closer is
    /// dropped, as when a port moves.
    fn leave(connections: usize) -> Arc<AtomicUsize> {
        let (closer, closed) = (Closer::start(), Arc::new(AtomicUsize::new(0)));
        for closed in std::iter::repeat_n(closed.clone(), connections) {
            closer.push(move || {
                closed.fetch_add(1, Relaxed);
            });
        }
        closed
    }

    /// Returns how many turns of `length` another task gets until all `connections` are closed.
    async fn turns(connections: usize, length: Duration) -> usize {
        let closed = leave(connections);
        let other = tokio::spawn(async move {
            for turns in 0..2 * connections {
                if closed.load(Relaxed) == connections {
                    return turns;
                }
                std::thread::sleep(length);
                yield_now().await;
            }
            panic!("some are never closed");
        });
        other.await.unwrap()
    }

    #[tokio::test]
    async fn others_have_many_turns_while_many_clients_leave() {
        let turns = turns(8000, Duration::ZERO).await;
        assert!(turns > 500, "{turns}");
    }

    #[tokio::test]
    async fn long_turns_of_others_do_not_starve_the_closing() {
        let turns = turns(1000, 100 * ONE_IN).await;
        assert!(turns < 30, "{turns}");
    }

    #[tokio::test]
    async fn no_more_than_so_many_descriptors_wait_to_be_closed() {
        assert_eq!(leave(MOST_WAITING + 7).load(Relaxed), 7);
    }
}
