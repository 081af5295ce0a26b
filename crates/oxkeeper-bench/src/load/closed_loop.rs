//! Read, write, create and mixed load: each connection keeps its number of requests outstanding, or sends them at a
//! rate as long as there are no more.

use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use oxkeeper_client::{Wire, bad_reply, reply};
use oxkeeper_proto::client::{XID_NOTIFICATION, XID_PING};
use oxkeeper_proto::{Decode, OpCode};

use super::measure::Kind;
use super::mix::MixedRequests;
use super::requests::{Random, Template, next_xid};
use super::thread::{Connector, Slot, Thread, Wake};
use super::{Plan, Workload};

/// Bytes of a Stat, which follows the data in a reply to getData.
const STAT_SIZE: usize = 68;

/// The stream of requests of one connection.
struct Requests {
    get: Template,
    set: Template,
    create: Template,
    delete: Template,
    create_lock: Template,
    list: Template,
    /// Deletes the lock that is held.
    give_back: Template,
    workload: Workload,
    /// Reads out of 2^16 operations.
    reads: u64,
    znodes: u64,
    /// Requests of the kinds that make znodes.
    created: u64,
    /// Instead of all others.
    mixed: Option<MixedRequests>,
    random: Random,
}

impl Requests {
    fn new(plan: &Plan, index: usize) -> Requests {
        let reads = match plan.workload {
            Workload::Read => 1 << 16,
            Workload::Mixed => (plan.read_ratio * 65536.0) as u64,
            _ => 0,
        };
        let data = plan.data();
        Requests {
            get: Template::get(&plan.node_prefix(), true, false),
            set: Template::set(&plan.node_prefix(), true, &data),
            create: Template::create(&plan.created_prefix(index), true, &data),
            delete: Template::delete(&plan.created_prefix(index), true),
            create_lock: Template::create_lock(&plan.created_prefix(index)),
            list: match plan.workload {
                Workload::List => Template::list(&plan.data_root()),
                _ => Template::list(&plan.created_dir(index)),
            },
            give_back: Template::delete("", false),
            workload: plan.workload,
            reads,
            znodes: plan.znodes,
            created: 0,
            mixed: plan.mix.map(|mix| MixedRequests::new(mix, plan.data_root(), index)),
            random: Random::new(index as u64),
        }
    }

    /// Appends the next request and tells what it is.
    fn put(&mut self, out: &mut Vec<u8>, xid: i32) -> Kind {
        if let Some(mixed) = &mut self.mixed {
            return mixed.put(out, xid);
        }
        if matches!(self.workload, Workload::Create | Workload::CreateDelete | Workload::Lock) {
            return self.put_change(out, xid);
        }
        if self.workload == Workload::List {
            self.list.put(out, xid, 0);
            return Kind::List;
        }
        let node = self.random.below(self.znodes);
        if self.reads > 0 && self.random.below(1 << 16) < self.reads {
            self.get.put(out, xid, node);
            Kind::Read
        } else {
            self.set.put(out, xid, node);
            Kind::Write
        }
    }

    /// The same for the loads that make znodes.
    fn put_change(&mut self, out: &mut Vec<u8>, xid: i32) -> Kind {
        let step = self.created;
        self.created += 1;
        let (kind, request, number) = match self.workload {
            Workload::CreateDelete if step.is_multiple_of(2) => {
                (Kind::Create, &self.create, step / 2)
            }
            Workload::CreateDelete => (Kind::Delete, &self.delete, step / 2),
            Workload::Lock if step.is_multiple_of(3) => (Kind::Create, &self.create_lock, 0),
            Workload::Lock if step % 3 == 1 => (Kind::List, &self.list, 0),
            Workload::Lock => (Kind::Delete, &self.give_back, 0),
            _ => (Kind::Create, &self.create, step),
        };
        request.put(out, xid, number);
        kind
    }

    /// Keeps the name of a lock that was taken.
    fn answered(&mut self, kind: Kind, body: &[u8]) -> io::Result<()> {
        if self.workload == Workload::Lock && kind == Kind::Create && !body.is_empty() {
            let lock = String::from_bytes(body).map_err(|error| bad_reply(error.to_string()))?;
            self.give_back = Template::delete(&lock, false);
        }
        Ok(())
    }

    /// What was on its way may be done or not: the next znodes are new ones.
    fn start_over(&mut self) {
        self.created = self.created.next_multiple_of(6);
        self.mixed.iter_mut().for_each(MixedRequests::start_over);
    }
}

/// A request on its way.
struct Outstanding {
    xid: i32,
    sent_ns: u64,
    /// From when its time counts.
    from_ns: u64,
    kind: Kind,
}

/// When a connection's next request is due.
struct Pace {
    every_ns: u64,
    due_ns: u64,
    /// As many requests as may be were outstanding.
    full: bool,
}

impl Pace {
    /// The connections' requests are spread evenly.
    fn new(plan: &Plan, index: usize, now: u64) -> Option<Pace> {
        let every_ns = 1_000_000_000 * plan.connections as u64 / plan.rate? as u64;
        let due_ns = now + every_ns * index as u64 / plan.connections as u64;
        Some(Pace { every_ns: every_ns.max(1), due_ns, full: false })
    }

    /// From when a request counts that may be sent now; `None` if none is due.
    fn take(&mut self, now: u64) -> Option<u64> {
        let due = self.due_ns;
        if now < due {
            return None;
        }
        self.due_ns += self.every_ns;
        // That a timer rings late is no server's fault.
        Some(if self.full { due } else { now })
    }
}

