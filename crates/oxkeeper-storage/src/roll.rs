//! When to begin a new log file and a snapshot. Source: `docs/spec/storage-formats.md` 5.2.

/// What to do after an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Roll {
    /// Continue with the current file.
    No,
    /// Begin a new log file without taking a snapshot.
    Log,
    /// Begin a new file and take a snapshot, if none is being taken.
    LogAndSnapshot,
}

/// With [`RollSettings::follows_tree`], this many bytes of log make a snapshot due even if they are
/// few records. It exceeds the default `snapCount` of records with 1 KiB of data.
const LARGE_LOG_BYTES: u64 = 128 << 20;

/// The settings of a [`RollPolicy`]. A size of zero or less means no limit.
#[derive(Clone, Copy, Debug)]
pub struct RollSettings {
    /// `snapCount`. It is raised to at least 2.
    pub snap_count: i64,
    /// Whether a snapshot waits until the log has grown by about half of the last one, so that the
    /// disk's work follows the writes. True if autopurge is on and the user has not set
    /// `snapCount`.
    pub follows_tree: bool,
    /// `snapSizeLimitInKb`.
    pub snap_size_kib: i64,
    /// `txnLogSizeLimitInKb`.
    pub log_size_kib: i64,
}

/// Decides when to roll the log, from the records appended since the last snapshot.
///
/// The thresholds include a random part, supplied by the caller, so that the members of an ensemble
/// do not all take a snapshot at the same moment.
#[derive(Clone, Debug)]
pub struct RollPolicy {
    settings: RollSettings,
    records: u64,
    bytes: u64,
    /// A snapshot is due after more records than this, if they also exceed `min_bytes`.
    record_limit: u64,
    min_bytes: u64,
    /// A snapshot is due after more bytes than this, however few the records are.
    byte_limit: u64,
}

fn bytes_of(kib: i64) -> Option<u64> {
    u64::try_from(kib).ok().filter(|kib| *kib > 0).map(|kib| kib.saturating_mul(1024))
}

impl RollPolicy {
    /// Creates a policy for a directory whose newest snapshot has `snapshot_bytes` without
    /// compression. `random` is any random number.
    pub fn new(settings: RollSettings, snapshot_bytes: u64, random: u64) -> Self {
        let mut policy = RollPolicy {
            settings,
            records: 0,
            bytes: 0,
            record_limit: 0,
            min_bytes: 0,
            byte_limit: 0,
        };
        policy.rolled(snapshot_bytes, random);
        policy
    }

    /// Counts an appended record with `len` payload bytes.
    pub fn appended(&mut self, len: usize) {
        self.records += 1;
        self.bytes += len as u64 + crate::log_file::RECORD_OVERHEAD as u64;
    }

    /// Decides whether to roll. `file_len` is the number of bytes used in the current file.
    pub fn decide(&self, file_len: u64) -> Roll {
        let by_count = self.records > self.record_limit && self.bytes > self.min_bytes;
        let by_size = self.records > 0 && self.bytes > self.byte_limit;
        if by_count || by_size {
            Roll::LogAndSnapshot
        } else if bytes_of(self.settings.log_size_kib).is_some_and(|limit| file_len > limit) {
            Roll::Log
        } else {
            Roll::No
        }
    }

    /// Resets the counts and draws new thresholds. Call it when a snapshot begins that will have
    /// `snapshot_bytes` without compression.
    pub fn rolled(&mut self, snapshot_bytes: u64, random: u64) {
        // One fraction lowers all limits, each to between its half and its whole.
        let spread =
            |full: u64| full / 2 + ((u128::from(full / 2) * u128::from(random)) >> 64) as u64;
        let RollSettings { snap_count, follows_tree, snap_size_kib, .. } = self.settings;
        (self.records, self.bytes) = (0, 0);
        self.record_limit = spread(u64::try_from(snap_count).unwrap_or(0).max(2));
        self.byte_limit = bytes_of(snap_size_kib).map_or(u64::MAX, spread);
        if follows_tree {
            // The spread makes this half of the snapshot on average.
            self.min_bytes = spread(snapshot_bytes / 3 * 2);
            self.byte_limit = self.byte_limit.min(self.min_bytes.max(spread(LARGE_LOG_BYTES)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const DEFAULT: RollSettings = RollSettings {
        snap_count: 100_000,
        follows_tree: true,
        snap_size_kib: 4 << 20,
        log_size_kib: -1,
    };
    const COUNTED: RollSettings = RollSettings { follows_tree: false, ..DEFAULT };

    fn appends_until_roll(mut policy: RollPolicy, len: usize) -> u64 {
        for count in 1..10_000_000 {
            policy.appended(len);
            if policy.decide(0) != Roll::No {
                return count;
            }
        }
        panic!("never rolled");
    }

    /// The fewest and the most records of `len` bytes that follow a snapshot of `tree` bytes.
    fn range(settings: RollSettings, tree: u64, len: usize) -> [u64; 2] {
        let len = len - crate::log_file::RECORD_OVERHEAD;
        [0, u64::MAX].map(|random| appends_until_roll(RollPolicy::new(settings, tree, random), len))
    }

    #[test]
    fn a_snap_count_that_was_set_counts_whatever_the_size_of_the_tree() {
        assert_eq!(range(RollSettings { snap_count: 100, ..COUNTED }, 900 * MIB, 20), [51, 100]);
        assert_eq!(range(RollSettings { snap_count: 0, ..COUNTED }, 0, 20), [2, 2]);
        assert_eq!(range(COUNTED, 0, 10_000), [50_001, 100_000]);
    }

    #[test]
    fn a_large_tree_waits_for_a_log_of_about_half_its_size() {
        assert_eq!(range(DEFAULT, 300 * MIB, 128), [819_201, 1_638_400]);
        assert_eq!(range(DEFAULT, 300 * MIB, 1 << 20), [101, 200]);
    }

    #[test]
    fn small_writes_to_a_small_tree_are_counted() {
        assert_eq!(range(DEFAULT, MIB, 100), [50_001, 100_000]);
        assert_eq!(range(DEFAULT, MIB, 1200), [50_001, 100_000]);
    }

    #[test]
    fn few_large_records_cause_a_snapshot() {
        assert_eq!(range(DEFAULT, MIB, 1 << 20), [65, 128]);
    }

    #[test]
    fn the_size_limit_holds_for_a_large_tree_and_zero_turns_it_off() {
        assert_eq!(range(RollSettings { snap_size_kib: 10, ..DEFAULT }, 900 * MIB, 1000), [6, 11]);
        assert_eq!(
            range(RollSettings { snap_size_kib: 0, ..COUNTED }, 0, 1 << 20),
            [50_001, 100_000]
        );
    }

    #[test]
    fn a_large_file_rolls_without_a_snapshot() {
        let policy = RollPolicy::new(RollSettings { log_size_kib: 1, ..DEFAULT }, 0, 0);
        assert_eq!(policy.decide(1024), Roll::No);
        assert_eq!(policy.decide(1025), Roll::Log);
    }
}
