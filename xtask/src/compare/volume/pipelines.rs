//! Few sessions that keep many requests in flight, and a quiet client that runs in parallel.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use super::{MEASURED, WARM_UP, followers_first};
use crate::compare::servers::Ensemble;
use crate::compare::session::{Request, Session};
use crate::tools::{Failure, Outcome};

/// The number of sessions of the mixed load. Each has a subtree of its own.
const MIXED_SESSIONS: usize = 4;
/// The number of children that the mixed load lists.
const CHILDREN: usize = 50;
const WRITTEN: &str = "/written";
const READ: &str = "/read";
const QUIET: &str = "/quiet";

/// Creates the znodes that the loads of this module use.
pub fn create_znodes(ensemble: &Ensemble) -> Outcome {
    let mut paths = [WRITTEN, READ, QUIET].map(str::to_owned).to_vec();
    for table in (0..MIXED_SESSIONS).map(table) {
        paths.push(table.clone());
        paths.extend((0..CHILDREN).map(|child| format!("{table}/part-{child}")));
    }
    let creates: Vec<_> = paths.iter().map(|path| Request::create(path, 100)).collect();
    // Every later session sees these, because opening a session is a later write.
    Session::open(ensemble.servers[0].port)?.call(&Request::multi(&creates))
}

fn table(session: usize) -> String {
    format!("/table-{session}")
}

/// Sessions that each repeat a pattern of requests.
pub struct Pipelines {
    patterns: Vec<Vec<Request>>,
    /// The number of requests that each session keeps in flight.
    depth: usize,
}

impl Pipelines {
    /// One session with 256 writes of `size` bytes in flight.
    pub fn writes(size: usize) -> Pipelines {
        Pipelines { patterns: vec![vec![Request::set_data(WRITTEN, size)]], depth: 256 }
    }

    /// One session with a multiRead after every five writes, like that of a ClickHouse server.
    pub fn with_multi_reads() -> Pipelines {
        let mut pattern = vec![Request::set_data(WRITTEN, 100); 5];
        pattern.push(Request::multi_read(&[Request::get_data(READ), Request::get_data(READ)]));
        Pipelines { patterns: vec![pattern], depth: 64 }
    }

    /// A few sessions in which every kind of read follows a write.
    pub fn mixed() -> Pipelines {
        let pattern = |table: String| {
            let [part, block, lock] =
                ["part-0", "block", "lock"].map(|name| format!("{table}/{name}"));
            vec![
                Request::create(&lock, 20),
                Request::get_children(&table),
                Request::multi(&[Request::create(&block, 200), Request::set_data(&part, 200)]),
                Request::multi_read(&[Request::get_data(&block), Request::get_children(&table)]),
                Request::set_data(&part, 1000),
                Request::get_data(&part),
                Request::delete(&block),
                Request::get_acl(&table),
                Request::delete(&lock),
                Request::exists(&part),
            ]
        };
        Pipelines { patterns: (0..MIXED_SESSIONS).map(table).map(pattern).collect(), depth: 128 }
    }

    /// Spreads the sessions over the members, and returns their requests per second together.
    pub fn run(&self, ensemble: &Ensemble) -> Outcome<f64> {
        let ports = followers_first(ensemble)?;
        thread::scope(|scope| {
            let start = |(pattern, &port): (&Vec<Request>, &u16)| {
                let (pattern, depth) = (pattern.clone(), self.depth);
                scope.spawn(move || {
                    Session::open(port)?.pipeline(&pattern, depth, WARM_UP, MEASURED)
                })
            };
            let running: Vec<_> =
                self.patterns.iter().zip(ports.iter().cycle()).map(start).collect();
            running.into_iter().map(join).sum()
        })
    }

    /// Like [`Pipelines::run`], while `quiet` uses the same member as the first session. It also
    /// returns the sorted latencies of the quiet client.
    pub fn run_beside(&self, quiet: &Quiet, ensemble: &Ensemble) -> Outcome<(f64, Vec<Duration>)> {
        let mut session = Session::open(followers_first(ensemble)?[0])?;
        let (running, ended) = mpsc::channel::<()>();
        let start = Instant::now() + WARM_UP;
        thread::scope(|scope| {
            let latencies = scope.spawn(move || {
                let mut latencies = Vec::new();
                loop {
                    let sent = Instant::now();
                    session.call(&quiet.request)?;
                    latencies.extend((start < sent).then(|| sent.elapsed()));
                    if ended.recv_timeout(quiet.pause) != Err(RecvTimeoutError::Timeout) {
                        latencies.sort();
                        return Ok(latencies);
                    }
                }
            });
            let rate = self.run(ensemble);
            drop(running);
            Ok((rate?, join(latencies)?))
        })
    }
}

/// A client that waits for each reply, and pauses after it.
pub struct Quiet {
    request: Request,
    pause: Duration,
}

impl Quiet {
    /// Reads a znode twice a second.
    pub fn health_check() -> Quiet {
        Quiet { request: Request::get_data(READ), pause: Duration::from_millis(500) }
    }

    /// Writes often enough for a p99.
    pub fn writer() -> Quiet {
        Quiet { request: Request::set_data(QUIET, 100), pause: Duration::from_millis(5) }
    }
}

fn join<T>(thread: ScopedJoinHandle<'_, Outcome<T>>) -> Outcome<T> {
    thread.join().unwrap_or_else(|_| Err(Failure::from("a client has panicked")))
}
