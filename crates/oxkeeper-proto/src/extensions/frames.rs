//! The frames of an election connection. Source: `docs/spec/quorum-protocol.md` 5.3, 5.4.

use bytes::Bytes;

use crate::quorum::Notification;
use crate::{DecodeError, Encode};

/// Asks the peer for a [`PONG`]. It is sent only to a peer that has sent a marked frame or a ping.
pub const PING: &[u8] = b"\0\0\0\x01?";
/// Answers a [`PING`].
pub const PONG: &[u8] = b"\0\0\0\x01!";
/// Ends a [`Frame::Marked`]. Apache ZooKeeper and earlier releases ignore these bytes.
const MARK: &[u8] = b"\xffOXLIVE\xff";

/// A received frame.
#[derive(Debug, PartialEq, Eq)]
pub enum Frame {
    /// A [`PING`].
    Ping,
    /// A [`PONG`].
    Pong,
    /// A notification that was made while this connection was open. Its sender answers pings.
    Marked(Notification),
    /// Any other notification. If it is the first of its connection, it can be of any age.
    Plain(Notification),
}

impl Frame {
    /// Decodes the bytes that follow a frame's length.
    pub fn decode(payload: &[u8]) -> Result<Frame, DecodeError> {
        Ok(match payload.strip_suffix(MARK) {
            Some(notification) => Frame::Marked(Notification::decode(notification)?),
            None if payload == &PING[4..] => Frame::Ping,
            None if payload == &PONG[4..] => Frame::Pong,
            None => Frame::Plain(Notification::decode(payload)?),
        })
    }
}

/// Encodes a [`Frame::Marked`], with its length.
pub fn marked(notification: &Notification) -> Bytes {
    encode(notification, MARK)
}

/// Encodes a [`Frame::Plain`], with its length.
pub fn plain(notification: &Notification) -> Bytes {
    encode(notification, &[])
}

fn encode(notification: &Notification, suffix: &[u8]) -> Bytes {
    let payload = notification.to_bytes();
    let len = (payload.len() + suffix.len()) as u32;
    [&len.to_be_bytes()[..], &payload, suffix].concat().into()
}
