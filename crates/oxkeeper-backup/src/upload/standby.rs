//! Measures for how long the manifest has been behind this member's history.
//!
//! Only the local monotonic clock is used, so the members' clocks need not agree.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

use crate::Manifest;

/// Maximum number of zxids that are remembered. The oldest ones matter most.
const MAX_MARKS: usize = 1024;

/// The view of a member that does not upload.
#[derive(Debug, Default)]
pub(super) struct Standby {
    /// Committed zxids that the manifest lacks, each with the time at which it was first seen.
    marks: VecDeque<(u64, Zxid)>,
    /// The writer and the time of the last upload that was seen.
    upload: (String, i64),
    /// When that upload was first seen.
    progress_ms: u64,
}

impl Standby {
    /// Notes that `committed` is committed now.
    pub fn committed(&mut self, now_ms: u64, committed: Zxid, manifest: &Manifest) {
        let is_new = self.marks.back().is_none_or(|(_, last)| *last < committed);
        if is_new && !covers(manifest, committed) && self.marks.len() < MAX_MARKS {
            self.marks.push_back((now_ms, committed));
        }
    }

    /// Takes a manifest that was just read. An uploader that is slow but makes progress gets
    /// another `patience_ms`.
    pub fn observe(&mut self, now_ms: u64, manifest: &Manifest, patience_ms: u64) {
        self.marks.retain(|(_, zxid)| !covers(manifest, *zxid));
        let upload = (manifest.writer.clone(), manifest.written_ms);
        if std::mem::replace(&mut self.upload, upload) != self.upload {
            self.progress_ms = now_ms;
            if self.lag_ms(now_ms) >= patience_ms {
                self.marks.iter_mut().for_each(|(since_ms, _)| *since_ms = now_ms);
            }
        }
    }

    /// For how long a committed transaction has been missing from the manifest.
    pub fn lag_ms(&self, now_ms: u64) -> u64 {
        self.marks.front().map_or(0, |(since_ms, _)| now_ms.saturating_sub(*since_ms))
    }

    /// For how long no member has written the manifest.
    pub fn silence_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.progress_ms)
    }
}

fn covers(manifest: &Manifest, zxid: Zxid) -> bool {
    manifest.ranges.last().is_some_and(|range| range.is_restorable() && zxid <= range.end.through)
}
