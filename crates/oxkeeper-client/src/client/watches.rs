//! Records the watches of a session, so that they can be restored on the next connection.

use std::borrow::Cow;
use std::collections::BTreeMap;

use oxkeeper_proto::client::{EventKind, XID_SET_WATCHES};
use oxkeeper_proto::jute::put_long;
use oxkeeper_proto::{Encode, OpCode};

use crate::Wire;

/// Bytes of paths in one request that sets watches again; servers take about eight times as much.
const PIECE: usize = 128 << 10;

/// The kind of a watch, for listing and removing watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchKind {
    /// A one-time watch on the data of an existing znode, set by `get_data` or `exists`.
    Data,
    /// A one-time watch for the creation of a znode, set by `exists` on a missing znode.
    Exists,
    /// A one-time watch on the list of a znode's children, set by `get_children`.
    Children,
    /// A persistent watch on a znode's data and on its list of children, set by `add_watch`.
    Persistent,
    /// A persistent watch on a znode and all its descendants, set by `add_watch`.
    Recursive,
}

use WatchKind::{Children, Data, Exists, Persistent, Recursive};

/// In the order in which a server is told of them.
const KINDS: [WatchKind; 5] = [Data, Exists, Children, Persistent, Recursive];

/// How removeWatches calls a kind; none: any.
pub(super) fn number(kind: Option<WatchKind>) -> i32 {
    match kind {
        Some(Children) => 1,
        Some(Data | Exists) => 2,
        None => 3,
        Some(Persistent) => 4,
        Some(Recursive) => 5,
    }
}

fn is_of(kind: WatchKind, wanted: Option<WatchKind>) -> bool {
    wanted.is_none() || number(Some(kind)) == number(wanted)
}

/// Kinds by paths, as the servers know them.
#[derive(Debug, Default)]
pub(super) struct Watches(BTreeMap<String, Vec<WatchKind>>);

impl Watches {
    pub(super) fn add(&mut self, path: String, kind: WatchKind) {
        let kinds = self.0.entry(path).or_default();
        if let Err(at) = kinds.binary_search(&kind) {
            kinds.insert(at, kind);
        }
    }

    pub(super) fn of(&self, path: &str, kind: Option<WatchKind>) -> Vec<WatchKind> {
        let kinds = self.0.get(path).into_iter().flatten().copied();
        kinds.filter(|other| is_of(*other, kind)).collect()
    }

    pub(super) fn remove(&mut self, path: &str, kind: Option<WatchKind>) {
        self.retain(path, |other| !is_of(other, kind));
    }

    /// A watch that tells once has told.
    pub(super) fn fired(&mut self, path: &str, kind: EventKind) {
        let gone: &[WatchKind] = match kind {
            EventKind::NodeCreated | EventKind::NodeDataChanged => &[Data, Exists],
            EventKind::NodeDeleted => &[Data, Exists, Children],
            EventKind::NodeChildrenChanged => &[Children],
        };
        self.retain(path, |other| !gone.contains(&other));
    }

    fn retain(&mut self, path: &str, stays: impl Fn(WatchKind) -> bool) {
        let Some(kinds) = self.0.get_mut(path) else { return };
        kinds.retain(|kind| stays(*kind));
        if kinds.is_empty() {
            self.0.remove(path);
        }
    }

    /// Queues the requests that set all of them again. The server tells at once what has changed since `zxid`.
    pub(super) fn renew(&self, zxid: i64, wire: &mut Wire) {
        let has_lasting =
            self.0.values().flatten().any(|kind| matches!(kind, Persistent | Recursive));
        // Servers before 3.6 know only the older request.
        let op = if has_lasting { OpCode::SetWatches2 } else { OpCode::SetWatches };
        let empty = || Piece { zxid, lists: Default::default(), has_lasting };
        let (mut piece, mut size) = (empty(), 0);
        for (path, kinds) in &self.0 {
            for kind in kinds {
                piece.lists[*kind as usize].push(path.into());
                size += path.len();
            }
            if size >= PIECE {
                wire.put(XID_SET_WATCHES, op, &std::mem::replace(&mut piece, empty()));
                size = 0;
            }
        }
        if size > 0 {
            wire.put(XID_SET_WATCHES, op, &piece);
        }
    }
}

/// Body of setWatches, or of setWatches2.
struct Piece<'a> {
    zxid: i64,
    lists: [Vec<Cow<'a, str>>; KINDS.len()],
    has_lasting: bool,
}

impl Encode for Piece<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_long(out, self.zxid);
        let count = if self.has_lasting { KINDS.len() } else { 3 };
        self.lists[..count].iter().for_each(|list| list.encode(out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_that_tells_once_is_gone_when_it_has_told() {
        let mut watches = Watches::default();
        for kind in [Recursive, Children, Data, Data] {
            watches.add("/a".to_owned(), kind);
        }
        assert_eq!(watches.of("/a", None), [Data, Children, Recursive]);
        watches.fired("/a", EventKind::NodeDataChanged);
        assert_eq!(watches.of("/a", None), [Children, Recursive]);
        watches.fired("/a", EventKind::NodeDeleted);
        assert_eq!(watches.of("/a", None), [Recursive]);
    }

    #[test]
    fn watches_are_removed_by_kind_or_all() {
        let mut watches = Watches::default();
        KINDS.iter().for_each(|kind| watches.add("/a".to_owned(), *kind));
        watches.remove("/a", Some(Data));
        assert_eq!(watches.of("/a", None), [Children, Persistent, Recursive]);
        watches.remove("/a", None);
        assert!(watches.0.is_empty());
    }
}
