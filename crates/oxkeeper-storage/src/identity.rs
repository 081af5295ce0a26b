//! The files `ensemble` and `recover`, next to the epoch files.
//!
//! `ensemble` says which ensemble the history in this directory belongs to. `recover` is the
//! request that `oxkeeper recover` leaves for the server. Source: `docs/spec/storage-formats.md`.
//!
//! ```text
//! oxkeeper ensemble 1                                       oxkeeper recover 1
//! id <16 hex digits>                                        requested <ms since 1970>
//! standing confirmed | abandoned | proposed <epoch>         above <epoch>      (optional)
//! origin founded | upgraded                                 crc32 <8 hex digits>
//! recovery <16 hex digits>
//! replaces <16 hex digits>       (any number of lines)
//! crc32 <8 hex digits>
//! ```

use std::path::Path;

use oxkeeper_proto::Epoch;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};

use crate::disk::{Dir, Disk, remove_durably};
use crate::error::StorageError;
use crate::real_disk::RealDisk;
use crate::text_file::{self, Content};

/// Name of the file with the ensemble id.
pub const ENSEMBLE: &str = "ensemble";
/// Name of the file that requests a recovery. Removing it withdraws the request.
pub const RECOVERY_REQUEST: &str = "recover";
/// Age at which a recovery request expires, in ms. Otherwise, a server that is started much later
/// could replace the data of an ensemble that has since been rebuilt in another way.
pub const RECOVERY_EXPIRES_MS: u64 = 24 * 60 * 60 * 1000;

const ENSEMBLE_TITLE: &str = "oxkeeper ensemble 1";
const REQUEST_TITLE: &str = "oxkeeper recover 1";

/// The contents of the file `ensemble`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// The file does not exist, so the directory has no ensemble id yet.
    Missing,
    /// The file is damaged, or has a format that this release does not know.
    Damaged,
    /// The identity of the history in this directory.
    Identity(Identity),
}

/// Reads the file `ensemble`.
pub fn read<D: Disk>(disk: &D) -> Result<Stored, StorageError> {
    Ok(match text_file::read(disk, Dir::Snapshots, ENSEMBLE, ENSEMBLE_TITLE)? {
        Content::Missing => Stored::Missing,
        Content::Damaged => Stored::Damaged,
        Content::Lines(lines) => parse(&lines).map_or(Stored::Damaged, Stored::Identity),
    })
}

fn parse(lines: &[String]) -> Option<Identity> {
    let hex = |text: &str| u64::from_str_radix(text, 16).ok().map(EnsembleId);
    let [id, standing, origin, recovery, replaces @ ..] = lines else { return None };
    let standing = match standing.strip_prefix("standing ")? {
        "unassigned" => Standing::Unassigned,
        "confirmed" => Standing::Confirmed,
        "abandoned" => Standing::Abandoned,
        other => Standing::Proposed(other.strip_prefix("proposed ")?.parse().ok()?),
    };
    let (id, founded) = (hex(id.strip_prefix("id ")?)?, origin == "origin founded");
    let EnsembleId(recovery) = hex(recovery.strip_prefix("recovery ")?)?;
    let mut identity = Identity { id, standing, founded, recovery, ..Identity::default() };
    for line in replaces {
        identity.add_replaced([hex(line.strip_prefix("replaces ")?)?]);
    }
    identity.is_valid().then_some(identity)
}

/// Writes the file `ensemble`. It is durable when this returns.
pub fn save<D: Disk>(disk: &D, identity: &Identity) -> Result<(), StorageError> {
    let standing = match identity.standing {
        Standing::Unassigned => "unassigned".to_owned(),
        Standing::Proposed(epoch) => format!("proposed {epoch}"),
        Standing::Confirmed => "confirmed".to_owned(),
        Standing::Abandoned => "abandoned".to_owned(),
    };
    let mut lines = vec![format!("id {}", identity.id), format!("standing {standing}")];
    lines.push(format!("origin {}", if identity.founded { "founded" } else { "upgraded" }));
    lines.push(format!("recovery {:016x}", identity.recovery));
    lines.extend(identity.replaces.iter().map(|id| format!("replaces {id}")));
    text_file::write(disk, Dir::Snapshots, ENSEMBLE, ENSEMBLE_TITLE, &lines)?;
    Ok(disk.sync_dir(Dir::Snapshots)?)
}

/// The contents of the file `recover`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryRequest {
    /// There is no request.
    None,
    /// The server must recover the ensemble from its own history, and continue above this epoch.
    Pending(Epoch),
    /// The request is damaged or older than [`RECOVERY_EXPIRES_MS`], and is ignored.
    Expired,
}

impl RecoveryRequest {
    /// Returns the epoch that the recovery must exceed, or `None` if no request is pending.
    pub fn pending(self) -> Option<Epoch> {
        match self {
            RecoveryRequest::Pending(above) => Some(above),
            RecoveryRequest::None | RecoveryRequest::Expired => None,
        }
    }
}