/// One connection of the load, from its start to the end of the run.
struct Worker {
    pace: Option<Pace>,
    thread: Rc<Thread>,
    slot: Rc<Slot>,
    requests: Requests,
    outstanding: VecDeque<Outstanding>,
    xid: i32,
    last_zxid: i64,
}

/// Runs the `index`-th connection.
pub async fn run(thread: Rc<Thread>, index: usize) {
    let mut worker = Worker {
        pace: None,
        slot: thread.new_slot(),
        requests: Requests::new(&thread.plan, index),
        outstanding: VecDeque::with_capacity(thread.plan.outstanding),
        xid: 0,
        last_zxid: 0,
        thread: thread.clone(),
    };
    let mut connector = Connector::new(index);
    while let Some(mut wire) = connector.connect(&thread).await {
        thread.control.connected.fetch_add(1, Relaxed);
        worker.pace = Pace::new(&thread.plan, index, thread.now());
        let ended = worker.drive(&mut wire).await;
        thread.control.connected.fetch_sub(1, Relaxed);
        worker.slot.idle();
        connector.last_zxid = worker.last_zxid;
        match ended {
            Ok(()) => return close(&mut wire).await,
            Err(error) => thread.lost(worker.outstanding.len() as u64, &error),
        }
        worker.outstanding.clear();
        worker.requests.start_over();
    }
}

/// Closes the session, so that the server need not keep it until it expires.
pub async fn close(wire: &mut Wire) {
    Template::bare(OpCode::CloseSession).put(wire.out(), i32::MAX, 0);
    while wire.wait_frame().await.is_ok() {}
}

impl Worker {
    async fn drive(&mut self, wire: &mut Wire) -> io::Result<()> {
        let mut now = self.thread.now();
        loop {
            let stopping = self.thread.stopping(now);
            if !stopping {
                self.fill(wire.out(), now);
            } else if self.outstanding.is_empty() {
                return Ok(());
            }
            let oldest = self.outstanding.front().map_or(u64::MAX, |oldest| oldest.sent_ns);
            self.slot.waiting_since.set(oldest);
            match self.wait(wire, now).await? {
                Wake::Bytes => {}
                Wake::Ping => Template::bare(OpCode::Ping).put(wire.out(), XID_PING, 0),
                Wake::Stop => {}
            }
            now = self.thread.now();
            self.take_replies(wire, now)?;
        }
    }

    /// For bytes, for the watching loop, and for the next request to be due.
    async fn wait(&self, wire: &mut Wire, now: u64) -> io::Result<Wake> {
        match &self.pace {
            Some(pace) if !pace.full && !self.thread.stopping(now) => {
                let due = Duration::from_nanos(pace.due_ns.saturating_sub(now));
                tokio::select! {
                    woken = self.slot.exchange(wire) => woken,
                    () = tokio::time::sleep(due) => Ok(Wake::Bytes),
                }
            }
            _ => self.slot.exchange(wire).await,
        }
    }

    fn fill(&mut self, out: &mut Vec<u8>, now: u64) {
        while self.outstanding.len() < self.thread.plan.outstanding {
            let from_ns = match &mut self.pace {
                None => now,
                Some(pace) => match pace.take(now) {
                    Some(from) => from,
                    None => break,
                },
            };
            self.xid = next_xid(self.xid);
            let kind = self.requests.put(out, self.xid);
            self.outstanding.push_back(Outstanding { xid: self.xid, sent_ns: now, from_ns, kind });
            self.slot.last_sent.set(now);
        }
        if let Some(pace) = &mut self.pace {
            pace.full = self.outstanding.len() == self.thread.plan.outstanding;
        }
    }

    fn take_replies(&mut self, wire: &mut Wire, now: u64) -> io::Result<()> {
        while let Some(frame) = wire.frame()? {
            let (header, body) = reply(frame)?;
            if header.xid == XID_PING || header.xid == XID_NOTIFICATION {
                continue;
            }
            let request = self.outstanding.pop_front().filter(|r| r.xid == header.xid);
            let request = request.ok_or_else(|| out_of_order(header.xid))?;
            self.last_zxid = self.last_zxid.max(header.zxid);
            self.requests.answered(request.kind, body)?;
            if header.err != 0 {
                self.thread.refused(header.err, now);
            } else if request.kind == Kind::Read
                && self.requests.mixed.is_none()
                && !has_data(body, self.thread.plan.size)
            {
                self.thread.failure("WrongData", 1, now);
            } else {
                self.thread.success(request.kind, now - request.from_ns, now);
            }
        }
        Ok(())
    }
}

/// Is this the reply to a getData of a node with `size` bytes?
pub fn has_data(body: &[u8], size: usize) -> bool {
    let prefix = (size as i32).to_be_bytes();
    body.len() == 4 + size + STAT_SIZE && body.starts_with(&prefix)
}

/// The error for a reply that does not answer the oldest outstanding request.
pub fn out_of_order(xid: i32) -> io::Error {
    bad_reply(format!("the reply with xid {xid} is out of order"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_answers_hold_up_counts_from_when_it_was_due() {
        let plan = Plan { connections: 2, rate: Some(20), ..Plan::example() };
        let ms = 1_000_000;
        let mut pace = Pace::new(&plan, 1, 0).unwrap();
        assert_eq!(pace.take(49 * ms), None);
        assert_eq!(pace.take(51 * ms), Some(51 * ms));
        pace.full = true;
        assert_eq!(pace.take(280 * ms), Some(150 * ms));
        assert_eq!(pace.take(280 * ms), Some(250 * ms));
        assert_eq!(pace.take(280 * ms), None);
    }
}
