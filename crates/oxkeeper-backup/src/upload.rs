//! Uploads a server's committed transactions and its snapshots.
//!
//! Every member that has backups configured runs an [`Uploader`]. One of them is active, and the
//! others take over when the manifest falls behind their own history. Nothing depends on there
//! being only one: each uploads only what is committed and continues the manifest that it has read,
//! and the conditional put lets one of them win. Source: `docs/spec/backup-format.md` 5.
//!
//! | module | job |
//! |---|---|
//! | `uploader`, `view` | one step of a member, and the state of its server in that step |
//! | `choice` | chooses or begins a timeline, and watches the other ones |
//! | `proof` | decides whether a timeline holds this server's history |
//! | `follow` | decides which member uploads |
//! | `agreement` | holds the member to the timeline's policy |
//! | `audits` | checks regularly that the objects still exist |
//! | `clock` | records elapsed time and clock jumps in the manifest |
//! | `problems` | derives the status and the problems |
//! | `round` | one upload of the active member |
//! | `standby` | measures how far the manifest is behind this member |
//! | `log_tail` | reads the transactions that continue a range from the local log |
//! | `snapshot_file` | uploads a local snapshot in parts, and checks its seals |
//! | `single` | adds one snapshot to a backup, for `oxkeeper backup now` |

mod agreement;
mod audits;
mod choice;
mod clock;
mod follow;
mod log_tail;
mod problems;
mod proof;
mod round;
mod single;
mod snapshot_file;
mod standby;
mod uploader;
mod view;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::Disk;

pub(crate) use self::single::WRITER as SINGLE_WRITER;
pub use self::single::{Added, SingleSnapshot, add_snapshot, add_snapshot_to};
pub use self::uploader::Uploader;
use crate::manifest::Ensemble;
use crate::origin::Site;
use crate::policy::{Policy, Voters};
use crate::{Error, Manifest};

/// The server whose files are uploaded.
pub trait Source {
    /// The kind of its data directory.
    type Disk: Disk + 'static;

    /// The data directory. The uploader only reads it.
    fn disk(&self) -> Self::Disk;
    /// How far the server's history is committed. Returns `None` unless the server has a quorum and
    /// an exact tree.
    fn position(&mut self) -> Option<Position>;
    /// Returns the location of the server, which tells it from a server on a copy of its files.
    fn site(&mut self) -> Site {
        Site::default()
    }
    /// Returns the voters of the server's ensemble, if it has one and they are known.
    fn voters(&self) -> Option<Voters> {
        None
    }
    /// Returns the id of the timeline that was last passed to [`Source::remember_timeline`].
    fn remembered_timeline(&self) -> Option<String> {
        None
    }
    /// Returns the mount point of the folder that held that timeline, if the store is a folder.
    fn remembered_mount(&self) -> Option<String> {
        None
    }
    /// Stores the id of this server's timeline with its data, so that the loss of the timeline is
    /// also noticed after a restart.
    fn remember_timeline(&mut self, _id: &str) {}
    /// Asks the server to write a snapshot soon, if it can be asked.
    fn request_snapshot(&mut self);
    /// Asks the server to write its next transaction to a new log file, if it can be asked.
    fn request_new_log(&mut self) {}
    /// Whether [`Source::request_snapshot`] has an effect.
    fn writes_snapshots_on_request(&self) -> bool {
        true
    }
    /// Says that purges must keep the transaction `zxid` and all later ones.
    fn keep_logs_from(&mut self, zxid: Zxid);
    /// A monotonic clock, in ms.
    fn mono_ms(&self) -> u64;
    /// The wall clock, in ms since 1970.
    fn wall_ms(&self) -> i64;
}

/// The state of a server that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The last zxid of its tree. Everything up to it is committed.
    pub committed: Zxid,
    /// Changes whenever the server may have replaced its history.
    pub history: u64,
    /// Whether the server is standalone, so that no other member could upload.
    pub alone: bool,
    /// How long a member may keep serving after it was cut off (`syncLimit`), or 0 if unknown.
    pub sync_limit_ms: u64,
    /// The zxid of the last reconfiguration of the members, if there was one.
    pub reconfigured: Option<Zxid>,
    /// The tree digest at `committed`, if it is known.
    pub digest: Option<u64>,
    /// The number of znodes at `committed` as `srvr` counts them, if it is known.
    pub znodes: Option<u64>,
}

/// The settings of an [`Uploader`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// Names this member in the manifest, for people.
    pub name: String,
    /// A random number that no other process uses.
    pub token: u64,
    /// The time between two uploads of transactions, in ms. The timeouts are multiples of it.
    pub interval_ms: u64,
    /// The time between two snapshots, in ms.
    pub snapshot_interval_ms: u64,
    /// A snapshot is also due when the logs since the last one exceed this many bytes and four
    /// times that snapshot's size. This bounds the time of a restore.
    pub snapshot_log_bytes: u64,
    /// The size of a log or a part of a snapshot before compression, in bytes.
    pub object_bytes: usize,
    /// The number of segments that are moved from the manifest into one index. At least 2.
    pub index_entries: usize,
    /// The retention and the encryption that this process is configured with.
    pub policy: Policy,
}

