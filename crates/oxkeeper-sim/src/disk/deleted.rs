//! Files that are deleted under a running server, and log directories that are lost on their own.

use oxkeeper_node::Op;
use oxkeeper_storage::pairing::DATA_MARKER;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Dir, Disk, FileState, Inventory};

use crate::check::storage;
use crate::cluster::Cluster;
use crate::disk::Phase;
use crate::disk::trust::CorruptionKind;
use crate::server::Death;
use crate::violation::Violation;
use crate::world::{Due, World};

/// The time between two checks of a server's files, in µs.
pub const CHECK_INTERVAL: u64 = 700_000;

impl World<'_> {
    /// Lets a server check its files, and sooner or later runs `oxkeeper save` if it reports a
    /// loss. If it says that they are complete again, they must be.
    pub fn check_files(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::CheckFiles) {
            return Ok(());
        }
        self.after_for(server, CHECK_INTERVAL, Due::CheckFiles);
        self.cluster.servers[server].disk.enter(Phase::Mark);
        let Some(inventory) = Inventory::take(&self.cluster.servers[server].disk) else {
            return Ok(());
        };
        let Some(state) = self.check_inventory(server, &inventory)? else { return Ok(()) };
        if state != FileState::Intact {
            if self.rng.one_in(3) {
                self.queue_disk(server, [Op::Snapshot]);
            }
            return Ok(());
        }
        self.summary.count_event("deleted files saved again");
        storage::check_complete(&self.cluster, &self.ledger, server)
    }
}

/// Kills a server, and empties its separate log directory.
pub fn lose_log_directory(world: &mut World<'_>, server: usize) {
    if !world.cluster.plan.disk.two_directories || !world.ledger.may_corrupt(&world.cluster, server)
    {
        return;
    }
    if world.cluster.servers[server].is_up() {
        world.crash(server, Death::Kill);
    }
    let leaves_trace = has_current_marker(&world.cluster, server);
    if !leaves_trace && !world.ledger.vouched(&world.cluster, server) {
        return;
    }
    world.summary.count_disk("lost log directory");
    delete_files(world, server, Dir::Logs);
    let kind = if leaves_trace { CorruptionKind::Damaged } else { CorruptionKind::Forgot };
    world.mark_corrupt(server, kind, Vec::new());
}

/// Whether `pair-data` names the newest snapshot. A full disk or another release ends that.
fn has_current_marker(cluster: &Cluster, server: usize) -> bool {
    let disk = cluster.servers[server].disk.mem.copy();
    let marker = disk.bytes(Dir::Snapshots, DATA_MARKER).unwrap_or_default();
    let newest = snapshot_files(&disk).unwrap_or_default().into_iter().next();
    newest.is_some_and(|(_, name)| String::from_utf8_lossy(&marker).contains(&format!(" {name}\n")))
}

/// Deletes all files of a running server, as a clean-up job would.
pub fn delete_data_files(world: &mut World<'_>, server: usize) {
    // The server goes on acknowledging, so a restart must be as safe as one with an empty disk.
    if world.cluster.servers[server].is_up()
        && world.ledger.may_corrupt(&world.cluster, server)
        && world.ledger.is_remembered(&world.cluster, server)
    {
        world.summary.count_disk("deleted data files");
        delete_files(world, server, Dir::Snapshots);
        delete_files(world, server, Dir::Logs);
        world.mark_corrupt(server, CorruptionKind::Forgot, Vec::new());
    }
}

fn delete_files(world: &mut World<'_>, server: usize, dir: Dir) {
    let disk = &world.cluster.servers[server].disk.mem;
    for name in disk.list(dir).unwrap_or_default() {
        disk.vanish(dir, &name);
    }
}
