//! Chooses the snapshot for a point in local files, and judges the result of its replay.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use oxkeeper_proto::Zxid;
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::snapshot_reader::looks_valid;
use oxkeeper_storage::{ReadOnlyDisk, StorageError};

use super::files::{Files, file_name, is_older_than};
use super::replay::{Replay, end_of_snapshot};
use super::{Position, ReadError, TreeAt, Until};
use crate::Error;
use crate::progress::{Progress, counter};

/// The bound of a replay that reads the logs to their end.
const NO_BOUND: Zxid = Zxid(i64::MAX);

/// The search for one point.
struct Search<'a> {
    files: &'a Files,
    until: Until,
    progress: &'a dyn Progress,
    /// The tree is the one after all transactions up to this zxid.
    bound: Zxid,
    /// The newer snapshots that were passed over.
    skipped: Vec<String>,
    /// What is wrong with those that are damaged.
    damage: Vec<String>,
}

/// The result of a replay from one snapshot.
enum Attempt {
    /// The snapshot is damaged, or is fuzzy beyond the point.
    Unusable,
    /// The tree, and whether the snapshot may hide the effect of a transaction after the point.
    Tree(Box<TreeAt>, bool),
}

/// Builds the tree of `files` at `until`.
pub(super) fn read(
    files: &Files,
    until: Until,
    progress: &dyn Progress,
) -> Result<TreeAt, ReadError> {
    if files.snapshots.is_empty() {
        return Err(Error::NoZxid(files.source.clone()).into());
    }
    let (bound, logged) = match until {
        Until::End => (NO_BOUND, None),
        Until::Zxid(zxid) => (zxid, None),
        Until::Time(time_ms) => locate(files, time_ms, progress)?,
    };
    let is_before = |(zxid, path): &&(Zxid, PathBuf)| match until {
        // If the log lacks the snapshot's last transaction, only the file tells its time.
        Until::Time(time_ms) if logged < Some(*zxid) => {
            *zxid <= bound && is_older_than(path, time_ms)
        }
        _ => *zxid <= bound,
    };
    let mut search = Search { files, until, progress, bound, skipped: vec![], damage: vec![] };
    let mut doubtful = None;
    let mut snapshots = files.snapshots.iter().rev().filter(is_before).peekable();
    while let Some((zxid, path)) = snapshots.next() {
        match search.attempt(*zxid, path) {
            Ok(Attempt::Unusable) => {}
            // The next older snapshot was finished before this one began, so it hides nothing.
            Ok(Attempt::Tree(_, true))
                if search.skipped.is_empty() && snapshots.peek().is_some() =>
            {
                doubtful = Some((*zxid, path));
            }
            Ok(Attempt::Tree(tree, is_doubtful)) => return Ok(search.finish(*tree, is_doubtful)),
            Err(_) if doubtful.is_some() => break,
            Err(error) => return Err(error),
        }
        search.skipped.push(file_name(path));
    }
    if let Some((zxid, path)) = doubtful {
        (search.skipped, search.damage) = (Vec::new(), Vec::new());
        if let Attempt::Tree(tree, is_doubtful) = search.attempt(zxid, path)? {
            return Ok(search.finish(*tree, is_doubtful));
        }
    }
    let after = search.next_readable()?;
    Err(match search.damage.is_empty() {
        true => ReadError::Outside { before: None, after },
        false => ReadError::Damaged { problem: search.damage.join("; "), before: None, after },
    })
}

/// Finds the first transaction that is later than `time_ms`. Returns the highest zxid below it,
/// and the last logged transaction before it.
fn locate(
    files: &Files,
    time_ms: i64,
    progress: &dyn Progress,
) -> Result<(Zxid, Option<Zxid>), ReadError> {
    let (mut before, mut next) = (None::<Position>, None);
    files.headers(progress, &mut |header| {
        if time_ms < header.time_ms {
            next = Some(header.zxid);
            return ControlFlow::Break(());
        }
        before = Some(Position::of(header).not_before(before));
        ControlFlow::Continue(())
    })?;
    match (before, next) {
        // The time of a transaction is accepted even if the logs end or have a hole after it.
        (Some(last), _) if last.time_ms == Some(time_ms) => Ok((last.zxid, Some(last.zxid))),
        (_, Some(next)) => Ok((Zxid(next.saturating_sub(1)), before.map(|it| it.zxid))),
        // The files cannot tell whether they were the ensemble's latest at that time.
        _ => {
            let snapshot = || {
                let (zxid, path) = files.snapshots.last()?;
                (end_of_snapshot(*zxid, path)? == *zxid).then(|| Position::untimed(*zxid))
            };
            Err(ReadError::Outside { before: before.or_else(snapshot), after: None })
        }
    }
}

