//! The errors of a data directory. Each message names the file, the position, the problem and a
//! remedy for the operator.

use oxkeeper_proto::{DecodeError, Epoch, Zxid};

use crate::disk::DiskError;
use crate::lost_tail::LostTail;
use oxkeeper_common::shell_word;

/// What becomes of damage on a member. The tools and a standalone server print the same errors.
const MEMBER_HEALS: &str = "A member of an ensemble sets damaged files aside by itself and copies \
                            the leader's data, if the other voters can form a quorum.";

/// The remedy for a member whose files are intact, but cannot be used.
const REPLACE_MEMBER_DATA: &str = "If the other members of this server's ensemble are serving, \
                                   move this member's version-2 directories away and start it \
                                   again: it then copies all data from the leader. Keep the old \
                                   directories until you have checked that data.";

/// What shows that transactions are missing between two records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoleEvidence {
    /// The zxids of the two records.
    Zxids,
    /// This transaction preceded the second record, but is not in the history.
    Known(Zxid),
    /// The second record begins an epoch, and no digest matches the tree from there on.
    Digests,
}

impl HoleEvidence {
    /// Describes the hole between `previous` and `found`, without advice.
    pub fn describe(self, previous: Zxid, found: Zxid) -> String {
        let jump = format!("the log jumps from {previous} to {found}");
        match self {
            Self::Zxids => format!("{jump}, and the transactions in between are missing"),
            Self::Known(known) => {
                format!("{jump}, and transaction {known}, which this server once had, is missing")
            }
            Self::Digests => format!(
                "{jump}, and its digests differ from the tree from there on. Either the \
                 transactions in between are missing, or the leader of the new epoch had another \
                 tree or computed other digests"
            ),
        }
    }

    fn advice(self) -> String {
        let remedies = format!(
            "{MEMBER_HEALS} For a standalone server, put the missing file back, or restore a backup"
        );
        if self == Self::Digests {
            format!("{remedies}. If no file is missing, see \"Digests do not match\" in the manual")
        } else {
            format!("A log file was removed or damaged. {remedies}")
        }
    }
}

/// Why a record of a log cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogProblem {
    /// The file is shorter than the 16-byte header.
    #[error("the file has only {len} bytes, but the header of a log takes 16")]
    ShortHeader {
        /// Length of the file.
        len: u64,
    },
    /// The first four bytes are not "ZKLG".
    #[error("the magic number is {found:#010x}, but a log has 0x5a4b4c47 (\"ZKLG\")")]
    Magic {
        /// The first four bytes of the file.
        found: u32,
    },
    /// The length field is corrupt: it is out of range, and no intact record of that length
    /// follows.
    #[error(
        "a record claims a length of {found} bytes (limit {limit}), but no intact record of that \
         length follows"
    )]
    Length {
        /// The length field.
        found: i32,
        /// The maximum length.
        limit: usize,
    },
    /// An intact record is longer than this server accepts.
    #[error("an intact record of {len} bytes exceeds this server's limit of {limit} bytes")]
    TooLong {
        /// The length of the payload.
        len: usize,
        /// The maximum length. Only a very high `jute.maxbuffer` raises it.
        limit: usize,
    },
    /// The record is complete, but its payload does not match its checksum.
    #[error("the record's checksum is {stored:#x}, but its contents give {computed:#010x}")]
    Checksum {
        /// The checksum field.
        stored: u64,
        /// Adler-32 of the payload.
        computed: u32,
    },
    /// A `check` transaction is outside of a multi, so no server can replay it.
    #[error("a transaction of type 13 (check) is outside of a multi")]
    LoneCheck,
    /// The payload is not a transaction.
    #[error("the record cannot be decoded: {0}")]
    Record(DecodeError),
    /// The database refused to apply the transaction.
    #[error("the transaction cannot be applied: {0}")]
    Apply(String),
}

impl LogProblem {
    fn advice(&self, file: &str) -> String {
        let member = match self {
            LogProblem::TooLong { len, .. } => return raise_the_limit(*len),
            LogProblem::ShortHeader { .. } => {
                return format!(
                    "The file holds no transaction. {MEMBER_HEALS} For a standalone server, move \
                     the file away if it is the newest log, and start again. If it once had \
                     transactions, they are lost, and that start needs \
                     -Doxkeeper.acceptLostTail=true."
                );
            }
            LogProblem::LoneCheck => {
                return "Apache ZooKeeper 3.8 writes such a record when a client sends a check on \
                        its own. The record changes no data, so skipping it loses nothing. Start \
                        with -Doxkeeper.skipLoneChecks=true until the server has written its next \
                        snapshot."
                    .to_owned();
            }
            LogProblem::Record(_) | LogProblem::Apply(_) => REPLACE_MEMBER_DATA,
            LogProblem::Magic { .. } | LogProblem::Length { .. } | LogProblem::Checksum { .. } => {
                MEMBER_HEALS
            }
        };
        format!(
            "{member} For a standalone server, restore a backup, or run `oxkeeper log repair {}`. \
             It saves the transactions before the damage, and prints the steps to start without \
             the later ones.",
            shell_word(file)
        )
    }
}

