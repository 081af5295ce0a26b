//! Tasks that write the output of many clients, as when thousands watch one znode, or when more
//! replies are due than the replica task can write itself.
//!
//! Each task writes to a few clients and then yields. A change that ten thousand clients watch
//! therefore does not delay the next one until all of them are notified.

use std::collections::VecDeque;
use std::sync::Arc;

use oxkeeper_replica::Client;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::yield_now;

/// Clients that are written to in one turn: some hundred microseconds.
const IN_ONE_TURN: usize = 16;

/// The queue of clients with pending output, which the writer tasks share.
#[derive(Default)]
pub struct Writers {
    queue: Mutex<VecDeque<Arc<Client>>>,
    more: Notify,
}

impl Writers {
    /// Starts `tasks` writer tasks on `runtime`.
    pub fn start(runtime: &Handle, tasks: usize) -> Arc<Writers> {
        let writers = Arc::new(Writers::default());
        for _ in 0..tasks {
            runtime.spawn(writers.clone().run());
        }
        writers
    }

    /// Queues a client.
    pub fn push(&self, client: Arc<Client>) {
        self.queue.lock().push_back(client);
        self.more.notify_one();
    }

    async fn run(self: Arc<Self>) {
        loop {
            let some: Vec<Arc<Client>> = {
                let mut queue = self.queue.lock();
                let len = queue.len().min(IN_ONE_TURN);
                queue.drain(..len).collect()
            };
            match some.len() {
                0 => self.more.notified().await,
                IN_ONE_TURN => self.more.notify_one(),
                _ => {}
            }
            some.iter().for_each(|client| client.write());
            yield_now().await;
        }
    }
}
