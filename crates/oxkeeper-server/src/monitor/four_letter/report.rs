//! The answer to `oxst`, the one four-letter command that Apache ZooKeeper does not have.
//!
//! `oxkeeper status` and `oxkeeper recover` need it most when a member does not serve, and cannot
//! expect a whitelist to have been prepared, so it is always answered. Anyone who reaches the
//! client port may read it. It therefore holds no address, path, znode name or digest.
//! The format is in `docs/operations.md`, "The oxst command".

use oxkeeper_proto::ServerId;
use serde::Serialize;

/// Version of the format. Adding a key does not change it.
const FORMAT: u32 = 1;

/// The ensemble that a server belongs to, and the condition of its data. Zxids are hexadecimal
/// strings, because many JSON readers round numbers that large.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// `myid`; `None` for a standalone server.
    pub server_id: Option<ServerId>,
    /// The `Mode` of `srvr`; `None` if the server does not serve clients.
    pub mode: Option<&'static str>,
    /// Whether this member leads or follows a quorum, even if it does not serve clients itself.
    pub in_quorum: bool,
    /// `election`, `discovery`, `synchronization` or `broadcast`; `None` for a standalone server.
    pub phase: Option<&'static str>,
    /// The last transaction applied; `None` if the server has no data.
    pub zxid: Option<String>,
    /// The `Node count` of `srvr`.
    pub znodes: u64,
    /// `None` until the member has been part of an ensemble that has an id.
    pub ensemble_id: Option<String>,
    /// Members heard recently that belong to another ensemble, and are refused.
    pub foreign_members: Vec<ForeignMember>,
    /// Whether `oxkeeper recover` was run on this member and the recovery has not finished.
    pub recovering: bool,
    /// Leaders without an ensemble id that the recovery refuses to follow.
    pub refused_without_id: Vec<ServerId>,
    /// Whether a recovery on another member has overruled this server's history.
    pub overruled: bool,
    /// Whether acknowledged transactions are missing from the end of the log.
    pub lost_tail: bool,
    /// `None` if every digest matched since the tree was last loaded or replaced.
    pub digest_mismatches: Option<DigestMismatches>,
    /// Histories that were replaced and kept.
    pub set_aside: Vec<SetAside>,
}

/// A member of another ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ForeignMember {
    /// Its `myid`.
    pub server_id: ServerId,
    /// The ensemble that it belongs to.
    pub ensemble_id: String,
}

/// Transactions after which the tree had another digest than the leader's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DigestMismatches {
    /// How many there were.
    pub count: u64,
    /// The first of them.
    pub first_zxid: String,
    /// The latest of them.
    pub last_zxid: String,
}

/// A history that was replaced and kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SetAside {
    /// Its number in `oxkeeper log set-aside list`.
    pub number: u64,
    /// Whether it may be the last copy of committed writes.
    pub needs_attention: bool,
    /// Why it is kept, as a clause.
    pub reason: &'static str,
    /// Its last transaction.
    pub zxid: String,
    /// Its size on disk.
    pub bytes: u64,
}

impl Report {
    /// One line of JSON.
    pub(super) fn text(&self) -> String {
        #[derive(Serialize)]
        struct Versioned<'a> {
            format: u32,
            #[serde(flatten)]
            report: &'a Report,
        }
        let versioned = Versioned { format: FORMAT, report: self };
        serde_json::to_string(&versioned).expect("a report consists of text and numbers") + "\n"
    }
}
