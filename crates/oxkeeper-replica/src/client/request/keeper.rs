//! Request parsing for ClickHouse Keeper's extensions.
//!
//! Source: `docs/spec/keeper-extensions.md` 1, 5.

use std::borrow::Cow;

use oxkeeper_proto::client::ReplyHeader;
use oxkeeper_proto::jute::put_buffer;
use oxkeeper_proto::keeper::{Features, Handshake};
use oxkeeper_proto::{Encode, OpCode, Stat};
use oxkeeper_state::prepare::WriteCost;
use oxkeeper_state::serve::work;

use super::{Batch, count, next_frame, split_request};
use crate::client::wide_xids::EXTRA_BYTES;
use crate::client::{ConnectionPhase, Inner};
use crate::keeper::{MAX_MULTI_READ_BYTES, SystemPath};

impl Inner {
    /// Whether the connection may use `op`. If not, `op` is treated as an unknown operation.
    #[inline]
    pub(super) fn may_send(&self, op: OpCode) -> bool {
        match op {
            _ if !op.is_keeper_extension() => true,
            OpCode::KeeperMulti => false,
            _ if op.is_read() => self.features != Features::NONE,
            _ => self.features == Features::ALL,
        }
    }
}

/// Parses a frame above `jute.maxbuffer` at the start of `buf`. Returns `Some(None)` while the
/// frame is incomplete, and `None` if it exceeds [`MAX_MULTI_READ_BYTES`] or is not a multiRead.
#[cold]
fn long_request<'b>(inner: &Inner, buf: &'b [u8]) -> Option<Option<&'b [u8]>> {
    let frame = next_frame(buf, MAX_MULTI_READ_BYTES).ok()?;
    let op = split_request(inner, &buf[4..]).map(|(_, op, _)| op).ok();
    op.is_none_or(|op| op == OpCode::MultiRead.code()).then_some(frame)
}

impl Batch<'_> {
    /// The maximum length of any request but Keeper's multiRead.
    #[inline]
    pub(super) fn max_frame(&self, inner: &Inner) -> usize {
        let extra = if inner.wide_xids.is_some() { EXTRA_BYTES } else { 0 };
        self.shared.settings.limits.max_buffer + extra
    }

    /// Like [`next_frame`], but allows the extra bytes of Keeper's handshake, xids and multiRead.
    #[inline]
    pub(super) fn next_request<'b>(
        &self,
        inner: &Inner,
        buf: &'b [u8],
    ) -> Result<Option<&'b [u8]>, i32> {
        let frame = match next_frame(buf, self.max_frame(inner)) {
            Err(len) if inner.features != Features::NONE => {
                return long_request(inner, buf).ok_or(len);
            }
            other => other?,
        };
        match frame.and_then(|frame| self.keeper_handshake(inner, frame)) {
            Some(Handshake::Xid64 { len, .. }) => Ok(buf.get(4..4 + len)),
            _ => Ok(frame),
        }
    }

    #[inline]
    fn keeper_handshake(&self, inner: &Inner, frame: &[u8]) -> Option<Handshake> {
        let is_due = inner.phase == ConnectionPhase::New && self.shared.settings.keeper.enabled;
        is_due.then(|| Handshake::of(frame)).flatten()
    }

    /// Applies ClickHouse Keeper's handshake flags, and returns the handshake without them. An
    /// error is the reason to refuse the connection.
    pub(super) fn plain_handshake<'b>(
        &self,
        inner: &mut Inner,
        frame: &'b [u8],
    ) -> Result<Cow<'b, [u8]>, String> {
        let refusal = |what: &str, setting: &str| {
            format!(
                "the client asks for ClickHouse Keeper's {what}, which Oxkeeper does not support. \
                 Turn off {setting} in ClickHouse's configuration"
            )
        };
        match self.keeper_handshake(inner, frame) {
            None => Ok(Cow::Borrowed(frame)),
            Some(Handshake::Tracing) => {
                Err(refusal("trace contexts", "pass_opentelemetry_tracing_context"))
            }
            Some(Handshake::Xid64 { compression: true, .. }) => {
                Err(refusal("compression", "use_compression"))
            }
            Some(Handshake::Xid64 { .. }) => {
                inner.wide_xids = Some(Box::default());
                Ok(Cow::Owned([&frame[..4], &frame[5..]].concat()))
            }
        }
    }

    /// Whether `frame` reads a virtual path below `/keeper`, which has no znode.
    pub(super) fn reads_system_path(&self, inner: &Inner, frame: &[u8]) -> bool {
        split_request(inner, frame)
            .is_ok_and(|(_, op, body)| SystemPath::of(self.shared, self.state, op, body).is_some())
    }

    /// Answers a getData of a [`SystemPath`], and enables the features that the answer advertises.
    pub(super) fn read_system_path(&mut self, inner: &mut Inner, xid: i32, path: SystemPath) {
        assert!(inner.pending.is_empty(), "the request has waited for all earlier replies");
        let (data, features) = path.answer(self.shared, xid);
        if inner.features == Features::NONE && features != Features::NONE {
            count(&self.shared.metrics.keeper_connections_total);
        }
        if inner.features == Features::NONE || features == Features::ALL {
            inner.features = features;
        }
        let zxid = self.state.last_zxid();
        inner.out.put_reply(ReplyHeader { xid, zxid: zxid.0, err: 0 }, |out| {
            put_buffer(out, Some(&data));
            Stat { data_length: data.len() as i32, ..Stat::default() }.encode(out);
        });
        self.reads += 1;
        inner.stats.reads += 1;
        inner.stats.answered(zxid, self.now_ms(), 0);
    }

    /// Returns the opcode to send to the leader, and the write's cost. A multi with Keeper-only
    /// writes becomes `KeeperMulti`, because the leader must refuse such writes in an ordinary
    /// multi.
    #[inline]
    pub(super) fn classify_write(
        &mut self,
        inner: &Inner,
        op: OpCode,
        body: &[u8],
    ) -> (OpCode, WriteCost) {
        let may_extend = op == OpCode::Multi && inner.features == Features::ALL;
        let extended = if may_extend { OpCode::KeeperMulti } else { op };
        let enough = self.shared.settings.flow.step_work / work::REQUEST;
        let cost = WriteCost::of(&self.state.tree, extended, body, enough);
        self.turn.spend(cost.znodes.min(enough));
        (if cost.uses_keeper { extended } else { op }, cost)
    }
}
