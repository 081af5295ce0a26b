//! Reads a quorum connection, and decodes its packets and snapshot streams.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use oxkeeper_proto::Reader;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::snapshot::{BodyDecoder, SNAP_SIGNATURE, SnapshotSink};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use super::new_tree::NewTree;
use crate::net::stream::ReadHalf;

/// The buffer capacity that is reserved for one read of packets, in bytes.
const PACKET_READ: usize = 64 << 10;
/// The buffer capacity that is reserved for one read of a snapshot stream, in bytes.
const SNAPSHOT_READ: usize = 1 << 20;
/// Least time between two reports of progress of a snapshot.
pub(super) const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// The bytes that a packet or snapshot item may have in addition to a string or buffer of full
/// length.
const SLACK: usize = 1 << 20;
/// A buffer that has held more bytes than this is freed after use, so that one large transaction
/// does not pin its memory for as long as the connection lasts.
const MAX_KEPT_BYTES: usize = 8 << 20;

/// The incoming side of one connection.
pub(super) struct PacketReader {
    half: ReadHalf,
    buf: BytesMut,
    /// Longest string or buffer that is accepted, in bytes.
    pub(super) max_len: usize,
    /// Nothing has been decoded yet.
    fresh: bool,
    /// The bytes that were read so far.
    pub(super) total: u64,
}

impl PacketReader {
    pub(super) fn new(half: ReadHalf, max_len: usize) -> PacketReader {
        PacketReader { half, buf: BytesMut::new(), max_len, fresh: true, total: 0 }
    }

    /// Waits for more bytes; the error says why there are none.
    pub(super) async fn fill(&mut self) -> Result<(), String> {
        self.fill_by(PACKET_READ).await
    }

    async fn fill_by(&mut self, room: usize) -> Result<(), String> {
        // Several items of full length cannot be incomplete at once.
        if self.buf.len() > self.max_len.saturating_mul(2).saturating_add(SLACK) {
            return Err(format!("a packet exceeds the size limit of {} bytes", self.max_len));
        }
        self.buf.reserve(room);
        match self.half.read_buf(&mut self.buf).await {
            Ok(0) => Err("the other side closed the connection".to_owned()),
            Ok(bytes) => {
                self.total += bytes as u64;
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Returns all packets that have arrived completely, but stops after one of the kind `last`.
    pub(super) fn batch(&mut self, last: Option<PacketKind>) -> Result<Vec<Packet>, String> {
        self.check_protocol()?;
        let (packets, used) = Packet::decode_all(&self.buf, self.max_len, last)
            .map_err(|error| format!("it sent an invalid or oversized quorum packet: {error}"))?;
        self.consume(used);
        self.fresh &= packets.is_empty();
        Ok(packets)
    }

    /// Removes decoded bytes from the buffer, and frees the capacity that a large item has needed.
    fn consume(&mut self, used: usize) {
        self.buf.advance(used);
        if MAX_KEPT_BYTES < used {
            self.buf = BytesMut::from(&self.buf[..]);
        }
    }

    /// Whether the incomplete packet that [`Self::batch`] has left is of this kind.
    pub(super) fn is_receiving(&self, kind: PacketKind) -> bool {
        self.buf.starts_with(&(kind as i32).to_be_bytes())
    }

    /// Whether that packet is a PROPOSAL or an INFORM.
    pub(super) fn is_receiving_transaction(&self) -> bool {
        self.is_receiving(PacketKind::Proposal) || self.is_receiving(PacketKind::Inform)
    }

    /// Names the two protocols that a peer with other settings would begin with.
    fn check_protocol(&self) -> Result<(), String> {
        let other = match &self.buf[..] {
            [0x16, 3, ..] => "TLS (sslQuorum)",
            [0x5F, 0x24, 0x35, 0x01, ..] => "SASL (quorum.auth.enableSasl)",
            _ => return Ok(()),
        };
        match self.fresh {
            true => Err(format!(
                "it uses {other}, and this server does not. Give that setting the same value on \
                 all servers"
            )),
            false => Ok(()),
        }
    }

    /// Reads the stream after a SNAP packet into `tree`, and takes the result out of it. Now and
    /// then, `progress` gets the bytes that the connection has brought.
    pub(super) async fn snapshot<S: SnapshotSink>(
        &mut self,
        tree: &NewTree<S>,
        mut progress: impl FnMut(u64),
    ) -> Result<S, String> {
        const CLOSED: &str = "this server closed the connection";
        let mut body = BodyDecoder::new(self.max_len);
        let mut told = Instant::now();
        while !tree.fill(|sink| self.decode_body(&mut body, sink)).ok_or(CLOSED)?? {
            if told.elapsed() >= PROGRESS_EVERY {
                told = Instant::now();
                progress(self.total);
            }
            self.fill_by(SNAPSHOT_READ).await?;
        }
        self.signature().await?;
        Ok(tree.take().ok_or(CLOSED)?)
    }

    /// Decodes what has arrived; true at the end of the body.
    fn decode_body(
        &mut self,
        body: &mut BodyDecoder,
        sink: &mut impl SnapshotSink,
    ) -> Result<bool, String> {
        let wrong = |error: String| format!("the snapshot from the leader is invalid: {error}");
        let mut used = 0;
        let mut ended = false;
        while !ended
            && let Some((item, len)) =
                body.next(&self.buf[used..]).map_err(|error| wrong(error.to_string()))?
        {
            used += len;
            ended = item.give(sink).map_err(wrong)?;
        }
        self.consume(used);
        Ok(ended)
    }

    async fn signature(&mut self) -> Result<(), String> {
        const LEN: usize = 4 + SNAP_SIGNATURE.len();
        while self.buf.len() < LEN {
            self.fill().await?;
        }
        match Reader::new(&self.buf[..LEN]).string() {
            Ok(text) if text == SNAP_SIGNATURE => {}
            _ => {
                return Err(
                    "the snapshot from the leader does not end with the expected signature"
                        .to_owned(),
                );
            }
        }
        self.buf.advance(LEN);
        Ok(())
    }
}
