//! Reads: answered from the state as it is, straight into the connection's output.
//!
//! A reply is written behind its header's place; if the read fails, what was written is cut off and
//! only the header stays. A watch is set while the state cannot change (the caller holds `&State`),
//! so its notification can neither be missed nor precede the reply.
//!
//! [`ReadCall::serve`] bounds the [`work`] of one call. A read that needs more is answered in
//! steps, as a [`LongRead`] or a [`KeeperStream`], and a long setWatches continues in further
//! calls.
//! Source: `docs/spec/client-protocol.md` 3, 8 to 10.

mod child_pages;
mod keeper;
mod keeper_stream;
mod listing;
mod long_read;
mod multi_read;
mod set_watches;
pub mod work;

use std::borrow::Cow;
use std::cell::{Cell, RefCell};

use oxkeeper_proto::client::{
    Id, MultiReadLimits, ReadRequest, ReplyHeader, RequestHeader, XID_PING, perms,
};
use oxkeeper_proto::extensions::{PageRequest, copying};
use oxkeeper_proto::jute::{put_buffer, put_int, put_string};
use oxkeeper_proto::{Decode, Encode, ErrorCode, OpCode, Reader, SessionId, Stat, Zxid};
use parking_lot::Mutex;

use crate::auth::{AuthSettings, user_name};
use crate::memory::rules::{Addition, Refusal};
use crate::tree::Source;
use crate::watch::{Modes, NULL_PATH, WatchKind, WatchTable, WatcherId, watch_bytes};
use crate::{NodeId, State, Tree, acl, path};
pub use keeper::Dialect;
pub use keeper_stream::{KeeperStream, StreamLimits, StreamPart};
use long_read::Gap;
pub use long_read::{LongRead, Step, estimate_names};
pub use multi_read::estimate_multi_read;
pub use set_watches::WatchesPosition;

/// A pattern for all operations but the reads. Unlike `_`, it does not match a new operation.
#[rustfmt::skip]
macro_rules! not_a_read {
    () => {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl
            | OpCode::Delete | OpCode::DeleteContainer | OpCode::SetData | OpCode::SetAcl
            | OpCode::Check | OpCode::Multi | OpCode::Reconfig | OpCode::Sync | OpCode::Handover
            | OpCode::Auth | OpCode::Sasl | OpCode::CreateSession | OpCode::CloseSession
            | OpCode::CheckNotExists | OpCode::CreateIfNotExists | OpCode::RemoveRecursive
            | OpCode::CheckStat | OpCode::TryRemove | OpCode::KeeperMulti | OpCode::Error
    };
}
pub(crate) use not_a_read;

/// Receives a report of each read, for statistics.
pub trait Reads {
    /// Reports a read of the znode at `path` that returned `bytes` of data or child names.
    fn read(&self, path: &str, bytes: usize);

    /// Reports a NoAuth: the client has none of the permissions `wanted` on the znode at `path`.
    /// A read that is built more than once may report it each time.
    fn denied(&self, _path: &str, _wanted: i32) {}
}

/// Ignores all reads.
impl Reads for () {
    fn read(&self, _: &str, _: usize) {}
}

/// Provides the memory for a reply that is built at once.
pub trait ReplyMemory {
    /// Whether the reply may grow to `bytes`. A read asks before it copies data or names, and
    /// before it has any effect. After false, it ends with [`Served::NoMemory`].
    fn reserve(&self, bytes: usize) -> bool;
}

/// Allows a reply of any size.
impl ReplyMemory for () {
    fn reserve(&self, _: usize) -> bool {
        true
    }
}

/// The connection that reads, and the settings that apply to it.
#[derive(Clone, Copy)]
pub struct ReadContext<'a> {
    /// The connection, as the owner of watches.
    pub watcher: WatcherId,
    /// Its session.
    pub session: SessionId,
    /// Its identities.
    pub ids: &'a [Id],
    /// Schemes, super user, `skipACL`.
    pub settings: &'a AuthSettings,
    /// Limits of one multiRead, and of a list with data.
    pub limits: MultiReadLimits,
    /// Receives a report of each read, for statistics.
    pub reads: &'a dyn Reads,
    /// Provides the memory for the reply. It must not refuse a [`LongRead`] or a [`KeeperStream`].
    pub memory: &'a dyn ReplyMemory,
    /// Receives the guard's refusal of a watch, which fails the whole request. It must be empty.
    pub refusal: &'a Cell<Option<Refusal>>,
}

