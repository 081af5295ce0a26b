//! The values from which a figure is a finding. A test compares the alerts with them.
//!
//! The server decides when a child list or a sequence counter is near its limit, because it tracks
//! only those that are.

/// A member may lack this many of the leader's transactions for any time.
pub const MAX_LAG: u64 = 1000;
/// This many requests may be outstanding for any time.
pub const MANY_OUTSTANDING: u64 = 500;
/// A larger lag or backlog is no problem if the member works it off within this time, in ms.
pub const CATCH_UP_MS: u64 = 1000;
/// A disk is slow above this p99 or recent mean of the fsync latency, in ms.
pub const SLOW_FSYNC_MS: f64 = 100.0;
/// A mean of fewer fsyncs says nothing about the disk, unless it reaches [`VERY_SLOW_FSYNC_MS`].
pub const MIN_FSYNCS: u64 = 3;
/// From this latency on, in ms, a disk cannot complete [`MIN_FSYNCS`] during a short sample.
pub const VERY_SLOW_FSYNC_MS: f64 = 333.0;
/// A p99 of fewer fsyncs can be that of a single slow one.
pub const MIN_FSYNCS_FOR_P99: u64 = 300;
/// Clients must have waited this many ms within a minute for one cause.
pub const WAITED_MS: u64 = 5000;
/// A mean round trip of this many ms is a problem, and not just the distance between two regions.
pub const VERY_SLOW_ROUND_TRIP_MS: u64 = 500;
/// A clock may differ by this many ms. The delay of an answer is part of the measured difference.
pub const CLOCK_SKEW_MS: u64 = 60_000;
/// A disk has stalled if it does not answer for longer than this, in seconds.
pub const STALLED_DISK_S: f64 = 10.0;
/// The share of the file descriptors that may be in use, in percent.
pub const DESCRIPTORS_PERCENT: u8 = 80;
/// A certificate must be valid for this many more days.
pub const CERTIFICATE_DAYS: f64 = 14.0;
/// The memory is nearly full from this share of its limit on, in percent.
pub const MEMORY_PERCENT: u8 = 80;
/// A disk is low on space from this usage on, in percent.
pub const DISK_LOW_PERCENT: u8 = 80;
/// A disk is nearly full from this usage on, in percent.
pub const DISK_FULL_PERCENT: u8 = 95;
/// A disk of any size is nearly full with less free space: two log files of the default size.
pub const DISK_FULL_BYTES: u64 = 128 << 20;
/// A disk with this much free space is at most a warning. Servers may round to a power of two.
pub const DISK_AMPLE_BYTES: u64 = 4 << 30;
/// A small disk below this usage is at most a warning, in percent.
pub const DISK_AMPLE_PERCENT: u8 = 50;
/// The number of unplanned elections that counts as repeated.
pub const ELECTIONS: u64 = 3;
/// A disk with fewer free inodes is full. A snapshot or an election needs a few new files.
pub const FREE_INODES: u64 = 16;
/// The number of unplanned restarts or rejoins that counts as repeated.
pub const RESTARTS: u64 = 3;
/// The smallest number of expired sessions that is a burst.
pub const EXPIRED_SESSIONS: u64 = 20;
/// The smallest number of refused connections that is a burst.
pub const REFUSED_CONNECTIONS: u64 = 10;
/// The smallest number of refusals for a newer zxid that is a finding. Clients retry ever slower.
pub const NEWER_CLIENTS: u64 = 3;
/// The smallest number of failed requests that is a flood.
pub const FAILED_REQUESTS: u64 = 1000;
/// Expiries and failures below this share of all connections or requests are routine, in percent.
pub const ROUTINE_PERCENT: u8 = 5;
/// A burst of expiries, refusals or failures is over after a pause of this length, in ms.
pub const BURST_PAUSE_MS: u64 = 15_000;
/// An error of a link counts only if its other end had run for this many ms by then.
pub const START_GRACE_MS: u64 = 3_000;
/// A sequence counter with fewer numbers left is more than a warning.
pub const SEQUENCE_NUMBERS_LEFT: u32 = 10_000_000;
/// A backup is overdue after this many intervals. An idle ensemble writes a manifest every 12,
/// and a member that stands by reads it every 6.
pub const OVERDUE_INTERVALS: u64 = 36;
/// No upload or verification counts as overdue before this time, in ms.
pub const MIN_OVERDUE_MS: u64 = 60_000;
/// A gap in the backup is reported as a problem for this long, in ms.
pub const GAP_REPORTED_MS: u64 = 3_600_000;
