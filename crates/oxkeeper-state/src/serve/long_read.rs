//! Answers a costly read in steps, between which the state may change.
//!
//! The read takes effect when it begins: its errors, stats, watch and zxid are those of that
//! moment. Only the bulky parts of the reply are left as [`Gap`]s. They are filled from a
//! [`ReadView`], which shows the tree as it was at that moment.

use std::collections::VecDeque;
use std::sync::Arc;

use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::jute::{put_buffer, put_int};
use parking_lot::Mutex;

use super::keeper::has_reply_limit;
use super::multi_read::{MAX_REPLY_BYTES, name_size};
use super::{Dialect, Read, ReadCall, Reads, work};
use crate::tree::{ReadView, Source};
use crate::{NodeId, State};

/// Bytes of a reply before its body: the length prefix, xid, zxid and error code.
const REPLY_HEAD: usize = 20;
/// Number of names or paths from which the size of a list is estimated.
const SAMPLE: usize = 16;
/// Upper bound of an estimate, because the sample may not be typical.
const MAX_ESTIMATE: usize = 256 << 20;

/// A part of a reply that is filled in later.
#[derive(Debug)]
pub(super) struct Gap {
    /// Its offset in the rest of the reply.
    pub at: usize,
    pub source: Source,
    /// The path of a parent, for the statistics, or the prefix that ephemerals must have.
    pub path: Box<str>,
}

/// The result of one [`LongRead::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// More steps are needed.
    Continues,
    /// The read has ended with this reply frame.
    Done(Vec<u8>),
    /// The state was replaced, so the read cannot be answered. The connection must be closed.
    Lost,
}

/// A read that has taken effect, and whose reply is not complete yet.
///
/// The connection must not send notifications of later changes before this reply.
#[derive(Debug)]
pub struct LongRead {
    view: Arc<Mutex<ReadView>>,
    /// The reply without its gaps, and how much of that is in `reply`.
    outline: Vec<u8>,
    copied: usize,
    /// The gaps that are not filled yet.
    gaps: VecDeque<Gap>,
    /// The progress in the first of them.
    filling: Option<Filling>,
    reply: Vec<u8>,
    estimate: usize,
    /// Bytes of data and names so far, and their limit, as `multiRead.maxResponseBytes` has them.
    payload: usize,
    max_payload: usize,
    /// See [`Self::limit_memory`].
    max_bytes: usize,
    lacks_memory: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Filling {
    /// The offset in the reply of the number that precedes the items.
    count_at: usize,
    items: usize,
    bytes: usize,
}

/// Estimates the bytes of the encoded names of a node's children, in constant time. The result is
/// exact for a list of more than a few kilobytes.
pub fn estimate_names(state: &State, node: NodeId) -> usize {
    if let bytes @ 1.. = state.tree.large_child_list_bytes(node) {
        return bytes;
    }
    let lengths = state.tree.child_ids(node).map(|child| state.tree.name(child).len());
    extrapolate(lengths, state.tree.child_count(node) as usize)
}

fn extrapolate(lengths: impl Iterator<Item = usize>, count: usize) -> usize {
    let sample: usize = lengths.take(SAMPLE).map(|len| 4 + len).sum();
    (sample.saturating_mul(count) / count.clamp(1, SAMPLE)).min(MAX_ESTIMATE)
}

fn estimate(state: &State, gap: &Gap) -> usize {
    match gap.source {
        Source::Data(node) => state.tree.data(node).map_or(0, <[u8]>::len),
        Source::Children(node) => estimate_names(state, node),
        Source::Descendants(_) => 0,
        Source::Ephemerals(session) => {
            let lengths = state.ephemeral_nodes(session).map(|node| state.tree.path(node).len());
            extrapolate(lengths, state.ephemerals.get(&session).map_or(0, |all| all.len()))
        }
    }
}

impl LongRead {
    /// Begins a read that is too costly for [`ReadCall::serve`]. A list of ClickHouse Keeper that
    /// looks at each child leaves no gap, and is built here at once. It needs a
    /// [`KeeperStream`](super::KeeperStream) unless it is short.
    pub fn begin(dialect: Dialect, call: &ReadCall<'_>) -> LongRead {
        let read = Read { gaps: Some(Default::default()), dialect, ..Read::new(call, usize::MAX) };
        let mut outline = Vec::new();
        read.reply(call.header, call.body, &mut outline);
        let mut gaps = read.gaps.unwrap_or_default().into_inner();
        if outline[REPLY_HEAD - 4..REPLY_HEAD] != [0; 4] {
            // A multiRead has failed as a whole.
            gaps.clear();
        }
        let is_limited = has_reply_limit(call.header.op);
        let max_payload = if is_limited { call.context.limits.reply_limit() } else { usize::MAX };
        let bulk: usize = gaps.iter().map(|gap| 4 + estimate(call.state, gap)).sum();
        let estimate = outline.len() + bulk.min(max_payload).min(MAX_ESTIMATE);
        LongRead {
            view: call.state.tree.open_read_view(gaps.iter().map(|gap| gap.source)),
            outline,
            copied: 0,
            gaps: gaps.into(),
            filling: None,
            // Growing would copy the reply in one step, while unused capacity is never touched.
            reply: Vec::with_capacity(2 * estimate),
            estimate,
            payload: 0,
            max_payload,
            max_bytes: usize::MAX,
            lacks_memory: false,
        }
    }

