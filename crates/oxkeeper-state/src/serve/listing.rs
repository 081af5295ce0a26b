//! Builds the reply to one of ClickHouse Keeper's lists, in as many steps as it takes.
//!
//! A small list is built in one step from the tree itself. A large one is part of a
//! [`KeeperStream`](super::KeeperStream), whose view shows the tree as it was when the read began.
//! Source: `docs/spec/keeper-extensions.md` 2.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use oxkeeper_proto::client::{Id, perms};
use oxkeeper_proto::jute::{put_buffer, put_int};
use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};
use oxkeeper_proto::{Acl, Encode, ErrorCode, OpCode, Stat};

use super::{Reads, work};
use crate::auth::AuthSettings;
use crate::cow_map::CowMap;
use crate::tree::{Entry, ReadView, Siblings};
use crate::{AclId, NodeId, State, acl, path};

/// Bytes of an encoded stat.
const STAT_BYTES: usize = 68;
/// The number of children whose stats or data are prefetched together.
const PREFETCHED: usize = 256;

/// Everything that one step of a [`Listing`] reads and counts.
pub(super) struct ListStep<'a> {
    pub state: &'a State,
    pub view: &'a mut ReadView,
    pub settings: &'a AuthSettings,
    pub ids: &'a [Id],
    /// Receives the reason for a NoAuth.
    pub reads: &'a dyn Reads,
    /// The ACL table as it was when the view was opened, for lists that no znode has any more.
    pub earlier_acls: Option<&'a CowMap<Arc<[Acl]>>>,
    /// The units of [`work`] done so far, and the number at which the step ends.
    pub spent: usize,
    pub limit: usize,
    /// The bytes of names, stats and data so far. The step ends when they exceed `max_payload`.
    /// Names that are left out count too, so that this also bounds the work of a whole request.
    pub payload: usize,
    pub max_payload: usize,
}

impl ListStep<'_> {
    /// The znode of a read in the view, if it is there and the client may read it.
    pub fn find(&mut self, read: &KeeperRead<'_>) -> Result<NodeId, ErrorCode> {
        self.spent += work::REQUEST;
        if read.op == OpCode::Exists && path::has_nul(&read.path) {
            return Err(ErrorCode::BadArguments);
        }
        let node = self.view.lookup(&self.state.tree, &read.path).ok_or(ErrorCode::NoNode)?;
        if self.permits(self.entry(node).acl()) {
            return Ok(node);
        }
        self.reads.denied(&read.path, perms::READ);
        Err(ErrorCode::NoAuth)
    }

    pub fn entry(&self, node: NodeId) -> Entry<'_> {
        self.view.entry(&self.state.tree, node)
    }

    /// Whether the ACL `id` grants READ.
    fn permits(&mut self, id: AclId) -> bool {
        let earlier = self.earlier_acls.and_then(|acls| acls.get(&id)).map(|list| &**list);
        let list = earlier.or_else(|| self.state.acls.get(id));
        self.spent += list.map_or(0, <[_]>::len) * self.ids.len();
        acl::permits_node(self.settings, list, perms::READ, self.ids)
    }

    fn is_over(&self) -> bool {
        self.limit <= self.spent || self.max_payload < self.payload
    }

    /// Counts an item of the reply.
    fn count(&mut self, bytes: usize) {
        self.spent += work::name(bytes);
        self.payload += bytes;
    }
}

/// The vector of the reply that is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Names,
    Stats,
    Data,
    Paths,
}

/// A list in progress.
#[derive(Debug)]
pub(super) struct Listing {
    top: NodeId,
    request: KeeperRead<'static>,
    /// The stat of `top` when the read began.
    stat: Stat,
    phase: Phase,
    /// The offset in the reply at which the list begins, once the first step has run.
    start: Option<usize>,
    /// Whether the list begins with its number of names.
    has_count: bool,
    /// The number of items of the current vector so far.
    count: usize,
    /// See [`Self::names`].
    names: usize,
    /// The children whose names were returned, if their stats or data follow.
    listed: Vec<NodeId>,
    /// Znodes whose children are still to be listed, with the position of their path in the reply.
    /// The top has an empty range.
    parents: VecDeque<(NodeId, Range<usize>)>,
    /// The last ACL that was checked and its result, because siblings mostly share one.
    checked: Option<(AclId, bool)>,
}

