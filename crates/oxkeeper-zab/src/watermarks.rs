//! The last zxids that were appended, flushed and applied.

use oxkeeper_proto::Zxid;

/// Invariant: `flushed <= appended` and `applied <= appended`. A commit may be applied before this
/// server has flushed it, because other servers can form the quorum.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Watermarks {
    /// Last zxid given to `Append`.
    appended: Zxid,
    flushed: Zxid,
    applied: Zxid,
}

impl Watermarks {
    /// Sets all watermarks to `zxid`, as after loading or replacing the tree.
    pub fn at(zxid: Zxid) -> Watermarks {
        Watermarks { appended: zxid, flushed: zxid, applied: zxid }
    }

    /// Last zxid known durable.
    pub fn flushed(&self) -> Zxid {
        self.flushed
    }

    /// The last zxid given to `Apply`, or else the zxid of an installed snapshot, or `epoch << 32`
    /// at a leader that has just begun to serve.
    pub fn applied(&self) -> Zxid {
        self.applied
    }

    pub fn all_flushed(&self) -> bool {
        self.appended == self.flushed
    }

    pub fn append(&mut self, zxid: Zxid) {
        assert!(self.appended < zxid, "the log grows in zxid order: {zxid} after {self:?}");
        self.appended = zxid;
    }

    /// Records that the log is durable up to `zxid`.
    pub fn flush(&mut self, zxid: Zxid) {
        self.flushed = self.flushed.max(zxid);
        self.check();
    }

    /// Records that an appended transaction is applied to the tree.
    pub fn apply(&mut self, zxid: Zxid) {
        assert!(self.applied < zxid, "each transaction is applied once: {zxid} after {self:?}");
        self.applied = zxid;
        self.check();
    }

    /// Records an applied transaction that a snapshot will make durable instead of the log.
    pub fn apply_unlogged(&mut self, zxid: Zxid) {
        assert!(self.applied < zxid && self.all_flushed(), "the log is not in use: {self:?}");
        *self = Watermarks::at(zxid);
    }

    /// Sets all watermarks to the epoch's first zxid `start`, when a leader begins to serve.
    pub fn begin_epoch(&mut self, start: Zxid) {
        assert!(self.all_flushed() && self.appended <= start, "nothing was proposed: {self:?}");
        *self = Watermarks::at(start);
    }

    fn check(&self) {
        assert!(self.flushed <= self.appended, "the disk has only what it was given: {self:?}");
        assert!(self.applied <= self.appended, "the tree has only what the log has: {self:?}");
    }
}
