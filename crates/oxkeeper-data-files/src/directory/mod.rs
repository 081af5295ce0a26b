//! Loads a whole data directory: the newest valid snapshot and the transactions after it.

mod history;

use std::path::Path;

use oxkeeper_proto::Zxid;
use oxkeeper_state::{State, StateDatabase};
use oxkeeper_storage::{LoadOptions, OnLostTail, ReadOnlyDisk, RealDisk, StorageError};

pub use self::history::History;
use crate::MAX_RECORD_BYTES;

/// The contents of a data directory, in memory.
pub struct Loaded {
    /// The znodes, ACLs and sessions.
    pub state: State,
    /// The last transaction that was applied.
    pub last_zxid: Zxid,
    /// The warnings that a starting server would log.
    pub warnings: Vec<String>,
}

/// Loads `dataDir` and `dataLogDir` without changing them. A lost end of the log is accepted.
pub fn load(data_dir: &Path, log_dir: &Path) -> Result<Loaded, StorageError> {
    let disk = ReadOnlyDisk::open(data_dir, log_dir)?;
    let options = LoadOptions { autocreate: false, ..lenient_options() };
    oxkeeper_storage::load(&disk, &options, StateDatabase::with_unknown_settings).map(Loaded::of)
}

/// Loads a copy that the caller has just made, and cleans it up as a server's start does.
pub fn load_copy(disk: &RealDisk) -> Result<Loaded, StorageError> {
    let options = LoadOptions { skip_lone_checks: true, ..lenient_options() };
    oxkeeper_storage::load(disk, &options, StateDatabase::with_unknown_settings).map(Loaded::of)
}

fn lenient_options() -> LoadOptions {
    LoadOptions {
        trust_empty: true,
        on_lost_tail: OnLostTail::Accept,
        record_limit: MAX_RECORD_BYTES,
        recent: 0,
        ..LoadOptions::default()
    }
}

impl Loaded {
    fn of(loaded: oxkeeper_storage::Loaded<StateDatabase>) -> Loaded {
        let mut state = loaded.database.into_state();
        state.infer_owner_rules();
        Loaded { state, last_zxid: loaded.last_zxid, warnings: loaded.warnings }
    }
}