impl Search<'_> {
    /// Replays from the snapshot `path`, which is named after `zxid`.
    fn attempt(&mut self, zxid: Zxid, path: &Path) -> Result<Attempt, ReadError> {
        let (disk, name) = (self.select(zxid, path), file_name(path));
        if !looks_valid(&disk, &name).map_err(Error::from)? {
            self.damage.push(format!("{} is truncated, unfinished or no snapshot", path.display()));
            return Ok(Attempt::Unusable);
        }
        let (mut replay, error) = Replay::run(&disk, &name, &self.skipped, self.bound);
        match (replay.snapshot_end, error) {
            (Some(end), _) if self.bound < end => return Ok(Attempt::Unusable),
            (_, Some(error @ StorageError::Snapshot { .. })) => {
                self.damage.push(error.to_string());
                return Ok(Attempt::Unusable);
            }
            (_, Some(error)) if !self.is_harmless(&replay, &error) => {
                return Err(self.explain(&replay, error)?);
            }
            _ => {}
        }
        let (last, next) = (replay.last, replay.next);
        // An epoch begins with counter 0, which no transaction has.
        let is_reached =
            last.zxid == self.bound || next.is_some_and(|next| next.zxid.0 - 1 == self.bound.0);
        if self.until != Until::End && !is_reached {
            let is_exact = replay.snapshot_end.is_some_and(|end| end <= last.zxid);
            let after = if next.is_some() { next } else { self.next_readable()? };
            return Err(ReadError::Outside { before: is_exact.then(|| self.timed(last)), after });
        }
        if replay.overshot > 0 {
            drop(replay);
            let bound = std::mem::replace(&mut self.bound, last.zxid);
            let attempt = self.attempt(zxid, path);
            self.bound = bound;
            return attempt;
        }
        replay.last = self.timed(last);
        Ok(self.judge(replay, zxid, path))
    }

    fn select(&self, zxid: Zxid, snapshot: &Path) -> ReadOnlyDisk {
        let logs = self.files.logs_after(zxid).iter().filter(|(first, _)| *first <= self.bound);
        let paths = logs.map(|(_, path)| path.as_path()).chain([snapshot]);
        let len = paths.filter_map(|path| Some(path.metadata().ok()?.len())).sum();
        let listener = counter(self.progress, &self.files.source, len);
        self.files.select(zxid, Some(Arc::new(Mutex::new(listener))))
    }

    /// Whether `error` leaves the tree at the point intact.
    fn is_harmless(&self, replay: &Replay, error: &StorageError) -> bool {
        let is_complete = replay.snapshot_end.is_some()
            && (replay.last.zxid == self.bound || replay.next.is_some());
        match error {
            StorageError::Hole { previous, .. } => self.bound <= *previous,
            StorageError::Unbridged { .. } => false,
            _ if is_complete => true,
            // A running server was writing at the end of the log when the replay got there.
            StorageError::LostTail(_)
            | StorageError::Log {
                problem: LogProblem::Checksum { .. } | LogProblem::Length { .. },
                ..
            } => {
                let next = self.files.first_after(replay.last.zxid).ok().flatten();
                next.is_some_and(|next| Zxid(next.zxid).may_follow(replay.last.zxid))
            }
            _ => false,
        }
    }

    /// Describes the damage that has ended a replay, without the loader's advice for a server.
    fn explain(&self, replay: &Replay, error: StorageError) -> Result<ReadError, Error> {
        let (problem, reached) = match error {
            StorageError::Hole { file, previous, found, evidence, .. } => {
                (format!("{file}: {}", evidence.describe(previous, found)), previous)
            }
            StorageError::Log { file, offset, problem } => {
                (format!("{file}, byte {offset}: {problem}"), replay.last.zxid)
            }
            StorageError::LostTail(lost) => (lost.to_string(), lost.last),
            StorageError::Unbridged { snapshot, reached, .. } => {
                let gap = format!("the logs before {snapshot} are complete only up to {reached}");
                (self.damage.iter().chain([&gap]).cloned().collect::<Vec<_>>().join("; "), reached)
            }
            error => return Err(error.into()),
        };
        let is_exact = replay.snapshot_end.is_some_and(|end| end <= reached);
        let before = is_exact.then(|| self.timed(Position::untimed(reached)));
        Ok(ReadError::Damaged { problem, before, after: self.next_readable()? })
    }

    fn timed(&self, position: Position) -> Position {
        let time_ms = position.time_ms.or_else(|| self.files.time_of(position.zxid));
        Position { time_ms, ..position }
    }

    /// Hands out the tree of a replay that has reached the point.
    fn judge(&self, replay: Replay, snapshot: Zxid, path: &Path) -> Attempt {
        let Replay { database, last, transactions, digests_compared, snapshot_end, .. } = replay;
        let (mut state, end) = (database.into_state(), snapshot_end.unwrap_or(snapshot));
        state.infer_owner_rules();
        let mismatch = state.first_digest_mismatch();
        let is_confirmed = state.is_verified() && (mismatch.is_none() || end < last.zxid);
        let is_doubtful = self.until != Until::End
            && !is_confirmed
            && !last.time_ms.is_some_and(|time_ms| is_older_than(path, time_ms));
        let warning = if last.zxid < end {
            Some(format!(
                "{} is fuzzy up to {end}, but the logs end at {}, so the tree is a mixture of the \
                 states in between",
                path.display(),
                last.zxid
            ))
        } else if let Some(mismatch) = mismatch {
            Some(format!(
                "the tree's digest at {} differs from the server's. The snapshot and the logs may \
                 belong to different histories",
                mismatch.zxid
            ))
        } else {
            (!state.is_exact() && transactions > 0).then(|| {
                "no digest in the logs confirms the tree. The snapshot and the logs may belong to \
                 different histories"
                    .to_owned()
            })
        };
        let tree = TreeAt {
            state,
            time_ms: last.time_ms,
            snapshot,
            snapshot_file: Some(path.to_owned()),
            transactions,
            digests_compared,
            count_compared: false,
            skipped_damage: false,
            warnings: warning.into_iter().collect(),
        };
        Attempt::Tree(Box::new(tree), is_doubtful)
    }

    /// Adds the warnings about the choice of the snapshot.
    fn finish(self, mut tree: TreeAt, is_doubtful: bool) -> TreeAt {
        if is_doubtful && self.skipped.is_empty() && tree.warnings.is_empty() {
            tree.warnings.push(
                "the snapshot does not record where it ends, so the tree may include a setACL or a \
                 delete from shortly after this point"
                    .to_owned(),
            );
        }
        tree.skipped_damage = !self.damage.is_empty();
        let damage =
            self.damage.iter().map(|it| format!("{it}. An older snapshot was used instead"));
        tree.warnings.extend(damage);
        tree
    }

    /// The earliest point after the requested one that a snapshot makes readable.
    fn next_readable(&self) -> Result<Option<Position>, Error> {
        let snapshots = &self.files.snapshots;
        // The last snapshot before the point may be fuzzy beyond it, or be later than its time.
        let first = snapshots.partition_point(|(zxid, _)| *zxid <= self.bound).saturating_sub(1);
        for (zxid, path) in snapshots[first..].iter().filter(|_| self.until != Until::End) {
            let Some(end) = end_of_snapshot(*zxid, path) else { continue };
            let Some(position) = self.first_logged(*zxid, end)? else { continue };
            match self.until {
                Until::Time(time_ms) if Some(time_ms) < position.time_ms => {
                    return Ok(Some(position));
                }
                _ if end <= self.bound => {}
                Until::Zxid(_) if end < position.zxid => return Ok(Some(Position::untimed(end))),
                _ => return Ok(Some(position)),
            }
        }
        Ok(None)
    }

    /// The first transaction from `end` on, if the logs lead there from the snapshot `zxid`. An
    /// exact snapshot needs no log, but has no time then.
    fn first_logged(&self, zxid: Zxid, end: Zxid) -> Result<Option<Position>, Error> {
        let (mut latest, mut reached) = (None, zxid);
        let mut found = (end == zxid).then(|| Position::untimed(zxid));
        self.files.headers(self.progress, &mut |header| {
            let position = Position::of(header).not_before(latest);
            if zxid < position.zxid && !position.zxid.may_follow(reached) {
                return ControlFlow::Break(());
            }
            (latest, reached) = (Some(position), reached.max(position.zxid));
            if position.zxid < end {
                return ControlFlow::Continue(());
            }
            found = latest;
            ControlFlow::Break(())
        })?;
        Ok(found)
    }
}
