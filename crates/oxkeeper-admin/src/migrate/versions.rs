//! What is known of releases of Apache ZooKeeper as members beside ours.
//!
//! Source: `docs/spec/quorum-protocol.md` 17.

use crate::Finding;
use crate::ensemble::is_ours;

const OF: &str = "version";

/// `major.minor.patch` at the beginning of a version's text.
fn numbers(version: &str) -> Option<[u32; 3]> {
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
    let update =
        "first bring Apache's servers to 3.8.8 or 3.9.7, one at a time, as its release notes say";
    match numbers(version) {
        None => {
            Finding::warning(OF, format!("{members}: {version}, which is no known release"), update)
        }
        Some([3, 8, 0..=4] | [3, 9, 0..=1]) => Finding::warning(
            OF,
            format!(
                "{what} can lose transactions when a follower fails while it is brought up to date (ZOOKEEPER-4643, \
                 ZOOKEEPER-4646); each restart of a member, so each step of a migration, brings one up to date"
            ),
            update,
        ),
        Some([3, 8, _] | [3, 9, 2..=7]) => {
            Finding::ok(OF, format!("{what} works beside Oxkeeper in one ensemble"))
        }
        Some(numbers) if [3, 9, 7] < numbers => Finding::warning(
            OF,
            format!("{what} is newer than what this release was tested with"),
            "look for a newer Oxkeeper, or try it with a copy of the data first",
        ),
        Some(_) => Finding::problem(
            OF,
            format!("{what} does not form one ensemble with Oxkeeper, which speaks to 3.8 and 3.9"),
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
            ("3.7.2", Level::Problem),
            ("3.8.0", Level::Warning),
            ("3.8.4", Level::Warning),
            ("3.8.6", Level::Ok),
            ("3.9.1", Level::Warning),
            ("3.9.5", Level::Ok),
            ("3.9.7", Level::Ok),
            ("3.9.8", Level::Warning),
            ("3.10.0", Level::Warning),
            ("3.9.5-oxkeeper-0.1.0", Level::Ok),
            ("unknown", Level::Warning),
        ] {
            assert_eq!(judge(version, "server 1").level, level, "{version}");
        }
    }
}
