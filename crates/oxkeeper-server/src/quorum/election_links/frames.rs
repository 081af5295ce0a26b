//! The frames of an election connection. Source: `docs/spec/quorum-protocol.md` 5.3, 5.4.

use bytes::Bytes;
use oxkeeper_proto::quorum::Notification;
use oxkeeper_proto::{DecodeError, Encode};

/// Asks the peer for a [`PONG`]. It is sent only to a peer that has sent [`MARK`] or a ping.
pub(super) const PING: &[u8] = b"\0\0\0\x01?";
/// Answers a [`PING`].
pub(super) const PONG: &[u8] = b"\0\0\0\x01!";
/// At the end of a notification, these bytes say that it was made while this connection was open,
/// and that its sender answers pings. Apache ZooKeeper and earlier releases ignore them.
const MARK: &[u8] = b"\xffOXLIVE\xff";

/// A received frame.
pub(super) enum Frame {
    Ping,
    Pong,
    /// A notification with [`MARK`].
    Marked(Notification),
    /// A notification without [`MARK`]. If it is the first of its connection, it can be of any age.
    Plain(Notification),
}

impl Frame {
    /// Decodes the bytes that follow a frame's length.
    pub(super) fn decode(payload: &[u8]) -> Result<Frame, DecodeError> {
        Ok(match payload.strip_suffix(MARK) {
            Some(notification) => Frame::Marked(Notification::decode(notification)?),
            None if payload == &PING[4..] => Frame::Ping,
            None if payload == &PONG[4..] => Frame::Pong,
            None => Frame::Plain(Notification::decode(payload)?),
        })
    }
}

/// Encodes a [`Frame::Marked`], with its length.
pub(super) fn marked(notification: &Notification) -> Bytes {
    encode(notification, MARK)
}

/// Encodes a [`Frame::Plain`], with its length.
pub(super) fn plain(notification: &Notification) -> Bytes {
    encode(notification, &[])
}

fn encode(notification: &Notification, suffix: &[u8]) -> Bytes {
    let payload = notification.to_bytes();
    let len = (payload.len() + suffix.len()) as u32;
    [&len.to_be_bytes()[..], &payload, suffix].concat().into()
}
