//! Files that are deleted under a running server, and log directories that are lost on their own.

use oxkeeper_node::Op;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::pairing::DATA_MARKER;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Dir, Disk, FileState, Inventory};

use crate::disk::Phase;
use crate::disk::trust::CorruptionKind;
use crate::server::Death;
use crate::violation::{Rule, Violation};
use crate::world::{Due, World};

/// The time between two checks of a server's files, in µs.
pub const CHECK_INTERVAL: u64 = 700_000;

impl World<'_> {
    /// Kills a server, and empties its separate log directory.
    pub fn lose_log_directory(&mut self, server: usize) {
        if !self.plan.disk.two_directories || !self.may_corrupt(server) {
            return;
        }
        if self.servers[server].is_up() {
            self.crash(server, Death::Kill);
        }
        let leaves_trace = self.has_current_marker(server);
        if !leaves_trace && !self.vouched(server) {
            return;
        }
        self.summary.count_disk("lost log directory");
        self.delete_files(server, Dir::Logs);
        let kind = if leaves_trace { CorruptionKind::Damaged } else { CorruptionKind::Forgot };
        self.mark_corrupt(server, kind, Vec::new());
    }

    /// Whether `pair-data` names the newest snapshot. A full disk or another release ends that.
    fn has_current_marker(&self, server: usize) -> bool {
        let disk = self.servers[server].disk.mem.copy();
        let marker = disk.bytes(Dir::Snapshots, DATA_MARKER).unwrap_or_default();
        let newest = snapshot_files(&disk).unwrap_or_default().into_iter().next();
        newest.is_some_and(|(_, name)| {
            String::from_utf8_lossy(&marker).contains(&format!(" {name}\n"))
        })
    }

    /// Deletes all files of a running server, as a clean-up job would.
    pub fn delete_data_files(&mut self, server: usize) {
        // The server goes on acknowledging, so a restart must be as safe as one with an empty disk.
        if self.servers[server].is_up() && self.may_corrupt(server) && self.is_remembered(server) {
            self.summary.count_disk("deleted data files");
            self.delete_files(server, Dir::Snapshots);
            self.delete_files(server, Dir::Logs);
            self.mark_corrupt(server, CorruptionKind::Forgot, Vec::new());
        }
    }

    fn delete_files(&mut self, server: usize, dir: Dir) {
        let disk = &self.servers[server].disk.mem;
        for name in disk.list(dir).unwrap_or_default() {
            disk.vanish(dir, &name);
        }
    }

    /// Lets a server check its files, and sooner or later runs `oxkeeper save` if it reports a
    /// loss. If it says that they are complete again, they must be.
    pub fn check_files(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::CheckFiles) {
            return Ok(());
        }
        self.after_for(server, CHECK_INTERVAL, Due::CheckFiles);
        self.servers[server].disk.enter(Phase::Mark);
        let Some(inventory) = Inventory::take(&self.servers[server].disk) else { return Ok(()) };
        let Some(state) = self.check_inventory(server, &inventory)? else { return Ok(()) };
        if state != FileState::Intact {
            if self.rng.one_in(3) {
                self.queue_disk(server, [Op::Snapshot]);
            }
            return Ok(());
        }
        self.summary.count_event("deleted files saved again");
        let corruption = self.servers[server].trust.corruption.as_ref();
        let is_only_deleted =
            corruption.is_some_and(|it| it.kind == CorruptionKind::Forgot && it.files.is_empty());
        // A member that has never logged a transaction has no history that could be missing.
        let has_history = Zxid::ZERO < self.servers[server].durable;
        if is_only_deleted
            && has_history
            && !self.loads_whole(server)?
            && !self.keeps_lost_tail(server)
        {
            let found = self.load_copy(server).map(|loaded| loaded.history.last_zxid);
            return Err(Rule::Storage.broken(format!(
                "s{} calls its files complete, but a start would find {found:?}",
                server + 1
            )));
        }
        Ok(())
    }

    /// Whether a member has reloaded its deleted files, and a start would find the same lost tail.
    fn keeps_lost_tail(&self, server: usize) -> bool {
        let zab = self.servers[server].process.as_ref().and_then(|it| it.replica().zab());
        zab.is_some_and(|zab| zab.lost_tail().is_some())
            && self.load_copy(server).is_ok_and(|loaded| {
                loaded.history.lost_tail.is_some()
                    && self.servers[server].durable <= loaded.history.last_zxid
            })
    }
}
