//! Encodes the results of a [`KeeperStream`](super::KeeperStream), once or twice.
//!
//! A list begins with its number of names, and can fail at its last child. The first build notes
//! how each list has ended, so that the second never has to change bytes that it has written.

use std::collections::VecDeque;

use oxkeeper_proto::client::{MultiHeader, ReplyHeader};
use oxkeeper_proto::jute::{put_buffer, put_int};
use oxkeeper_proto::keeper::KeeperRead;
use oxkeeper_proto::{Encode, ErrorCode, OpCode, Zxid};

use super::StreamLimits;
use crate::serve::listing::{ListStep, Listing};
use crate::serve::{Dialect, Reads, work};

/// Stands for the number of names of a list that has failed with NoAuth at one of its children.
const FAILED: u32 = u32::MAX;

/// The list that is being encoded.
#[derive(Debug)]
enum List {
    /// Children are written to the frame. `start` is the offset of the result in it, `count_at`
    /// that of the number of names, and `payload` the request's payload before the list.
    Children { listing: Listing, start: usize, count_at: usize, payload: usize },
    /// Descendants are written to [`Results::recursive`].
    Descendants(Listing),
    /// [`Results::recursive`] is copied to the frame up to this offset.
    Copy { end: usize },
}

/// The reply frame in progress.
#[derive(Debug)]
pub(super) struct Results {
    /// The form of the results of a multiRead, or `None` for a list that stands alone.
    multi: Option<Dialect>,
    limits: StreamLimits,
    /// The end of the frame so far, and the number of earlier bytes that were discarded or taken.
    buffer: Vec<u8>,
    before: usize,
    /// The length of the frame, once the second build has begun.
    measured: Option<usize>,
    list: Option<List>,
    /// For each list, its number of names or [`FAILED`]; for a recursive one, its end in
    /// `recursive`.
    outcomes: VecDeque<u32>,
    /// The bodies of all recursive lists, and how many of their bytes this build has copied.
    recursive: Vec<u8>,
    copied: usize,
}

impl Results {
    pub fn new(multi: Option<Dialect>, limits: StreamLimits) -> Results {
        Results {
            multi,
            limits,
            buffer: Vec::new(),
            before: 0,
            measured: None,
            list: None,
            outcomes: VecDeque::new(),
            recursive: Vec::new(),
            copied: 0,
        }
    }

    pub fn memory(&self) -> usize {
        let listed = match &self.list {
            Some(List::Children { listing, .. }) => listing.names(),
            _ => 0,
        };
        let numbers = size_of::<u32>() * (self.outcomes.len() + listed);
        self.buffer.len().max(self.limits.whole_bytes) + self.recursive.len() + numbers
    }

    /// Whether the frame, or the `payload` that was examined for it, is above the size of a whole
    /// reply.
    pub fn is_large(&self, payload: usize) -> bool {
        self.was_discarded() || self.limits.whole_bytes < payload
    }

    /// Whether the beginning of the frame is gone.
    pub fn was_discarded(&self) -> bool {
        self.before > 0
    }

    pub fn is_in_list(&self) -> bool {
        self.list.is_some()
    }

    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    fn len(&self) -> usize {
        self.before + self.buffer.len()
    }

    /// Returns the length of the frame so far, and discards its bytes if it is large.
    pub fn measure(&mut self) -> usize {
        if self.was_discarded() || self.limits.whole_bytes < self.buffer.len() {
            self.before = self.len();
            self.buffer.clear();
        }
        self.len()
    }

