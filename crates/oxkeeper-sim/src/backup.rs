//! Backups and restores, as an operator makes them through the AdminServer.
//!
//! A backup must equal the model at one zxid. A restore enters the committed history as one step
//! that replaces the whole tree; see [`crate::check::image`].

use std::rc::Rc;

use oxkeeper_node::Op;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::{Input, StateId};
use oxkeeper_state::{Options, State, StateLoader};
use oxkeeper_storage::{Dir, MemDisk, read_snapshot};

use crate::check::image::Image;
use crate::check::restores;
use crate::faults::{Fault, ProcessFault, leader_of};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::server::Mail;
use crate::violation::Violation;
use crate::world::{Event, World};

/// Maximum length of a string or buffer in a backup, in bytes.
const MAX_LEN: usize = 1 << 20;
/// Time after which an operator repeats a restore that has found no leader, in µs.
const RETRY: u64 = 100_000;

/// A request of an operator.
#[derive(Clone, Copy, Debug)]
pub enum BackupAction {
    /// Takes a backup.
    Backup {
        /// The server that writes it.
        server: usize,
    },
    /// Restores a backup at the leader.
    Restore {
        /// Whether the backup comes from another ensemble with higher epochs. This is also the case
        /// if the run has no backup of its own yet.
        foreign: bool,
        /// Number of further restores that overlap with this one.
        overlapping: u8,
    },
}

impl BackupAction {
    /// Draws a backup. Servers with high ids are preferred, because observers have them.
    pub fn draw_backup(rng: &mut Rng, plan: &Plan) -> BackupAction {
        let servers = plan.servers() as u64;
        BackupAction::Backup { server: rng.below(servers + 1).min(servers - 1) as usize }
    }

    /// Draws a restore.
    pub fn draw_restore(rng: &mut Rng) -> BackupAction {
        BackupAction::Restore { foreign: rng.one_in(3), overlapping: rng.pick(&[0, 0, 1, 2]) }
    }

    /// The name in the summary.
    pub fn kind(self) -> &'static str {
        match self {
            BackupAction::Backup { .. } => "backup",
            BackupAction::Restore { .. } => "restore",
        }
    }

    /// Performs a request of an operator.
    pub fn strike(self, world: &mut World<'_>) {
        match self {
            BackupAction::Backup { server } => ask_for_backup(world, server),
            BackupAction::Restore { foreign, overlapping } => {
                let Some(leader) = leader_of(&world.cluster.servers) else {
                    return world.after(RETRY, Event::Again { fault: Fault::Backup(self) });
                };
                upload(world, leader, foreign);
                for _ in 0..overlapping {
                    world.summary.count_event("overlapping restore");
                    let delay = world.rng.pick(&[0, 300, 2_000, 10_000]);
                    world.after(delay, Event::Upload { server: leader });
                }
            }
        }
    }
}

/// A backup file and the tree that it must hold.
#[derive(Debug)]
struct Backup {
    disk: MemDisk,
    name: String,
    image: Rc<Image>,
}

/// The backups of a run.
#[derive(Debug, Default)]
pub struct Backups {
    taken: Vec<Backup>,
}

/// How far the backups of one process have come. Each field names the state that was exact when the
/// operator asked.
#[derive(Debug, Default)]
pub struct BackupProgress {
    /// A backup that waits for the next snapshot to begin.
    pub wanted: Option<StateId>,
    /// A backup whose snapshot is being written.
    pub running: Option<StateId>,
}

/// Reads a snapshot file as the AdminServer reads an upload.
pub fn read(disk: &MemDisk, name: &str) -> Result<State, String> {
    let mut loader = StateLoader::new(7, Options::default());
    let info =
        read_snapshot(disk, name, &mut loader, MAX_LEN).map_err(|error| error.to_string())?;
    loader.finish(info.last_zxid.unwrap_or(info.zxid))
}

impl World<'_> {
    /// Checks the file of a backup that was asked for in state `asked_in`, and keeps it for
    /// restores.
    pub fn backup_published(
        &mut self,
        server: usize,
        asked_in: StateId,
        name: &str,
    ) -> Result<(), Violation> {
        let me = &self.cluster.servers[server];
        let unchanged = me.process.as_ref().is_some_and(|it| it.shared.state_id() == asked_in);
        // The AdminServer discards a backup whose state was replaced.
        if !unchanged || me.foreign || me.trust.corruption.is_some() {
            return Ok(());
        }
        let disk = MemDisk::new("backup");
        let bytes = me.disk.mem.bytes(Dir::Snapshots, name).unwrap_or_default();
        disk.put(Dir::Snapshots, name, &bytes);
        if self.rng.one_in(3) {
            // The server must be able to start on the directory that the backup has left.
            let fault = Fault::Process(ProcessFault::Crash { server, power: false });
            self.after(1_000, Event::Again { fault });
        }
        if let Some(image) =
            restores::check_file(&self.ledger, &mut self.summary, server, &disk, name)?
        {
            self.backups.taken.push(Backup { disk, name: name.to_owned(), image: Rc::new(image) });
        }
        Ok(())
    }
}

fn ask_for_backup(world: &mut World<'_>, server: usize) {
    let Some(process) = &mut world.cluster.servers[server].process else { return };
    let state = process.shared.state.read();
    if !process.replica().is_serving() || !state.is_exact() || state.last_zxid() < Zxid::ZERO {
        return;
    }
    drop(state);
    process.queue.backup.wanted = Some(process.shared.state_id());
    world.queue_disk(server, [Op::Snapshot]);
    world.aim_changes(40_000);
}

/// Sends a backup to `server` for a restore, whether that server leads or not.
pub fn upload(world: &mut World<'_>, server: usize, foreign: bool) {
    if world.cluster.servers[server].foreign || world.cluster.awaits_member_list() {
        return;
    }
    let taken = &world.backups.taken;
    let (mut state, image) = if foreign || taken.is_empty() {
        let accepted = world.cluster.servers.iter().map(|server| server.trust.accepted).max();
        let epoch = accepted.unwrap_or(0).max(world.ledger.committed.epoch());
        let image = Image::foreign(epoch + world.rng.pick(&[1, 2, 7, 100]), &mut world.rng);
        (image.to_state(), Rc::new(image))
    } else {
        let backup = &taken[world.rng.below(taken.len() as u64) as usize];
        let state = read(&backup.disk, &backup.name).expect("it was read when it was taken");
        (state, backup.image.clone())
    };
    state.prepare_for_restore();
    world.note(|| format!("s{} is asked to restore a backup of {}", server + 1, image.zxid));
    world.checks.restores.uploads(&state, image);
    world.mail(server, Mail::Input(Input::Restore(Box::new(state))));
}
