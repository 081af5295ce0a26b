//! Reads the backup: first for the comparison, and then again for the data that will be written.
//!
//! The first pass verifies the server's digests, and keeps only hashes of most data. The second pass
//! accepts only data that has these hashes.

use std::cell::Cell;
use std::path::{Path, PathBuf};

use oxkeeper_admin::text::quote;
use oxkeeper_backup::replay::{ReplayOptions, abridged_tree_at};
use oxkeeper_backup::restore::later_sequence_numbers;
use oxkeeper_backup::{Error, Manifest, Point, abridge};
use oxkeeper_cli_common::{Activity, Failure, errln, time};
use oxkeeper_common::escape::field;
use oxkeeper_data_files::progress;
use oxkeeper_host::units::size;
use oxkeeper_live_tree::path::contains;
use oxkeeper_live_tree::restore::saved::Subtree;
use oxkeeper_live_tree::restore::spool::Spool;
use oxkeeper_live_tree::restore::value::summarize;
use oxkeeper_proto::Zxid;
use oxkeeper_state::{NodeId, OwnerKind, Tree};

use super::report::Report;
use crate::backup::store::Backup;

/// Maximum number of bytes of long data that each pass keeps in memory.
pub const MEMORY_BYTES: usize = 8 << 20;

/// A point in a backup, and how it is read.
pub struct Source<'a> {
    pub backup: &'a Backup,
    pub point: Point<'a>,
    /// The timelines that were restored from that of the point.
    pub restored: Vec<&'a Manifest>,
    pub ignore_mismatches: bool,
    /// Usually [`MEMORY_BYTES`].
    pub memory_bytes: usize,
    /// The directories in which a temporary file may be created, best first.
    pub directories: Vec<PathBuf>,
}

impl Source<'_> {
    /// Reads the subtree at `report.path`, and enters the point into `report`. Also returns the zxid
    /// of the snapshot that was used.
    pub fn subtree(
        &self,
        chroot: &str,
        report: &mut Report<'_>,
    ) -> Result<(Subtree, Zxid), Failure> {
        let (activity, progress) = self.progress(&self.backup.name);
        let (top, spare_bytes) = (report.path.as_str(), Cell::new(self.memory_bytes));
        let summarize = |path: &str, data: &[u8], out: &mut Vec<u8>| {
            if contains(top, path) || contains(path, top) {
                summarize(data, &spare_bytes, out);
            }
        };
        let options =
            ReplayOptions { ignore_mismatches: self.ignore_mismatches, progress: &progress };
        let tree = abridged_tree_at(&*self.backup.store, self.point, options, &summarize);
        drop(activity);
        let tree = tree.map_err(|error| self.backup.failure(error))?;
        for warning in &tree.warnings {
            match warning {
                Error::Mismatch { .. } => errln!("warning: {warning}."),
                _ => errln!("warning: {warning}. An older snapshot was used instead."),
            }
        }
        report.zxid = tree.state.last_zxid().to_string();
        report.time = tree.time_ms.map(time::iso);
        let top = find(&tree.state.tree, report, chroot)?;
        Ok((Subtree::collect(&tree.state, top), tree.snapshot))
    }

    /// Raises the counters of `subtree` above the sequence numbers that were issued after the point.
    pub fn raise_counters(
        &self,
        subtree: &mut Subtree,
        report: &mut Report<'_>,
    ) -> Result<(), Failure> {
        let activity = Activity::start("Reading the sequence numbers that were issued later");
        let store = &*self.backup.store;
        let mut raise = |parent: &str, next| subtree.raise_counter(parent, next);
        let read = later_sequence_numbers(store, self.point, &self.restored, &|_| {}, &mut raise);
        drop(activity);
        match read {
            Ok(()) => {}
            Err(error) if error.is_damage() => report.warn(format!(
                "{error}. That is after the restored point, but sequence numbers that were issued \
                 after the damage may be issued again."
            )),
            Err(error) => {
                let what = format!("cannot read the backup after the point: {error}");
                return Err(Failure::new(what)
                    .hint("Try again, or pass --skip-counters to restore without that part."));
            }
        }
        Ok(())
    }

    /// Reads the data that `spool` lacks, from `snapshot` and the logs after it.
    pub fn fill(
        &self,
        spool: &mut Spool,
        (subtree, snapshot): (&Subtree, Zxid),
        report: &mut Report<'_>,
    ) -> Result<(), Failure> {
        let bytes = spool.missing_bytes();
        if bytes > self.memory_bytes as u64 && !spool.use_file(&self.directories) {
            report.warn(format!(
                "the restore keeps {} of data in memory, because no temporary directory is \
                 writable and has three times as much free space. Set TMPDIR to one that does.",
                size(bytes)
            ));
        }
        let (_activity, progress) = self.progress("the data to restore");
        let mut stored = Ok(());
        let mut offer = |path: &str, data: &[u8]| {
            stored = spool.offer(subtree, path, data);
            stored.is_ok() && spool.missing_bytes() > 0
        };
        let store = &*self.backup.store;
        let read = abridge::visit_data(store, self.point, snapshot, &progress, &mut offer);
        if let (Err(error), Some(directory)) = (stored, spool.directory()) {
            return Err(Failure::new(format!(
                "nothing was changed, because a temporary file in {} cannot be written: {error}",
                directory.display()
            ))
            .hint(format!("Set TMPDIR to a directory with {} of free space.", size(3 * bytes))));
        }
        read.map_err(|error| self.backup.failure(error))?;
        match spool.missing_bytes() {
            0 => Ok(()),
            _ => Err(Failure::new(
                "nothing was changed, because a second read of the backup differs",
            )
            .hint("Check the backup with `oxkeeper backup verify`.")),
        }
    }

    fn progress(&self, what: &str) -> (Activity, impl Fn(u64) + use<>) {
        let activity = Activity::start(format!("Reading {what}"));
        let counter = progress::counter(&activity, Path::new(what), self.point.stored_bytes());
        (activity, counter)
    }
}

/// Finds the top of the subtree in the backup.
fn find(tree: &Tree, report: &Report<'_>, chroot: &str) -> Result<NodeId, Failure> {
    let (path, zxid) = (field(&report.path), &report.zxid);
    let Some(node) = tree.lookup(&report.path) else {
        let chroot = match chroot {
            "" => String::new(),
            chroot => format!("--path is relative to the chroot {} in --into. ", field(chroot)),
        };
        let history = format!("oxkeeper backup history {}", quote(&report.path));
        return Err(Failure::new(format!("{path} does not exist in the backup at zxid {zxid}"))
            .hint(format!(
                "{chroot}Run `{history}` to see when it existed, and choose such a point with \
                 --time or --zxid."
            )));
    };
    if matches!(tree.owner_kind(node), OwnerKind::Ephemeral(_)) {
        return Err(Failure::new(format!("{path} is an ephemeral znode at zxid {zxid}"))
            .hint("Ephemeral znodes are not restored. The client that owns it must create it."));
    }
    Ok(node)
}
