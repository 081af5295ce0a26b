//! Reads both trees before an import writes anything, to find what it will cost and cannot keep.

use std::collections::HashMap;

use oxkeeper_client::Error;
use oxkeeper_host::units::{count, grouped};
use oxkeeper_live_tree::compare::{self, Depth, Hasher, Side};
use oxkeeper_live_tree::keeper::Quirks;
use oxkeeper_live_tree::link::Remote;

/// Maximum number of writes that only raise versions, unless the user chooses the versions to keep.
/// Each takes its path and about 20 bytes in the target's log.
const MAX_VERSION_WRITES: u64 = 10_000_000;
/// Maximum estimate of a Keeper's sequence counter. The estimate can be far too high, and must not
/// use up the numbers that are left.
const MAX_ESTIMATED_COUNTER: u32 = 1 << 30;
/// The import reports its extra writes before it starts if there are at least this many.
const NOTABLE_WRITES: u64 = 100_000;

/// A number of znodes, and the one with the highest value among them.
#[derive(Debug, Default)]
struct Highest {
    znodes: u64,
    value: u32,
    path: String,
}

impl Highest {
    fn add(&mut self, path: &str, value: u32) {
        self.znodes += 1;
        if self.value < value {
            (self.value, self.path) = (value, path.escape_debug().to_string());
        }
    }
}

/// The findings about an import that has not begun.
#[derive(Debug)]
pub struct Survey {
    source: Quirks,
    max_version: Option<i32>,
    /// The znodes whose version is kept, and those whose version is not.
    kept: Highest,
    reset: Highest,
    counters: Highest,
    version_writes: u64,
    counter_writes: u64,
}

impl Survey {
    /// Reads both trees. `max_version` is the highest version to keep; `None` asks for all.
    ///
    /// # Errors
    ///
    /// Fails if a connection stays lost, or if a session has ended.
    pub async fn take(
        source: &Remote,
        target: &Remote,
        max_version: Option<i32>,
    ) -> Result<Survey, Error> {
        let sides = [Side::Live(source.clone()), Side::Live(target.clone())];
        let trees = compare::counters(&sides, &Hasher::new(Depth::Copied)).await?;
        let present: HashMap<_, _> = trees[1].iter().map(|(path, found)| (path, *found)).collect();
        let mut survey = Survey {
            source: Quirks::of(&source.link()).await.map_err(|(_, error)| error)?,
            max_version,
            kept: Highest::default(),
            reset: Highest::default(),
            counters: Highest::default(),
            version_writes: 0,
            counter_writes: 0,
        };
        for (path, wanted) in &trees[0] {
            // A znode whose version is too high already is created again.
            let present = present.get(path).filter(|present| present.version <= wanted.version);
            let present = present.copied().unwrap_or_default();
            if (0..=max_version.unwrap_or(i32::MAX)).contains(&wanted.version) {
                survey.kept.add(path, wanted.version.cast_unsigned());
                survey.version_writes += u64::from(wanted.version.abs_diff(present.version));
            } else {
                survey.reset.add(path, wanted.version.cast_unsigned());
            }
            survey.counters.add(path, wanted.next_sequence);
            let missing = wanted.next_sequence.saturating_sub(present.next_sequence);
            survey.counter_writes += u64::from(missing);
        }
        Ok(survey)
    }

    /// The number of znodes whose version will not be kept.
    pub fn reset_versions(&self) -> u64 {
        self.reset.znodes
    }

    /// Returns why the import must not begin, if there is a reason.
    pub fn obstacle(&self) -> Option<crate::Error> {
        let convert = "`oxkeeper migrate convert` keeps them exactly, from Keeper's snapshot.";
        if self.source.is_keeper && MAX_ESTIMATED_COUNTER < self.counters.value {
            let what = format!(
                "the sequence counters cannot be kept: Keeper does not show them, and that of {} \
                 may be as high as {}",
                self.counters.path,
                grouped(self.counters.value.into())
            );
            return Some(crate::Error::failed(what).hint(format!("Nothing was copied. {convert}")));
        }
        let what = match self.max_version {
            None if self.reset.znodes > 0 => format!(
                "the versions cannot be kept: that of {} has overflowed to {}",
                self.reset.path,
                self.reset.value.cast_signed()
            ),
            None if MAX_VERSION_WRITES < self.version_writes => format!(
                "keeping the versions would take {}, because a write raises a version by only 1. \
                 The highest is {}, of {}",
                count(self.version_writes, "extra write"),
                grouped(self.kept.value.into()),
                self.kept.path
            ),
            _ => return None,
        };
        let other = match self.source.is_keeper {
            true => convert,
            false => "For Apache ZooKeeper, `oxkeeper migrate plan` keeps everything.",
        };
        Some(crate::Error::failed(what).hint(format!(
            "Nothing was copied. {other} Or add --max-version N, which keeps the versions up to N, \
             whatever it takes, and resets higher ones. A client that has stored a version fails \
             after a reset, as ClickHouse does in ALTER."
        )))
    }

    /// Returns what the user should know before the import begins, as sentences.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.source.is_keeper {
            warnings.push(
                "The source looks like ClickHouse Keeper, which does not show its sequence \
                 counters. They will continue at an upper bound, so numbers may be skipped. \
                 `oxkeeper migrate convert` keeps them exactly."
                    .to_owned(),
            );
        }
        if !self.source.skipped.is_empty() {
            let paths = self.source.skipped.join(" and ");
            warnings
                .push(format!("The description of the source server in {paths} is not copied."));
        }
        if self.source.has_user_keeper {
            warnings.push(
                "The source has an application's znode /keeper, which is copied. While it exists, \
                 Oxkeeper does not offer Keeper's extensions to ClickHouse."
                    .to_owned(),
            );
        }
        if self.reset.znodes > 0 {
            warnings.push(format!(
                "The versions of {} will be reset, such as version {} of {}. A client that has \
                 stored one of them will fail with BadVersion, as ClickHouse does in ALTER.",
                count(self.reset.znodes, "znode"),
                self.reset.value.cast_signed(),
                self.reset.path
            ));
        }
        if NOTABLE_WRITES <= self.version_writes + self.counter_writes {
            warnings.push(format!(
                "The target needs {} to reach the versions, and up to {} to reach the sequence \
                 counters. They take time, and space in its transaction log.",
                count(self.version_writes, "extra write"),
                count(self.counter_writes, "create")
            ));
        }
        warnings
    }
}
