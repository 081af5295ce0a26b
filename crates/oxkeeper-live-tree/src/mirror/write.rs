//! The writes of an import. No request sets a version or a sequence counter, so both are raised by
//! repeating a write, many times in one multi.

use std::borrow::Cow;

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode, Operation};
use oxkeeper_proto::client::perms;
use oxkeeper_proto::lockdown::{exactly, has_marker};

use super::grant::is_temporary;
use super::{Copy, WINDOW};
use crate::bulk::Bulk;
use crate::counter::{JUMP_GAP, increment, jump, next_sequence};
use crate::path::{is_system, join, line, parent};
use crate::request::{Content, is_disconnected, sent};

/// The name of a znode that is created and deleted to raise the sequence counter of its parent.
const COUNTER: &str = "oxkeeper-import-counter";
/// Maximum number of repetitions in one multi.
const MAX_REPETITIONS: usize = 250;
/// Maximum size of such a multi, well below the default `jute.maxbuffer`.
const MAX_MULTI_BYTES: usize = 256 << 10;
/// Maximum number of repeated operations that are sent before their replies are awaited.
const MAX_REPEATED_IN_FLIGHT: usize = 8000;

impl Copy<'_> {
    /// Sends the writes that turn the target's znode `here` into the source's znode `there`.
    pub(super) async fn write(
        &mut self,
        path: String,
        there: &Content,
        here: Option<&Content>,
    ) -> Result<(), Error> {
        if has_marker(&there.acl) {
            self.marked.insert(path.clone());
        }
        let data = there.data.as_deref();
        let (version, needs_data) =
            here.map_or((0, false), |it| (it.stat.version, it.data != there.data));
        let mut data_writes = i64::from(needs_data);
        if (0..=self.max_version).contains(&there.stat.version) {
            let missing = i64::from(there.stat.version) - i64::from(version);
            // A version cannot be lowered, so the znode is created again. The root cannot be.
            if (missing < data_writes || version < 0) && path != "/" {
                return self.recreate(path).await;
            }
            data_writes = data_writes.max(missing);
        }
        let is_read_only = there.acl.iter().all(|entry| entry.perms & perms::WRITE == 0);
        let has_other_acl = here.is_some_and(|here| here.acl != there.acl);
        let is_unfinished = here.is_some_and(|here| here.acl.iter().any(is_temporary));
        // The ACL changes before the data, so that new data is never readable under an old ACL.
        let needs_grant = is_unfinished
            || (data_writes > 0 && (has_other_acl || (here.is_none() && is_read_only)));
        let needs_acl = needs_grant || has_other_acl;
        self.copied += usize::from(here.is_none() || data_writes > 0 || needs_acl);
        if needs_grant {
            match self.grant(&path, there, here).await {
                Ok(()) => {}
                // The password of the interrupted import is gone.
                Err(Error::Refused(ErrorCode::NoAuth)) if is_unfinished && path != "/" => {
                    return self.recreate(path).await;
                }
                Err(error) => {
                    // The failure of a parent must be noted first.
                    self.await_writes().await?;
                    return self.note_failure(path, error);
                }
            }
        } else if here.is_none() {
            let acl = self.acl_to_send(&path, &there.acl);
            let created = self.target.create(&path, data, &acl, CreateMode::Persistent);
            self.sent.push((path.clone(), sent(created)));
        }
        if data_writes > 0 {
            // Only the last write needs the data.
            let empty = Operation::SetData { path: &path, data: None, version: ANY_VERSION };
            self.repeat(&path, &[empty], path.len(), data_writes as usize - 1).await?;
            self.sent.push((path.clone(), sent(self.target.set_data(&path, data, ANY_VERSION))));
        }
        if needs_acl {
            let set = self.target.set_acl(&path, &self.acl_to_send(&path, &there.acl), ANY_VERSION);
            self.sent.push((path, sent(set)));
        }
        Ok(())
    }

    /// Whether the target's znode `here` is part of a lock-down that the source does not have.
    pub(super) fn would_unlock(&self, path: &str, there: Option<&Content>, here: &Content) -> bool {
        has_marker(&here.acl)
            && !there.is_some_and(|there| has_marker(&there.acl))
            && !self.is_locked_at_source(path)
    }

    fn is_locked_at_source(&self, path: &str) -> bool {
        !self.marked.is_empty() && line(path).any(|path| self.marked.contains(path))
    }

    /// The list that stores exactly `acl`. Outside a lock-down it is sent once, because the request
    /// may be close to `jute.maxbuffer`.
    fn acl_to_send<'l>(&self, path: &str, acl: &'l [Acl]) -> Cow<'l, [Acl]> {
        if self.is_locked_at_source(path) { exactly(acl).into() } else { acl.into() }
    }

    /// Deletes a subtree of the target, and has it copied again.
    async fn recreate(&mut self, path: String) -> Result<(), Error> {
        self.remove(&path).await?;
        if !self.refused.contains_key(&path) {
            self.change([path]);
        }
        Ok(())
    }

    /// Sends `operations`, whose paths have `path_len` bytes each, `times` times. It stops early if
    /// a write for the znode `path` has failed.
    async fn repeat(
        &mut self,
        path: &str,
        operations: &[Operation<'_>],
        path_len: usize,
        mut times: usize,
    ) -> Result<(), Error> {
        // An operation takes its path and less than 50 other bytes.
        let fitting = MAX_MULTI_BYTES / (operations.len() * (path_len + 50));
        while times > 0 && !self.refused.contains_key(path) && !self.changed.contains(path) {
            let repetitions = times.min(fitting.clamp(1, MAX_REPETITIONS));
            times -= repetitions;
            let all = operations.iter().copied().cycle().take(repetitions * operations.len());
            let all: Vec<_> = all.collect();
            self.sent.push((path.to_owned(), sent(self.target.multi(&all))));
            self.repeated_in_flight += all.len();
            if MAX_REPEATED_IN_FLIGHT <= self.repeated_in_flight {
                self.await_writes().await?;
            }
        }
        Ok(())
    }

    /// Waits for the replies to all writes, and notes the znodes that have failed.
    pub(super) async fn await_writes(&mut self) -> Result<(), Error> {
        self.repeated_in_flight = 0;
        for (path, reply) in std::mem::take(&mut self.sent) {
            reply.await.or_else(|error| self.note_failure(path, error))?;
        }
        Ok(())
    }

    /// Notes that a write for the znode `path` has failed. A lost connection is returned as an error.
    fn note_failure(&mut self, path: String, error: Error) -> Result<(), Error> {
        match error {
            error if is_disconnected(&error) => return Err(error),
            // The znode or its parent came or went meanwhile, so both are read again.
            Error::Refused(ErrorCode::NoNode | ErrorCode::NodeExists)
            | Error::Multi { code: ErrorCode::NoNode, .. }
                if !self.is_at_or_below_refused(&path) =>
            {
                if parent(&path) != "/" {
                    self.changed.insert(parent(&path).to_owned());
                }
                self.changed.insert(path);
            }
            error => _ = self.refused.entry(path).or_insert(error),
        }
        Ok(())
    }

    /// Whether the znode or one above it could not be copied. Another attempt would fail again.
    fn is_at_or_below_refused(&self, path: &str) -> bool {
        line(path).any(|path| self.refused.contains_key(path))
    }

    /// Deletes a znode of the target and all below it.
    pub(super) async fn remove(&mut self, top: &str) -> Result<(), Error> {
        let target = Bulk::new(self.target);
        // A znode that cannot be listed may be a leaf. If it is not, its delete reports the error.
        let listed = target.list(top, false, usize::MAX).await;
        let paths = listed.map_or_else(|_| vec![top.to_owned()], |tree| tree.paths());
        for (path, error) in target.delete(paths).await.map_err(|(_, error)| error)? {
            if is_disconnected(&error) {
                return Err(error);
            }
            self.refused.insert(path, error);
        }
        Ok(())
    }

    /// Raises the sequence counter of each parent to at least that of the source.
    pub(super) async fn raise_counters(&mut self) -> Result<(), Error> {
        let parents: Vec<_> =
            self.parents.iter().filter(|path| !is_system(path)).cloned().collect();
        let (source, target, acl) = (self.source, self.target, Acl::open_unsafe());
        let ask = |path| (path, source.exists(path, false), target.exists(path, false));
        // Reads and writes alternate in chunks, because a read waits for the writes before it.
        for some in parents.chunks(WINDOW) {
            for (parent, there, here) in Vec::from_iter(some.iter().map(String::as_str).map(ask)) {
                let (Some(there), Some(here)) = (there.await?, here.await?) else { continue };
                let (next, child) = (self.quirks.next_sequence(&there), join(parent, COUNTER));
                let mut missing = next.saturating_sub(next_sequence(&here));
                if JUMP_GAP <= missing {
                    missing = jump(target, (parent, &child), &acl, next).await?.unwrap_or(missing);
                }
                self.repeat(parent, &increment(&child, &acl), child.len(), missing as usize)
                    .await?;
            }
            self.await_writes().await?;
        }
        Ok(())
    }
}