/// Reads the file `recover`. `now_ms` is the wall clock, in ms since 1970.
pub fn read_request<D: Disk>(disk: &D, now_ms: i64) -> Result<RecoveryRequest, StorageError> {
    let lines = match text_file::read(disk, Dir::Snapshots, RECOVERY_REQUEST, REQUEST_TITLE)? {
        Content::Missing => return Ok(RecoveryRequest::None),
        Content::Damaged => Vec::new(),
        Content::Lines(lines) => lines,
    };
    let requested_ms =
        lines.first().and_then(|line| line.strip_prefix("requested ")?.parse::<i64>().ok());
    let above = lines.get(1).and_then(|line| line.strip_prefix("above ")?.parse().ok());
    Ok(match requested_ms {
        Some(at_ms) if now_ms.abs_diff(at_ms) < RECOVERY_EXPIRES_MS => {
            RecoveryRequest::Pending(above.unwrap_or(0))
        }
        _ => RecoveryRequest::Expired,
    })
}

/// Writes the file `recover`, durably. `now_ms` is the wall clock, in ms since 1970.
pub fn write_request<D: Disk>(disk: &D, now_ms: i64, above: Epoch) -> Result<(), StorageError> {
    let lines = [format!("requested {now_ms}"), format!("above {above}")];
    text_file::write(disk, Dir::Snapshots, RECOVERY_REQUEST, REQUEST_TITLE, &lines)?;
    Ok(disk.sync_dir(Dir::Snapshots)?)
}

/// Removes the file `recover`, durably, if it exists.
pub fn remove_request<D: Disk>(disk: &D) -> Result<(), StorageError> {
    Ok(remove_durably(disk, Dir::Snapshots, RECOVERY_REQUEST)?)
}

/// Writes a recovery request into `snapshot_dir` (`<dataDir>/version-2`). The server may be
/// running. The recovered ensemble will continue in a higher epoch than `above`.
pub fn request_recovery(snapshot_dir: &Path, above: Epoch) -> Result<(), StorageError> {
    write_request(&unlocked(snapshot_dir)?, oxkeeper_common::now_ms(), above)
}

/// Reads the recovery request in `snapshot_dir`, and returns the epoch that the recovery must
/// exceed. Returns `None` if the request is absent, completed, expired or unreadable.
pub fn requested_recovery(snapshot_dir: &Path) -> Option<Epoch> {
    let request =
        unlocked(snapshot_dir).and_then(|disk| read_request(&disk, oxkeeper_common::now_ms()));
    request.ok()?.pending()
}

fn unlocked(snapshot_dir: &Path) -> Result<RealDisk, StorageError> {
    let data_dir = snapshot_dir.parent().unwrap_or(snapshot_dir);
    RealDisk::open_unlocked(data_dir, data_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory() -> (tempfile::TempDir, RealDisk) {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path(), directory.path(), true).unwrap();
        (directory, disk)
    }

    #[test]
    fn every_standing_is_read_back_and_damage_is_reported() {
        let (directory, disk) = directory();
        assert_eq!(read(&disk).unwrap(), Stored::Missing);
        for standing in [Standing::Proposed(7), Standing::Abandoned, Standing::Confirmed] {
            let replaces = vec![EnsembleId(2), EnsembleId(u64::MAX)];
            let (id, founded) = (EnsembleId(1), standing == Standing::Confirmed);
            let identity =
                Identity { id, standing, founded, recovery: 3, replaces, recovering: false };
            save(&disk, &identity).unwrap();
            assert_eq!(read(&disk).unwrap(), Stored::Identity(identity));
        }
        let path = directory.path().join("version-2/ensemble");
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("oxkeeper ensemble 1\nid 0000000000000001\nstanding confirmed\n"));
        std::fs::write(&path, text.replace("id 0", "id 1")).unwrap();
        assert_eq!(read(&disk).unwrap(), Stored::Damaged);
    }

    #[test]
    fn a_request_reaches_a_locked_directory_and_expires_after_a_day() {
        let (directory, disk) = directory();
        let snapshots = directory.path().join("version-2");
        assert_eq!(requested_recovery(&snapshots), None);
        let of_0_2 = [format!("requested {}", oxkeeper_common::now_ms())];
        text_file::write(&disk, Dir::Snapshots, RECOVERY_REQUEST, REQUEST_TITLE, &of_0_2).unwrap();
        assert_eq!(requested_recovery(&snapshots), Some(0));
        request_recovery(&snapshots, 7).unwrap();
        assert_eq!(requested_recovery(&snapshots), Some(7));
        let tomorrow = oxkeeper_common::now_ms() + RECOVERY_EXPIRES_MS as i64;
        assert_eq!(read_request(&disk, tomorrow).unwrap(), RecoveryRequest::Expired);
        remove_request(&disk).unwrap();
        assert_eq!(read_request(&disk, tomorrow).unwrap(), RecoveryRequest::None);
    }
}