    /// Returns the bytes that were written since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        self.before = self.len();
        std::mem::take(&mut self.buffer)
    }

    /// Begins the first build, or the second if the first was discarded.
    pub fn begin_frame(&mut self, xid: i32, zxid: Zxid) {
        self.measured = self.was_discarded().then(|| self.len());
        (self.buffer, self.before, self.copied) = (Vec::new(), 0, 0);
        put_int(&mut self.buffer, self.measured.map_or(0, |len| len as i32 - 4));
        ReplyHeader { xid, zxid: zxid.0, err: 0 }.encode(&mut self.buffer);
    }

    pub fn end_frame(&mut self) {
        match self.measured {
            Some(len) => assert_eq!(len, self.len(), "both builds read the same view"),
            None => self.patch(0, self.len() - 4),
        }
    }

    fn patch(&mut self, at: usize, value: usize) {
        if !self.was_discarded() {
            self.buffer[at..at + 4].copy_from_slice(&(value as i32).to_be_bytes());
        }
    }

    /// Appends the result of a failed read. Outside a multiRead, the request fails instead.
    fn fail(&mut self, op: OpCode, code: ErrorCode) -> Result<(), ErrorCode> {
        self.multi.ok_or(code)?.put_failure(&mut self.buffer, op, code);
        Ok(())
    }

    /// Appends the result of a read, or begins it if it is a list.
    pub fn put(
        &mut self,
        read: &KeeperRead<'_>,
        step: &mut ListStep<'_>,
        statistics: &dyn Reads,
    ) -> Result<(), ErrorCode> {
        let node = match step.find(read) {
            Ok(node) => node,
            Err(code) => return self.fail(read.op, code),
        };
        let is_first_build = self.measured.is_none();
        let is_list = !matches!(read.op, OpCode::Exists | OpCode::GetData);
        let outcome = if is_list && !is_first_build { self.outcomes.pop_front() } else { None };
        if outcome == Some(FAILED) {
            return self.fail(read.op, ErrorCode::NoAuth);
        }
        let (start, entry) = (self.len(), step.entry(node));
        if self.multi.is_some() {
            MultiHeader { kind: read.op.code(), done: false, err: 0 }.encode(&mut self.buffer);
        }
        if is_list {
            let listing = Listing::new(node, entry.stat(), read);
            self.list = Some(match (read.op, outcome) {
                (OpCode::ListRecursive, None) => List::Descendants(listing),
                (OpCode::ListRecursive, Some(end)) => List::Copy { end: end as usize },
                (_, names) => {
                    let (listing, count_at) = (listing.without_count(), self.len());
                    put_int(&mut self.buffer, names.unwrap_or(0) as i32);
                    List::Children { listing, start, count_at, payload: step.payload }
                }
            });
            return Ok(());
        }
        let (stat, mut bytes) = (entry.stat(), 0);
        if read.op == OpCode::GetData {
            bytes = entry.data().map_or(0, <[u8]>::len);
            if is_first_build && self.was_discarded() {
                // Measuring needs no copy of the data.
                self.before += 4 + bytes;
            } else {
                put_buffer(&mut self.buffer, entry.data());
                step.spent += work::copy(bytes);
            }
        }
        stat.encode(&mut self.buffer);
        step.payload += bytes;
        if is_first_build {
            statistics.read(&read.path, bytes);
        }
        Ok(())
    }

    /// Continues the current list until it or the step ends.
    pub fn continue_list(
        &mut self,
        step: &mut ListStep<'_>,
        statistics: &dyn Reads,
    ) -> Result<(), ErrorCode> {
        match self.list.as_mut().expect("a list has begun") {
            &mut List::Children { ref mut listing, start, count_at, payload } => {
                let (result, op) = (listing.step(step, &mut self.buffer), listing.request().op);
                match result {
                    Ok(false) => return Ok(()),
                    Ok(true) if self.measured.is_some() => {}
                    Ok(true) => {
                        statistics.read(&listing.request().path, step.payload - payload);
                        let names = listing.names();
                        self.outcomes.push_back(names as u32);
                        self.patch(count_at, names);
                    }
                    Err(code) => {
                        self.before = self.before.min(start);
                        self.buffer.truncate(start - self.before);
                        self.outcomes.push_back(FAILED);
                        self.fail(op, code)?;
                    }
                }
                self.list = None;
            }
            List::Descendants(listing) => {
                let is_complete = listing.step(step, &mut self.recursive)?;
                let end = self.recursive.len();
                // The number of paths that begins a list is not payload.
                if self.limits.recursive_bytes < end.saturating_sub(4 * (self.outcomes.len() + 1)) {
                    return Err(ErrorCode::BadArguments);
                }
                if is_complete {
                    statistics.read(&listing.request().path, end - self.copied - 4);
                    self.outcomes.push_back(end as u32);
                    self.list = Some(List::Copy { end });
                }
            }
            &mut List::Copy { end } => {
                let bytes = (end - self.copied).min(work::copyable(step.limit));
                self.buffer.extend_from_slice(&self.recursive[self.copied..][..bytes]);
                self.copied += bytes;
                step.spent += work::copy(bytes);
                if self.copied == end {
                    self.list = None;
                }
            }
        }
        Ok(())
    }
}
