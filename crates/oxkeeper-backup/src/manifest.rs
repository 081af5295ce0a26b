//! The manifest of a timeline: every object that belongs to it, with its checksum.
//!
//! An object that no manifest names is not part of the backup. Source:
//! `docs/spec/backup-format.md` 2.

use std::collections::BTreeMap;

use oxkeeper_proto::Zxid;
use serde::{Deserialize, Serialize};

use crate::jumps::{LeaderClock, is_clearly_before};
use crate::object::{Object, sha256};
use crate::origin::Origin;
use crate::policy::Policy;
use crate::{Error, FORMAT_VERSION};

/// One version of a timeline's contents. Times are in ms since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The timeline's number, from 1.
    pub timeline: u32,
    /// Tells this timeline from those of other backups that have the same number.
    pub id: String,
    /// Counts the versions of this manifest, from 1.
    pub generation: u64,
    /// The ensemble. Standalone servers and Apache ZooKeeper have no id.
    pub ensemble: Option<Ensemble>,
    /// The process that has uploaded last.
    pub writer: String,
    /// When it did.
    pub written_ms: i64,
    /// Objects that were begun before this generation may be deleted if this manifest does not name
    /// them, so no later manifest may add them.
    pub swept_below: u64,
    /// The generation in which the upload of an unfinished snapshot began.
    pub snapshot_since: Option<u64>,
    /// When the newest range began, if transactions are missing before it.
    pub gap_ms: Option<i64>,
    /// The ranges, oldest first.
    pub ranges: Vec<Range>,
    /// The least age of each snapshot at the last upload, by the name of its index; see
    /// [`crate::age`]. Releases before 0.3.0 neither write nor keep the ages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ages_ms: BTreeMap<String, u64>,
    /// The retention and the encryption. Releases before 0.3.0 neither write nor keep them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    /// The servers that write the timeline. Releases before 0.3.0 neither write nor keep this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
}

/// The identity of an ensemble's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ensemble {
    /// The ensemble id, as `oxkeeper status` shows it.
    pub id: String,
    /// Names the last `oxkeeper recover` in the history.
    pub recovery: String,
    /// Whether the ensemble began empty, so that it cannot continue another timeline.
    pub founded: bool,
}

/// Transactions without a gap, and the snapshots among them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The generation that added the range.
    pub id: u64,
    /// The snapshots, oldest first. There is at least one.
    pub snapshots: Vec<Snapshot>,
    /// The transactions after the first snapshot, in order.
    pub logs: Vec<Segment>,
    /// The end of the range.
    pub end: End,
    /// The backup has every transaction that was committed before this time.
    pub complete_ms: i64,
    /// The latest figures of the server's own tree, for verification.
    pub recorded: Option<Recorded>,
    /// The record of the leader's clock. Releases before 0.3.0 neither write nor keep it.
    #[serde(default)]
    pub clock: LeaderClock,
}

/// The end of a range, which the next upload must continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The last transaction, or the snapshot's zxid if no transaction follows it.
    #[serde(with = "hex")]
    pub last: Zxid,
    /// The CRC-32 of that transaction's header. It tells histories with equal zxids apart.
    pub fingerprint: Option<u32>,
    /// No transaction lies after `last` up to this zxid. It is higher after an election.
    #[serde(with = "hex")]
    pub through: Zxid,
}

/// A snapshot file of a server, stored in parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The zxid in the file's name. The replay begins after it.
    #[serde(with = "hex")]
    pub zxid: Zxid,
    /// The file holds no effect of a transaction after this zxid. Earlier points need an earlier
    /// snapshot, because Apache ZooKeeper's snapshots are fuzzy.
    #[serde(with = "hex")]
    pub exact_from: Zxid,
    /// When the upload began. Every transaction up to `exact_from` is older.
    pub taken_ms: i64,
    /// The index that lists the parts.
    pub index: Object,
    /// The bytes of all parts in the store.
    pub stored_bytes: u64,
    /// The bytes of the uncompressed file.
    pub file_bytes: u64,
    /// The last successful verification of its chain.
    pub verified: Option<Verified>,
    /// What the last verification of its chain has found wrong, if anything.
    pub damage: Option<String>,
}

