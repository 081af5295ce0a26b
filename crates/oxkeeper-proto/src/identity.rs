//! The ensemble id, and what a server tells other Oxkeeper servers about it.
//!
//! An [`Identity`] follows the last field of an election notification, FOLLOWERINFO and
//! OBSERVERINFO, where Apache ZooKeeper stops reading, and is the data of an IDENTITY packet.
//! Source: `docs/spec/quorum-protocol.md` 4.3.

use crate::Epoch;
use crate::jute::{Encode, Reader, put_int, put_long};

/// Marks the bytes as an identity of format version 1. Later versions may only append fields.
const MAGIC: &[u8; 4] = b"OXI1";
/// Bit of the flags for [`Identity::recovering`].
const RECOVERING: u8 = 1;
/// Bit of the flags for [`Identity::founded`].
const FOUNDED: u8 = 2;

/// A random number that an ensemble gets when it first forms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EnsembleId(pub u64);

impl EnsembleId {
    /// Stands for "no id". No ensemble has it.
    pub const NONE: EnsembleId = EnsembleId(0);
}

impl std::fmt::Display for EnsembleId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// How a history that a TRUNC or SNAP replaces is related to the new one. It decides how much of
/// the old history is set aside instead of deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum HistoryRelation {
    /// Both have the same confirmed ensemble id.
    Same,
    /// One of them has no confirmed id, as when the leader is Apache ZooKeeper.
    Unknown,
    /// The old history belongs to another ensemble, has a digest mismatch, or is overruled by a
    /// recovery or a restore. All of it is kept.
    Foreign,
}

impl HistoryRelation {
    /// Returns the value of the key `lineage` in files and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            HistoryRelation::Same => "same",
            HistoryRelation::Unknown => "unknown",
            HistoryRelation::Foreign => "foreign",
        }
    }
}

/// How firmly a server's history is tied to its ensemble id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Standing {
    /// The server has no id yet.
    #[default]
    Unassigned,
    /// The leader of this epoch has proposed the id. A later leader may replace it.
    Proposed(Epoch),
    /// A quorum has stored the id. The server refuses every other ensemble.
    Confirmed,
    /// `oxkeeper recover` on another member has overruled this history. The server votes like an
    /// empty one until a snapshot has replaced its history.
    Abandoned,
}

/// Which ensemble a server's history belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The id, or [`EnsembleId::NONE`].
    pub id: EnsembleId,
    /// How firm the id is.
    pub standing: Standing,
    /// The id is as old as the history, so a history without this id is not part of the ensemble's.
    /// An ensemble that got its id in an upgrade cannot say that.
    pub founded: bool,
    /// A random number that names the last recovery in this history, or 0 if there was none.
    pub recovery: u64,
    /// Ensembles that a recovery of this one has overruled, oldest first. Their members abandon
    /// their history when they meet this ensemble.
    pub replaces: Vec<EnsembleId>,
    /// An operator has run `oxkeeper recover` on this server. This field is never stored.
    pub recovering: bool,
}

impl Identity {
    /// Maximum length of [`Identity::replaces`].
    pub const MAX_REPLACED: usize = 16;

    /// The id, if it is confirmed.
    pub fn confirmed(&self) -> Option<EnsembleId> {
        (self.standing == Standing::Confirmed).then_some(self.id)
    }

    /// Whether this history and the `leader`'s differ in their last recovery. A recovery may drop
    /// committed transactions, and two recoveries can use the same zxids for different ones.
    pub fn is_forked_from(&self, leader: &Identity) -> bool {
        self.id == leader.id && self.recovery != leader.recovery
    }

    /// Whether zxids prove nothing about how this history relates to the `leader`'s.
    pub fn is_unrelated_to(&self, leader: &Identity) -> bool {
        self.is_forked_from(leader)
            || self.id != leader.id && (leader.founded || leader.recovery != 0)
    }

