//! The result of `backup restore --to`, as text and as JSON.

use std::path::Path;

use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::restore::Prepared;
use oxkeeper_cli_common::point_in_time::with_local_time;
use oxkeeper_common::escape;
use oxkeeper_data_files::new_directory::Target;
use oxkeeper_data_files::text::shell_word;
use oxkeeper_host::units::{count, grouped};
use oxkeeper_proto::Epoch;
use oxkeeper_state::State;
use serde::Serialize;

use super::peers::Living;
use crate::backup::common::{Timestamp, compared, fields};

/// A finished restore. Znodes are counted as `srvr` counts them.
#[derive(Debug, Serialize)]
pub struct Restored {
    /// Always true. It tells this result from [`Skipped`].
    pub restored: bool,
    pub directory: String,
    pub store: String,
    pub timeline: u32,
    /// The last transaction that the restore contains.
    pub zxid: HexZxid,
    /// The time of that transaction, if a log has it.
    pub time: Option<Timestamp>,
    pub snapshot_zxid: HexZxid,
    pub snapshot_time: Option<Timestamp>,
    pub transactions: u64,
    pub digests_compared: u64,
    pub znode_count_compared: bool,
    /// The number of znodes before the ephemeral ones were removed.
    pub znodes_at_point: u64,
    pub znodes: u64,
    pub sessions_removed: u64,
    pub ephemerals_removed: u64,
    pub counters_raised: u64,
    /// The zxid at which the new ensemble begins.
    pub new_zxid: HexZxid,
    pub epoch: Epoch,
    pub lost_acls: Vec<String>,
    pub warnings: Vec<String>,
    pub next_steps: Vec<String>,
}

/// Why `--bootstrap` has changed nothing.
#[derive(Debug, Serialize)]
pub struct Skipped {
    /// Always false.
    restored: bool,
    directory: String,
    /// `has_data`, `ensemble_recorded`, `peer_serves` or `peer_has_data`.
    reason: &'static str,
    peer: Option<String>,
    /// The reason as a sentence.
    pub message: String,
}

impl Restored {
    /// The report for people. The warnings have gone to standard error.
    pub fn text(&self) -> String {
        let Restored { directory, store, timeline, epoch, .. } = self;
        let time = self.time.map(|time| format!(", written at {}", with_local_time(time.0)));
        let taken = self.snapshot_time.map(|time| format!(" ({time})")).unwrap_or_default();
        let snapshot = format!("{}{taken}", self.snapshot_zxid.0);
        let transactions = count(self.transactions, "transaction");
        let counters = match self.counters_raised {
            0 => "unchanged; the backup shows no later sequence numbers".to_owned(),
            raised => {
                format!("{} raised above the numbers that were issued later", grouped(raised))
            }
        };
        let sessions = format!(
            "{} and {} removed",
            count(self.sessions_removed, "session"),
            count(self.ephemerals_removed, "ephemeral znode")
        );
        let mut lines = vec![
            ("Point", format!("zxid {}{}", self.zxid.0, time.unwrap_or_default())),
            ("Built from", format!("{transactions} after the snapshot at {snapshot}")),
            ("Compared with", compared(self.digests_compared, self.znode_count_compared)),
            ("Znodes", format!("{}, with the versions that they had then", grouped(self.znodes))),
            ("Sessions", sessions),
            ("Sequence counters", counters),
            ("New zxid", format!("{} (epoch {epoch})", self.new_zxid.0)),
        ];
        if !self.warnings.is_empty() {
            lines.push(("Warnings", format!("{}, on standard error", self.warnings.len())));
        }
        let mut text = format!("Restored timeline {timeline} of {store} to {directory}.\n");
        text += &fields(&lines);
        if !self.next_steps.is_empty() {
            text += "\nNext steps:\n";
        }
        for (number, step) in (1..).zip(&self.next_steps) {
            text += &format!("  {number}. {step}\n");
        }
        text
    }
}

impl Skipped {
    /// The directory `found` holds the data of an earlier start or restore.
    pub fn has_data(target: &Target, found: &Path) -> Skipped {
        let message = format!("Nothing was restored, because {} holds data.", found.display());
        let directory = target.data_dir.display().to_string();
        Skipped { restored: false, directory, reason: "has_data", peer: None, message }
    }

    /// The members file records the ensemble `id`, which may have newer data than the backup.
    pub fn ensemble_recorded(target: &Target, id: &str) -> Skipped {
        let message = format!(
            "Nothing was restored, because the members file records ensemble {}. This member will \
             get the data from the leader. If a majority of the members has lost its data, create \
             an OxkeeperTask with `recover`. If all have, create one with `restore`.",
            escape::field(id)
        );
        let directory = target.data_dir.display().to_string();
        Skipped { restored: false, directory, reason: "ensemble_recorded", peer: None, message }
    }

    /// The ensemble has lived on since the backup was restored or taken.
    pub fn peer_lives(target: &Target, Living { peer, serves }: &Living) -> Skipped {
        let (reason, state) = match serves {
            true => ("peer_serves", "is serving"),
            false => ("peer_has_data", "has the data of an ensemble"),
        };
        let message = format!(
            "Nothing was restored, because {peer} {state}. This member will get the data from the \
             leader."
        );
        let directory = target.data_dir.display().to_string();
        Skipped { restored: false, directory, reason, peer: Some(peer.to_string()), message }
    }
}

/// What the user must know about the changes to the tree.
pub fn warnings_of(prepared: &Prepared) -> Vec<String> {
    const SHOWN: usize = 5;
    let mut warnings = Vec::new();
    if let Some(error) = &prepared.unread {
        warnings.push(format!(
            "a part of the backup after the restored point is damaged or unreadable, so its \
             sequence numbers may be issued again. Check that all members get the new zxid {}, or \
             copy one result to all. The first cause is that {error}",
            prepared.zxid
        ));
    }
    if !prepared.lost_acls.is_empty() {
        let paths = prepared.lost_acls.iter().take(SHOWN).map(|path| escape::field(path));
        warnings.push(format!(
            "the backup lacks the ACL of {}, including {}. Only the super user can access them \
             until it sets a new ACL",
            count(prepared.lost_acls.len() as u64, "znode"),
            paths.collect::<Vec<_>>().join(", ")
        ));
    }
    warnings
}

/// What to do with the restored directory.
pub fn next_steps(target: &Target, belongs_to_root: bool, state: &State) -> Vec<String> {
    let mut steps = vec![
        format!(
            "For an ensemble, run the same restore on every member, or copy {} into their \
             dataDir, before you start any of them. Start a late member with an empty dataDir.",
            shell_word(&target.files())
        ),
        "Give each member its own myid file. If a server has a separate dataLogDir, rename the old \
         version-2 in it."
            .to_owned(),
    ];
    let ttl_znodes = state.ttl_nodes().len() as u64;
    if ttl_znodes > 0 {
        let is_old = state.tree.owner_rules().emulate_353_ttl;
        steps.push(format!(
            "Set extendedTypesEnabled=true{} on every server. Otherwise it deletes the {}.",
            if is_old { " and emulate353TTLNodes=true" } else { "" },
            count(ttl_znodes, "restored TTL znode")
        ));
    }
    if belongs_to_root {
        steps.push(format!(
            "The files belong to root. Give them to the user of the server: chown -R USER: {}",
            shell_word(&target.data_dir)
        ));
    }
    steps.push("Start the servers, and restart the clients, whose sessions are gone.".to_owned());
    steps
}
