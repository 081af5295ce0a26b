//! `oxkeeper bench --replay`: requests that were recorded, sent again at their times, whatever the servers do with them.

use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::io;
use std::rc::Rc;
use std::slice;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use oxkeeper_client::{Wire, bad_reply, reply};
use oxkeeper_proto::client::{
    CreateRequest, DeleteRequest, RequestHeader, XID_NOTIFICATION, XID_PING, put_frame,
};
use oxkeeper_proto::recording::{Changes, rewrite};
use oxkeeper_proto::{Decode, Encode, OpCode, Reader};

use super::closed_loop::{close, out_of_order};
use super::measure::Kind;
use super::recording::{Recording, Request, numbered};
use super::requests::{Template, next_xid};
use super::thread::{Connector, Slot, Thread, Wake};

/// What is sent again.
#[derive(Clone, Debug)]
pub struct Replay {
    /// The requests.
    pub recording: Arc<Recording>,
    /// So many times as fast.
    pub speed: f64,
}

impl Replay {
    /// How long it takes.
    pub fn time(&self) -> Duration {
        self.recording.span.div_f64(self.speed) + Duration::from_millis(1)
    }
}

/// A path of the recording, below the root of the run.
pub fn placed(root: &str, path: &str) -> String {
    match path {
        "/" => root.to_owned(),
        _ => format!("{root}{path}"),
    }
}

/// A request on its way.
struct Outstanding {
    xid: i32,
    sent_ns: u64,
    kind: Kind,
    /// Of a sequential znode: its path without the number.
    names: Option<String>,
}

/// One connection.
struct Player {
    thread: Rc<Thread>,
    slot: Rc<Slot>,
    replay: Replay,
    index: usize,
    /// Of the next request.
    next: usize,
    outstanding: VecDeque<Outstanding>,
    /// Sequential znodes that it has made and not removed, oldest first, by what stands before the number.
    made: HashMap<String, VecDeque<String>>,
    xid: i32,
    last_zxid: i64,
}

/// Sends the requests of the `index`-th connection.
pub async fn run(thread: Rc<Thread>, replay: Replay, index: usize) {
    let mut player = Player {
        slot: thread.new_slot(),
        replay,
        index,
        next: 0,
        outstanding: VecDeque::new(),
        made: HashMap::new(),
        xid: 0,
        last_zxid: 0,
        thread: thread.clone(),
    };
    let mut connector = Connector::new(index);
    while let Some(mut wire) = connector.connect(&thread).await {
        thread.control.connected.fetch_add(1, Relaxed);
        let ended = player.play(&mut wire).await;
        thread.control.connected.fetch_sub(1, Relaxed);
        player.slot.idle();
        connector.last_zxid = player.last_zxid;
        match ended {
            Ok(()) => return close(&mut wire).await,
            Err(error) => thread.lost(player.outstanding.len() as u64, &error),
        }
        player.outstanding.clear();
    }
}