    /// Adds overruled ensembles. Above [`Identity::MAX_REPLACED`], the oldest are dropped.
    pub fn add_replaced(&mut self, ids: impl IntoIterator<Item = EnsembleId>) {
        for id in ids {
            if id != EnsembleId::NONE && id != self.id && !self.replaces.contains(&id) {
                self.replaces.push(id);
            }
        }
        self.replaces.drain(..self.replaces.len().saturating_sub(Self::MAX_REPLACED));
    }

    /// Whether id and standing fit together: a proposed or confirmed identity has an id, and an
    /// unassigned one has none.
    pub fn is_valid(&self) -> bool {
        let has_id = self.id != EnsembleId::NONE;
        match self.standing {
            Standing::Unassigned => !has_id,
            Standing::Proposed(_) | Standing::Confirmed => has_id,
            Standing::Abandoned => true,
        }
    }

    /// Reads the identity at the start of `bytes`. Returns `None` if there is none, as in the
    /// messages of Apache ZooKeeper.
    pub fn decode(bytes: &[u8]) -> Option<Identity> {
        let mut r = Reader::new(bytes.strip_prefix(MAGIC)?);
        let id = EnsembleId(r.long().ok()? as u64);
        let &[standing, flags, count] = r.take(3).ok()? else { return None };
        let epoch = r.int().ok()? as Epoch;
        let recovery = r.long().ok()? as u64;
        let standing = match standing {
            0 => Standing::Unassigned,
            1 => Standing::Proposed(epoch),
            2 => Standing::Confirmed,
            3 => Standing::Abandoned,
            _ => return None,
        };
        let recovering = flags & RECOVERING != 0 && standing == Standing::Confirmed;
        let founded = flags & FOUNDED != 0;
        let mut identity =
            Identity { id, standing, founded, recovery, replaces: Vec::new(), recovering };
        for _ in 0..count {
            identity.add_replaced([EnsembleId(r.long().ok()? as u64)]);
        }
        identity.is_valid().then_some(identity)
    }
}

impl Encode for Identity {
    fn encode(&self, out: &mut Vec<u8>) {
        let (standing, epoch) = match self.standing {
            Standing::Unassigned => (0, 0),
            Standing::Proposed(epoch) => (1, epoch),
            Standing::Confirmed => (2, 0),
            Standing::Abandoned => (3, 0),
        };
        out.extend_from_slice(MAGIC);
        put_long(out, self.id.0 as i64);
        let flag = |set: bool, bit: u8| if set { bit } else { 0 };
        let flags = flag(self.recovering, RECOVERING) | flag(self.founded, FOUNDED);
        out.extend_from_slice(&[standing, flags, self.replaces.len() as u8]);
        put_int(out, epoch as i32);
        put_long(out, self.recovery as i64);
        self.replaces.iter().for_each(|id| put_long(out, id.0 as i64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_is_read_back_and_a_truncated_one_is_no_identity() {
        let identity = Identity {
            id: EnsembleId(u64::MAX),
            standing: Standing::Confirmed,
            replaces: vec![EnsembleId(7)],
            founded: true,
            recovery: 9,
            recovering: true,
        };
        let mut bytes = identity.to_bytes();
        for end in 0..bytes.len() {
            assert_eq!(Identity::decode(&bytes[..end]), None);
        }
        bytes.extend_from_slice(b"fields of a later version");
        assert_eq!(Identity::decode(&bytes), Some(identity));
    }

    #[test]
    fn a_confirmed_identity_without_an_id_is_refused() {
        let identity = Identity { standing: Standing::Confirmed, ..Identity::default() };
        assert_eq!(Identity::decode(&identity.to_bytes()), None);
    }

    #[test]
    fn only_the_newest_replaced_ensembles_are_kept() {
        let mut identity = Identity { id: EnsembleId(40), ..Identity::default() };
        identity.add_replaced((0..=40).chain([39]).map(EnsembleId));
        assert_eq!(identity.replaces, (24..40).map(EnsembleId).collect::<Vec<_>>());
    }
}