impl Settings {
    /// The settings of a server with these intervals.
    pub fn new(name: String, token: u64, interval_ms: u64, snapshot_interval_ms: u64) -> Settings {
        Settings {
            name,
            token,
            interval_ms,
            snapshot_interval_ms,
            snapshot_log_bytes: 1 << 30,
            object_bytes: 4 << 20,
            index_entries: 32,
            policy: Policy::default(),
        }
    }

    /// The time after which an upload that is due is reported as a problem. The lower limit keeps
    /// a very short interval from turning every pause of the machine into one.
    pub fn overdue_ms(&self) -> u64 {
        (self.interval_ms * 6).max(3_000)
    }

    /// The time after which a member takes over from an uploader that makes no progress.
    fn takeover_ms(&self) -> u64 {
        self.interval_ms * 7 / 5
    }

    /// The time between two manifests of an ensemble without writes.
    fn heartbeat_ms(&self) -> u64 {
        self.interval_ms * 12
    }

    /// The time after which a log that does not advance, or a history that stays behind the
    /// backup's, is no longer waited for.
    fn stuck_ms(&self) -> u64 {
        self.interval_ms * 6
    }
}

/// What a member does for the backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// It has no quorum, or has not found its timeline yet.
    #[default]
    Waiting,
    /// It is ready to take over from another member.
    Standby,
    /// It uploads.
    Uploading,
}

/// What an [`Uploader`] knows of the backup. Times are in ms since 1970.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// What this member does.
    pub role: Role,
    /// The number of its timeline.
    pub timeline: Option<u32>,
    /// The last zxid that can be restored.
    pub zxid: Option<Zxid>,
    /// The last time that can be restored.
    pub complete_ms: Option<i64>,
    /// When the newest snapshot was uploaded.
    pub snapshot_ms: Option<i64>,
    /// When a chain was last verified.
    pub verified_ms: Option<i64>,
    /// The number of chains in which a verification has found damage.
    pub damaged_chains: usize,
    /// When the backup last restarted with a snapshot, because transactions were missing.
    pub gap_ms: Option<i64>,
    /// The size of the timeline in the store, in bytes.
    pub stored_bytes: u64,
    /// The bytes that this process has uploaded.
    pub uploaded_bytes: u64,
    /// The number of attempts of this process that have failed.
    pub failures: u64,
    /// Why the last attempt has failed, if it has.
    pub error: Option<Error>,
}

impl Status {
    /// Takes the figures of this server's timeline, if one is known. A time counts as restorable
    /// only if the objects of the newest chain are known to exist (`is_intact`).
    fn describe(&mut self, manifest: Option<&Manifest>, is_intact: bool) {
        self.timeline = manifest.map(|manifest| manifest.timeline);
        let unknown = Manifest::default();
        let manifest = manifest.unwrap_or(&unknown);
        let newest = manifest.restorable().next_back();
        let verified = manifest.snapshots().filter_map(|snapshot| snapshot.verified);
        self.snapshot_ms = newest.map(|range| range.newest().taken_ms);
        let newest = newest.filter(|_| is_intact);
        self.zxid = newest.map(|range| range.end.through);
        // A time from a leader's wrong clock must not make a stale backup look recent.
        self.complete_ms = newest.map(|range| range.to_ms()).map(|to_ms| {
            let is_ahead = crate::jumps::is_clearly_before(manifest.written_ms, to_ms);
            if is_ahead { manifest.written_ms } else { to_ms }
        });
        // A range that begins with an old snapshot has no time until its first log.
        self.complete_ms.take_if(|time_ms| *time_ms <= 0);
        self.verified_ms = verified.map(|verified| verified.time_ms).max();
        self.damaged_chains = manifest.snapshots().filter(|it| it.damage.is_some()).count();
        self.gap_ms = manifest.gap_ms;
        self.stored_bytes = manifest.ranges.iter().map(|range| range.stored_bytes()).sum();
    }
}

/// The identity of the ensemble that `disk` belongs to, if it has a confirmed one.
pub fn ensemble_of<D: Disk>(disk: &D) -> Result<Option<Ensemble>, Error> {
    use oxkeeper_storage::identity::{Stored, read};
    let Stored::Identity(identity) = read(disk)? else { return Ok(None) };
    Ok(identity.confirmed().map(|id| Ensemble {
        id: id.to_string(),
        recovery: format!("{:016x}", identity.recovery),
        founded: identity.founded,
    }))
}