    /// Makes the read fail with `BadArguments` once its reply has more than `bytes`.
    pub fn limit_memory(&mut self, bytes: usize) {
        self.max_bytes = bytes;
        self.estimate = self.estimate.min(bytes);
    }

    /// Whether the read has failed because of [`Self::limit_memory`].
    pub fn lacks_memory(&self) -> bool {
        self.lacks_memory
    }

    /// The expected size of the reply in bytes, or its size so far if that is more.
    pub fn reply_bytes(&self) -> usize {
        self.estimate.max(self.reply.len())
    }

    /// Continues the reply for about `limit` units of [`work`], and for at least one item. Returns
    /// the work that was done. Must not be called after it has returned anything but
    /// [`Step::Continues`].
    pub fn step(&mut self, state: &State, reads: &dyn Reads, limit: usize) -> (Step, usize) {
        if !state.tree.has_read_view(&self.view) {
            return (Step::Lost, 0);
        }
        let mut spent = 0;
        while !self.gaps.is_empty() {
            self.fill_first_gap(state, reads, limit, &mut spent);
            self.lacks_memory = self.max_bytes < self.reply.len();
            if self.lacks_memory
                || self.max_payload < self.payload
                || MAX_REPLY_BYTES < self.reply.len().max(self.payload)
            {
                self.reply = self.outline[..REPLY_HEAD].to_vec();
                self.patch(REPLY_HEAD - 4, ErrorCode::BadArguments.code());
                return (self.finish(), spent);
            }
            if limit <= spent {
                return (Step::Continues, spent);
            }
        }
        self.reply.extend_from_slice(&self.outline[self.copied..]);
        (self.finish(), spent)
    }

    /// Fills the first gap, and removes it, unless `spent` reaches `limit` first.
    fn fill_first_gap(
        &mut self,
        state: &State,
        reads: &dyn Reads,
        limit: usize,
        spent: &mut usize,
    ) {
        let LongRead { gaps, reply, payload, .. } = self;
        let gap = &gaps[0];
        let filling = self.filling.get_or_insert_with(|| {
            reply.extend_from_slice(&self.outline[self.copied..gap.at]);
            self.copied = gap.at;
            let count_at = reply.len();
            put_int(reply, 0);
            Filling { count_at, ..Filling::default() }
        });
        let mut view = self.view.lock();
        if let Source::Children(parent) = gap.source {
            let expected = limit.saturating_sub(*spent) / work::CHILD;
            let is_limited = self.max_payload < usize::MAX;
            let wants_more = view.read_surviving_names(&state.tree, parent, expected, |name| {
                put_buffer(reply, Some(name));
                (filling.items, filling.bytes) = (filling.items + 1, filling.bytes + name.len());
                *payload += if is_limited { name_size(name) } else { 0 };
                *spent += work::name(name.len());
                *spent < limit
            });
            if !wants_more {
                return;
            }
        }
        let ended = view.read(state, gap.source, |item| {
            *spent += work::name(item.len());
            filling.bytes += item.len();
            match gap.source {
                Source::Data(_) => {
                    reply.extend_from_slice(item);
                    filling.items = item.len();
                    *payload += item.len();
                }
                Source::Children(_) => {
                    put_buffer(reply, Some(item));
                    filling.items += 1;
                    *payload += name_size(item);
                }
                Source::Descendants(_) => filling.items += 1,
                Source::Ephemerals(_) => {
                    *spent += work::EPHEMERAL + work::parse(item.len());
                    if item.starts_with(gap.path.as_bytes()) {
                        put_buffer(reply, Some(item));
                        filling.items += 1;
                    }
                }
            }
            *spent < limit
        });
        drop(view);
        if ended {
            let Filling { count_at, items, bytes } = *filling;
            if let Source::Children(_) = gap.source {
                reads.read(&gap.path, bytes);
            }
            self.patch(count_at, items as i32);
            self.filling = None;
            self.gaps.pop_front();
        }
    }

    fn patch(&mut self, at: usize, value: i32) {
        self.reply[at..at + 4].copy_from_slice(&value.to_be_bytes());
    }

    fn finish(&mut self) -> Step {
        self.patch(0, (self.reply.len() - 4) as i32);
        Step::Done(std::mem::take(&mut self.reply))
    }
}
