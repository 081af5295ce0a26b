//! This server's ensemble id, and its comparison with the ids of peers.
//!
//! Zab compares histories by epoch and zxid alone. That is wrong for two histories that began
//! separately, as after the loss of a majority of disks. The ensemble id tells them apart.
//! `leader/identity.rs` chooses the id, `learner/identity.rs` checks and adopts it, and
//! `zab/identity.rs` applies it to elections and to `oxkeeper recover`.
//! Source: `docs/spec/quorum-protocol.md` 4.3, 4.4.

use std::collections::{BTreeMap, BTreeSet};

pub use oxkeeper_proto::identity::HistoryRelation;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Encode, Epoch, ServerId, Zxid};

use crate::error::Misbehaved;

/// The number of epochs that `oxkeeper recover` skips. The members that lost their disks may have
/// used epochs that the surviving member never saw, and those zxids must not be reused.
pub const RECOVERY_EPOCH_GAP: Epoch = 1_000;

/// What a server knows about its identity when it starts.
#[derive(Clone, Debug, Hash)]
pub struct IdentityAtStart {
    /// The identity that was read from the data directory.
    pub stored: Identity,
    /// A random ensemble id, used if this server has to choose the id for its ensemble.
    pub fresh: EnsembleId,
    /// An operator has run `oxkeeper recover` on this directory.
    pub recover: bool,
}

/// What a peer's identity means for this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Nothing shows that the peer belongs to another ensemble.
    Compatible,
    /// The peer belongs to another ensemble.
    Foreign,
    /// The peer's ensemble replaces this server's, by an operator's decision.
    Overrules,
}

/// This server's identity, and the state of conflicts and recoveries that involve its peers.
#[derive(Clone, Debug, Default, Hash)]
pub struct Identities {
    /// False for a server that ignores ensemble ids, as Apache ZooKeeper does.
    enabled: bool,
    /// This server's identity. The write to disk may still be in progress.
    pub own: Identity,
    /// The number of writes of `own` that the disk has not completed yet.
    pub saving: u32,
    /// See [`IdentityAtStart::fresh`].
    pub fresh: EnsembleId,
    /// If this leader's data may be older than its ensemble: the epoch in which it took the
    /// ensemble id. Otherwise 0. Zxids of earlier epochs may name different transactions on other
    /// members.
    pub shared_from: Epoch,
    /// Connected members of other ensembles.
    pub foreign: BTreeMap<ServerId, EnsembleId>,
    /// Peers of this ensemble on which an operator has run `oxkeeper recover`. A peer is left out
    /// if it votes for a history that is newer than this server's.
    pub recovering_peers: BTreeSet<ServerId>,
    /// True if this server is empty and has heard of a peer's `oxkeeper recover`. It then votes
    /// with zxid 0, even if it may not create a database (zxid -1) and so could not vote otherwise.
    pub helps_recovery: bool,
    /// The highest epoch in the backup, or 0. After `oxkeeper recover` on this server, the ensemble
    /// must continue in a higher epoch.
    pub used_epoch: Epoch,
    /// The leader that this recovering server last refused for having no confirmed ensemble id.
    pub refused_leader: Option<ServerId>,
}

impl Identities {
    /// Builds the state at startup. `has_transactions` is true if this server holds or has
    /// acknowledged any transaction.
    pub fn new(start: Option<IdentityAtStart>, current: Epoch, has_transactions: bool) -> Self {
        let Some(IdentityAtStart { stored, fresh, .. }) = start else {
            return Identities::default();
        };
        // The ensemble id exists to protect data, so a server without transactions is not bound to
        // its stored id and may join any ensemble.
        let own = match stored.standing {
            _ if has_transactions => stored,
            Standing::Confirmed if current > 0 => {
                Identity { standing: Standing::Proposed(current), ..stored }
            }
            // Keep an abandoned id, so that the recovery's leader can record it as replaced.
            Standing::Proposed(_) | Standing::Abandoned if current > 0 => stored,
            _ => Identity::default(),
        };
        let fresh = EnsembleId(fresh.0.max(1));
        Identities { enabled: true, own, fresh, ..Default::default() }
    }

