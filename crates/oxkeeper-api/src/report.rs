//! The answer to `oxst`, Oxkeeper's own four-letter command.
//!
//! `oxkeeper status` and `oxkeeper recover` need it most when a member does not serve, and cannot
//! expect a whitelist to have been prepared, so it is always answered. Anyone who reaches the
//! client port may read it. It therefore holds no address, path, znode name or digest.
//! The format is in `docs/spec/diagnostics.md`, "The oxst command".

use oxkeeper_proto::{ServerId, Zxid};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

mod evidence;
mod guard;
mod roles;
mod waits_for;

pub use evidence::{
    DataFiles, Evidence, LinkError, Recent, Refusals, UnreachableVoter, Usage, Wait, Waits,
};
pub use guard::{Guard, GuardLevel, GuardMemory, GuardResource, GuardUser};
pub use roles::{Mode, Phase};
pub use waits_for::WaitsFor;

/// The four-letter command.
pub const COMMAND: &str = "oxst";

/// Version of the format. Adding a key does not change it.
const FORMAT: u32 = 1;

/// The ensemble that a server belongs to, and the condition of its data. Zxids are hexadecimal
/// strings, because many JSON readers round numbers that large.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// `myid`; `None` for a standalone server.
    pub server_id: Option<ServerId>,
    /// The `Mode` of `srvr`; `None` if the server does not serve clients.
    #[serde(deserialize_with = "roles::mode")]
    pub mode: Option<Mode>,
    /// Whether this member leads or follows a quorum, even if it does not serve clients itself.
    pub in_quorum: bool,
    /// `election`, `discovery`, `synchronization` or `broadcast`; `None` for a standalone server.
    #[serde(deserialize_with = "roles::phase")]
    pub phase: Option<Phase>,
    /// The last transaction applied; `None` if the server has no data.
    pub zxid: Option<HexZxid>,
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
    /// Set while the member's files are damaged: the name of the file that has stopped its load.
    /// `lost_tail` is then true too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damaged_file: Option<String>,
    /// `None` if every digest matched since the tree was last loaded or replaced.
    pub digest_mismatches: Option<DigestMismatches>,
    /// Histories that were replaced and kept.
    pub set_aside: Vec<SetAside>,
    /// The continuous backup. The key is absent if this server has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupReport>,
    /// The participants in this member's configuration.
    pub voters: Vec<ServerId>,
    /// The leader that this member follows, or its own id if it leads.
    pub leader: Option<ServerId>,
    /// The epoch of the last leader with which this member has synchronized.
    pub epoch: Option<u32>,
    /// For how long no quorum has answered this leader; `None` unless that is unusually long.
    pub cut_off_ms: Option<u64>,
    /// For how much longer this leader delays session expiry, after its predecessor went silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiry_delay_ms: Option<u64>,
    /// The servers that follow this one, but are not in its member list.
    pub non_members: Vec<ServerId>,
    /// The resident memory of the server's process.
    pub memory_bytes: Option<u64>,
    /// The names of the backup's current problems. The key is absent if this server has no backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_problems: Option<Vec<String>>,
    /// The server's resources and recent troubles. Release 0.3.0 does not send the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// What this member has received from its leader. The key is absent unless it synchronizes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer: Option<Transfer>,
    /// Whether a request of `oxkeeper recover` has ended without a recovery since the start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recovery_dropped: bool,
    /// Set while a server without data does not serve because of its backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaits_backup: Option<BackupWait>,
    /// Set while the server neither serves nor is part of a quorum. Release 0.6.0 does not send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<WaitsFor>,
    /// By how many ms the server's clock was ahead of the reader's when [`Report::read`] ran.
    #[serde(skip)]
    pub clock_ahead_ms: Option<i64>,
}

/// Why a server without data does not begin with an empty tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupWait {
    /// The newest timeline of the backup, or `None` if the backup could not be read yet.
    pub timeline: Option<u32>,
}

impl BackupWait {
    /// The state, as a sentence without its subject.
    pub fn reason(self) -> String {
        match self.timeline {
            Some(number) => format!("has no data, but its backup has some in timeline {number}"),
            None => "has no data, and has not been able to read its backup yet".to_owned(),
        }
    }

    /// The next steps, as sentences without the last full stop.
    pub fn advice(self) -> String {
        let step = match self.timeline {
            Some(_) => {
                "If no member has the data, stop all servers and run `oxkeeper backup restore`"
            }
            None => {
                "Run `oxkeeper backup list` with its configuration to see the cause. If the backup is a folder, mount its file system, or create the folder for a first start"
            }
        };
        format!(
            "It can still join a leader. {step}. To begin with an empty tree, start it once with OXKEEPER_ALLOW_NEW_ENSEMBLE=yes"
        )
    }
}

/// How far a member has come with its synchronization.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Transfer {
    /// Whether it began with a snapshot.
    pub snapshot: bool,
    /// The bytes received so far.
    pub bytes: u64,
    /// The last transaction received, not counting those in a snapshot.
    pub zxid: Option<HexZxid>,
    /// The time since the last data arrived. Pings and heartbeats are no data.
    pub idle_ms: u64,
}

