//! Translates between a connection's 64-bit xids and the 32-bit xids of the rest of the server.
//!
//! Transactions and forwarded requests have 32 bits for the xid. A request is therefore given a
//! short xid when it arrives, and the output is widened when the socket takes it.
//! Source: `docs/spec/keeper-extensions.md` 5.

use std::collections::VecDeque;

use oxkeeper_proto::OpCode;
use oxkeeper_proto::keeper::XID_64_VERSION;

/// Bytes by which a 64-bit xid makes a frame longer.
pub(super) const EXTRA_BYTES: usize = 4;

/// The state of a connection with 64-bit xids.
#[derive(Debug, Default)]
pub(super) struct WideXids {
    /// The xids of requests whose replies were not taken yet, oldest first. Negative xids that fit
    /// into 32 bits are not listed.
    unanswered: VecDeque<i64>,
    /// Whether the response to the handshake, which has no xid, was taken.
    has_responded: bool,
    /// The bytes of the last frame that were not taken yet, if it is sent in parts.
    rest_of_frame: usize,
}

fn short(xid: i64) -> i32 {
    i32::try_from(xid).unwrap_or(xid as i32 & i32::MAX)
}

impl WideXids {
    /// Returns the 32-bit xid to use inside the server, and remembers `xid` for the reply.
    pub fn narrow(&mut self, xid: i64, op: i32) -> i32 {
        // The reply to a ping has a fixed xid.
        if short(xid) >= 0 && op != OpCode::Ping.code() {
            self.unanswered.push_back(xid);
        }
        short(xid)
    }

    /// Restores the xid of a reply. Only SASL is answered out of order.
    fn wide(&mut self, xid: i32) -> i64 {
        if xid < 0 {
            return xid.into();
        }
        let at = self.unanswered.iter().position(|wide| short(*wide) == xid);
        at.and_then(|at| self.unanswered.remove(at)).unwrap_or(xid.into())
    }

    /// Widens the xids in `out` to 64 bits. This works in place, because a frame may have many
    /// megabytes. `out` may begin and end within the body of a frame.
    pub fn widen(&mut self, out: &mut Vec<u8>) {
        let int = |out: &[u8], at: usize| i32::from_be_bytes([0, 1, 2, 3].map(|it| out[at + it]));
        let (mut frames, mut at) = (Vec::new(), self.rest_of_frame);
        while at < out.len() {
            let len = int(out, at) as usize;
            if std::mem::replace(&mut self.has_responded, true) {
                frames.push((at, len, self.wide(int(out, at + 4))));
            } else {
                out[at + 4..at + 8].copy_from_slice(&XID_64_VERSION.to_be_bytes());
            }
            at += 4 + len;
        }
        let end = out.len();
        self.rest_of_frame = at - end;
        out.reserve_exact(frames.len() * EXTRA_BYTES);
        out.resize(out.len() + frames.len() * EXTRA_BYTES, 0);
        for (index, (from, len, xid)) in frames.into_iter().enumerate().rev() {
            let to = from + index * EXTRA_BYTES;
            out.copy_within(from + 8..end.min(from + 4 + len), to + 12);
            out[to..to + 4].copy_from_slice(&((len + EXTRA_BYTES) as u32).to_be_bytes());
            out[to + 4..to + 12].copy_from_slice(&xid.to_be_bytes());
        }
    }
}
