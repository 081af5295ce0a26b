//! Reconnect load: all connections are cut at once, and come back with their sessions to the next server, as after
//! the loss of a server. One more connection reads meanwhile.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use oxkeeper_client::{Wire, bad_reply, reply};
use tokio::sync::Barrier;

use super::closed_loop::close;
use super::measure::Kind;
use super::requests::{Random, Template, next_xid};
use super::thread::{Connector, Thread};

/// Between two reads of the connection that stays.
const BETWEEN_READS: Duration = Duration::from_millis(1);

/// What the connections of the one thread share.
pub struct Round {
    all: Barrier,
    /// Number of the round that runs, and when it began.
    current: Cell<(u64, u64)>,
}

impl Round {
    /// For so many connections.
    pub fn new(connections: usize) -> Round {
        Round { all: Barrier::new(connections), current: Cell::new((0, 0)) }
    }

    /// Waits for all. Returns when the `number`-th round began: the same for all of them.
    async fn begin(&self, thread: &Thread, number: u64) -> u64 {
        self.all.wait().await;
        if self.current.get().0 < number {
            self.current.set((number, thread.now()));
        }
        self.current.get().1
    }
}

/// Runs one connection that is cut.
pub async fn run(thread: Rc<Thread>, round: Rc<Round>, index: usize) {
    let get = Template::get(&thread.plan.node_prefix(), true, false);
    let mut random = Random::new(index as u64);
    let mut connector = Connector::new(index);
    let Some(mut wire) = connector.connect(&thread).await else { return };
    thread.control.connected.fetch_add(1, Relaxed);
    for number in 1.. {
        let began = round.begin(&thread, number).await;
        if thread.stopping(began) {
            return close(&mut wire).await;
        }
        drop(wire);
        loop {
            let Some(next) = connector.connect(&thread).await else { return };
            wire = next;
            match read(&thread, &mut wire, &get, 1, random.below(thread.plan.znodes)).await {
                Ok(()) => break,
                Err(error) => thread.lost(1, &error),
            }
        }
        let now = thread.now();
        thread.success(Kind::Return, now - began, now);
    }
}

/// Runs the connection that stays and reads.
pub async fn read_on(thread: Rc<Thread>) {
    let get = Template::get(&thread.plan.node_prefix(), true, false);
    let mut connector = Connector::new(0);
    let mut random = Random::new(0);
    let mut xid = 0;
    while let Some(mut wire) = connector.connect(&thread).await {
        while !thread.stopping(thread.now()) {
            let sent = thread.now();
            xid = next_xid(xid);
            let number = random.below(thread.plan.znodes);
            if let Err(error) = read(&thread, &mut wire, &get, xid, number).await {
                thread.lost(1, &error);
                break;
            }
            let now = thread.now();
            thread.success(Kind::Read, now - sent, now);
            tokio::time::sleep(BETWEEN_READS).await;
        }
        if thread.stopping(thread.now()) {
            return close(&mut wire).await;
        }
    }
}

async fn read(
    thread: &Thread,
    wire: &mut Wire,
    get: &Template,
    xid: i32,
    number: u64,
) -> io::Result<()> {
    get.put(wire.out(), xid, number);
    let answer = tokio::time::timeout(thread.plan.timeout, wire.wait_frame()).await;
    let (header, _) = reply(answer.map_err(|_| io::ErrorKind::TimedOut)??)?;
    match header.err {
        0 if header.xid == xid => Ok(()),
        0 => Err(bad_reply(format!("the reply with xid {} is out of order", header.xid))),
        code => Err(bad_reply(format!("a read failed with error {code}"))),
    }
}
