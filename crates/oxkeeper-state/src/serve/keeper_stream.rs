//! Answers a costly read of ClickHouse Keeper in steps, without holding a large reply in memory.
//!
//! A request may have millions of reads, and its reply a gigabyte. The read opens a view of the
//! whole tree, and then goes through the request in up to four [`Pass`]es. A frame begins with its
//! length, so a large reply is built twice: once to measure it, and once to send it in parts.
//! Source: `docs/spec/keeper-extensions.md` 2.

mod results;

use std::sync::Arc;

use oxkeeper_proto::client::{MultiHeader, put_notification};
use oxkeeper_proto::keeper::KeeperRead;
use oxkeeper_proto::{Acl, Encode, ErrorCode, OpCode, Reader, Zxid};
use parking_lot::Mutex;

use super::keeper::{bytes_of_watch, decode_read, has_reply_limit, sets_watch};
use super::listing::ListStep;
use super::multi_read::{MAX_REPLY_BYTES, exceeds};
use super::{Dialect, Read, ReadCall, decode, put_reply, work};
use crate::State;
use crate::cow_map::CowMap;
use crate::tree::ReadView;
use results::Results;

/// The least work of a step that checks the request or sets watches. It lets a request of ordinary
/// size set all its watches at the zxid of its reply, however short the steps are.
const MIN_SETUP_WORK: usize = 16_384;
/// Maximum bytes of one read in a multiRead, because a path cannot be handled in steps.
const MAX_READ_BYTES: usize = 8 << 20;

/// Limits of the memory of a [`KeeperStream`].
#[derive(Clone, Copy, Debug)]
pub struct StreamLimits {
    /// A reply of up to this many bytes is built once, and returned as a whole.
    pub whole_bytes: usize,
    /// Maximum bytes of the paths of all recursive lists. They are held in memory, because a list
    /// that its limit cuts off could have other paths when it is built again.
    pub recursive_bytes: usize,
}

/// The output of one [`KeeperStream::step`].
#[derive(Debug, Default)]
pub struct StreamPart {
    /// The next bytes of the reply frame. The first that are returned include its whole header.
    pub bytes: Vec<u8>,
    /// Whether the reply is complete.
    pub is_last: bool,
    /// Frames to send after the reply, for watches whose znode changed before they could be set.
    pub notifications: Vec<u8>,
    /// The units of [`work`] that were done.
    pub work: usize,
}

/// One run through the reads of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    /// Decodes and counts them.
    Check,
    /// Sets their watches, if they ask for any.
    Watch,
    /// Builds the reply, and keeps only its length if it turns out to be large.
    Build,
    /// Builds a large reply again, and returns it in parts.
    Send,
}

/// A multiRead or a list of ClickHouse Keeper that has taken effect, and is not fully answered yet.
///
/// The connection must send nothing else until the reply is complete.
#[derive(Debug)]
pub struct KeeperStream {
    dialect: Dialect,
    /// The zxid, the tree and the ACLs when the read began.
    zxid: Zxid,
    view: Arc<Mutex<ReadView>>,
    acls: Arc<CowMap<Arc<[Acl]>>>,
    pass: Pass,
    /// The offset in the request of the pass's next read.
    offset: usize,
    reads: usize,
    watch_bytes: i64,
    has_recursive_list: bool,
    /// See [`ListStep::payload`].
    payload: usize,
    results: Results,
}

impl KeeperStream {
    /// Begins a read that `dialect` [streams](Dialect::streams). The first step must follow before
    /// the state changes.
    pub fn begin(dialect: Dialect, call: &ReadCall<'_>, limits: StreamLimits) -> KeeperStream {
        let is_multi = call.header.op == OpCode::MultiRead.code();
        KeeperStream {
            dialect,
            zxid: call.state.last_zxid(),
            view: call.state.tree.open_whole_view(),
            acls: Arc::new(call.state.acls.freeze()),
            pass: Pass::Check,
            offset: 0,
            reads: 0,
            watch_bytes: 0,
            has_recursive_list: false,
            payload: 0,
            results: Results::new(is_multi.then_some(dialect), limits),
        }
    }

    /// Bytes that the read holds or may soon hold, without its request and its view.
    pub fn memory(&self) -> usize {
        self.results.memory()
    }

    /// Whether the read has turned out to be large, and its memory will hardly grow any more.
    pub fn has_steady_memory(&self) -> bool {
        let is_large = self.results.is_large(self.payload);
        self.pass == Pass::Send || is_large && !self.has_recursive_list
    }

    /// Whether the tree was replaced, or has changed too much to keep the read's view.
    pub fn is_lost(&self, state: &State) -> bool {
        !state.tree.has_read_view(&self.view)
    }

