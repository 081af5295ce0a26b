//! ClickHouse Keeper's reads: its three lists, and its form of multiRead.
//!
//! Source: `docs/spec/keeper-extensions.md` 2.

use oxkeeper_proto::client::{EventKind, MultiHeader, ReadRequest, perms};
use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};
use oxkeeper_proto::{Encode, ErrorCode, OpCode, Reader, Stat};

use super::listing::{ListStep, Listing};
use super::multi_read::{MAX_REPLY_BYTES, data_len, exceeds};
use super::{Read, decode, work};
use crate::memory::rules::Addition;
use crate::reply::put_error_part;
use crate::tree::ReadView;
use crate::watch::{Modes, watch_bytes};

/// The number of znodes of a multiRead that are prefetched together, so that their cache misses
/// overlap.
const PREFETCHED: usize = 64;

/// Selects the reads that a connection may send, and the form of their replies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Exactly Apache ZooKeeper's.
    #[default]
    ZooKeeper,
    /// With ClickHouse Keeper's extensions.
    Keeper,
    /// With the extensions, for a client that is not ClickHouse. A failed read of a multiRead has
    /// Apache ZooKeeper's form.
    ExtendedZooKeeper,
}

impl Dialect {
    /// Whether a costly read `op` is a [`KeeperStream`](super::KeeperStream), not a `LongRead`.
    pub fn streams(self, op: i32) -> bool {
        self != Dialect::ZooKeeper && (has_reply_limit(op) || op == OpCode::FilteredList.code())
    }

    /// Appends the result of a failed read of a multiRead.
    pub(super) fn put_failure(self, out: &mut Vec<u8>, op: OpCode, code: ErrorCode) {
        match self {
            Dialect::Keeper => {
                MultiHeader { kind: op.code(), done: false, err: code.code() }.encode(out);
            }
            Dialect::ZooKeeper | Dialect::ExtendedZooKeeper => put_error_part(out, code.code()),
        }
    }
}

/// Whether a read that has ended with `error` sets a watch.
pub(super) fn sets_watch(read: &KeeperRead<'_>, error: Option<ErrorCode>) -> bool {
    read.watch && error.is_none_or(|code| read.op == OpCode::Exists && code == ErrorCode::NoNode)
}

/// The memory of the watch that a read asks for, or 0 if it asks for none.
pub(super) fn bytes_of_watch(read: &KeeperRead<'_>) -> i64 {
    if read.watch { watch_bytes(&read.path) } else { 0 }
}

fn watches_data(read: &KeeperRead<'_>) -> bool {
    matches!(read.op, OpCode::Exists | OpCode::GetData)
}

pub(super) fn decode_read<'a>(op: i32, r: &mut Reader<'a>) -> Result<KeeperRead<'a>, ErrorCode> {
    KeeperRead::decode(op, r).map_err(|_| ErrorCode::MarshallingError)
}

/// Whether `multiRead.maxResponseBytes` limits the reply to `op`. It does not limit a filtered
/// list, which older clients send in place of every getChildren.
pub(super) fn has_reply_limit(op: i32) -> bool {
    [OpCode::MultiRead, OpCode::ListWithData, OpCode::ListRecursive].map(OpCode::code).contains(&op)
}