    /// Whether this server exchanges ensemble ids at all.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// The identity to send to peers, or `None` if this server ignores ensemble ids.
    pub fn claim(&self) -> Option<Identity> {
        self.enabled.then(|| self.own.clone())
    }

    /// Returns this server's identity marked as confirmed, without asking a quorum. Uses the random
    /// id `fresh` if the server has no ensemble id yet.
    pub fn confirmed_alone(&self) -> Identity {
        let id = if self.own.id == EnsembleId::NONE { self.fresh } else { self.own.id };
        Identity { id, standing: Standing::Confirmed, ..self.own.clone() }
    }

    /// Whether `oxkeeper recover` on another member has made this server give up its history.
    pub fn is_abandoned(&self) -> bool {
        self.own.standing == Standing::Abandoned
    }

    /// Whether `oxkeeper recover` is in progress on this server or on a peer of this ensemble.
    pub fn is_recovery(&self) -> bool {
        self.own.recovering || !self.recovering_peers.is_empty()
    }

    /// Compares a peer's identity with this server's.
    pub fn relation(&self, theirs: &Identity) -> Relation {
        let own = &self.own;
        if theirs.confirmed().is_none_or(|id| id == own.id) || self.is_abandoned() {
            return Relation::Compatible;
        }
        // `replaces` takes precedence over `recovering`, so that only one of two recoveries wins.
        let resists = own.recovering || own.replaces.contains(&theirs.id);
        if theirs.replaces.contains(&own.id) || theirs.recovering && !resists {
            Relation::Overrules
        } else if own.standing == Standing::Confirmed {
            Relation::Foreign
        } else {
            Relation::Compatible
        }
    }

    /// Whether a peer votes for a restored history that would replace this server's. This server
    /// would refuse such a leader for its proposed id, so it must not elect it either.
    ///
    /// `voted` is the epoch in the peer's vote, and `current` is this server's. A restored member
    /// with an older epoch is only late, and may join.
    pub fn is_rival(&self, theirs: &Identity, voted: i64, current: Epoch) -> bool {
        let Standing::Proposed(proposed) = theirs.standing else { return false };
        self.own.confirmed().is_some_and(|id| id != theirs.id)
            && !theirs.founded
            && (i64::from(current)..=i64::from(proposed)).contains(&voted)
    }

    /// Records that `server` belongs to another ensemble, and logs it once.
    pub fn note_foreign(&mut self, server: ServerId, theirs: EnsembleId) {
        let expected = self.own.recovering || self.own.replaces.contains(&theirs);
        if self.foreign.insert(server, theirs) == Some(theirs) || expected {
            return;
        }
        tracing::error!(
            "Server {server} belongs to another ensemble: its ensemble id is {theirs}, and this \
             server's is {}. They do not vote or synchronize with each other, and both keep their \
             data. If a majority of the members is new or has lost its data, run `oxkeeper \
             recover` on the member that has the data. Otherwise check the server addresses and \
             data directories of both. See \"Members belong to different ensembles\" in the manual",
            self.own.id
        );
    }
}

/// The IDENTITY packet. It is sent only to peers that have sent an identity themselves.
pub fn packet(identity: &Identity) -> Packet {
    Packet::with(PacketKind::Identity, Zxid::ZERO, identity.to_bytes())
}

/// Reads the data of an IDENTITY packet.
pub fn from_packet(packet: &Packet) -> Result<Identity, Misbehaved> {
    packet.data.as_deref().and_then(Identity::decode).ok_or_else(|| Misbehaved::Unexpected {
        phase: "exchanging ensemble ids",
        got: "malformed IDENTITY packet".to_owned(),
    })
}
