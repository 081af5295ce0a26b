//! The part of `oxst` in which a server that does not serve says what it is waiting for.

use oxkeeper_proto::ServerId;
use serde::{Deserialize, Serialize};

use super::BackupWait;

/// The one thing that a server needs next in order to serve. It is the server's state at this
/// moment, and no conclusion about the cause.
///
/// For a new reason, add a variant here, its condition to `monitor/view/waits_for.rs` in the
/// server, and its sentence to `diagnosis/waiting.rs` in `oxkeeper-admin`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum WaitsFor {
    /// Its disk has not finished a request.
    Disk {
        /// For how long the log thread has been busy with it, in ms.
        ms: u64,
    },
    /// Its disk cannot hold a leader's snapshot next to its damaged files.
    Room,
    /// It is empty, and its backup has data or could not be read.
    Backup(BackupWait),
    /// It is empty, and has evidence that the ensemble is not new.
    Data {
        /// The voters that have not shown themselves to be empty.
        servers: Vec<ServerId>,
    },
    /// It is an empty pod, and the other pods or its members file do not allow a new ensemble.
    Pods,
    /// It takes part in an election, and lacks a quorum of equal votes.
    Votes {
        /// The voters without an election connection, or without a vote in this election.
        missing: Vec<ServerId>,
        /// The voters whose votes do not count, because they have lost their data.
        emptied: Vec<ServerId>,
    },
    /// It has no vote, and has not found a leader that a quorum of the voters confirms.
    Election {
        /// The voters without a connection that it also waits for, because it has lost an epoch.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        awaited: Vec<ServerId>,
    },
    /// It knows its leader, and is connecting to it or being synchronized.
    Leader {
        /// The leader's `myid`.
        server: ServerId,
    },
    /// It was elected, and no quorum is synchronized with it yet.
    Followers {
        /// The voters that have not introduced themselves on its quorum port.
        missing: Vec<ServerId>,
    },
    /// A reason that only a later release knows.
    #[serde(other)]
    Other,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;

    #[test]
    fn a_reason_of_a_later_release_leaves_the_report_readable() {
        let read = |value| {
            Report::read(&format!(r#"{{"format":1,"waits_for":{value}}}"#)).unwrap().waits_for
        };
        assert_eq!(read(r#"{"what":"new","servers":[2]}"#), Some(WaitsFor::Other));
        let backup = WaitsFor::Backup(BackupWait { timeline: Some(2) });
        assert_eq!(read(r#"{"what":"backup","timeline":2}"#), Some(backup));
    }
}
