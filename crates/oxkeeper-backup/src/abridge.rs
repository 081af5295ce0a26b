//! Reads a backup without keeping the data of its znodes.
//!
//! [`crate::replay::abridged_tree_at`] builds a tree of [stand-ins](stand_in), and [`visit_data`]
//! streams the data itself afterwards.

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::txn::{CreateTxn, Payload, Txn};
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::{State, StateDatabase, stand_in};

use crate::read::Reader;
use crate::{Error, Point, Store};

/// Gets a path and its data, which is not empty, and appends the bytes that the tree keeps instead.
/// The path of the root may be empty.
pub type Summarize<'a> = &'a dyn Fn(&str, &[u8], &mut Vec<u8>);

fn stand_in_for(path: &str, data: Option<&[u8]>, summarize: Summarize<'_>) -> Option<Vec<u8>> {
    let data = data.filter(|data| stand_in::is_needed(path, data))?;
    let mut summary = Vec::with_capacity(32);
    summarize(path, data, &mut summary);
    stand_in::complete(&mut summary, path, data);
    Some(summary)
}

/// Loads a snapshot with stand-ins.
pub(crate) struct Abridger<'a> {
    database: &'a mut StateDatabase,
    summarize: Summarize<'a>,
}

impl<'a> Abridger<'a> {
    pub fn new(database: &'a mut StateDatabase, summarize: Summarize<'a>) -> Abridger<'a> {
        database.expect_stand_ins();
        Abridger { database, summarize }
    }
}

impl SnapshotSink for Abridger<'_> {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.database.session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.database.acl(id, acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let stand_in = stand_in_for(&node.path, node.data, self.summarize);
        self.database.node(NodeRecord { data: stand_in.as_deref().or(node.data), ..node })
    }
}

/// Applies a transaction with stand-ins.
pub(crate) fn apply(state: &mut State, payload: &Payload<'_>, summarize: Summarize<'_>) {
    let stand_ins: Vec<_> =
        writes(&payload.txn).map(|(path, data)| stand_in_for(path, data, summarize)).collect();
    let mut payload = payload.clone();
    let parts = match &mut payload.txn {
        Txn::Multi(parts) => &mut parts[..],
        txn => std::slice::from_mut(txn),
    };
    let written = parts.iter_mut().filter_map(|part| match part {
        Txn::Create(CreateTxn { data, .. }) | Txn::SetData { data, .. } => Some(data),
        _ => None,
    });
    for (data, stand_in) in written.zip(&stand_ins) {
        *data = stand_in.as_deref().or(*data);
    }
    state.apply(&payload, &mut (), false);
}

/// The path and the data of each create and setData in `txn`.
fn writes<'a>(txn: &'a Txn<'a>) -> impl Iterator<Item = (&'a str, Option<&'a [u8]>)> {
    let parts = match txn {
        Txn::Multi(parts) => &parts[..],
        txn => std::slice::from_ref(txn),
    };
    parts.iter().filter_map(|part| match part {
        Txn::Create(CreateTxn { path, data, .. }) | Txn::SetData { path, data, .. } => {
            Some((&**path, *data))
        }
        _ => None,
    })
}

/// Passes all data in the snapshot with the zxid `snapshot`, and in the transactions from there to
/// `point`, to `visit` with its path, until `visit` returns false.
///
/// This includes data that was overwritten or never applied, so `visit` must recognize what it needs.
pub fn visit_data(
    store: &dyn Store,
    point: Point<'_>,
    snapshot: Zxid,
    progress: &dyn Fn(u64),
    visit: &mut dyn FnMut(&str, &[u8]) -> bool,
) -> Result<(), Error> {
    let reader = Reader::new(store, point.manifest).with_progress(progress);
    let (mut visitor, mut read) = (Visitor { visit, has_stopped: false }, Ok(()));
    // A range can hold a damaged snapshot and its replacement under one zxid.
    for copy in point.snapshots().filter(|copy| copy.zxid == snapshot) {
        read = reader.snapshot(copy, &mut visitor).map(drop);
        if read.is_ok() || visitor.has_stopped {
            break;
        }
    }
    let read = read.and_then(|()| {
        reader.transactions(point.range, (snapshot, point.zxid), &mut |payload| {
            let mut writes = writes(&payload.txn);
            writes.try_for_each(|(path, data)| visitor.offer(path, data)).map_err(Error::Local)
        })
    });
    if visitor.has_stopped { Ok(()) } else { read }
}

struct Visitor<'a> {
    visit: &'a mut dyn FnMut(&str, &[u8]) -> bool,
    has_stopped: bool,
}

impl Visitor<'_> {
    /// Returns an error to stop the reader, once no more data is wanted.
    fn offer(&mut self, path: &str, data: Option<&[u8]>) -> Result<(), String> {
        self.has_stopped = data.is_some_and(|data| !(self.visit)(path, data));
        if self.has_stopped { Err("no more data is wanted".to_owned()) } else { Ok(()) }
    }
}

impl SnapshotSink for Visitor<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.offer(&node.path, node.data)
    }
}
