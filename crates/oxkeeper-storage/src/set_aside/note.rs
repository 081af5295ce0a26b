//! The note of a set-aside entry: a text file that says why and when the entry was made.

use oxkeeper_proto::Zxid;

use super::{Entry, is_data_file};
use crate::HistoryRelation;
use crate::disk::{Dir, Disk, DiskError};
use crate::names;
use crate::text_file::{self, Content};

const TITLE: &str = "oxkeeper set-aside 1";

/// The operation that replaced a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A TRUNC from the leader truncated the log.
    Trunc,
    /// A snapshot from the leader, or from a restore, was installed.
    Snap,
}

impl Cause {
    /// Returns the value that is used in the note and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::Trunc => "trunc",
            Cause::Snap => "snap",
        }
    }
}

/// A reason to believe that the new history lacks committed writes of the old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Evidence {
    /// The caller passed [`HistoryRelation::Foreign`].
    Foreign,
    /// The leader's epoch is so far ahead that only `oxkeeper recover` can have caused it.
    Recovered,
    /// The new history ends before transactions that show signs of having been committed.
    CommittedTail,
    /// The znodes of the leader's snapshot cannot have grown out of the old history.
    UnrelatedTree,
    /// The files could not be loaded, so they could not be compared with the new history.
    Damaged,
    /// The entry's note is missing, damaged or in a newer format, so lost writes are assumed.
    UnreadableNote,
}

impl Evidence {
    /// Returns the value that is used in the note and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Evidence::Foreign => "foreign",
            Evidence::Recovered => "recovered",
            Evidence::CommittedTail => "committed-tail",
            Evidence::UnrelatedTree => "unrelated-tree",
            Evidence::Damaged => "damaged",
            Evidence::UnreadableNote => "unreadable-note",
        }
    }

    pub(super) fn explain(self) -> &'static str {
        match self {
            Evidence::Foreign => "a restore, a recovery or another ensemble's data replaced it",
            Evidence::Recovered => "the ensemble was recovered from another member's data",
            Evidence::CommittedTail => "the leader lacks transactions that appear to be committed",
            Evidence::UnrelatedTree => "the leader's znodes come from a different history",
            Evidence::Damaged => "its files were damaged, and a leader's data replaced them",
            Evidence::UnreadableNote => "its note cannot be read, so its contents are unknown",
        }
    }
}

/// The contents of `set-aside.<n>.note`, which says why and when the entry was made.
pub(super) struct Note {
    pub cause: Cause,
    /// The last zxid of the new history.
    pub zxid: Zxid,
    pub relation: HistoryRelation,
    pub evidence: Option<Evidence>,
    pub last: Zxid,
    pub fingerprint: u32,
    pub time_ms: Option<i64>,
    /// The original name and the length in bytes of each preserved file.
    pub files: Vec<(String, u64)>,
}

impl Note {
    /// Writes the note. Its name is durable after the next sync of the directory.
    pub fn write<D: Disk>(&self, disk: &D, name: &str) -> Result<(), DiskError> {
        text_file::write(disk, Dir::Snapshots, name, TITLE, &self.lines())
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("cause {}", self.cause.as_str()),
            format!("replaced-by {:x}", self.zxid.0),
            format!("lineage {}", self.relation.as_str()),
            format!("evidence {}", self.evidence.map_or("none", Evidence::as_str)),
            format!("last {:x}", self.last.0),
            format!("fingerprint {:08x}", self.fingerprint),
        ];
        lines.extend(self.time_ms.map(|time| format!("time {time}")));
        lines.extend(self.files.iter().map(|(name, len)| format!("file {len} {name}")));
        lines
    }

    /// Reads a note; `None` if it is missing, damaged or of another version.
    pub fn read<D: Disk>(disk: &D, name: &str) -> Result<Option<Note>, DiskError> {
        Ok(match text_file::read(disk, Dir::Snapshots, name, TITLE)? {
            Content::Lines(lines) => Note::parse(&lines),
            Content::Missing | Content::Damaged => None,
        })
    }

    pub fn parse(lines: &[String]) -> Option<Note> {
        let values = |key: &'static str| {
            lines.iter().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' '))
        };
        let value = |key| values(key).next();
        let hex = |key| u64::from_str_radix(value(key)?, 16).ok();
        let file = |text: &str| {
            let (len, name) = text.split_once(' ').filter(|(_, name)| is_data_file(name))?;
            Some((name.to_owned(), len.parse().ok()?))
        };
        let evidence = match value("evidence")? {
            "none" => None,
            word => {
                use Evidence::{CommittedTail, Damaged, Foreign, Recovered, UnrelatedTree};
                let known = [Foreign, Recovered, CommittedTail, UnrelatedTree, Damaged];
                Some(known.into_iter().find(|known| known.as_str() == word)?)
            }
        };
        let (cause, relation) = (value("cause")?, value("lineage")?);
        let relations = [HistoryRelation::Same, HistoryRelation::Unknown, HistoryRelation::Foreign];
        Some(Note {
            cause: [Cause::Trunc, Cause::Snap].into_iter().find(|known| known.as_str() == cause)?,
            zxid: Zxid(hex("replaced-by")?.cast_signed()),
            relation: relations.into_iter().find(|known| known.as_str() == relation)?,
            evidence,
            last: Zxid(hex("last")?.cast_signed()),
            fingerprint: hex("fingerprint")?.try_into().ok()?,
            time_ms: value("time").and_then(|time| time.parse().ok()),
            files: values("file").map(file).collect::<Option<_>>()?,
        })
    }

    /// The entry that this note describes.
    pub fn entry(&self, number: u64, path: String) -> Entry {
        let snapshots = self.files.iter().filter_map(|(name, _)| names::snapshot_zxid(name));
        Entry {
            number,
            path,
            first: snapshots.min().unwrap_or_default(),
            last: self.last,
            bytes: self.files.iter().fold(0, |sum, (_, len)| sum.saturating_add(*len)),
            time_ms: self.time_ms,
            cause: Some(self.cause),
            replaced_by: self.zxid,
            relation: self.relation,
            evidence: self.evidence,
            is_tail: false,
            fingerprint: self.fingerprint,
        }
    }
}
