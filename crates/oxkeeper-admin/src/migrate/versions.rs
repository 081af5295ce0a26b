//! Judges whether a release of Apache ZooKeeper can share an ensemble with Oxkeeper.
//!
//! Source: `docs/spec/quorum-protocol.md` 17.

use crate::Finding;
use crate::ensemble::is_ours;

const OF: &str = "version";

/// `major.minor.patch` at the beginning of a version's text.
pub(super) fn numbers(version: &str) -> Option<[u32; 3]> {
    let release = version.split(['-', ' ', ',']).next()?;
    let mut parts = release.split('.').map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next().flatten().unwrap_or(0)])
}

/// What to know before servers of this release are replaced.
pub fn judge(version: &str, members: &str) -> Finding {
    if is_ours(version) {
        return Finding::ok(OF, format!("{members}: Oxkeeper ({version})"));
    }
    let what = format!("{members}: Apache ZooKeeper {version}");
    let update = "first upgrade Apache ZooKeeper to 3.8.8 or 3.9.7 with a rolling restart, as its \
                  release notes describe";
    match numbers(version) {
        None => Finding::warning(
            OF,
            format!("{members}: {version} is not a known release of Apache ZooKeeper"),
            update,
        ),
        Some([3, 7, 1] | [3, 8, 0..=4] | [3, 9, 0..=1]) => Finding::warning(
            OF,
            format!(
                "{what} can lose transactions if a follower fails during synchronization \
                 (ZOOKEEPER-4643, ZOOKEEPER-4646), and every step of a migration causes a \
                 synchronization"
            ),
            update,
        ),
        Some([3, 8, _] | [3, 9, 2..=7] | [3, 10, 0]) => {
            Finding::ok(OF, format!("{what} works with Oxkeeper in one ensemble"))
        }
        Some(numbers) if [3, 9, 7] < numbers => Finding::warning(
            OF,
            format!("{what} is newer than the releases that this Oxkeeper was tested with"),
            "use a newer Oxkeeper if there is one, or rehearse the migration on a copy of the data",
        ),
        Some(_) => Finding::problem(
            OF,
            format!("{what} is not supported in a mixed ensemble, which needs 3.7.1 or later"),
            update,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn releases_are_told_apart() {
        for (version, level) in [
            ("3.4.14", Level::Problem),
            ("3.7.1", Level::Warning),
            ("3.7.2", Level::Problem),
            ("3.8.0", Level::Warning),
            ("3.8.4", Level::Warning),
            ("3.8.6", Level::Ok),
            ("3.9.1", Level::Warning),
            ("3.9.5", Level::Ok),
            ("3.9.7", Level::Ok),
            ("3.9.8", Level::Warning),
            ("3.10.0", Level::Ok),
            ("3.10.1", Level::Warning),
            ("3.9.5-oxkeeper-0.1.0", Level::Ok),
            ("unknown", Level::Warning),
        ] {
            assert_eq!(judge(version, "server 1").level, level, "{version}");
        }
    }
}