/// The advice for an intact record that is too long. By default, the limit for a record is twice
/// `jute.maxbuffer`.
fn raise_the_limit(len: usize) -> String {
    format!(
        "Nothing is damaged. Start all members with -Djute.maxbuffer={} or more",
        len.div_ceil(2)
    )
}

/// Why one snapshot file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotProblem {
    /// The first bytes are not a snapshot header.
    #[error(
        "the file does not start with a snapshot header (magic {magic:#010x}, version {version})"
    )]
    Header {
        /// The magic number, which should be "ZKSN".
        magic: u32,
        /// The format version, which should be 2.
        version: i32,
    },
    /// The file ends inside the body or a section.
    #[error("the file is truncated")]
    Cut,
    /// The checksum or the end marker of a section is wrong.
    #[error("the checksum is {stored:#x}, but the contents give {computed:#010x}")]
    Checksum {
        /// The checksum field.
        stored: u64,
        /// Adler-32 of all bytes before the checksum field.
        computed: u32,
    },
    /// The sections after the znodes have an unexpected length.
    #[error("the {len} bytes after the znodes have an unknown format")]
    Sections {
        /// Number of bytes after the checksum of the znodes.
        len: usize,
    },
    /// The body does not decode.
    #[error("the contents cannot be decoded: {0}")]
    Body(DecodeError),
    /// The database refused the snapshot after reading all of it.
    #[error("{0}")]
    State(String),
    /// The database refused a znode.
    #[error("a znode is invalid: {0}")]
    Node(String),
    /// The compressed stream is damaged.
    #[error("the compressed stream is damaged: {0}")]
    Compressed(String),
}

/// What is wrong with an epoch file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EpochProblem {
    /// The file does not hold a decimal number.
    #[error("it contains {found:?}, but a decimal number was expected")]
    NotANumber {
        /// The first line of the file, shortened.
        found: String,
    },
    /// The last zxid on disk has a higher epoch than currentEpoch.
    #[error(
        "it says epoch {current}, but the last transaction on disk, {last}, is of the later epoch \
         {}", .last.epoch()
    )]
    BehindHistory {
        /// currentEpoch.
        current: Epoch,
        /// Last zxid of the loaded history.
        last: Zxid,
    },
    /// acceptedEpoch is lower than currentEpoch.
    #[error("it says {accepted}, but it must not be lower than currentEpoch, which says {current}")]
    AcceptedBehindCurrent {
        /// acceptedEpoch.
        accepted: Epoch,
        /// currentEpoch.
        current: Epoch,
    },
}