impl Read<'_> {
    /// The bytes of names, stats and data that the reply to `op` may have.
    fn max_payload(&self, op: OpCode) -> usize {
        let limit =
            if has_reply_limit(op.code()) { self.context.limits.reply_limit() } else { usize::MAX };
        limit.min(MAX_REPLY_BYTES)
    }

    /// Asks the guard for all watches of a request together, so that a refused request sets none.
    pub(super) fn admit_watches(&self, bytes: i64) -> Result<(), ErrorCode> {
        let watcher = self.context.watcher;
        if bytes == 0 {
            return Ok(());
        }
        let admitted = self.watches.lock().admit(watcher, Addition::Watches, bytes, |_| false);
        admitted.map_err(|refusal| self.context.refuse(refusal))
    }

    /// Sets the watch of a read for which [`sets_watch`] holds, after [`Self::admit_watches`].
    pub(super) fn watch_keeper_read(&self, read: &KeeperRead<'_>) {
        let modes = if watches_data(read) { Modes::DATA } else { Modes::CHILD };
        if read.watch {
            self.add_admitted_watch(&mut self.watches.lock(), &read.path, modes);
        }
        if read.watch && read.op == OpCode::FilteredList {
            self.watches.lock().report_definitions(self.context.watcher);
        }
    }

    /// The event that the watch of `read` has missed since its znode had the stat `earlier`.
    pub(super) fn missed_event(
        &self,
        read: &KeeperRead<'_>,
        earlier: Option<Stat>,
    ) -> Option<EventKind> {
        let now = self.state.tree.lookup(&read.path).map(|node| self.stat(node));
        let Some(earlier) = earlier else { return now.map(|_| EventKind::NodeCreated) };
        match now.filter(|now| now.czxid == earlier.czxid) {
            None => Some(EventKind::NodeDeleted),
            Some(now) if watches_data(read) => {
                (now.mzxid != earlier.mzxid).then_some(EventKind::NodeDataChanged)
            }
            Some(now) => (now.pzxid != earlier.pzxid).then_some(EventKind::NodeChildrenChanged),
        }
    }

    /// Whether there is a znode at `path` that the client may not read.
    pub(super) fn is_protected(&self, path: &str) -> bool {
        self.state.tree.lookup(path).is_some_and(|node| !self.permits(node, perms::READ))
    }

    /// Answers one of the lists outside a multiRead.
    pub(super) fn keeper_list(
        &self,
        op: OpCode,
        r: &mut Reader<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let (read, max_payload) = (decode_read(op.code(), r)?, self.max_payload(op));
        if max_payload < self.put_result(&read, max_payload, out)? {
            return Err(ErrorCode::BadArguments);
        }
        self.admit_watches(bytes_of_watch(&read))?;
        self.watch_keeper_read(&read);
        Ok(())
    }

    /// Answers a multiRead.
    pub(super) fn keeper_multi_read(
        &self,
        r: &mut Reader<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        self.afford(work::parse(r.remaining()))?;
        let mut reads = Vec::new();
        while let MultiHeader { kind, done: false, .. } = decode(r)? {
            self.spend(work::REQUEST);
            self.afford(0)?;
            reads.push(decode_read(kind, r)?);
            if exceeds(reads.len(), self.context.limits.max_ops) {
                return Err(ErrorCode::BadArguments);
            }
        }
        // Watches and statistics wait until the end, because the request may still fail as a whole
        // or turn out to be too costly for one step.
        self.defers_statistics.set(true);
        let mut effects = Vec::with_capacity(reads.len());
        let (before, mut left) = (out.len(), self.max_payload(OpCode::MultiRead));
        for (index, read) in reads.iter().enumerate() {
            if index.is_multiple_of(PREFETCHED)
                && let Some(next) = reads.get(index..index + PREFETCHED)
            {
                self.state.tree.prefetch(next.iter().map(|read| &*read.path));
            }
            let start = out.len();
            MultiHeader { kind: read.op.code(), done: false, err: 0 }.encode(out);
            let result = self.put_result(read, left, out);
            if self.gave_up.get().is_some() {
                return Err(ErrorCode::BadArguments);
            }
            if let Err(code) = result {
                out.truncate(start);
                self.dialect.put_failure(out, read.op, code);
            }
            left = left.checked_sub(result.unwrap_or(0)).ok_or(ErrorCode::BadArguments)?;
            if MAX_REPLY_BYTES < out.len() - before {
                return Err(ErrorCode::BadArguments);
            }
            let watches = sets_watch(read, result.err());
            self.spend(work::copy(out.len() - start) + usize::from(watches) * work::WATCH);
            self.afford(0)?;
            effects.push((watches, self.deferred_bytes.take()));
        }
        self.reserve(out, 0)?;
        self.admit_watches(reads.iter().map(bytes_of_watch).sum())?;
        for (read, (watches, bytes)) in reads.iter().zip(effects) {
            if watches {
                self.watch_keeper_read(read);
            }
            bytes.inspect(|bytes| self.context.reads.read(&read.path, *bytes));
        }
        MultiHeader::END.encode(out);
        Ok(())
    }

    /// Appends the result of one read, without setting its watch. Returns the bytes of its names,
    /// stats and data. If they exceed `max_payload`, the result may be incomplete.
    fn put_result(
        &self,
        read: &KeeperRead<'_>,
        max_payload: usize,
        out: &mut Vec<u8>,
    ) -> Result<usize, ErrorCode> {
        let path = &*read.path;
        match read.op {
            OpCode::Exists => {
                self.exists(&ReadRequest { path: path.into(), watch: false }, out).map(|()| 0)
            }
            OpCode::GetData => self.put_data(path, out).map(|node| data_len(self.state, node)),
            OpCode::ListWithData | OpCode::ListRecursive => self.put_list(read, max_payload, out),
            _ if read.filter != ChildFilter::All => self.put_list(read, max_payload, out),
            op => {
                let names_at = out.len() + 4;
                let node = self.put_children(path, out)?;
                // A long read has left a gap, and counts the names when it fills that.
                let bytes = out.len().saturating_sub(names_at);
                if op != OpCode::GetChildren {
                    self.stat(node).encode(out);
                }
                Ok(bytes)
            }
        }
    }

    /// Like [`Self::put_result`], for a list that looks at each child.
    fn put_list(
        &self,
        read: &KeeperRead<'_>,
        max_payload: usize,
        out: &mut Vec<u8>,
    ) -> Result<usize, ErrorCode> {
        let top = self.readable(&read.path, perms::READ)?;
        let mut listing = Listing::new(top, self.stat(top), read);
        let children = self.state.tree.child_count(top) as usize;
        let vectors = 1 + usize::from(read.with_stat) + usize::from(read.with_data);
        let each = work::CHILD_CHECK + vectors * work::CHILD;
        self.afford(match read.op {
            OpCode::ListRecursive => children.min(read.limit as usize) * each,
            _ => children * each,
        })?;
        if read.op != OpCode::ListRecursive {
            self.reserve(out, self.state.tree.large_child_list_bytes(top))?;
        }
        let mut step = ListStep {
            state: self.state,
            view: &mut ReadView::default(),
            settings: self.context.settings,
            ids: self.context.ids,
            reads: self.context.reads,
            earlier_acls: None,
            spent: self.work.get(),
            limit: self.limit.get(),
            payload: 0,
            max_payload,
        };
        let is_complete = listing.step(&mut step, out);
        self.work.set(step.spent);
        if !is_complete? && step.payload <= max_payload {
            // The step has ended at the limit of work.
            self.afford(1)?;
        }
        self.reserve(out, 0)?;
        self.count_read(&read.path, step.payload);
        Ok(step.payload)
    }
}