/// The state of the backup, as a member last read it from the manifest. Ages are by the member's
/// own clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupReport {
    /// Whether this member uploads, rather than standing by.
    pub uploading: bool,
    /// Whether its last attempt to open the store, read the manifest or upload has failed.
    pub failing: bool,
    /// The number of its timeline.
    pub timeline: Option<u32>,
    /// The last zxid that can be restored.
    pub zxid: Option<HexZxid>,
    /// The time since the last moment that can be restored.
    pub upload_age_ms: Option<u64>,
    /// The time since the newest snapshot was uploaded.
    pub snapshot_age_ms: Option<u64>,
    /// The time since the last successful verification.
    pub verification_age_ms: Option<u64>,
    /// The time since the backup last restarted after a gap.
    pub gap_age_ms: Option<u64>,
    /// The number of chains in which a verification has found damage.
    pub damaged_chains: u64,
    /// The size of the timeline in the store.
    pub stored_bytes: u64,
    /// The time since this member started.
    pub uptime_ms: u64,
    /// The time between two uploads.
    pub interval_ms: u64,
    /// The time between two verifications; `None` if this member does not verify.
    pub verify_interval_ms: Option<u64>,
}

/// A member of another ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignMember {
    /// Its `myid`.
    pub server_id: ServerId,
    /// The ensemble that it belongs to.
    pub ensemble_id: String,
}

/// Transactions after which the tree had another digest than the leader's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestMismatches {
    /// How many there were.
    pub count: u64,
    /// The first of them.
    pub first_zxid: HexZxid,
    /// The latest of them.
    pub last_zxid: HexZxid,
}

/// A history that was replaced and kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAside {
    /// Its number in `oxkeeper log set-aside list`.
    pub number: u64,
    /// Whether it may be the last copy of committed writes.
    pub needs_attention: bool,
    /// Why it is kept, as a clause.
    pub reason: String,
    /// Its last transaction.
    pub zxid: HexZxid,
    /// Its size on disk.
    pub bytes: u64,
}

/// A zxid that JSON holds as a hexadecimal string, such as `"0x100000002"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HexZxid(pub Zxid);

impl Serialize for HexZxid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for HexZxid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HexZxid, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = u64::from_str_radix(text.trim_start_matches("0x"), 16);
        number.map(|number| HexZxid(Zxid(number as i64))).map_err(serde::de::Error::custom)
    }
}

/// A report as it is sent, with the version of its format as the first key.
#[derive(Serialize, Deserialize)]
struct Versioned<R> {
    format: u32,
    #[serde(flatten)]
    report: R,
}

impl Report {
    /// Returns the answer: one line of JSON.
    pub fn text(&self) -> String {
        let versioned = Versioned { format: FORMAT, report: self };
        serde_json::to_string(&versioned).expect("a report consists of text and numbers") + "\n"
    }

    /// Parses an answer. Returns `None` for anything else, as from a server without the command.
    pub fn read(answer: &str) -> Option<Report> {
        // The texts of a report are printed, so they must not hold escaped control characters.
        if answer.contains('\\') || answer.trim_end().contains(char::is_control) {
            return None;
        }
        let Versioned::<Report> { format, mut report } = serde_json::from_str(answer).ok()?;
        let clock_ms = report.evidence.as_ref().and_then(|evidence| evidence.clock_ms);
        let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        report.clock_ahead_ms = clock_ms.map(|ms| ms.saturating_sub(since_1970.as_millis() as i64));
        (format == FORMAT).then_some(report)
    }

    /// Whether the server has data, or shows any sign that it once had some.
    pub fn has_history(&self) -> bool {
        // After a restart, only the epoch shows that a member without transactions has voted.
        self.zxid.is_some()
            || self.ensemble_id.is_some()
            || self.lost_tail
            || self.epoch.is_some_and(|epoch| epoch > 0)
    }

    /// Whether this is the report of a leader with `leaderServes=no`.
    pub fn leads_without_clients(&self) -> bool {
        let follows = self.leader.zip(self.server_id).is_some_and(|(leader, id)| leader != id);
        self.in_quorum && self.mode.is_none() && !follows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_as_it_was_written() {
        let zxid = HexZxid(Zxid::new(1, 5));
        let report = Report {
            mode: Some(Mode::Leader),
            zxid: Some(zxid),
            digest_mismatches: Some(DigestMismatches {
                count: 1,
                first_zxid: zxid,
                last_zxid: zxid,
            }),
            ..Report::default()
        };
        let text = report.text();
        assert!(text.starts_with(r#"{"format":1,"server_id":null,"mode":"leader","#), "{text}");
        assert!(text.contains(r#""zxid":"0x100000005""#), "{text}");
        assert_eq!(Report::read(&text), Some(report));
    }

    #[test]
    fn unknown_keys_are_ignored_and_other_answers_are_no_report() {
        let report = Report::read(r#"{"format":1,"server_id":2,"zxid":"0x100000005","new":0}"#);
        let report = report.unwrap();
        assert_eq!((report.server_id, report.zxid), (Some(2), Some(HexZxid(Zxid::new(1, 5)))));
        for other in [
            "",
            "{}",
            r#"{"format":2}"#,
            r#"{"format":1,"zxid":"soon"}"#,
            r#"{"format":1,"ensemble_id":"\u001b[2J"}"#,
            "This ZooKeeper instance is not currently serving requests\n",
        ] {
            assert_eq!(Report::read(other), None, "{other}");
        }
    }
}
