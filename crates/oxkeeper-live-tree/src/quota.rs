//! The znodes in which a server stores the limits and the usage of quotas.

use oxkeeper_client::{Error, ErrorCode};
use oxkeeper_state::quota::{LIMITS_NODE, QUOTA_ROOT, STATS_NODE};

use crate::link::{Failed, Link};
use crate::path::{graft, parent, strip};
use crate::walk::{Options, Walk};

/// Returns the first descendant of `path` that has a quota.
pub async fn first_below(link: &Link<'_>, path: &str) -> Result<Option<String>, Failed> {
    let mut walk = Walk::new(link, &graft(QUOTA_ROOT, path), Options::PATHS);
    while let Some(znode) = walk.next_any().await? {
        match (znode.name(), znode.error.clone()) {
            (LIMITS_NODE, _) if znode.level > 1 => {
                return Ok(Some(strip(QUOTA_ROOT, parent(&znode.path)).to_owned()));
            }
            (LIMITS_NODE | STATS_NODE, _) | (_, None | Some(Error::Refused(ErrorCode::NoNode))) => {
            }
            (_, Some(error)) => return Err((znode.path, error)),
        }
    }
    Ok(None)
}

/// Limits or usage: count, bytes, hard limit of bytes, hard limit of the count; -1 for none.
pub struct Track(pub [i64; 4]);

impl Track {
    /// No limit is set.
    pub const NONE: Track = Track([-1; 4]);
    const NAMES: [&'static str; 4] = ["count", "bytes", "byteHardLimit", "countHardLimit"];

    /// Reads what a server stores.
    pub fn parse(text: &str) -> Track {
        let mut track = Track::NONE;
        for pair in text.split([',', ';']) {
            let mut parts = pair.split('=');
            if let (Some(name), Some(value)) = (parts.next(), parts.next())
                && let Some(field) = Track::NAMES.iter().position(|known| *known == name)
                && let Ok(value) = value.parse()
            {
                track.0[field] = value;
            }
        }
        track
    }

    /// Formats the limits as a server stores them. The `=;` is part of that format.
    pub fn text(&self) -> String {
        let [count, bytes, byte_hard, count_hard] = self.0;
        format!(
            "count={count},bytes={bytes}=;byteHardLimit={byte_hard};countHardLimit={count_hard}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_read_and_written_as_stored() {
        let text = "count=5,bytes=-1=;byteHardLimit=-1;countHardLimit=7";
        assert_eq!(Track::parse(text).text(), text);
        assert_eq!(Track::parse("count=1,bytes=2").0, [1, 2, -1, -1]);
        assert_eq!(Track::parse("junk").0, [-1; 4]);
    }
}