impl Listing {
    /// Begins a list of `top`, which the client may read.
    pub fn new(top: NodeId, stat: Stat, read: &KeeperRead<'_>) -> Listing {
        let is_recursive = read.op == OpCode::ListRecursive;
        Listing {
            top,
            request: KeeperRead { path: read.path.to_string().into(), ..*read },
            stat,
            phase: if is_recursive { Phase::Paths } else { Phase::Names },
            start: None,
            has_count: true,
            count: 0,
            names: 0,
            listed: Vec::new(),
            parents: is_recursive.then_some((top, 0..0)).into_iter().collect(),
            checked: None,
        }
    }

    /// Leaves the number of names to the caller. A list of children then only appends to its
    /// output, which may be emptied between steps.
    pub fn without_count(self) -> Listing {
        Listing { has_count: false, ..self }
    }

    pub fn request(&self) -> &KeeperRead<'static> {
        &self.request
    }

    /// The number of children whose names were returned so far.
    pub fn names(&self) -> usize {
        self.names
    }

    /// Continues the list at the end of `out`. Returns whether it is complete.
    ///
    /// # Errors
    /// `NoAuth`, if the list would reveal something about a child that the client may not read.
    /// The caller must drop the list's output.
    pub fn step(&mut self, step: &mut ListStep<'_>, out: &mut Vec<u8>) -> Result<bool, ErrorCode> {
        if self.has_count && self.start.is_none() {
            self.start = Some(out.len());
            put_int(out, 0);
        }
        let KeeperRead { filter, with_stat, with_data, .. } = self.request;
        let needs_only_names = filter == ChildFilter::All && !with_stat && !with_data;
        if self.phase == Phase::Names && needs_only_names && !self.put_surviving_names(step, out) {
            return Ok(false);
        }
        let siblings = &mut Siblings::new(&step.state.tree, None, 0).with_records();
        loop {
            let is_complete = match self.phase {
                Phase::Names => self.next_name(step, siblings, out)?,
                Phase::Stats | Phase::Data => self.next_detail(step, out),
                Phase::Paths => self.next_path(step, siblings, out),
            };
            if is_complete || step.is_over() {
                return Ok(is_complete);
            }
        }
    }

    #[inline]
    fn may_read(&mut self, step: &mut ListStep<'_>, id: AclId) -> bool {
        match self.checked {
            Some((last, result)) if last == id => result,
            _ => self.check_acl(step, id),
        }
    }

    fn check_acl(&mut self, step: &mut ListStep<'_>, id: AclId) -> bool {
        let result = step.permits(id);
        self.checked = Some((id, result));
        result
    }

    /// Fills in the length of the first vector.
    fn patch_count(&self, out: &mut [u8]) {
        if let Some(start) = self.start {
            out[start..][..4].copy_from_slice(&(self.count as i32).to_be_bytes());
        }
    }

    /// Appends the names of the children that are still in the tree, which is faster than
    /// [`Self::next_name`] for each. Returns false if the step is over.
    fn put_surviving_names(&mut self, step: &mut ListStep<'_>, out: &mut Vec<u8>) -> bool {
        let expected = step.limit.saturating_sub(step.spent) / work::CHILD;
        step.view.read_surviving_names(&step.state.tree, self.top, expected, |name| {
            put_buffer(out, Some(name));
            self.count += 1;
            self.names += 1;
            step.spent += work::name(4 + name.len());
            step.payload += 4 + name.len();
            step.spent < step.limit && step.payload <= step.max_payload
        })
    }

    /// Handles one child, or the end of the names. Returns whether the list is complete.
    fn next_name(
        &mut self,
        step: &mut ListStep<'_>,
        siblings: &mut Siblings<'_>,
        out: &mut Vec<u8>,
    ) -> Result<bool, ErrorCode> {
        let KeeperRead { op, filter, with_stat, with_data, .. } = self.request;
        let tree = &step.state.tree;
        let Some(child) = step.view.next_child(siblings, self.top) else {
            self.patch_count(out);
            if op != OpCode::GetChildren {
                self.stat.encode(out);
            }
            if op == OpCode::ListWithData {
                self.begin_details(Phase::Stats, out);
            }
            return Ok(op != OpCode::ListWithData);
        };
        step.spent += work::CHILD_CHECK;
        let acl = step.view.entry(tree, child).acl();
        if (filter != ChildFilter::All || with_stat || with_data) && !self.may_read(step, acl) {
            let parent = self.request.path.trim_end_matches('/');
            let name = String::from_utf8_lossy(step.view.entry(tree, child).name());
            step.reads.denied(&format!("{parent}/{name}"), perms::READ);
            step.view.end_children();
            return Err(ErrorCode::NoAuth);
        }
        let entry = step.view.entry(tree, child);
        let wants_ephemeral = filter == ChildFilter::Ephemeral;
        let name = entry.name();
        if filter == ChildFilter::All || (entry.stat().ephemeral_owner != 0) == wants_ephemeral {
            put_buffer(out, Some(name));
            self.count += 1;
            self.names += 1;
            if with_stat || with_data {
                self.listed.push(child);
            }
        }
        step.count(4 + name.len());
        Ok(false)
    }

    /// The number of items in the vector of stats or of data.
    fn details(&self) -> usize {
        let KeeperRead { with_stat, with_data, .. } = self.request;
        let wanted = if self.phase == Phase::Stats { with_stat } else { with_data };
        if wanted { self.listed.len() } else { 0 }
    }

    fn begin_details(&mut self, phase: Phase, out: &mut Vec<u8>) {
        (self.phase, self.count) = (phase, 0);
        put_int(out, self.details() as i32);
    }

    /// Appends one child's stat or data, or ends that vector. Returns whether the list is complete.
    fn next_detail(&mut self, step: &mut ListStep<'_>, out: &mut Vec<u8>) -> bool {
        if self.count == self.details() {
            let is_complete = self.phase == Phase::Data;
            if !is_complete {
                self.begin_details(Phase::Data, out);
            }
            return is_complete;
        }
        if self.count.is_multiple_of(PREFETCHED) {
            let end = self.listed.len().min(self.count + PREFETCHED);
            step.state.tree.prefetch_siblings(&self.listed[self.count..end]);
        }
        let entry = step.view.entry(&step.state.tree, self.listed[self.count]);
        self.count += 1;
        let bytes = if self.phase == Phase::Stats {
            entry.stat().encode(out);
            STAT_BYTES
        } else {
            put_buffer(out, entry.data());
            entry.data().map_or(0, <[u8]>::len)
        };
        step.count(bytes);
        false
    }

    /// Handles one descendant, level by level. Returns whether the list is complete.
    fn next_path(
        &mut self,
        step: &mut ListStep<'_>,
        siblings: &mut Siblings<'_>,
        out: &mut Vec<u8>,
    ) -> bool {
        let tree = &step.state.tree;
        let wants_more = self.count < self.request.limit as usize;
        let Some((parent, parent_path)) = self.parents.front().filter(|_| wants_more).cloned()
        else {
            step.view.end_children();
            self.patch_count(out);
            return true;
        };
        step.spent += 1;
        let Some(child) = step.view.next_child(siblings, parent) else {
            self.parents.pop_front();
            return false;
        };
        step.spent += work::CHILD_CHECK;
        let acl = step.view.entry(tree, child).acl();
        if !self.may_read(step, acl) {
            step.count(4 + step.view.entry(tree, child).name().len());
            return false;
        }
        let entry = step.view.entry(tree, child);
        put_int(out, 0);
        let start = out.len();
        match parent_path.is_empty() {
            true => out.extend_from_slice(self.request.path.trim_end_matches('/').as_bytes()),
            false => out.extend_from_within(parent_path),
        }
        out.push(b'/');
        out.extend_from_slice(entry.name());
        let len = out.len() - start;
        out[start - 4..start].copy_from_slice(&(len as i32).to_be_bytes());
        if entry.has_children() {
            self.parents.push_back((child, start..out.len()));
        }
        step.count(4 + len);
        self.count += 1;
        false
    }
}
