//! The formats of the server's log and of its audit log.

/// The format of a log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// The pattern that Apache ZooKeeper logs with.
    #[default]
    Pattern,
    /// One JSON object per line, with time (RFC 3339), level, myid, thread, target, message and
    /// fields.
    Json,
}
