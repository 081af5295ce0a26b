//! Converts the frames of a connection with 64-bit xids (`docs/spec/keeper-extensions.md` 5).
//!
//! The client adds a base to each of its 32-bit xids. The lowest 31 bits of a base are zero, so the
//! cxid of a transaction is the 32-bit xid, and the checkers need no other form.

use oxkeeper_proto::client::put_frame;

use crate::check::output::frames;
use crate::violation::{Rule, Violation};

/// The bases that clients choose from: xids that fit into an int, and two kinds that do not.
pub const BASES: [i64; 3] = [0, 1 << 31, 5 << 40];

/// The `protocolVersion` of the handshake and of its response.
const VERSION: [u8; 4] = 11i32.to_be_bytes();

/// Makes the frame of a connect request ask for 64-bit xids without compression. Like ClickHouse,
/// it leaves the added byte out of the length prefix.
pub fn widen_handshake(frame: &mut Vec<u8>) {
    frame[4..8].copy_from_slice(&VERSION);
    frame.insert(8, 0);
}

/// Checks that a connect response accepts 64-bit xids.
pub fn check_response(frame: &[u8]) -> Result<(), Violation> {
    match frame.starts_with(&VERSION) {
        true => Ok(()),
        false => Err(Rule::Semantics.broken("the connect response does not have version 11")),
    }
}

/// Returns the request frames in `bytes` with 64-bit xids.
pub fn widen_requests(bytes: &[u8], base: i64) -> Vec<u8> {
    let mut wide = Vec::new();
    for (xid, rest) in frames(bytes).filter_map(<[u8]>::split_first_chunk) {
        let xid = i64::from(i32::from_be_bytes(*xid));
        put_frame(&mut wide, |out| {
            out.extend(if xid < 0 { xid } else { base + xid }.to_be_bytes());
            out.extend(rest);
        });
    }
    wide
}

/// Returns a reply or notification with the 32-bit xid from which the client has made its own.
pub fn narrow_reply(frame: &[u8], base: i64) -> Result<Vec<u8>, Violation> {
    let (xid, rest) = frame.split_first_chunk().unwrap_or((&[0x80; 8], &[]));
    let xid = i64::from_be_bytes(*xid);
    match i32::try_from(if xid < 0 { xid } else { xid - base }) {
        Ok(short) if (short < 0) == (xid < 0) => Ok([&short.to_be_bytes(), rest].concat()),
        _ => Err(Rule::Fifo.broken(format!("a reply has the xid {xid:#x}, which was never sent"))),
    }
}

/// Returns the frames in `bytes` without their first four bytes, for the checks at the server.
pub fn narrow_frames(bytes: &[u8]) -> Vec<u8> {
    let mut narrow = Vec::new();
    for frame in frames(bytes) {
        put_frame(&mut narrow, |out| out.extend(&frame[4..]));
    }
    narrow
}
