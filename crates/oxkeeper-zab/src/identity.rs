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

/// Epochs that a recovery skips. The lost majority may have used epochs that the survivor never
/// saw, and their zxids must not be given out again.
pub const RECOVERY_EPOCH_GAP: Epoch = 1_000;

/// What a server knows about its identity when it starts.
#[derive(Clone, Debug, Hash)]
pub struct IdentityAtStart {
    /// The identity on its disk.
    pub stored: Identity,
    /// A random id, used if this server has to choose one.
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
    /// The newest identity given to the disk.
    pub own: Identity,
    /// Writes of the identity that the disk has not answered.
    pub saving: u32,
    /// See [`IdentityAtStart::fresh`].
    pub fresh: EnsembleId,
    /// The epoch in which this server, as a leader, took an id that its data may predate, or 0.
    /// Earlier zxids may name other transactions on the other members.
    pub shared_from: Epoch,
    /// Connected members of other ensembles.
    pub foreign: BTreeMap<ServerId, EnsembleId>,
    /// Members of this ensemble on which an operator has run `oxkeeper recover`, and that vote for
    /// no newer history than this server's.
    pub recovering_peers: BTreeSet<ServerId>,
    /// This server is empty and may not create a database (zxid -1), but votes as an empty one
    /// because it has heard of a recovery.
    pub helps_recovery: bool,
    /// The recovery on this server must continue above this epoch, which the backup has seen.
    pub used_epoch: Epoch,
    /// A leader without this ensemble's id that a recovery refuses to follow.
    pub refused_leader: Option<ServerId>,
}

impl Identities {
    /// `has_transactions`: whether the directory holds, or has acknowledged, any transaction.
    pub fn new(start: Option<IdentityAtStart>, current: Epoch, has_transactions: bool) -> Self {
        let Some(IdentityAtStart { stored, fresh, .. }) = start else {
            return Identities::default();
        };
        // The id protects data. A directory without any may join whichever ensemble it finds.
        let own = match stored.standing {
            _ if has_transactions => stored,
            Standing::Confirmed if current > 0 => {
                Identity { standing: Standing::Proposed(current), ..stored }
            }
            // An abandoned id must reach the leader of the recovery, which lists it as replaced.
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

    /// The identity that this server sends to its peers, unless it ignores ensemble ids.
    pub fn claim(&self) -> Option<Identity> {
        self.enabled.then(|| self.own.clone())
    }

    /// This server's identity, confirmed without a quorum. It gets a fresh id if it has none.
    pub fn confirmed_alone(&self) -> Identity {
        let id = if self.own.id == EnsembleId::NONE { self.fresh } else { self.own.id };
        Identity { id, standing: Standing::Confirmed, ..self.own.clone() }
    }

    /// Whether a recovery has overruled this server's history.
    pub fn is_abandoned(&self) -> bool {
        self.own.standing == Standing::Abandoned
    }

    /// Whether an operator has declared the majority lost, here or on a peer of this ensemble.
    pub fn is_recovery(&self) -> bool {
        self.own.recovering || !self.recovering_peers.is_empty()
    }

    /// Compares a peer's identity with this server's.
    pub fn relation(&self, theirs: &Identity) -> Relation {
        let own = &self.own;
        if theirs.confirmed().is_none_or(|id| id == own.id) || self.is_abandoned() {
            return Relation::Compatible;
        }
        // The list of replaced ensembles decides first, so that of two recoveries only one wins.
        let resists = own.recovering || own.replaces.contains(&theirs.id);
        if theirs.replaces.contains(&own.id) || theirs.recovering && !resists {
            Relation::Overrules
        } else if own.standing == Standing::Confirmed {
            Relation::Foreign
        } else {
            Relation::Compatible
        }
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