impl ReadContext<'_> {
    /// Notes a refusal, and returns an error that ends the read. The reply gets the refusal's code.
    fn refuse(&self, refusal: Refusal) -> ErrorCode {
        self.refusal.set(Some(refusal));
        ErrorCode::BadArguments
    }
}

/// One read, and everything that it is answered from.
#[derive(Clone, Copy)]
pub struct ReadCall<'a> {
    /// The state, which the caller keeps locked during each call.
    pub state: &'a State,
    /// The watches of the server.
    pub watches: &'a Mutex<WatchTable>,
    /// The xid and the operation.
    pub header: RequestHeader,
    /// The request record.
    pub body: &'a [u8],
    /// The connection that reads.
    pub context: &'a ReadContext<'a>,
}

/// How far [`ReadCall::serve`] has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Served {
    /// The reply was appended.
    Done,
    /// The read needs more work than was allowed, and has had no effect. See [`LongRead`].
    TooCostly,
    /// [`ReplyMemory`] has refused the reply, and the read has had no effect.
    NoMemory,
    /// A setWatches has handled a part of its paths. See [`ReadCall::resume`].
    Continues(WatchesPosition),
}

impl ReadCall<'_> {
    /// Answers the read within about `limit` units of [`work`], and also returns the work done.
    /// Appends the notifications of a setWatches, and one reply with the state's last zxid.
    ///
    /// An operation that is no read in `dialect` is answered with -6 and zxid -1. The caller must
    /// then close the connection.
    pub fn serve(&self, dialect: Dialect, limit: usize, out: &mut Vec<u8>) -> (Served, usize) {
        let is = |op: OpCode| self.header.op == op.code();
        if is(OpCode::SetWatches) || is(OpCode::SetWatches2) {
            return self.resume(WatchesPosition::default(), limit, out);
        }
        let start = out.len();
        let read = Read { dialect, start, ..Read::new(self, limit) };
        read.reply(self.header, self.body, out);
        if let Some(cause) = read.gave_up.get() {
            out.truncate(start);
            return (cause, read.work.get());
        }
        let bytes = work::parse(self.body.len()) + work::copy(out.len() - start);
        (Served::Done, read.work.get() + bytes)
    }

    /// Continues a setWatches, like [`Self::serve`]. Each path is compared with the state of the
    /// call that handles it, as if the client had split the request.
    pub fn resume(
        &self,
        from: WatchesPosition,
        limit: usize,
        out: &mut Vec<u8>,
    ) -> (Served, usize) {
        let read = Read::new(self, limit);
        let served = match read.set_watches(self.header.op, self.body, from, out) {
            Ok(Some(position)) => Served::Continues(position),
            ended => {
                put_reply(self.context, out, self.header.xid, self.state.last_zxid(), |_| {
                    ended.map(drop)
                });
                Served::Done
            }
        };
        (served, read.work.get())
    }
}

/// Appends a reply frame. After an error, the frame consists of the header only.
fn put_reply(
    context: &ReadContext<'_>,
    out: &mut Vec<u8>,
    xid: i32,
    zxid: Zxid,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), ErrorCode>,
) {
    let start = out.len();
    put_int(out, 0);
    ReplyHeader { xid, zxid: zxid.0, err: 0 }.encode(out);
    let header_end = out.len();
    if let Err(code) = body(out) {
        out.truncate(header_end);
        let code = context.refusal.get().map_or(code.code(), Refusal::code);
        out[header_end - 4..].copy_from_slice(&code.to_be_bytes());
    }
    let len = (out.len() - start - 4) as i32;
    out[start..start + 4].copy_from_slice(&len.to_be_bytes());
}

/// Decodes a request record. Every failure is a `MarshallingError` (-5).
fn decode<'a, T: Decode<'a>>(r: &mut Reader<'a>) -> Result<T, ErrorCode> {
    T::decode(r).map_err(|_| ErrorCode::MarshallingError)
}

/// A read in progress.
struct Read<'a> {
    state: &'a State,
    watches: &'a Mutex<WatchTable>,
    context: &'a ReadContext<'a>,
    /// The work done so far, and how much is allowed.
    work: Cell<usize>,
    limit: Cell<usize>,
    /// The offset of the reply in the output.
    start: usize,
    /// Why the read has given up, if it has. Its output must then be dropped.
    gave_up: Cell<Option<Served>>,
    /// Present when a [`LongRead`] begins: data and lists are noted here instead of being copied.
    gaps: Option<RefCell<Vec<Gap>>>,
    dialect: Dialect,
    /// If set, the size of a read is left in `deferred_bytes` instead of being counted.
    defers_statistics: Cell<bool>,
    deferred_bytes: Cell<Option<usize>>,
}

