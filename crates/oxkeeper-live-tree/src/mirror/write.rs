//! The writes of an import. No request sets a version, so it is raised by repeating a write.

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode};
use oxkeeper_proto::client::perms;
use oxkeeper_proto::lockdown::exactly;

use super::grant::is_temporary;
use super::{Content, Copy};
use crate::link::Failed;
use crate::path::{is_system, line, parent};
use crate::walk::{Options, Walk};
use crate::write::Change;
use crate::{counter, delete};

impl Copy<'_> {
    /// Sends the writes that turn the target's znode `here` into the source's znode `there`.
    pub(super) async fn write(
        &mut self,
        path: String,
        there: Content,
        here: Option<&Content>,
    ) -> Result<(), Failed> {
        let (version, needs_data) =
            here.map_or((0, false), |it| (it.stat.version, it.data != there.data));
        let mut data_writes = i64::from(needs_data);
        if (0..=self.max_version).contains(&there.stat.version) {
            let missing = i64::from(there.stat.version) - i64::from(version);
            // A version cannot be lowered, so the znode is created again. The root cannot be.
            if (missing < data_writes || version < 0) && path != "/" {
                self.doomed.insert(path, true);
                return Ok(());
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
            match self.grant(&path, &there, here).await? {
                None => {}
                // The password of the interrupted import is gone.
                Some(Error::Refused(ErrorCode::NoAuth)) if is_unfinished && path != "/" => {
                    self.doomed.insert(path, true);
                    return Ok(());
                }
                Some(error) => {
                    self.writer.refused.push((path, error));
                    return Ok(());
                }
            }
        } else if here.is_none() {
            let (data, acl) = (there.data.clone(), self.acl_to_send(&path, &there.acl));
            let create = Change::Create { data, acl, mode: CreateMode::Persistent };
            self.writer.push(path.clone(), create).await?;
        }
        // With their versions, these writes are not applied twice after a lost connection.
        if let Ok(times) = u32::try_from(data_writes - 1) {
            if times > 0 {
                self.writer.push(path.clone(), Change::RaiseVersion { version, times }).await?;
            }
            // Only the last write needs the data.
            let (data, version) = (there.data, version.wrapping_add_unsigned(times));
            self.writer.push(path.clone(), Change::SetData { data, version }).await?;
        }
        if needs_acl {
            let acl = self.acl_to_send(&path, &there.acl);
            self.writer.push(path, Change::SetAcl { acl, version: ANY_VERSION }).await?;
        }
        Ok(())
    }

    pub(super) fn is_locked_at_source(&self, path: &str) -> bool {
        !self.marked.is_empty() && line(path).any(|path| self.marked.contains(path))
    }

    /// The list that stores exactly `acl`. Outside a lock-down it is sent once, because the request
    /// may be close to `jute.maxbuffer`.
    fn acl_to_send(&self, path: &str, acl: &[Acl]) -> Vec<Acl> {
        if self.is_locked_at_source(path) { exactly(acl) } else { acl.to_vec() }
    }

    /// Waits for the replies to all writes, and notes the znodes that have failed.
    pub(super) async fn await_writes(&mut self) -> Result<(), Failed> {
        use ErrorCode::{BadVersion, NoNode, NodeExists};
        self.writer.flush().await?;
        for (path, error) in std::mem::take(&mut self.writer.refused) {
            // Below a znode that could not be copied, another attempt would fail again.
            let is_hopeless = line(&path).any(|path| self.refused.contains_key(path));
            if is_hopeless || !matches!(error, Error::Refused(NoNode | NodeExists | BadVersion)) {
                self.refused.entry(path).or_insert(error);
                continue;
            }
            // The znode or its parent has come, gone or changed meanwhile, so both are read again.
            if parent(&path) != "/" {
                self.changed.insert(parent(&path).to_owned());
            }
            self.changed.insert(path);
        }
        Ok(())
    }

    /// Deletes the subtrees in `doomed` from the target, unless a lock-down has been found there.
    pub(super) async fn remove_doomed(&mut self) -> Result<(), Failed> {
        let doomed = std::mem::take(&mut self.doomed);
        if self.locked.is_empty() {
            let tops = doomed.keys().cloned().collect();
            self.refused.extend(delete::one_by_one(&self.target, tops).await?);
        }
        for (top, is_copied_again) in doomed {
            if is_copied_again && !self.refused.contains_key(&top) {
                self.subtrees.insert(top);
            }
        }
        Ok(())
    }

    /// Raises the sequence counter of each parent to at least that of the source.
    pub(super) async fn raise_counters(&mut self) -> Result<(), Failed> {
        let parents = self.parents.iter().filter(|path| !is_system(path)).cloned().collect();
        let mut walk = Walk::of_all(&self.source, parents, Options::STATS.only_tops());
        let mut wanted = Vec::new();
        while let Some(znode) = walk.next_any().await? {
            wanted.extend(znode.stat.map(|stat| (znode.path, self.quirks.next_sequence(&stat))));
        }
        counter::raise(&mut self.writer, wanted).await?;
        self.await_writes().await
    }
}
