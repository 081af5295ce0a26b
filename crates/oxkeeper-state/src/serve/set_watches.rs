//! setWatches and setWatches2, which restore the watches of a lost connection.
//!
//! Missed changes are reported at once, with zxid -1, and not de-duplicated across lists. A change
//! of a znode that the connection may not read is not reported (CVE-2026-59739). A null list, or a
//! null path where something could be missed, ends the request with an error; the earlier paths
//! keep their effect.
//! Source: `docs/spec/client-protocol.md` 10.5.

use oxkeeper_proto::client::{EventKind, perms, put_notification};
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::{DecodeError, ErrorCode, OpCode, Reader, Zxid};

use super::{Read, work};
use crate::memory::rules::Addition;
use crate::watch::{Modes, NULL_PATH};

/// The lists of a request, in their order, and the watch that each sets.
#[derive(Clone, Copy)]
enum List {
    Data,
    Exist,
    Child,
    Persistent,
    Recursive,
}

const LISTS: [List; 5] = [List::Data, List::Exist, List::Child, List::Persistent, List::Recursive];

impl List {
    fn modes(self) -> Modes {
        match self {
            List::Data | List::Exist => Modes::DATA,
            List::Child => Modes::CHILD,
            List::Persistent => Modes::PERSISTENT,
            List::Recursive => Modes::RECURSIVE,
        }
    }

    /// Returns the event that a client has missed at a node if it has seen all zxids up to `seen`.
    /// `node` is `None` if the node does not exist.
    fn missed(self, node: Option<&StatPersisted>, seen: i64) -> Option<EventKind> {
        match (self, node) {
            (List::Data | List::Child, None) => Some(EventKind::NodeDeleted),
            (List::Data, Some(stat)) if stat.mzxid > seen => Some(EventKind::NodeDataChanged),
            (List::Child, Some(stat)) if stat.pzxid > seen => Some(EventKind::NodeChildrenChanged),
            (List::Exist, Some(_)) => Some(EventKind::NodeCreated),
            _ => None,
        }
    }
}

/// How far a setWatches has come. The default value is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchesPosition {
    /// Bytes of the request that are done with.
    offset: usize,
    /// Number of lists that were begun, and the paths that remain in the last of them.
    lists: usize,
    remaining: usize,
    paths: usize,
}

impl WatchesPosition {
    /// Number of paths that were handled, in all lists together.
    pub fn paths(&self) -> usize {
        self.paths
    }
}

/// Passes over a vector of paths.
fn skip(r: &mut Reader<'_>) -> Result<(), DecodeError> {
    let count = r.count(4)?.unwrap_or(0);
    (0..count).try_for_each(|_| r.buffer().map(drop))
}

fn unparsable(_: DecodeError) -> ErrorCode {
    ErrorCode::MarshallingError
}

impl Read<'_> {
    /// Handles paths from position `at` on, and appends their notifications. Returns the next
    /// position if the limit of work is reached first. A request that does not parse has no effect
    /// at all.
    pub(super) fn set_watches(
        &self,
        op: i32,
        body: &[u8],
        mut at: WatchesPosition,
        out: &mut Vec<u8>,
    ) -> Result<Option<WatchesPosition>, ErrorCode> {
        let lists = if op == OpCode::SetWatches.code() { &LISTS[..3] } else { &LISTS[..] };
        let mut r = Reader::new(body);
        let seen = r.long().map_err(unparsable)?;
        if at.offset == 0 {
            let mut check = r.clone();
            lists.iter().try_for_each(|_| skip(&mut check)).map_err(unparsable)?;
        } else {
            r.take(at.offset - r.position()).map_err(unparsable)?;
        }
        loop {
            while at.remaining == 0 {
                if at.lists == lists.len() {
                    return Ok(None);
                }
                let count = r.count(4).map_err(unparsable)?;
                at.remaining = count.ok_or(ErrorCode::MarshallingError)?;
                at.lists += 1;
            }
            if self.work.get() >= self.limit.get().max(1) {
                return Ok(Some(WatchesPosition { offset: r.position(), ..at }));
            }
            let path = r.opt_string().map_err(unparsable)?;
            self.spend(work::REQUEST + work::parse(path.as_deref().map_or(0, str::len)));
            self.set_watch(lists[at.lists - 1], path.as_deref(), seen, out)?;
            at.remaining -= 1;
            at.paths += 1;
        }
    }

    fn set_watch(
        &self,
        list: List,
        path: Option<&str>,
        seen: i64,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let path = match (path, list) {
            (Some(path), _) => path,
            (None, List::Persistent | List::Recursive) => NULL_PATH,
            (None, _) => return Err(ErrorCode::MarshallingError),
        };
        let tree = &self.state.tree;
        let node = tree.lookup(path);
        let stat = node.map(|node| tree.persisted(node));
        match list.missed(stat.as_ref(), seen) {
            // As with a live notification, the watch is used up all the same.
            Some(_) if node.is_some_and(|node| !self.permits(node, perms::READ)) => {}
            Some(kind) => put_notification(out, Zxid(-1), kind, path),
            None => self.watch(Addition::RestoredWatches, path, list.modes())?,
        }
        Ok(())
    }
}
