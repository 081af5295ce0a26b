//! Makes a connection with much work queue for a [full turn](crate::client::full_turns).
//!
//! Thousands of connections may wait there, so each has written its output, and leaves most of its
//! input in the socket. A few costly reads, such as a lock's list, have a queue of their own, and
//! do not wait behind long pipelines.

use std::future::poll_fn;
use std::task::Poll;

use super::{READ_AT_ONCE, Task, end_of_input, poll_read};
use crate::client::liveness;
use crate::client::port::ClientPort;

/// The bytes beyond the next request that a connection reads while no full turn is spare.
const BRIEF_INPUT: usize = 2 << 10;
/// The bytes that it reads when its turn has come. One turn handles this many bytes of plain reads.
const FULL_INPUT: usize = 16 << 10;
/// This many requests are too many for a brief turn.
const LONG_PIPELINE: usize = 32;
/// A connection with at most this many requests left does not queue behind pipelines.
const FEW_REQUESTS: usize = 2;

/// The most bytes that a connection with this `input` may read now.
pub(super) fn read_limit(port: &ClientPort, input: &[u8]) -> usize {
    if port.pipelines.has_spare() {
        return READ_AT_ONCE;
    }
    liveness::next_frame_len(input).saturating_sub(input.len()).saturating_add(BRIEF_INPUT)
}

/// Whether `input` has at least `count` whole requests.
fn has_requests(input: &[u8], count: usize) -> bool {
    let after = |rest: &[u8]| liveness::next_frame_len(rest).saturating_add(4);
    (0..count).try_fold(input, |rest, _| rest.get(after(rest)..)).is_some()
}

impl Task<'_> {
    /// Whether the input has many requests, or has so many small ones that more may follow.
    pub(super) fn has_long_pipeline(&self) -> bool {
        let may_continue =
            BRIEF_INPUT <= self.input.len() && has_requests(&self.input, FEW_REQUESTS + 1);
        self.greeted && (may_continue || has_requests(&self.input, LONG_PIPELINE))
    }

    /// Waits for a full turn, and reads the input for it.
    pub(super) async fn queue_for_turn(&mut self) {
        // The client's pings are behind the requests that wait.
        if self.input_end.is_none() {
            self.keep_alive();
        }
        // Shrinking in place would leave a hole in the heap that is too small for the next input.
        self.input = self.input.to_vec();
        match has_requests(&self.input, FEW_REQUESTS + 1) {
            true => self.port.pipelines.wait().await,
            false => self.port.costly_reads.wait().await,
        }
        self.has_queued = true;
        let Task { read_half, input, input_end, .. } = self;
        if let (None, limit @ 1..) = (&input_end, FULL_INPUT.saturating_sub(input.len()))
            && let Poll::Ready(read) =
                poll_fn(|context| Poll::Ready(poll_read(read_half, input, limit, context))).await
        {
            *input_end = end_of_input(read);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_requests_count() {
        let input = [&[0, 0, 0, 1, 7][..], &[0, 0, 0, 0], &[0, 0, 0, 2, 7]].concat();
        assert_eq!([1, 2, 3].map(|count| has_requests(&input, count)), [true, true, false]);
        assert!(!has_requests(&[], 1) && !has_requests(&[0xff; 9], 1));
    }
}
