//! Finds the sequence numbers that were issued after a point, in whatever can still be read.

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{Acl, Zxid};

use crate::manifest::{Range, Segment};
use crate::object::generation_of;
use crate::read::Reader;
use crate::restore::EPOCH_MARGIN;
use crate::tolerant::as_damage;
use crate::{Error, Manifest, Point, Store};

/// The number of digits that a sequential create appends to a name.
const SEQUENCE_DIGITS: usize = 10;

/// Reports the sequence numbers that were issued after `point`, as far as its timeline and the
/// timelines `restored` show them.
///
/// `raise` is called with the path of a parent (`/` for the root) and a number from which its next
/// sequence numbers are unused. It may be called many times for one parent.
///
/// # Errors
///
/// If [`Error::is_damage`], the error names the first object that is damaged or refused,
/// and the numbers in all readable objects have been reported. Otherwise the store is
/// unavailable, and the caller must not use the numbers.
pub fn later_sequence_numbers(
    store: &dyn Store,
    point: Point<'_>,
    restored: &[&Manifest],
    progress: &dyn Fn(u64),
    raise: &mut dyn FnMut(&str, i32),
) -> Result<(), Error> {
    let mut unread = None;
    for manifest in [point.manifest].into_iter().chain(restored.iter().copied()) {
        let reader = Reader::new(store, manifest).with_progress(progress);
        for range in manifest.ranges.iter().filter(|range| point.zxid < range.end.through) {
            let first = range.first();
            // The first snapshot of a restored ensemble is the restored tree, which has issued
            // nothing.
            let is_restored_tree = generation_of(&first.index.name).is_some_and(|it| it <= 1)
                && first.zxid.epoch() >= point.zxid.epoch().saturating_add(EPOCH_MARGIN);
            if point.zxid < first.zxid && !is_restored_tree {
                // The transactions before this range are missing, so only its counters tell.
                if let Err(error) = reader.snapshot(first, &mut Counters(raise)) {
                    unread.get_or_insert(as_damage(&first.index.path(manifest), error)?);
                }
            }
            unread = unread.or(read_logs(reader, range, point.zxid, raise)?);
        }
    }
    unread.map_or(Ok(()), Err)
}

/// Reports the numbers in the logs of `range` after `zxid`. Returns the first unreadable object.
fn read_logs(
    reader: Reader<'_>,
    range: &Range,
    zxid: Zxid,
    raise: &mut dyn FnMut(&str, i32),
) -> Result<Option<Error>, Error> {
    let zxids = (zxid.max(range.first().zxid), range.end.last);
    let mut read = |wanted: &dyn Fn(&Segment) -> bool,
                    skip: &mut dyn FnMut(&str, Error) -> Result<(), Error>| {
        reader.some_transactions(range, zxids, wanted, skip, &mut |payload| {
            issued_by(&payload.txn).for_each(|(parent, next)| raise(parent, next));
            Ok(())
        })
    };
    // The few logs that no index lists yet are always read, so that the operator learns of a lost
    // key or of damage at the end of the backup.
    let unindexed = range.logs.iter().find(|log| log.level == 0);
    let is_wanted = |log: &Segment| {
        log.object.summary.is_none_or(|it| it.sequences)
            || unindexed.is_some_and(|first| first.after <= log.after)
    };
    match read(&is_wanted, &mut |_, error| Err(error)) {
        Ok(_) => return Ok(None),
        Err(error) => as_damage("", error)?,
    };
    // Superseded logs have the next best numbers.
    let mut unread = None;
    read(&|_| true, &mut |name, error| {
        unread.get_or_insert(as_damage(name, error)?);
        Ok(())
    })?;
    Ok(unread)
}

/// The parents under which `txn` issues a sequence number, each with its next unused number.
pub(crate) fn issued_by<'a>(txn: &'a Txn<'a>) -> impl Iterator<Item = (&'a str, i32)> {
    let parts = match txn {
        Txn::Multi(parts) if parts.iter().any(|it| matches!(it, Txn::Error(_))) => &[][..],
        Txn::Multi(parts) => parts,
        txn => std::slice::from_ref(txn),
    };
    parts.iter().filter_map(|part| {
        let Txn::Create(create) = part else { return None };
        let (parent, name) = create.path.rsplit_once('/')?;
        (sequence_number(name)? == create.parent_cversion.wrapping_sub(1))
            .then_some((if parent.is_empty() { "/" } else { parent }, create.parent_cversion))
    })
}

fn sequence_number(name: &str) -> Option<i32> {
    let digits = name.get(name.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}

/// Reports the counter of every znode that has had a child.
struct Counters<'a>(&'a mut dyn FnMut(&str, i32));

impl SnapshotSink for Counters<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if node.stat.cversion > 0 {
            (self.0)(if node.path.is_empty() { "/" } else { &node.path }, node.stat.cversion);
        }
        Ok(())
    }
}
