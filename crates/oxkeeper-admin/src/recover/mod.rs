//! Brings an ensemble back from one member after a majority has lost its data.
//!
//! [`request`] only writes a file into the data directory, and the server carries the recovery out
//! (`docs/spec/quorum-protocol.md`). The other steps protect the operator from a mistake:
//!
//! 1. [`voting_member`] checks that this member can lead a recovery.
//! 2. [`Asker`] queries this member's server and the other members.
//! 3. [`read_history`] reads and checks this member's data directories.
//! 4. [`decide`] says whether a recovery is needed, and what it will cost.
//! 5. [`DataCopy`] keeps a copy of this member's data.
//! 6. After [`request`], [`Asker::wait`] waits for the [`Outcome`].

mod copy;
mod history;
mod members;
mod verdict;

use std::os::unix::fs::MetadataExt;

use oxkeeper_config::{QuorumConfig, ServerConfig};
pub use oxkeeper_data_files::directory::History;
use oxkeeper_proto::Epoch;
use oxkeeper_proto::ensemble::Role;
use oxkeeper_storage::identity;
use serde::Serialize;

pub use self::copy::DataCopy;
pub use self::history::read_history;
pub use self::members::local_address;
pub use self::members::{Asker, Members, answers, is_in_quorum, own_keys};
pub use self::verdict::{Verdict, decide, newest_zxid, warnings_of_serving_member};
use crate::Error;

/// How a run has ended, unless it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The member's ensemble has a quorum. Nothing was changed.
    NotNeeded,
    /// The request is in place, and the recovery ends when enough members run.
    Requested,
    /// The request is in place, but the running server has ignored it so far.
    NotTakenUp,
    /// The other members had a leader, so the server has dropped the request.
    Dropped,
    /// The member serves again.
    Recovered,
}

/// The member's ensemble settings. Only a participant can lead a recovery.
pub fn voting_member(config: &ServerConfig) -> Result<&QuorumConfig, Error> {
    let Some(quorum) = &config.quorum else {
        return Err(Error::failed("this is the configuration of a standalone server").hint(
            "Only an ensemble can be recovered. Start the server, or restore a backup if it has \
             lost its data.",
        ));
    };
    let is_observer = quorum.role == Role::Observer;
    if is_observer || quorum.members.committed().weight(quorum.me) == 0 {
        let kind = if is_observer { "an observer" } else { "a participant of weight 0" };
        let what = format!("server {} is {kind}, which cannot lead a recovery", quorum.me);
        return Err(Error::failed(what).hint(
            "Run this command on a participant that still has its data. If there is none, stop \
             this server and an empty participant, copy this server's version-2 directories to \
             the participant, and run `oxkeeper recover` there.",
        ));
    }
    Ok(quorum)
}

/// The epoch that was given to [`request`], if that recovery has not finished.
pub fn requested(config: &ServerConfig) -> Option<Epoch> {
    identity::requested_recovery(&config.data.snapshot_dir())
}

/// Requests a recovery from this member's data. Its server may be running or stopped. The
/// ensemble will continue in a higher epoch than `above`.
pub fn request(config: &ServerConfig, above: Epoch) -> Result<(), Error> {
    let directory = config.data.snapshot_dir();
    identity::request_recovery(&directory, above).map_err(|error| {
        Error::failed(format!("cannot request the recovery: {error}"))
            .hint("Run this command as the user that runs the server.")
    })?;
    if let Ok(owner) = directory.metadata() {
        // If root runs this command, the server must be able to read the request whatever the
        // umask is. Other users cannot give a file away, and need not.
        let request = directory.join(identity::RECOVERY_REQUEST);
        let _ = std::os::unix::fs::lchown(request, Some(owner.uid()), Some(owner.gid()));
    }
    Ok(())
}
