//! Measures how much of a learner's synchronization has left this server.
//!
//! A transfer is everything on the connection up to NEWLEADER, or later up to UPTODATE: a snapshot
//! or a DIFF, and the backlog of proposals that has piled up behind it. It has a fixed end, so
//! pings and heartbeats to a learner that hangs are no progress.

/// The positions in one connection's outgoing bytes.
#[derive(Debug, Default)]
pub struct Transfer {
    /// The bytes that were given to the connection so far.
    offered: u64,
    /// The position at which the transfer ends. It grows while a snapshot is produced.
    end: u64,
    is_producing: bool,
    reported: Progress,
}

/// How far a transfer has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Progress {
    /// The bytes that have left, counted from the beginning of the connection.
    pub bytes: u64,
    /// Whether that is all.
    pub ended: bool,
}

impl Transfer {
    /// Counts packets that are given to the connection.
    pub fn offer(&mut self, bytes: usize) {
        self.offered += bytes as u64;
    }

    /// Notes that a snapshot is queued, whose size is not known yet.
    pub fn begin_snapshot(&mut self) {
        self.is_producing = true;
    }

    /// Counts the next piece of the snapshot.
    pub fn produce(&mut self, bytes: usize, is_last: bool) {
        self.offer(bytes);
        self.end += bytes as u64;
        self.is_producing = !is_last;
    }

    /// Makes everything that was given to the connection so far part of the transfer.
    pub fn extend(&mut self) {
        self.end = self.offered;
    }

    /// Returns the progress if there is any, now that `left` bytes have left this server.
    pub fn advance(&mut self, left: u64) -> Option<Progress> {
        let bytes = left.min(self.end);
        let progress = Progress { bytes, ended: bytes == self.end && !self.is_producing };
        (self.reported < progress).then(|| {
            self.reported = progress;
            progress
        })
    }

    /// Whether the end of the transfer has been reported.
    pub fn has_ended(&self) -> bool {
        self.reported == Progress { bytes: self.end, ended: true }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(bytes: u64, ended: bool) -> Option<Progress> {
        Some(Progress { bytes, ended })
    }

    #[test]
    fn only_the_bytes_before_the_end_are_progress() {
        let mut transfer = Transfer::default();
        transfer.offer(100);
        transfer.extend();
        transfer.offer(50);
        assert_eq!(transfer.advance(60), progress(60, false));
        assert_eq!(transfer.advance(60), None);
        assert_eq!(transfer.advance(120), progress(100, true));
        assert_eq!((transfer.advance(150), transfer.has_ended()), (None, true));

        transfer.offer(50);
        transfer.extend();
        assert!(!transfer.has_ended());
        assert_eq!(transfer.advance(160), progress(160, false));
        assert_eq!(transfer.advance(200), progress(200, true));
    }

    #[test]
    fn a_snapshot_moves_the_end_as_it_is_produced() {
        let mut transfer = Transfer::default();
        transfer.begin_snapshot();
        transfer.produce(30, false);
        transfer.offer(10);
        transfer.extend();
        assert_eq!(transfer.advance(40), progress(40, false));
        transfer.produce(20, true);
        assert_eq!(transfer.advance(59), progress(59, false));
        assert_eq!(transfer.advance(60), progress(60, true));
    }
}