impl Player {
    /// Until its client closed the session, or the end.
    async fn play(&mut self, wire: &mut Wire) -> io::Result<()> {
        while self.thread.control.from_ns.load(Relaxed) == u64::MAX {
            if self.thread.stopping(self.thread.now()) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        loop {
            let now = self.thread.now();
            let due_ns = self.send(wire.out(), now)?;
            let over = due_ns == Some(u64::MAX) || self.thread.stopping(now);
            if over && self.outstanding.is_empty() {
                return Ok(());
            }
            let oldest = self.outstanding.front().map_or(u64::MAX, |oldest| oldest.sent_ns);
            self.slot.waiting_since.set(oldest);
            let pause = Duration::from_nanos(due_ns.unwrap_or(u64::MAX).saturating_sub(now));
            let wake = tokio::select! {
                biased;
                wake = self.slot.exchange(wire) => wake?,
                () = tokio::time::sleep(pause), if due_ns.is_some() && !over => continue,
            };
            if let Wake::Ping = wake {
                Template::bare(OpCode::Ping).put(wire.out(), XID_PING, 0);
            }
            self.take_replies(wire)?;
        }
    }

    /// Does it delete a sequential znode whose name is still on its way?
    fn waits_for_name(&self, request: &Request) -> bool {
        if request.op != OpCode::Delete {
            return false;
        }
        let Ok(DeleteRequest { path, .. }) = DeleteRequest::from_bytes(&request.body) else {
            return false;
        };
        let path = placed(&self.thread.plan.data_root(), &path);
        let Some(prefix) = numbered(&path) else { return false };
        let named = self.made.get(prefix).is_some_and(|made| !made.is_empty());
        !named && self.outstanding.iter().any(|other| other.names.as_deref() == Some(prefix))
    }

    /// Queues what is due. Says when the next is: never after the end of the session, `None` if an answer comes first
    /// or no more come.
    fn send(&mut self, out: &mut Vec<u8>, now: u64) -> io::Result<Option<u64>> {
        let recording = self.replay.recording.clone();
        let from_ns = self.thread.control.from_ns.load(Relaxed);
        while let Some(request) = recording.connections[self.index].get(self.next) {
            let due_ns = from_ns + (request.at_us as f64 * 1000.0 / self.replay.speed) as u64;
            if now < due_ns {
                return Ok(Some(due_ns));
            }
            if request.op == OpCode::CloseSession || self.thread.stopping(now) {
                return Ok(Some(u64::MAX));
            }
            if self.waits_for_name(request) {
                return Ok(None);
            }
            self.next += 1;
            self.put(out, request, now)?;
        }
        Ok(None)
    }

    fn put(&mut self, out: &mut Vec<u8>, request: &Request, now: u64) -> io::Result<()> {
        let root = self.thread.plan.data_root();
        let mut filled = Filled {
            root: &root,
            made: &mut self.made,
            lengths: request.lengths.iter(),
            filler: &self.replay.recording.filler,
        };
        let body = rewrite(request.op, &request.body, &mut filled)
            .map_err(io::Error::other)?
            .unwrap_or_default();
        let creates = matches!(request.op, OpCode::Create | OpCode::Create2);
        let create = creates.then(|| CreateRequest::from_bytes(&body).ok()).flatten();
        let names = create.filter(|create| create.flags & 2 != 0).map(|create| create.path.into());
        self.xid = next_xid(self.xid);
        put_frame(out, |out| {
            RequestHeader { xid: self.xid, op: request.op.code() }.encode(out);
            out.extend_from_slice(&body);
        });
        let kind = kind(request.op);
        self.outstanding.push_back(Outstanding { xid: self.xid, sent_ns: now, kind, names });
        self.slot.last_sent.set(now);
        Ok(())
    }

    fn take_replies(&mut self, wire: &mut Wire) -> io::Result<()> {
        let now = self.thread.now();
        while let Some(frame) = wire.frame()? {
            let (header, body) = reply(frame)?;
            if header.xid == XID_PING || header.xid == XID_NOTIFICATION {
                continue;
            }
            let request = self.outstanding.pop_front().filter(|r| r.xid == header.xid);
            let request = request.ok_or_else(|| out_of_order(header.xid))?;
            self.last_zxid = self.last_zxid.max(header.zxid);
            if header.err != 0 {
                self.thread.refused(header.err, now);
                continue;
            }
            if let Some(prefix) = request.names {
                let path =
                    Reader::new(body).string().map_err(|error| bad_reply(error.to_string()))?;
                self.made.entry(prefix).or_default().push_back(path.into_owned());
            }
            self.thread.success(request.kind, now - request.sent_ns, now);
        }
        Ok(())
    }
}

/// Data of the same length, and paths below the run's root.
struct Filled<'a> {
    root: &'a str,
    made: &'a mut HashMap<String, VecDeque<String>>,
    lengths: slice::Iter<'a, i32>,
    filler: &'a [u8],
}

impl Changes for Filled<'_> {
    /// The number that a sequential znode gets is another one than it was: who deletes one means its own oldest.
    fn path(&mut self, op: OpCode, path: &str) -> String {
        let path = placed(self.root, path);
        if op == OpCode::Delete
            && let Some(made) = numbered(&path).and_then(|prefix| self.made.get_mut(prefix))
            && let Some(own) = made.pop_front()
        {
            return own;
        }
        path
    }

    fn data<'d>(&mut self, data: &'d [u8]) -> Cow<'d, [u8]> {
        match self.lengths.next() {
            Some(length) => self.filler[..*length as usize].to_vec().into(),
            None => data.into(),
        }
    }
}

fn kind(op: OpCode) -> Kind {
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            Kind::Create
        }
        OpCode::SetData | OpCode::SetAcl => Kind::Write,
        OpCode::Delete => Kind::Delete,
        OpCode::Multi => Kind::Multi,
        OpCode::GetChildren | OpCode::GetChildren2 => Kind::List,
        _ => Kind::Read,
    }
}
