//! Builds the tree at a point of a backup, and compares it with what the server recorded.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::Database;
use oxkeeper_proto::txn::{DIGEST_VERSION, Payload};
use oxkeeper_state::{State, StateDatabase};

use crate::abridge::{self, Abridger, Summarize};
use crate::manifest::{Range, Recorded, Snapshot};
use crate::read::Reader;
use crate::{Error, Point, Store};

/// Names the digest of a tree with non-ASCII paths in [`Error::Mismatch`].
const LOCALE_DIGEST: &str = "(perhaps because it is Apache ZooKeeper, and its locale encodes the \
    non-ASCII paths neither in UTF-8, ASCII nor ISO-8859-1) digest";

/// How a tree is built.
#[derive(Clone, Copy)]
pub struct ReplayOptions<'a> {
    /// Accepts a tree whose digest or znode count is not the server's.
    pub ignore_mismatches: bool,
    /// Is called with the stored size of each object that was read.
    pub progress: &'a dyn Fn(u64),
}

impl Default for ReplayOptions<'_> {
    fn default() -> Self {
        ReplayOptions { ignore_mismatches: false, progress: &|_| {} }
    }
}

/// The exact tree at one point, and how it was built.
#[derive(Debug)]
pub struct Replayed {
    /// The znodes, ACLs and sessions. Its last zxid is that of the last transaction.
    pub state: State,
    /// The zxid of the snapshot that the replay began with.
    pub snapshot: Zxid,
    /// The number of transactions after the snapshot.
    pub transactions: u64,
    /// The time of the last of them, in ms since 1970.
    pub time_ms: Option<i64>,
    /// The number of the server's digests that were compared with the tree.
    pub digests_compared: u64,
    /// Whether the server's znode count was compared with the tree.
    pub count_compared: bool,
    /// Unreadable snapshots that an older one has replaced, and the first ignored mismatch.
    pub warnings: Vec<Error>,
}

impl Point<'_> {
    /// The snapshots from which this point can be reached, newest first.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.range.snapshots.iter().rev().filter(|snapshot| snapshot.exact_from <= self.zxid)
    }

    /// The approximate number of stored bytes that [`tree_at`] reads, for a progress bar.
    pub fn stored_bytes(&self) -> u64 {
        self.snapshots().next().map_or(0, |it| chain_bytes(self.range, it, self.zxid))
    }
}

/// The approximate number of stored bytes of `snapshot` and of the logs after it up to `until`.
pub fn chain_bytes(range: &Range, snapshot: &Snapshot, until: Zxid) -> u64 {
    let logs = range.logs.iter().filter(|log| snapshot.zxid < log.last && log.after < until);
    logs.map(|log| log.stored_bytes).fold(snapshot.stored_bytes, u64::saturating_add)
}

/// Builds the tree at `point` from the newest snapshot before it that can be read. Every snapshot
/// leads to the same tree, so the reason why one is unreadable does not matter.
pub fn tree_at(
    store: &dyn Store,
    point: Point<'_>,
    options: ReplayOptions<'_>,
) -> Result<Replayed, Error> {
    build(store, point, options, None)
}

/// As [`tree_at`], with the same checks, but the znodes hold
/// [stand-ins](oxkeeper_state::stand_in) with the output of `summarize` instead of their data.
pub fn abridged_tree_at(
    store: &dyn Store,
    point: Point<'_>,
    options: ReplayOptions<'_>,
    summarize: Summarize<'_>,
) -> Result<Replayed, Error> {
    build(store, point, options, Some(summarize))
}

fn build(
    store: &dyn Store,
    point: Point<'_>,
    options: ReplayOptions<'_>,
    summarize: Option<Summarize<'_>>,
) -> Result<Replayed, Error> {
    let reader = Reader::new(store, point.manifest).with_progress(options.progress);
    let mut unreadable = Vec::new();
    for snapshot in point.snapshots() {
        match Replay::load(reader, point.range, snapshot, options, summarize) {
            Ok(mut replay) => {
                replay.tree.warnings.append(&mut unreadable);
                replay.advance(point.zxid, &mut |_, _| {})?;
                return Ok(replay.finish());
            }
            // If the store is unavailable, each further snapshot would only add a timeout.
            Err(error @ Error::Store(crate::StoreError::Unavailable(_))) => return Err(error),
            Err(error) => unreadable.push(error),
        }
    }
    Err(unreadable.into_iter().next().expect("a selected point has a snapshot before it"))
}

/// When [`Replay::advance`] shows the tree to its caller.
#[derive(Clone, Copy, Debug)]
pub enum Moment<'a> {
    /// This transaction is about to be applied.
    Before(&'a Payload<'a>),
    /// It has been applied.
    After(&'a Payload<'a>),
}

/// A tree that moves forward through a range.
pub struct Replay<'a> {
    reader: Reader<'a>,
    range: &'a Range,
    exact_from: Zxid,
    /// Every transaction up to this zxid is applied.
    reached: Zxid,
    /// Figures of the server that the replay has not reached yet.
    recorded: Option<Recorded>,
    ignore_mismatches: bool,
    summarize: Option<Summarize<'a>>,
    tree: Replayed,
}