/// A successful verification of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verified {
    /// When it began.
    pub time_ms: i64,
    /// How far it has followed the transactions.
    #[serde(with = "hex")]
    pub zxid: Zxid,
    /// When the tree was last built and compared, rather than only the objects checked.
    pub restored_ms: Option<i64>,
}

/// Consecutive transactions: a log object, or an index of segments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// The log or the index.
    pub object: Object,
    /// 0 for a log. An index lists segments of the level below its own.
    pub level: u8,
    /// The zxid that precedes the first transaction.
    #[serde(with = "hex")]
    pub after: Zxid,
    /// The last transaction.
    #[serde(with = "hex")]
    pub last: Zxid,
    /// The latest time of any of the transactions, by their leader's clock.
    pub latest_ms: i64,
    /// The bytes of the logs in the store.
    pub stored_bytes: u64,
    /// The bytes of the uncompressed logs.
    pub file_bytes: u64,
}

/// Figures that the server took from its own tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// The state that they describe.
    #[serde(with = "hex")]
    pub zxid: Zxid,
    /// The tree digest, if the server keeps and reports one.
    pub digest: Option<u64>,
    /// The number of znodes, counted as `srvr` does.
    pub znodes: Option<u64>,
}

impl Range {
    /// The oldest snapshot.
    pub fn first(&self) -> &Snapshot {
        self.snapshots.first().expect("a manifest with an empty range is refused")
    }

    /// The newest snapshot.
    pub fn newest(&self) -> &Snapshot {
        self.snapshots.last().expect("a manifest with an empty range is refused")
    }

    /// The uncompressed bytes of the log after the newest snapshot.
    pub(crate) fn log_bytes_after_snapshot(&self) -> u64 {
        // A segment that begins before the snapshot may consist mostly of earlier transactions.
        let later = self.logs.iter().filter(|log| self.newest().zxid <= log.after);
        later.map(|log| log.file_bytes).sum()
    }

    /// Whether any point can be restored. A fuzzy snapshot needs the transactions that it overlaps.
    pub fn is_restorable(&self) -> bool {
        self.first().exact_from <= self.end.through
    }

    /// The earliest time that is certain to be restorable.
    pub fn from_ms(&self) -> i64 {
        self.began_ms().min(self.to_ms())
    }

    /// The time of the first state. It is later than [`Range::to_ms`] if the clock was set back.
    pub(crate) fn began_ms(&self) -> i64 {
        let first = self.first();
        let exact = self.logs.iter().position(|log| first.exact_from <= log.last);
        let latest = exact.and_then(|at| self.logs[..=at].iter().map(|log| log.latest_ms).max());
        latest.map_or(first.taken_ms, |latest| latest.min(first.taken_ms))
    }

    /// The latest time that can be restored.
    pub fn to_ms(&self) -> i64 {
        self.latest_ms().map_or(self.complete_ms, |latest_ms| latest_ms.max(self.complete_ms))
    }

    /// The latest time of a transaction since the leader's clock was last set back.
    pub(crate) fn latest_ms(&self) -> Option<i64> {
        self.clock.latest_ms.or_else(|| {
            let last = self.logs.last()?;
            // The latest time of a segment with a jump may be from before the jump.
            if let Some(jump) = self.clock.jumps.last().filter(|jump| last.after <= jump.after) {
                return Some(jump.to_ms);
            }
            let last_ms = last.latest_ms;
            let times = self.logs.iter().map(|log| log.latest_ms);
            times.filter(|time_ms| !is_clearly_before(last_ms, *time_ms)).max()
        })
    }

    /// The bytes of its snapshots and logs in the store.
    pub fn stored_bytes(&self) -> u64 {
        let snapshots = self.snapshots.iter().map(|snapshot| snapshot.stored_bytes);
        snapshots.chain(self.logs.iter().map(|log| log.stored_bytes)).fold(0, u64::saturating_add)
    }