impl<'a> Read<'a> {
    fn new(call: &ReadCall<'a>, limit: usize) -> Read<'a> {
        let ReadCall { state, watches, context, .. } = *call;
        Read {
            state,
            watches,
            context,
            work: Cell::new(0),
            limit: Cell::new(limit),
            start: 0,
            gave_up: Cell::new(None),
            gaps: None,
            dialect: Dialect::ZooKeeper,
            defers_statistics: Cell::new(false),
            deferred_bytes: Cell::new(None),
        }
    }

    /// Appends the reply to any request but a setWatches.
    fn reply(&self, header: RequestHeader, body: &[u8], out: &mut Vec<u8>) {
        let op = OpCode::from_code(header.op);
        let xid = if op == Some(OpCode::Ping) { XID_PING } else { header.xid };
        let (zxid, mut r) = (self.state.last_zxid(), Reader::new(body));
        match op {
            Some(op) if op.is_read() && (self.speaks_keeper() || !op.is_keeper_extension()) => {
                put_reply(self.context, out, xid, zxid, |out| self.answer(op, &mut r, out))
            }
            _ => put_reply(self.context, out, xid, Zxid(-1), |_| Err(ErrorCode::Unimplemented)),
        }
    }

    fn speaks_keeper(&self) -> bool {
        self.dialect != Dialect::ZooKeeper
    }

    /// Counts a read of this many bytes in the statistics.
    fn count_read(&self, path: &str, bytes: usize) {
        match self.defers_statistics.get() {
            true => self.deferred_bytes.set(Some(bytes)),
            false => self.context.reads.read(path, bytes),
        }
    }

    fn spend(&self, work: usize) {
        self.work.set(self.work.get() + work);
    }

    /// Gives up if `work` more would exceed the limit. No client sees the error.
    fn afford(&self, work: usize) -> Result<(), ErrorCode> {
        if self.work.get() + work <= self.limit.get() {
            return Ok(());
        }
        self.give_up(Served::TooCostly)
    }

    /// Gives up unless the reply in `out` may grow by `bytes`. With 0, it checks a part whose size
    /// was not known before it was appended. The limit of work bounds such a part.
    fn reserve(&self, out: &[u8], bytes: usize) -> Result<(), ErrorCode> {
        if self.context.memory.reserve(out.len() - self.start + bytes) {
            return Ok(());
        }
        self.give_up(Served::NoMemory)
    }

    fn give_up(&self, cause: Served) -> Result<(), ErrorCode> {
        self.gave_up.set(Some(cause));
        Err(ErrorCode::BadArguments)
    }

    /// Counts the work of visiting the children of `parent`, or gives up like [`Self::afford`].
    fn spend_on_children(&self, parent: NodeId) -> Result<(), ErrorCode> {
        let work = work::children(&self.state.tree, parent, self.limit.get());
        self.afford(work).map(|()| self.spend(work))
    }

    /// Leaves `source` and the number before it to the steps of a long read, if this is one.
    fn leaves_gap(&self, source: Source, path: &str, out: &[u8]) -> bool {
        let Some(gaps) = &self.gaps else { return false };
        gaps.borrow_mut().push(Gap { at: out.len(), source, path: path.into() });
        true
    }

    fn answer(&self, op: OpCode, r: &mut Reader<'_>, out: &mut Vec<u8>) -> Result<(), ErrorCode> {
        match op {
            OpCode::Exists => self.exists(&decode(r)?, out),
            OpCode::GetData => {
                let ReadRequest { path, watch } = decode(r)?;
                self.put_data(&path, out)?;
                self.watch_if(watch, &path, Modes::DATA)
            }
            OpCode::GetChildren | OpCode::GetChildren2 => {
                let ReadRequest { path, watch } = decode(r)?;
                if op == OpCode::GetChildren2
                    && let Some(request) = PageRequest::of(&path)
                {
                    return self.child_page(request, out);
                }
                let node = self.put_children(&path, out)?;
                if op == OpCode::GetChildren2 {
                    self.stat(node).encode(out);
                }
                self.watch_if(watch, &path, Modes::CHILD)
            }
            OpCode::GetAcl => self.get_acl(&decode::<Cow<'_, str>>(r)?, out),
            OpCode::GetAllChildrenNumber => self.count_below(&decode::<Cow<'_, str>>(r)?, out),
            OpCode::GetEphemerals => self.get_ephemerals(decode(r)?, out),
            OpCode::MultiRead if self.speaks_keeper() => self.keeper_multi_read(r, out),
            OpCode::MultiRead => self.multi_read(r, out),
            OpCode::FilteredList | OpCode::ListWithData | OpCode::ListRecursive => {
                self.keeper_list(op, r, out)
            }
            OpCode::AddWatch => self.add_watch(decode(r)?, decode(r)?, out),
            OpCode::CheckWatches | OpCode::RemoveWatches => {
                self.watches(op, decode(r)?, decode(r)?)
            }
            OpCode::WhoAmI => {
                self.who_am_i(out);
                Ok(())
            }
            OpCode::Ping => Ok(()),
            // The callers have dealt with these.
            OpCode::SetWatches | OpCode::SetWatches2 | not_a_read!() => {
                Err(ErrorCode::Unimplemented)
            }
        }
    }

    fn stat(&self, node: NodeId) -> Stat {
        self.state.tree.stat(node)
    }

    fn permits(&self, node: NodeId, wanted: i32) -> bool {
        let acl = self.state.acls.get(self.state.tree.acl(node));
        self.spend(acl.map_or(0, <[_]>::len) * self.context.ids.len());
        acl::permits_node(self.context.settings, acl, wanted, self.context.ids)
    }

    /// Returns the node at `path`, if it exists and the client has one of the permissions `wanted`.
    fn readable(&self, path: &str, wanted: i32) -> Result<NodeId, ErrorCode> {
        let node = self.state.tree.lookup(path).ok_or(ErrorCode::NoNode)?;
        if self.permits(node, wanted) {
            return Ok(node);
        }
        self.context.reads.denied(path, wanted);
        Err(ErrorCode::NoAuth)
    }

    fn watch_if(&self, wanted: bool, path: &str, modes: Modes) -> Result<(), ErrorCode> {
        if wanted { self.watch(Addition::Watches, path, modes) } else { Ok(()) }
    }

    /// Sets a watch, unless the guard refuses it.
    fn watch(&self, addition: Addition, path: &str, modes: Modes) -> Result<(), ErrorCode> {
        let (watcher, mut watches) = (self.context.watcher, self.watches.lock());
        let is_watched = |table: &WatchTable| table.modes(watcher, path) != Modes::NONE;
        if let Err(refusal) = watches.admit(watcher, addition, watch_bytes(path), is_watched) {
            // The error replaces the body, for which a long read may have left gaps.
            self.gaps.iter().for_each(|gaps| gaps.borrow_mut().clear());
            return Err(self.context.refuse(refusal));
        }
        self.add_admitted_watch(&mut watches, path, modes);
        Ok(())
    }

    fn add_admitted_watch(&self, watches: &mut WatchTable, path: &str, modes: Modes) {
        let ReadContext { watcher, ids, .. } = *self.context;
        self.spend(work::WATCH);
        watches.add(watcher, ids, path, modes);
        if self.dialect == Dialect::Keeper {
            watches.report_definitions(watcher);
        }
    }

    /// Answers `exists`, which unlike other reads sets its watch even if the node is absent.
    fn exists(&self, request: &ReadRequest<'_>, out: &mut Vec<u8>) -> Result<(), ErrorCode> {
        let path = &*request.path;
        if path::has_nul(path) {
            return Err(ErrorCode::BadArguments);
        }
        let found = self.readable(path, perms::READ);
        if found != Err(ErrorCode::NoAuth) {
            self.watch_if(request.watch, path, Modes::DATA)?;
        }
        self.stat(found?).encode(out);
        self.count_read(path, 0);
        Ok(())
    }

    fn put_data(&self, path: &str, out: &mut Vec<u8>) -> Result<NodeId, ErrorCode> {
        let node = self.readable(path, perms::READ)?;
        let data = self.state.tree.data(node);
        if data.is_none() || !self.leaves_gap(Source::Data(node), "", out) {
            self.reserve(out, data.map_or(0, <[u8]>::len))?;
            put_buffer(out, data);
        }
        self.stat(node).encode(out);
        self.count_read(path, data.map_or(0, <[u8]>::len));
        Ok(node)
    }

    fn put_children(&self, path: &str, out: &mut Vec<u8>) -> Result<NodeId, ErrorCode> {
        let node = self.readable(path, perms::READ)?;
        if self.leaves_gap(Source::Children(node), path, out) {
            return Ok(node);
        }
        let tree = &self.state.tree;
        self.spend_on_children(node)?;
        let list_bytes = tree.large_child_list_bytes(node);
        self.afford(work::copy(list_bytes))?;
        self.reserve(out, list_bytes)?;
        put_int(out, tree.child_count(node) as i32);
        let mut bytes = 0;
        for name in tree.child_names(node) {
            bytes += name.len();
            put_buffer(out, Some(name));
        }
        self.count_read(path, bytes);
        Ok(node)
    }

    fn count_below(&self, path: &str, out: &mut Vec<u8>) -> Result<(), ErrorCode> {
        let tree = &self.state.tree;
        let top = self.readable(path, perms::READ)?;
        if top == Tree::ROOT {
            // With the empty path, Apache ZooKeeper counts the root itself as well.
            put_int(out, tree.descendants_count(top) as i32 + i32::from(path.is_empty()));
        } else if !self.leaves_gap(Source::Descendants(top), "", out) {
            let (mut count, mut parents) = (0, vec![top]);
            while let Some(parent) = parents.pop() {
                self.spend_on_children(parent)?;
                count += tree.child_count(parent);
                parents.extend(tree.child_ids(parent).filter(|node| tree.child_count(*node) > 0));
            }
            put_int(out, count as i32);
        }
        Ok(())
    }

    fn get_acl(&self, path: &str, out: &mut Vec<u8>) -> Result<(), ErrorCode> {
        let typed = copying::path_of_type_request(path);
        let node = self.readable(typed.unwrap_or(path), perms::READ | perms::ADMIN)?;
        let acl = self.state.acls.get(self.state.tree.acl(node)).unwrap_or_default();
        acl::put_acl(out, self.context.settings, acl, self.context.ids);
        self.stat(node).encode(out);
        if typed.is_some() {
            let tree = &self.state.tree;
            let kind = match tree.owner_rules().kind(tree.owner(node)) {
                crate::OwnerKind::Container => copying::CONTAINER_TYPE,
                crate::OwnerKind::Ttl { ttl_ms } => ttl_ms,
                _ => 0,
            };
            kind.encode(out);
        }
        self.reserve(out, 0)
    }

    /// Lists the session's ephemerals whose paths begin with `prefix`. The prefix is compared as a
    /// string, and not by components. No permission is needed.
    fn get_ephemerals(
        &self,
        prefix: Option<Cow<'_, str>>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let prefix = prefix.as_deref().unwrap_or_default();
        // A prefix is blank if Java's `trim` would remove all of it: characters up to U+0020.
        let all = prefix == "/" || prefix.chars().all(|c| c <= ' ');
        let (prefix, session) = (if all { "" } else { prefix }, self.context.session);
        if self.leaves_gap(Source::Ephemerals(session), prefix, out) {
            return Ok(());
        }
        let mut paths = Vec::new();
        for node in self.state.ephemeral_nodes(session) {
            let path = self.state.tree.path(node);
            self.spend(work::EPHEMERAL + work::parse(path.len()));
            self.afford(0)?;
            if path.starts_with(prefix) {
                paths.push(path);
            }
        }
        self.reserve(out, paths.iter().map(|path| 4 + path.len()).sum())?;
        paths.sort_unstable();
        put_int(out, paths.len() as i32);
        paths.iter().for_each(|path| put_string(out, path));
        Ok(())
    }

    /// A null path is accepted; no node has it, but the watch can be found and removed.
    fn add_watch(
        &self,
        path: Option<Cow<'_, str>>,
        mode: i32,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let modes = match mode {
            0 => Modes::PERSISTENT,
            1 => Modes::RECURSIVE,
            _ => return Err(ErrorCode::MarshallingError),
        };
        self.watch_if(true, path.as_deref().unwrap_or(NULL_PATH), modes)?;
        put_int(out, 0);
        Ok(())
    }

    fn watches(&self, op: OpCode, path: Option<Cow<'_, str>>, kind: i32) -> Result<(), ErrorCode> {
        let kind = WatchKind::from_code(kind).ok_or(ErrorCode::MarshallingError)?;
        let path = path.unwrap_or(Cow::Borrowed(NULL_PATH));
        let watcher = self.context.watcher;
        self.spend(work::WATCH);
        let mut watches = self.watches.lock();
        let found = match op {
            OpCode::RemoveWatches => watches.remove(watcher, &path, kind),
            _ => watches.contains(watcher, &path, kind),
        };
        if found { Ok(()) } else { Err(ErrorCode::NoWatcher) }
    }

    fn who_am_i(&self, out: &mut Vec<u8>) {
        let ReadContext { ids, settings, .. } = *self.context;
        put_int(out, ids.len() as i32);
        for id in ids {
            put_string(out, &id.scheme);
            put_string(out, &user_name(settings, id));
        }
    }
}

#[cfg(test)]
mod tests;