impl<'a> Replay<'a> {
    /// Loads `snapshot`. The tree is exact once it has been advanced to the snapshot's `exact_from`.
    pub fn begin(
        reader: Reader<'a>,
        range: &'a Range,
        snapshot: &Snapshot,
        options: ReplayOptions<'_>,
    ) -> Result<Replay<'a>, Error> {
        Replay::load(reader, range, snapshot, options, None)
    }

    fn load(
        reader: Reader<'a>,
        range: &'a Range,
        snapshot: &Snapshot,
        options: ReplayOptions<'_>,
        summarize: Option<Summarize<'a>>,
    ) -> Result<Replay<'a>, Error> {
        let mut database = StateDatabase::with_unknown_settings();
        let info = match summarize {
            Some(summarize) => {
                reader.snapshot(snapshot, &mut Abridger::new(&mut database, summarize))?
            }
            None => reader.load_snapshot(snapshot, &mut database)?,
        };
        // The digest section is left out, because this module compares digests itself.
        database.snapshot_loaded(snapshot.zxid, None).map_err(|reason| {
            Error::object(&snapshot.index.name, format!("lists an invalid snapshot: {reason}"))
        })?;
        let tree = Replayed {
            state: database.into_state(),
            snapshot: snapshot.zxid,
            transactions: 0,
            time_ms: None,
            digests_compared: 0,
            count_compared: false,
            warnings: Vec::new(),
        };
        let mut replay = Replay {
            reader,
            range,
            exact_from: snapshot.exact_from,
            reached: snapshot.zxid,
            recorded: range.recorded.filter(|recorded| snapshot.exact_from <= recorded.zxid),
            ignore_mismatches: options.ignore_mismatches,
            summarize,
            tree,
        };
        let is_exact = snapshot.exact_from == snapshot.zxid && Zxid::ZERO < snapshot.zxid;
        if let Some(digest) = info.digest.filter(|digest| is_exact && digest.zxid == snapshot.zxid)
        {
            replay.compare_digest(digest.zxid, digest.tree as u64)?;
        }
        Ok(replay)
    }

    /// Applies the transactions up to `until`, and shows the tree to `observe` around each of them.
    pub fn advance(
        &mut self,
        until: Zxid,
        observe: &mut dyn FnMut(Moment<'_>, &State),
    ) -> Result<(), Error> {
        let (reader, range) = (self.reader, self.range);
        reader.transactions(range, (self.reached, until), &mut |payload| {
            let zxid = Zxid(payload.header.zxid);
            self.compare_recorded(Zxid(zxid.0 - 1))?;
            observe(Moment::Before(payload), &self.tree.state);
            match self.summarize {
                Some(summarize) => abridge::apply(&mut self.tree.state, payload, summarize),
                None => _ = self.tree.state.apply(payload, &mut (), false),
            }
            observe(Moment::After(payload), &self.tree.state);
            self.tree.transactions += 1;
            self.tree.time_ms = Some(payload.header.time_ms);
            match payload.digest.filter(|digest| digest.version == DIGEST_VERSION) {
                Some(digest) if self.exact_from <= zxid => {
                    self.compare_digest(zxid, digest.tree as u64)
                }
                _ => Ok(()),
            }
        })?;
        self.reached = self.reached.max(until);
        self.compare_recorded(self.reached)
    }

    /// The tree as it is now.
    pub fn state(&self) -> &State {
        &self.tree.state
    }

    /// Returns the tree.
    ///
    /// # Panics
    ///
    /// If it has not been advanced to the snapshot's `exact_from`.
    pub fn finish(mut self) -> Replayed {
        assert!(self.exact_from <= self.reached, "a fuzzy tree is never handed out");
        self.tree.state.mark_exact();
        self.tree.state.infer_owner_rules();
        self.tree
    }

    /// Compares the server's figures if the tree, which is the one at `zxid`, has reached them.
    fn compare_recorded(&mut self, zxid: Zxid) -> Result<(), Error> {
        let Some(recorded) = self.recorded.take_if(|it| it.zxid <= zxid) else { return Ok(()) };
        if let Some(digest) = recorded.digest {
            self.compare_digest(recorded.zxid, digest)?;
        }
        let Some(znodes) = recorded.znodes else { return Ok(()) };
        self.tree.count_compared = true;
        self.compare(recorded.zxid, "znode count", znodes, znode_count(&self.tree.state))
    }

    fn compare_digest(&mut self, zxid: Zxid, recorded: u64) -> Result<(), Error> {
        self.tree.digests_compared += 1;
        let state = &self.tree.state;
        if state.has_digest(recorded) {
            return Ok(());
        }
        let what = if state.digest_depends_on_charset() { LOCALE_DIGEST } else { "digest" };
        self.compare(zxid, what, recorded, state.logged_digest())
    }

    fn compare(
        &mut self,
        zxid: Zxid,
        what: &'static str,
        recorded: u64,
        restored: u64,
    ) -> Result<(), Error> {
        if recorded == restored {
            return Ok(());
        }
        let mismatch = Error::Mismatch { zxid, what, recorded, restored };
        if !self.ignore_mismatches {
            return Err(mismatch);
        }
        if !self.tree.warnings.iter().any(|it| matches!(it, Error::Mismatch { .. })) {
            self.tree.warnings.push(mismatch);
        }
        Ok(())
    }
}

/// The number of znodes as `srvr` reports it, which counts the root twice.
pub fn znode_count(state: &State) -> u64 {
    state.tree.len() as u64 + 1
}
