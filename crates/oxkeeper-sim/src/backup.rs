//! Backups and restores, as an operator makes them through the AdminServer.
//!
//! A backup must equal the model at one zxid. A restore enters the committed history as one step
//! that replaces the whole tree; see [`crate::check::image`].

use std::collections::BTreeMap;
use std::rc::Rc;

use oxkeeper_node::Op;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::replica::Restored;
use oxkeeper_replica::{Input, StateId};
use oxkeeper_state::{Options, State, StateLoader};
use oxkeeper_storage::{Dir, MemDisk, read_snapshot};

use crate::check::image::Image;
use crate::check::tree;
use crate::faults::{Fault, ProcessFault, leader_of};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::server::Mail;
use crate::violation::{Rule, Violation};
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
}

/// A backup file and the tree that it must hold.
#[derive(Debug)]
struct Backup {
    disk: MemDisk,
    name: String,
    image: Rc<Image>,
}

/// The backups and restores of a run.
#[derive(Debug, Default)]
pub struct Backups {
    taken: Vec<Backup>,
    /// The trees that were sent to a server for a restore, each with its digest.
    uploaded: Vec<(u64, Rc<Image>)>,
    /// The zxid of the backup that each server restores. It tells backups with equal trees apart.
    requested: BTreeMap<usize, Zxid>,
}

impl Backups {
    /// Notes a request for a restore, unless the server must ignore it because of its `progress`.
    pub fn follow_request(&mut self, server: usize, progress: Restored, mail: &Mail) {
        if let Mail::Input(Input::Restore(state)) = mail
            && !matches!(progress, Restored::Waiting | Restored::Saving)
        {
            self.requested.insert(server, state.last_zxid());
        }
    }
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
fn read(disk: &MemDisk, name: &str) -> Result<State, String> {
    let mut loader = StateLoader::new(7, Options::default());
    let info =
        read_snapshot(disk, name, &mut loader, MAX_LEN).map_err(|error| error.to_string())?;
    loader.finish(info.last_zxid.unwrap_or(info.zxid))
}

impl World<'_> {
    /// Performs a request of an operator.
    pub fn strike_backup(&mut self, action: BackupAction) {
        match action {
            BackupAction::Backup { server } => self.ask_for_backup(server),
            BackupAction::Restore { foreign, overlapping } => {
                let Some(leader) = leader_of(&self.servers) else {
                    return self.after(RETRY, Event::Again { fault: Fault::Backup(action) });
                };
                self.upload(leader, foreign);
                for _ in 0..overlapping {
                    self.summary.count_event("overlapping restore");
                    let delay = self.rng.pick(&[0, 300, 2_000, 10_000]);
                    self.after(delay, Event::Upload { server: leader });
                }
            }
        }
    }

    fn ask_for_backup(&mut self, server: usize) {
        let Some(process) = &mut self.servers[server].process else { return };
        let state = process.shared.state.read();
        if !process.replica().is_serving() || !state.is_exact() || state.last_zxid() < Zxid::ZERO {
            return;
        }
        drop(state);
        process.queue.backup.wanted = Some(process.shared.state_id());
        self.queue_disk(server, [Op::Snapshot]);
        self.aim_changes(40_000);
    }

    /// Sends a backup to `server` for a restore, whether that server leads or not.
    pub fn upload(&mut self, server: usize, foreign: bool) {
        if self.servers[server].foreign || self.awaits_member_list() {
            return;
        }
        let taken = &self.backups.taken;
        let (mut state, image) = if foreign || taken.is_empty() {
            let accepted = self.servers.iter().map(|server| server.trust.accepted).max();
            let epoch = accepted.unwrap_or(0).max(self.checks.committed.epoch());
            let image = Image::foreign(epoch + self.rng.pick(&[1, 2, 7, 100]), &mut self.rng);
            (image.to_state(), Rc::new(image))
        } else {
            let backup = &taken[self.rng.below(taken.len() as u64) as usize];
            let state = read(&backup.disk, &backup.name).expect("it was read when it was taken");
            (state, backup.image.clone())
        };
        state.prepare_for_restore();
        self.note(|| format!("s{} is asked to restore a backup of {}", server + 1, image.zxid));
        self.backups.uploaded.push((tree::digest(&state), image));
        self.mail(server, Mail::Input(Input::Restore(Box::new(state))));
    }

    /// Checks the file of a backup that was asked for in state `asked_in`, and keeps it for
    /// restores.
    pub fn backup_published(
        &mut self,
        server: usize,
        asked_in: StateId,
        name: &str,
    ) -> Result<(), Violation> {
        let me = &self.servers[server];
        let unchanged = me.process.as_ref().is_some_and(|it| it.shared.state_id() == asked_in);
        // The AdminServer discards a backup whose state was replaced.
        if !unchanged || me.foreign || me.trust.corruption.is_some() {
            return Ok(());
        }
        let disk = MemDisk::new("backup");
        let bytes = me.disk.mem.bytes(Dir::Snapshots, name).unwrap_or_default();
        disk.put(Dir::Snapshots, name, &bytes);
        let wrong = |what| Rule::Backup.broken(format!("{name} of s{}: {what}", server + 1));
        let state = read(&disk, name).map_err(wrong)?;
        let zxid = state.last_zxid();
        if self.rng.one_in(3) {
            // The server must be able to start on the directory that the backup has left.
            let fault = Fault::Process(ProcessFault::Crash { server, power: false });
            self.after(1_000, Event::Again { fault });
        }
        let checks = &self.checks.clients;
        if !checks.history.is_state(zxid.0) && !self.checks.deliveries.is_begin(zxid) {
            // A server in read-only mode also holds proposals that may never be committed.
            self.summary.count_event("backup at an uncommitted zxid");
            return match self.is_inexact(&state) {
                true => Err(wrong(format!("it is not the tree after {zxid}"))),
                false => Ok(()),
            };
        }
        if let Some(difference) = tree::difference_at(&state, &checks.model, zxid.0) {
            return Err(wrong(format!("at {zxid}, {difference}")));
        }
        self.summary.count_event("backup compared with the model");
        let image = Rc::new(Image::of(&checks.model, zxid));
        self.backups.taken.push(Backup { disk, name: name.to_owned(), image });
        Ok(())
    }

    /// After each step of a server, tells the checkers of a backup that it has just installed.
    pub fn follow_restore(&mut self, server: usize) -> Result<(), Violation> {
        let Some(process) = &mut self.servers[server].process else { return Ok(()) };
        let installs = std::mem::take(&mut process.installs);
        if !installs || process.replica().restored() != Restored::Saving {
            return Ok(());
        }
        let state = process.shared.state.read();
        let (zxid, digest) = (state.last_zxid(), tree::digest(&state));
        let requested = self.backups.requested.get(&server);
        let mut uploaded =
            self.backups.uploaded.iter().filter(|(_, it)| Some(&it.zxid) == requested);
        let Some((_, image)) = uploaded.rfind(|(known, _)| *known == digest) else {
            return Err(Rule::Restore
                .broken(format!("s{} restores a tree at {zxid} that is no backup", server + 1)));
        };
        self.checks.deliveries.restores(server, zxid)?;
        self.checks.clients.restore_proposed(zxid, image.clone());
        Ok(())
    }
}
