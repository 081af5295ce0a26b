//! Reads a member's data directories as its server would at a start, without changing them.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use oxkeeper_config::ServerConfig;
use oxkeeper_data_files::directory::History;
use oxkeeper_proto::Zxid;
use oxkeeper_state::{Options, OwnerRules};
use oxkeeper_storage::{LoadOptions, OnDamage, OnLostTail, ReadOnlyDisk, StorageError, names};

use crate::Error;

/// The number of znodes in an empty tree, as Apache ZooKeeper counts them.
const BUILT_IN_ZNODES: u64 = 5;

/// Reads the directories of `config`, and refuses those that are empty or damaged.
///
/// The tree is not built while the server runs: in a container, a second tree could exceed the
/// memory limit that the command shares with the server.
pub fn read_history(config: &ServerConfig, is_running: bool) -> Result<History, Error> {
    let data = &config.data;
    let shown = data.data_dir.display();
    let empty = || {
        Error::failed(format!("{shown} has no data to recover from")).hint(
            "Run this command on a member that still has its data. `oxkeeper status` shows \
             the zxid of each member. If none has data, use `oxkeeper backup restore`.",
        )
    };
    if ![data.snapshot_dir(), data.txn_log_dir()].iter().any(|dir| has_history(dir)) {
        return Err(empty());
    }
    let history = load(config, &data.data_dir, &data.log_dir, !is_running)
        .map_err(|error| damaged(&shown, &error))?;
    // A restored snapshot can have znodes under the name of zxid 0.
    if history.last_zxid <= Zxid::ZERO && history.znodes <= Some(BUILT_IN_ZNODES) {
        return Err(empty());
    }
    Ok(history)
}

/// Loads any pair of directories with the storage settings of `config`.
pub fn load(
    config: &ServerConfig,
    data_dir: &Path,
    log_dir: &Path,
    build_tree: bool,
) -> Result<History, StorageError> {
    let disk = ReadOnlyDisk::open(data_dir, log_dir)?;
    let options = LoadOptions {
        trust_empty: config.storage.trust_empty_snapshot,
        autocreate: false,
        skip_lone_checks: config.storage.skip_lone_checks,
        // The server may get a higher `jute.maxbuffer` from flags that this command cannot see.
        record_limit: config.max_record().max(oxkeeper_data_files::MAX_RECORD_BYTES),
        recent: 0,
        on_damage: OnDamage::Refuse,
        on_lost_tail: match config.storage.accept_lost_tail {
            true => OnLostTail::Accept,
            false => OnLostTail::Refuse,
        },
    };
    let owners = OwnerRules {
        extended_types: config.rules.extended_types,
        emulate_353_ttl: config.rules.emulate_353_ttl,
    };
    let state_options = Options { digests: config.storage.digests, owners };
    History::survey(&disk, &options, build_tree.then_some(state_options))
}

/// Whether a `version-2` directory has a snapshot or a log. One that cannot be listed may have.
fn has_history(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(entries) => entries.flatten().any(|entry| {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            names::log_zxid(&name).or(names::snapshot_zxid(&name)).is_some()
        }),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

fn damaged(directory: &impl Display, error: &StorageError) -> Error {
    let keep = "Nothing was changed. Do not delete or move these files: they may be the last copy \
                of the data.";
    let hint = match error {
        StorageError::LostTail(_) => {
            "If no other member has more data, start this server once with \
             oxkeeper.acceptLostTail=true and run this command again. The missing transactions \
             are then lost."
        }
        StorageError::Epoch { .. } => {
            "Its logs and snapshots are intact. See \"A member has damaged files\" in the manual."
        }
        _ => {
            "Run this command on another member that still has its data. If there is none, see \
             \"A damaged log\" in the manual, or restore a backup."
        }
    };
    Error::failed(format!("the data in {directory} cannot be used for a recovery: {error}"))
        .hint(format!("{keep}\n{hint}"))
}