    /// Continues the read for about `limit` units of [`work`]. `call` must have the request and the
    /// context with which the read began. Returns `None` if the read [is lost](Self::is_lost);
    /// the connection must then be closed.
    pub fn step(&mut self, call: &ReadCall<'_>, limit: usize) -> Option<StreamPart> {
        if self.is_lost(call.state) {
            return None;
        }
        let (view, acls) = (self.view.clone(), self.acls.clone());
        let is_limited = has_reply_limit(call.header.op);
        let max_payload = if is_limited { call.context.limits.reply_limit() } else { usize::MAX };
        let mut step = ListStep {
            state: call.state,
            view: &mut view.lock(),
            settings: call.context.settings,
            ids: call.context.ids,
            reads: call.context.reads,
            earlier_acls: Some(&acls),
            spent: 0,
            limit: limit.max(1),
            payload: self.payload,
            max_payload: max_payload.min(MAX_REPLY_BYTES),
        };
        let mut part = StreamPart::default();
        match self.advance(call, &mut step, &mut part) {
            Ok(()) if part.is_last || self.pass == Pass::Send => part.bytes = self.results.take(),
            Ok(()) => {}
            Err(code) => {
                assert!(self.pass != Pass::Send, "a reply that was measured cannot fail");
                put_reply(call.context, &mut part.bytes, call.header.xid, self.zxid, |_| Err(code));
                part.is_last = true;
            }
        }
        (self.payload, part.work) = (step.payload, step.spent);
        Some(part)
    }

    /// Does the work of one step. An error is that of the whole request.
    fn advance(
        &mut self,
        call: &ReadCall<'_>,
        step: &mut ListStep<'_>,
        part: &mut StreamPart,
    ) -> Result<(), ErrorCode> {
        while !part.is_last
            && (step.spent < step.limit || self.pass < Pass::Build && step.spent < MIN_SETUP_WORK)
        {
            if self.results.is_in_list() {
                self.results.continue_list(step, call.context.reads)?;
            } else {
                match (self.next_read(call, step)?, self.pass) {
                    (None, pass) => {
                        if pass == Pass::Check {
                            Read::new(call, usize::MAX).admit_watches(self.watch_bytes)?;
                        }
                        part.is_last = self.end_pass(call, step);
                    }
                    (Some(read), Pass::Check) => self.check(&read, call.context.limits.max_ops)?,
                    (Some(read), Pass::Watch) => self.watch(&read, call, step, part),
                    (Some(read), _) => self.results.put(&read, step, call.context.reads)?,
                }
            }
            if self.pass == Pass::Build
                && !part.is_last
                && (step.max_payload < step.payload || MAX_REPLY_BYTES < self.results.measure())
            {
                return Err(ErrorCode::BadArguments);
            }
        }
        Ok(())
    }

    /// Decodes the next read of the pass, or returns `None` at its end.
    fn next_read<'a>(
        &mut self,
        call: &ReadCall<'a>,
        step: &mut ListStep<'_>,
    ) -> Result<Option<KeeperRead<'a>>, ErrorCode> {
        let rest = &call.body[self.offset..];
        let mut r = Reader::new(&rest[..rest.len().min(MAX_READ_BYTES)]);
        let MultiHeader { kind, done, .. } = match call.header.op == OpCode::MultiRead.code() {
            true => decode(&mut r)?,
            false => MultiHeader { kind: call.header.op, done: self.offset > 0, err: 0 },
        };
        if done {
            return Ok(None);
        }
        let read = decode_read(kind, &mut r)?;
        self.offset += r.position();
        step.spent += 1 + work::parse(r.position());
        Ok(Some(read))
    }

    fn check(&mut self, read: &KeeperRead<'_>, max_ops: i64) -> Result<(), ErrorCode> {
        self.reads += 1;
        self.watch_bytes += bytes_of_watch(read);
        self.has_recursive_list |= read.op == OpCode::ListRecursive;
        if exceeds(self.reads, max_ops) { Err(ErrorCode::BadArguments) } else { Ok(()) }
    }

    /// Sets the watch of a read, or reports the change that would have fired it by now.
    fn watch(
        &self,
        read: &KeeperRead<'_>,
        call: &ReadCall<'_>,
        step: &mut ListStep<'_>,
        part: &mut StreamPart,
    ) {
        if !read.watch {
            return;
        }
        let found = step.find(read);
        if !sets_watch(read, found.err()) {
            return;
        }
        step.spent += work::WATCH;
        let now = Read { dialect: self.dialect, ..Read::new(call, usize::MAX) };
        match now.missed_event(read, found.ok().map(|node| step.entry(node).stat())) {
            // Like any other notification, it needs READ on the znode as it is now.
            Some(_) if now.is_protected(&read.path) => {}
            Some(kind) => {
                put_notification(&mut part.notifications, call.state.last_zxid(), kind, &read.path);
            }
            None => now.watch_keeper_read(read),
        }
    }

    /// Begins the next pass. Returns true instead if the reply is complete.
    fn end_pass(&mut self, call: &ReadCall<'_>, step: &mut ListStep<'_>) -> bool {
        (self.offset, step.payload) = (0, 0);
        if Pass::Build <= self.pass && call.header.op == OpCode::MultiRead.code() {
            MultiHeader::END.encode(self.results.buffer());
        }
        self.pass = match self.pass {
            Pass::Check if self.watch_bytes > 0 => Pass::Watch,
            Pass::Check | Pass::Watch => Pass::Build,
            Pass::Build if self.results.was_discarded() => Pass::Send,
            Pass::Build | Pass::Send => {
                self.results.end_frame();
                return true;
            }
        };
        if Pass::Build <= self.pass {
            self.results.begin_frame(call.header.xid, self.zxid);
        }
        false
    }
}