/// Any failure of this crate.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// A file operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Writing a snapshot failed.
    #[error("the snapshot could not be written: {0}")]
    SnapshotWrite(DiskError),
    /// A directory cannot be used at all.
    #[error("{path}: {reason}")]
    Directory {
        /// The directory or file.
        path: String,
        /// What is wrong and what to do.
        reason: String,
    },
    /// A log file cannot be read further.
    #[error("{file}, byte {offset}: {problem}. {}", .problem.advice(.file))]
    Log {
        /// Path of the file.
        file: String,
        /// The byte offset of the bad record or header in `file`.
        offset: u64,
        /// The problem that was found.
        problem: LogProblem,
    },
    /// A transaction is missing between two records, or the digests suggest it.
    #[error(
        "{file}, byte {offset}: {}. {}",
        .evidence.describe(*.previous, *.found), .evidence.advice()
    )]
    Hole {
        /// Path of the file with the record after the hole.
        file: String,
        /// The byte offset in `file` of the record after the hole.
        offset: u64,
        /// The zxid of the record after the hole.
        found: Zxid,
        /// The zxid of the last record or snapshot before the hole.
        previous: Zxid,
        /// What shows the hole.
        evidence: HoleEvidence,
    },
    /// The newest snapshots are unusable, and an older snapshot plus the log cannot replace them.
    #[error(
        "{snapshot} cannot be used: {why}. The logs cannot replace it: replayed from {base}, they \
         reach only {reached}, and {}. The server does not start from {reached}, because that \
         would lose acknowledged writes. {MEMBER_HEALS} For a standalone server, restore that \
         file from a backup", gap(*.reached, *.next, *.zxid)
    )]
    Unbridged {
        /// Path of the newest snapshot that cannot be used.
        snapshot: String,
        /// Why the snapshot cannot be used.
        why: String,
        /// The zxid in the name of the unusable snapshot.
        zxid: Zxid,
        /// The zxid of the older snapshot from which the replay began, or 0 if there was none.
        base: Zxid,
        /// The last zxid up to which the log is proven to be complete.
        reached: Zxid,
        /// The zxid of the first record after `reached`, or `None` if the log ends there.
        next: Option<Zxid>,
    },
    /// Acknowledged transactions are gone from the end of the history.
    #[error("{}. {}", .0, .0.advice())]
    LostTail(LostTail),
    /// One snapshot is not usable.
    #[error("{file}, byte {offset} (uncompressed): {problem}")]
    Snapshot {
        /// Path of the file.
        file: String,
        /// Offset in the uncompressed stream.
        offset: u64,
        /// The problem that was found.
        problem: SnapshotProblem,
    },
    /// Snapshots exist, but none is usable.
    #[error(
        "none of the {} snapshots in {directory} is valid, and the server does not start from the \
         logs alone. The newest one: {}. {MEMBER_HEALS} For a standalone server, restore one \
         from a backup",
        .problems.len(), .problems.first().map(String::as_str).unwrap_or("failed its check")
    )]
    AllSnapshotsBad {
        /// The snapshot directory.
        directory: String,
        /// One message for each snapshot, newest first.
        problems: Vec<String>,
    },
    /// The logs have transactions, but there is no snapshot.
    #[error(
        "no valid snapshot found in {directory}, but {log} has transactions, so a snapshot is \
         missing. {MEMBER_HEALS} For a standalone server, put it back, or restore a backup. Only \
         if the directory comes from ZooKeeper 3.4 and never had a snapshot, start once with \
         snapshot.trust.empty=true in zoo.cfg"
    )]
    NoSnapshot {
        /// The snapshot directory.
        directory: String,
        /// The oldest log file with a record.
        log: String,
    },
    /// A member cannot load its files, and does not take them for damaged.
    #[error(
        "{file} has a later version or unknown sections, so this release cannot load it. If a \
         later release has written it, start that release. Otherwise the file is damaged. \
         {REPLACE_MEMBER_DATA}"
    )]
    NewerFormat {
        /// Path of the log or snapshot.
        file: String,
    },
    /// An epoch file contradicts the history.
    #[error(
        "{file}: {problem}. The file may be damaged, or come from another server or an older \
         backup. Do not guess a value for it. {MEMBER_HEALS}"
    )]
    Epoch {
        /// Path of the file.
        file: String,
        /// The problem that was found.
        problem: EpochProblem,
    },
    /// A record to append does not follow the last one.
    #[error(
        "cannot append transaction {offered} to the log after {previous}: the zxids would have a \
         gap or go backwards"
    )]
    OutOfOrder {
        /// The zxid of the refused record.
        offered: Zxid,
        /// The last zxid that was appended.
        previous: Zxid,
    },
    /// A record to append is malformed or too long, so it could not be read back.
    #[error("cannot append transaction {zxid} to the log: {reason}")]
    BadRecord {
        /// The zxid of the refused record.
        zxid: Zxid,
        /// What is wrong with the payload.
        reason: String,
    },
    /// The history cannot be truncated to the zxid that the leader requires.
    #[error(
        "cannot truncate the log to {zxid} as the leader requires: {reason}. Move this member's \
         version-2 directories away and start it again: it then copies all data from the leader. \
         Keep the old directories until you have checked that data"
    )]
    CannotTruncate {
        /// The last zxid to keep.
        zxid: Zxid,
        /// Why the truncation is impossible.
        reason: String,
    },
}

fn gap(reached: Zxid, next: Option<Zxid>, zxid: Zxid) -> String {
    match next {
        None if reached.epoch() == zxid.epoch() => {
            format!("{:#x} to {zxid} are missing", reached.0 + 1)
        }
        None => format!("the later transactions up to {zxid} are missing"),
        Some(next) => format!("transactions may be missing before the next record, {next}"),
    }
}

impl StorageError {
    /// Returns the process exit code for this failure (`docs/spec/operations.md` 9.1).
    pub fn exit_code(&self) -> i32 {
        match self {
            StorageError::Directory { .. } => 3,
            StorageError::Disk(error) if error.op == "list" => 3,
            StorageError::SnapshotWrite(_) => 10,
            StorageError::CannotTruncate { .. } => 13,
            _ => 1,
        }
    }
}
