//! Chooses the timeline for a command that maintains a backup.

use oxkeeper_backup::origin::{self, Site};
use oxkeeper_backup::select::{ACTIVE_MS, may_be_clone};
use oxkeeper_backup::{Catalog, Manifest, upload};
use oxkeeper_cli_common::Failure;
use oxkeeper_storage::RealDisk;

use crate::backup::common::no_timeline;
use crate::backup::store::Backup;

/// Returns the timeline of `--timeline`, or that of the server of `--config`, or else the one that
/// was written last. A possible clone of a running ensemble does not count as the last one.
pub fn choose<'a>(backup: &Backup, catalog: &'a Catalog) -> Result<&'a Manifest, Failure> {
    let is_clone = |fork: &Manifest| {
        catalog.timelines.iter().any(|older| {
            may_be_clone(fork, older)
                && fork.written_ms < older.written_ms.saturating_add(ACTIVE_MS)
        })
    };
    let found = match backup.timeline {
        Some(number) => catalog.timeline(number),
        None => of_server(backup, catalog)
            .or_else(|| catalog.timelines.iter().max_by_key(|it| (!is_clone(it), it.written_ms))),
    };
    found.ok_or_else(|| no_timeline(backup, catalog))
}

/// Returns the timeline of the server of `--config`, if its files or its settings identify one.
pub fn of_server<'a>(backup: &Backup, catalog: &'a Catalog) -> Option<&'a Manifest> {
    let settings = backup.settings.as_ref()?;
    let data = settings.data.as_ref();
    let disk = data.and_then(|data| RealDisk::open_unlocked(&data.data_dir, &data.log_dir).ok());
    let last = |fits: &dyn Fn(&Manifest) -> bool| {
        catalog.timelines.iter().filter(|it| fits(it)).max_by_key(|it| it.written_ms)
    };
    let last_at = |fits: &dyn Fn(&Site) -> bool| {
        last(&|it| it.origin.as_ref().is_some_and(|origin| fits(&origin.site)))
    };
    let remembered = disk.as_ref().and_then(origin::remembered);
    // `backup run` writes nothing to the data directory, and an older release records no site.
    let directory = disk.as_ref().map(oxkeeper_backup_store::directory_id);
    let ensemble = disk.as_ref().and_then(|disk| upload::ensemble_of(disk).ok()?);
    last(&|it| Some(&it.id) == remembered.as_ref())
        .or_else(|| last_at(&|site| Some(&site.directory) == directory.as_ref()))
        .or_else(|| last_at(&|site| site.members.iter().any(|it| settings.members.contains(it))))
        .or_else(|| last(&|it| ensemble.is_some() && it.ensemble == ensemble && has_logs(it)))
}

fn has_logs(manifest: &Manifest) -> bool {
    manifest.ranges.iter().any(|range| !range.logs.is_empty())
}
