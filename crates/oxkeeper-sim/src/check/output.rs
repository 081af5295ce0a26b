//! A server answers large reads only as fast as the client takes the replies.
//!
//! If it made all replies at once, a few bytes of requests could use any amount of memory, and the
//! server would have to close a connection whose client does read.

use std::collections::VecDeque;

use oxkeeper_proto::OpCode;
use oxkeeper_proto::client::{XID_NOTIFICATION, XID_PING};

use crate::violation::{Rule, Violation};

/// The frames in `bytes`, without their length prefixes.
pub fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (len, rest) = bytes.split_first_chunk::<4>()?;
        let (frame, rest) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
        bytes = rest;
        Some(frame)
    })
}

/// The operation of a request frame.
pub fn op_of(frame: &[u8]) -> Option<OpCode> {
    OpCode::from_code(i32::from_be_bytes(*frame.get(4..)?.first_chunk()?))
}

/// Whether `frame` is a reply that keeps its place. A rate limit lets pings overtake.
fn is_ordered_reply(frame: &[u8]) -> bool {
    ![XID_NOTIFICATION, XID_PING].iter().any(|xid| frame.starts_with(&xid.to_be_bytes()))
}

/// Follows the requests and replies of one connection at the server.
#[derive(Debug, Default)]
pub struct Replies {
    /// The operations that the server has taken and not answered.
    unanswered: VecDeque<OpCode>,
    /// Whether the connect response, which answers none of them, has left.
    connected: bool,
}

impl Replies {
    /// The server has taken these request frames.
    pub fn taken(&mut self, requests: &[u8]) {
        self.unanswered.extend(frames(requests).filter_map(op_of).filter(|op| *op != OpCode::Ping));
    }

    /// Whether `output` has a reply to one of ClickHouse Keeper's lists that was begun before the
    /// state `zxid` and finished in it. `queued` is the number of requests that had no reply yet
    /// when the connection's task began this run. Call it before [`Replies::taken`].
    pub fn has_long_list(&self, output: &[u8], queued: usize, zxid: i64) -> bool {
        let replies = frames(output).skip(usize::from(!self.connected));
        let replies = replies.filter(|frame| is_ordered_reply(frame));
        let answered_earlier = self.unanswered.len().saturating_sub(queued);
        let mut finished = self.unanswered.iter().zip(replies).skip(answered_earlier);
        finished.any(|(op, frame)| {
            op.is_keeper_extension() && op.is_read() && frame[4..12] != zxid.to_be_bytes()
        })
    }

    /// The server hands over `output` at once. Reads before a write are answered before that write
    /// is applied, whatever their size. So only getData replies with no write or sync after them
    /// count, and all but the last of those must fit into `limit` bytes.
    pub fn check(&mut self, output: &[u8], limit: usize) -> Result<(), Violation> {
        let (mut bytes, mut last) = (0, 0);
        for frame in frames(output) {
            if !std::mem::replace(&mut self.connected, true) || !is_ordered_reply(frame) {
                continue;
            }
            match self.unanswered.pop_front() {
                Some(OpCode::GetData) => (bytes, last) = (bytes + last, frame.len()),
                Some(op) if op.is_read() => {}
                _ => (bytes, last) = (0, 0),
            }
        }
        if bytes <= limit || !self.unanswered.iter().all(|op| op.is_read()) {
            return Ok(());
        }
        Err(Rule::Bounds.broken(format!(
            "a read is answered although {bytes} bytes of replies wait, and the limit is {limit}"
        )))
    }
}
