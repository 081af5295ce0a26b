//! A backup equals the model at one zxid, and a restore installs that tree unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use oxkeeper_proto::Zxid;
use oxkeeper_replica::Input;
use oxkeeper_replica::replica::Restored;
use oxkeeper_state::State;
use oxkeeper_storage::MemDisk;

use crate::backup::read;
use crate::check::image::Image;
use crate::check::ledger::Ledger;
use crate::check::{exact, tree};
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::server::Mail;
use crate::violation::{Rule, Violation};

/// The observations of the restores.
#[derive(Debug, Default)]
pub struct Restores {
    /// The trees that were sent to a server for a restore, each with its digest.
    uploaded: Vec<(u64, Rc<Image>)>,
    /// The zxid of the backup that each server restores. It tells backups with equal trees apart.
    requested: BTreeMap<usize, Zxid>,
    /// The servers whose current step has asked the disk to save a tree that replaces the history.
    installing: BTreeSet<usize>,
}

impl Restores {
    /// Notes a tree that is sent to a server for a restore.
    pub fn uploads(&mut self, state: &State, image: Rc<Image>) {
        self.uploaded.push((tree::digest(state), image));
    }

    /// Notes that a server asks its disk to save a tree that replaces the history.
    pub fn installs(&mut self, server: usize) {
        self.installing.insert(server);
    }

    /// Notes a request for a restore, unless the server must ignore it because of its `progress`.
    pub fn follow_request(&mut self, server: usize, progress: Restored, mail: &Mail) {
        if let Mail::Input(Input::Restore(state)) = mail
            && !matches!(progress, Restored::Waiting | Restored::Saving)
        {
            self.requested.insert(server, state.last_zxid());
        }
    }

    /// After each step of a server, tells the checkers of a backup that it has just installed.
    /// Returns whether there is one.
    pub fn follow_restore(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        server: usize,
    ) -> Result<bool, Violation> {
        let Some(process) = &cluster.servers[server].process else { return Ok(false) };
        let installs = self.installing.remove(&server);
        if !installs || process.replica().restored() != Restored::Saving {
            return Ok(false);
        }
        let state = process.shared.state.read();
        let (zxid, digest) = (state.last_zxid(), tree::digest(&state));
        let requested = self.requested.get(&server);
        let mut uploaded = self.uploaded.iter().filter(|(_, it)| Some(&it.zxid) == requested);
        let Some((_, image)) = uploaded.rfind(|(known, _)| *known == digest) else {
            return Err(Rule::Restore
                .broken(format!("s{} restores a tree at {zxid} that is no backup", server + 1)));
        };
        ledger.deliveries.restores(server, zxid)?;
        ledger.clients.restore_proposed(zxid, image.clone());
        Ok(true)
    }
}

/// Checks the file of a backup. Returns its tree, unless the model does not know its zxid.
pub fn check_file(
    ledger: &Ledger,
    summary: &mut Summary,
    server: usize,
    disk: &MemDisk,
    name: &str,
) -> Result<Option<Image>, Violation> {
    let wrong = |what| Rule::Backup.broken(format!("{name} of s{}: {what}", server + 1));
    let state = read(disk, name).map_err(wrong)?;
    let zxid = state.last_zxid();
    let checks = &ledger.clients;
    if !checks.history.is_state(zxid.0) && !ledger.deliveries.is_begin(zxid) {
        // A server in read-only mode also holds proposals that may never be committed.
        summary.count_event("backup at an uncommitted zxid");
        return match exact::is_inexact(ledger, &state) {
            true => Err(wrong(format!("it is not the tree after {zxid}"))),
            false => Ok(None),
        };
    }
    if let Some(difference) = tree::difference_at(&state, &checks.model, zxid.0) {
        return Err(wrong(format!("at {zxid}, {difference}")));
    }
    summary.count_event("backup compared with the model");
    Ok(Some(Image::of(&checks.model, zxid)))
}
