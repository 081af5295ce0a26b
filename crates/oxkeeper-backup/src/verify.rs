//! Checks the chains of a timeline, and records the results in its manifest.

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Zxid};

use crate::manifest::{Range, Snapshot, Verified};
use crate::read::Reader;
use crate::replay::{Replay, ReplayOptions, chain_bytes, znode_count};
use crate::{Error, Manifest, Store, catalog};

/// How thoroughly a chain is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Downloads, decrypts and decodes every object, and checks that no transaction is missing. It
    /// needs a few MiB, whatever the size of the tree.
    Stream,
    /// Also builds the tree, and compares it with the server's digests and znode count.
    Restore,
}

/// A snapshot and the transactions up to the next one.
#[derive(Clone, Copy, Debug)]
pub struct Chain<'a> {
    /// The range that holds it.
    pub range: &'a Range,
    /// Its snapshot.
    pub snapshot: &'a Snapshot,
    /// Its last zxid.
    pub end: Zxid,
}

/// The figures of a chain without damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// The number of transactions after the snapshot.
    pub transactions: u64,
    /// The number of znodes at the end of the chain; only with [`Method::Restore`].
    pub znodes: Option<u64>,
    /// The tree digest there; only with [`Method::Restore`].
    pub digest: Option<u64>,
    /// The number of the server's digests that were compared.
    pub digests_compared: u64,
    /// Whether the server's znode count was compared.
    pub count_compared: bool,
}

/// The restorable chains of a timeline, oldest first.
pub fn chains(manifest: &Manifest) -> Vec<Chain<'_>> {
    let mut chains = Vec::new();
    for range in manifest.restorable() {
        for (number, snapshot) in range.snapshots.iter().enumerate() {
            let end = range.chain_end(number);
            chains.extend((snapshot.exact_from <= end).then_some(Chain { range, snapshot, end }));
        }
    }
    chains
}

/// The chains that a routine verification checks: the newest one, and those that were never
/// followed to their end.
pub fn due_chains(manifest: &Manifest) -> Vec<Chain<'_>> {
    let mut chains = chains(manifest);
    let newest = chains.pop();
    chains.retain(|chain| {
        let Snapshot { verified, damage, .. } = chain.snapshot;
        damage.is_none() && verified.is_none_or(|verified| verified.zxid < chain.end)
    });
    chains.extend(newest);
    chains
}

impl Chain<'_> {
    /// The approximate number of stored bytes that [`Chain::check`] reads.
    pub fn stored_bytes(&self) -> u64 {
        chain_bytes(self.range, self.snapshot, self.end)
    }

    /// Checks the chain. [`Error::is_damage`] tells whether an error is a finding.
    pub fn check(&self, reader: Reader<'_>, method: Method) -> Result<Checked, Error> {
        if method == Method::Stream {
            reader.snapshot(self.snapshot, &mut Discard)?;
            let mut transactions = 0;
            reader.transactions(self.range, (self.snapshot.zxid, self.end), &mut |_| {
                transactions += 1;
                Ok(())
            })?;
            return Ok(Checked { transactions, ..Checked::default() });
        }
        let mut replay =
            Replay::begin(reader, self.range, self.snapshot, ReplayOptions::default())?;
        replay.advance(self.end, &mut |_, _| {})?;
        let tree = replay.finish();
        Ok(Checked {
            transactions: tree.transactions,
            znodes: Some(znode_count(&tree.state)),
            digest: Some(tree.state.digest()),
            digests_compared: tree.digests_compared,
            count_compared: tree.count_compared,
        })
    }

    /// Records the result of a check that began at `time_ms` in the newest manifest of `timeline`.
    ///
    /// Returns false if the chain has been pruned meanwhile, which also explains missing objects.
    /// The uploader answers damage in the newest chain with a new snapshot.
    pub async fn record(
        &self,
        store: &dyn Store,
        timeline: u32,
        (method, time_ms): (Method, i64),
        damage: Option<&Error>,
    ) -> Result<bool, Error> {
        let mut exists = false;
        let change = |manifest: &mut Manifest| {
            let ranges = manifest.ranges.iter_mut().filter(|range| self.end <= range.end.through);
            let mut snapshots = ranges.flat_map(|range| &mut range.snapshots);
            let found = snapshots.find(|snapshot| snapshot.index == self.snapshot.index);
            exists = found.is_some();
            let Some(snapshot) = found else { return false };
            let restored_ms = match method {
                Method::Restore => Some(time_ms),
                Method::Stream => snapshot.verified.and_then(|verified| verified.restored_ms),
            };
            // Only a restore can clear damage, since it may be a mismatch that a stream cannot see.
            if damage.is_some() || method == Method::Restore {
                snapshot.damage = damage.map(Error::to_string);
            }
            let verified = Verified { time_ms, zxid: self.end, restored_ms };
            snapshot.verified = snapshot.damage.is_none().then_some(verified);
            true
        };
        catalog::update(store, timeline, change).await?;
        Ok(exists)
    }
}

struct Discard;

impl SnapshotSink for Discard {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, _: NodeRecord<'_>) -> Result<(), String> {
        Ok(())
    }
}
