//! Tells a server without data whether its backup holds the data of an earlier server.

use oxkeeper_backup::Catalog;
use oxkeeper_config::BackupStoreConfig;
use oxkeeper_proto::Zxid;

use crate::open;

/// Returns the number of the newest timeline with any transaction. A bucket that does not exist
/// has none. It blocks until the store answers.
///
/// # Errors
///
/// Fails if the store or one of its timelines cannot be read. That includes a folder that does not
/// exist, because its file system may not be mounted yet.
pub fn newest_timeline(config: &BackupStoreConfig) -> Result<Option<u32>, String> {
    let store = open(config).map_err(|error| error.to_string())?;
    let catalog = match Catalog::read(&store) {
        Err(_) if store.has_found_no_bucket() => return Ok(None),
        read => read.map_err(|error| error.to_string())?,
    };
    let used = catalog.timelines.iter().filter(|manifest| Zxid::ZERO < manifest.highest_zxid());
    match (used.map(|manifest| manifest.timeline).max(), catalog.unreadable.first()) {
        (None, Some((_, error))) => Err(error.to_string()),
        (newest, _) => Ok(newest),
    }
}
