//! Builds and parses file names. Source: `docs/spec/storage-formats.md` 1.

use oxkeeper_proto::Zxid;

use crate::acknowledged::ACKNOWLEDGED;
use crate::backup_timeline::BACKUP_TIMELINE;
use crate::container::Compression;
use crate::continuity::SEAMS;
use crate::disk::Dir;
use crate::installation::ADOPTING;
use crate::pairing::{DATA_MARKER, LOG_MARKER};
use crate::pinned_logs::BACKUP_HOLD;

/// Name prefix of unfinished files. Both Oxkeeper and Apache ZooKeeper ignore them when loading.
pub const TEMPORARY: &str = "tmp-";
/// Name prefix of a snapshot from the leader that is still being written.
pub const TEMPORARY_INSTALL: &str = "tmp-adopted-";
/// Name prefix of the files that save the truncated end of a damaged log. They are never loaded.
pub const DAMAGED: &str = "damaged.";
/// Name prefix of the files of a history that was [set aside](crate::set_aside).
pub const SET_ASIDE: &str = "set-aside.";

/// Returns false for Oxkeeper's temporary and extra files, which Apache ZooKeeper does not have.
pub fn is_common(name: &str) -> bool {
    !name.starts_with(TEMPORARY)
        && !name.starts_with(SET_ASIDE)
        && ![DATA_MARKER, LOG_MARKER].contains(&name)
        && ![ACKNOWLEDGED, SEAMS, ADOPTING, "ensemble", "recover", BACKUP_HOLD, BACKUP_TIMELINE]
            .contains(&name)
}

/// Name of the log whose first record is `first`.
pub fn log(first: Zxid) -> String {
    format!("log.{:x}", first.0)
}

/// Name of the snapshot of the state after `zxid`.
pub fn snapshot(zxid: Zxid, compression: Compression) -> String {
    format!("snapshot.{:x}{}", zxid.0, compression.extension())
}

/// Name of the file that saves the bytes of the damaged `log` from `offset` on.
pub fn damaged(log: &str, offset: u64) -> String {
    format!("{DAMAGED}{log}.{offset}")
}

/// Returns the directory in which the log or snapshot `name` belongs.
pub(crate) fn dir_of(name: &str) -> Dir {
    if log_zxid(name).is_some() { Dir::Logs } else { Dir::Snapshots }
}

/// The zxid in a log's name, or `None` if the name is not a log's.
pub fn log_zxid(name: &str) -> Option<Zxid> {
    zxid_after(name, "log")
}

/// The zxid in a snapshot's name, or `None` if the name is not a snapshot's.
pub fn snapshot_zxid(name: &str) -> Option<Zxid> {
    zxid_after(name, "snapshot")
}

/// Parses the hexadecimal zxid in `<prefix>.<zxid>[.<anything>]`. Whether a file with an unusual
/// suffix counts depends on its contents; see [`listing`](crate::listing).
fn zxid_after(name: &str, prefix: &str) -> Option<Zxid> {
    let digits = name.strip_prefix(prefix)?.strip_prefix('.')?.split('.').next()?;
    // `from_str_radix` would accept a sign, which no valid name has.
    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    i64::from_str_radix(digits, 16).ok().map(Zxid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_carry_the_zxid_in_lower_hex_without_leading_zeros() {
        assert_eq!(log(Zxid(0x1_0000_001b)), "log.10000001b");
        assert_eq!(snapshot(Zxid(0), Compression::None), "snapshot.0");
        assert_eq!(snapshot(Zxid(0x31), Compression::Gzip), "snapshot.31.gz");
        assert_eq!(log_zxid("log.10000001b"), Some(Zxid(0x1_0000_001b)));
        assert_eq!(snapshot_zxid("snapshot.31.gz.tmp"), Some(Zxid(0x31)));
    }

    #[test]
    fn other_names_are_ignored() {
        for name in ["log", "log.", "log.xyz", "log.-1", "logs.1", "snapshot.1", "log.+1", ""] {
            assert_eq!(log_zxid(name), None, "{name}");
        }
        assert_eq!(log_zxid("log.ffffffffffffffffff"), None);
        assert_eq!(snapshot_zxid("tmp-snapshot.1"), None);
        assert_eq!(log_zxid(&damaged("log.1", 16)), None);
    }
}