    /// The last zxid of the chain that begins with snapshot number `snapshot`.
    pub(crate) fn chain_end(&self, snapshot: usize) -> Zxid {
        let next = self.snapshots.get(snapshot + 1);
        let end = next.map_or(self.end.through, |next| next.exact_from);
        end.max(self.snapshots[snapshot].exact_from).min(self.end.through)
    }

    fn is_consistent(&self) -> bool {
        let Some(first) = self.snapshots.first() else { return false };
        self.snapshots.windows(2).all(|pair| pair[0].zxid <= pair[1].zxid)
            && self.logs.windows(2).all(|pair| pair[0].last == pair[1].after)
            && self.logs.first().is_none_or(|log| log.after <= first.zxid)
            && self.logs.last().map_or(self.end.last <= first.zxid, |log| log.last == self.end.last)
    }
}

/// The text before the checksum of a manifest, after its format version.
const BEFORE_CHECKSUM: &str = ",\"sha256\":\"";
/// The text between the checksum and the bytes that it covers.
const BEFORE_BODY: &str = "\",\"manifest\":";
/// The text at the start of every manifest, in every format version.
const START: &str = "{\"format\":";
const FINISH: &str = "}\n";

impl Manifest {
    /// The ranges in which a point can be restored, oldest first.
    pub fn restorable(&self) -> impl DoubleEndedIterator<Item = &Range> {
        self.ranges.iter().filter(|range| range.is_restorable())
    }

    /// All snapshots, oldest first.
    pub fn snapshots(&self) -> impl DoubleEndedIterator<Item = &Snapshot> {
        self.ranges.iter().flat_map(|range| &range.snapshots)
    }

    /// The highest zxid that the timeline has seen.
    pub fn highest_zxid(&self) -> Zxid {
        let ends = self.ranges.iter().map(|range| range.end.through);
        ends.chain(self.snapshots().map(|snapshot| snapshot.exact_from)).max().unwrap_or_default()
    }

    /// The contents of its object: JSON with the format version and a checksum.
    pub fn encode(&self) -> Vec<u8> {
        let body = serde_json::to_string(self).expect("a manifest consists of text and numbers");
        let checksum = sha256(body.as_bytes());
        format!("{START}{FORMAT_VERSION}{BEFORE_CHECKSUM}{checksum}{BEFORE_BODY}{body}{FINISH}")
            .into_bytes()
    }

    /// Reads the contents of the object `name`.
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Manifest, Error> {
        let damaged = |why: &str| Error::object(name, format!("is damaged: {why}"));
        let text = std::str::from_utf8(bytes).ok().and_then(|text| text.strip_prefix(START));
        let text = text.ok_or_else(|| damaged("it is not a manifest"))?;
        let (version, text) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
        if version.parse::<u32>().is_ok_and(|version| version > FORMAT_VERSION) {
            let problem = format!(
                "has format version {version}, but this release reads only versions up to \
                 {FORMAT_VERSION}. Use a newer release of Oxkeeper"
            );
            return Err(Error::object(name, problem));
        }
        let parts = text.strip_prefix(BEFORE_CHECKSUM).and_then(|text| text.strip_suffix(FINISH));
        let parts = parts.and_then(|text| text.split_once(BEFORE_BODY));
        let (checksum, body) = parts.ok_or_else(|| damaged("it is truncated or was edited"))?;
        if version != FORMAT_VERSION.to_string() || checksum != sha256(body.as_bytes()) {
            return Err(damaged("its checksum is wrong"));
        }
        let manifest: Manifest = serde_json::from_str(body).map_err(|e| damaged(&e.to_string()))?;
        match manifest.ranges.iter().all(Range::is_consistent) {
            true => Ok(manifest),
            false => Err(damaged("its snapshots and logs do not fit together")),
        }
    }
}

/// Zxids in JSON, as `"0x100000001"`.
pub(crate) mod hex {
    use oxkeeper_proto::Zxid;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(zxid: &Zxid, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(zxid)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zxid, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = text.strip_prefix("0x").and_then(|hex| i64::from_str_radix(hex, 16).ok());
        number.filter(|number| *number >= 0).map(Zxid).ok_or_else(|| Error::custom("invalid zxid"))
    }
}
