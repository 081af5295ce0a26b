//! An Oxkeeper server's answer to the four-letter command `oxst`, which needs no whitelist and is
//! also given without a quorum. The format is in `docs/operations.md`, "The oxst command".

use oxkeeper_proto::{ServerId, Zxid};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The four-letter command.
pub const COMMAND: &str = "oxst";

/// The version of the format that this release reads.
const FORMAT: u32 = 1;

/// The ensemble that a server belongs to, and the condition of its data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The version of the format.
    pub format: u32,
    /// `None` for a standalone server.
    pub server_id: Option<ServerId>,
    /// Whether it leads or follows a quorum.
    pub in_quorum: bool,
    /// `election`, `discovery`, `synchronization` or `broadcast`.
    pub phase: Option<String>,
    /// The last transaction applied; `None` if the server has no data.
    pub zxid: Option<HexZxid>,
    /// The `Node count` of `srvr`.
    pub znodes: u64,
    /// The ensemble that the server belongs to.
    pub ensemble_id: Option<String>,
    /// Members of another ensemble that it has heard recently, and refuses.
    pub foreign_members: Vec<ForeignMember>,
    /// Whether a recovery from its data is in progress.
    pub recovering: bool,
    /// Leaders without an ensemble id that its recovery refuses to follow.
    pub refused_without_id: Vec<ServerId>,
    /// Whether a recovery on another member has overruled its history.
    pub overruled: bool,
    /// Whether acknowledged transactions are missing from its log.
    pub lost_tail: bool,
    /// `None` if every digest has matched.
    pub digest_mismatches: Option<DigestMismatches>,
    /// Histories that were replaced and kept.
    pub set_aside: Vec<SetAside>,
}

/// A member of another ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ForeignMember {
    /// Its `myid`.
    pub server_id: ServerId,
    /// The ensemble that it belongs to.
    pub ensemble_id: String,
}

/// Transactions after which the server's tree had another digest than the leader's.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct DigestMismatches {
    /// How many there were.
    pub count: u64,
    /// The first of them.
    pub first_zxid: HexZxid,
    /// The latest of them.
    pub last_zxid: HexZxid,
}

/// A history that the server has replaced and kept.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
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

impl Report {
    /// Reads an answer. `None` if it is anything else, as from a server that lacks the command.
    pub fn read(answer: &str) -> Option<Report> {
        // The texts of a report are printed, so they must not hold escaped control characters.
        if answer.contains('\\') || answer.trim_end().contains(char::is_control) {
            return None;
        }
        serde_json::from_str::<Report>(answer).ok().filter(|report| report.format == FORMAT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
