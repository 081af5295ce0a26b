//! Parses a connection's input. Each request is answered, queued, or passed to the replica.

mod keeper;
mod limits;
pub(super) mod long;
pub(super) mod upload;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use oxkeeper_proto::client::{AuthRequest, ConnectRequest, RequestHeader};
use oxkeeper_proto::jute::put_java_string;
use oxkeeper_proto::{Decode, DecodeError, Encode, ErrorCode, OpClass, OpCode, Reader};
use oxkeeper_state::State;
use oxkeeper_state::auth::{AuthFailed, authenticate};
use oxkeeper_state::prepare::WriteCost;
use oxkeeper_state::serve::work;

use super::queue::Pending;
use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, ConnectionPhase, Inner, Progress};
use crate::flow::pause::{Limit, Pause};
use crate::keeper::SystemPath;
use crate::observe::activity::Operations;
use crate::observe::hot_paths::{self, Chosen};
use crate::replica::Input;
use crate::shared::{Service, Shared};

/// The state of one call of [`Client::on_input`].
pub(super) struct Batch<'a> {
    pub client: &'a Arc<Client>,
    pub shared: &'a Shared,
    pub state: &'a State,
    /// The arrival time of the input, in monotonic microseconds.
    pub now_us: u64,
    /// Whether the input has waited longer than `throttled_op_wait_time`.
    pub waited_too_long: bool,
    pub inputs: &'a mut Vec<Input>,
    /// Bounds the work of this call.
    pub turn: &'a mut Turn,
    /// The number of reads that were answered immediately.
    pub reads: u64,
    /// The number of requests for each operation.
    pub operations: Operations,
    /// See [`Progress::login`].
    pub login: Option<Vec<u8>>,
    /// The bytes that the current frame counts while it is in flight.
    pub frame_bytes: usize,
}

impl Batch<'_> {
    fn now_ms(&self) -> u64 {
        self.now_us / 1000
    }

    /// Handles the whole frames in `buf`, until the connection must pause or close.
    pub fn take(mut self, inner: &mut Inner, buf: &[u8]) -> Progress {
        let max_buffer = self.shared.settings.limits.max_buffer;
        let received = inner.stats.received;
        let read_before = inner.stats.read_bytes;
        let read_bytes = |inner: &Inner| (inner.stats.read_bytes - read_before) as usize;
        let (fairness, session) = (&self.shared.fairness, self.client.session());
        let mut progress = Progress::default();
        let flow = &self.shared.settings.flow;
        while progress.close.is_none() {
            progress.pause = self.pause_of_connection(inner);
            if progress.pause.is_some() || inner.is_closing() {
                break;
            }
            if inner.long_request.is_some() {
                self.continue_long_request(inner, buf, &mut progress);
                break;
            }
            match self.next_request(inner, &buf[progress.consumed..]) {
                Ok(None) => {
                    self.begin_long_request(inner, buf, &mut progress);
                    self.admit_upload(inner, buf, &mut progress);
                    break;
                }
                Ok(Some(frame)) => {
                    progress.pause = self.pause_of_request(inner, frame, &buf[progress.consumed..]);
                    if progress.pause.is_some() {
                        break;
                    }
                    progress.consumed += 4 + frame.len();
                    progress.close = self.frame(inner, frame).err();
                    self.turn.spend(work::REQUEST);
                    inner.request_place = None;
                    inner.upload.note_taken(inner.pending.ends_with_read());
                    if progress.consumed < buf.len()
                        && fairness.must_rest(session, read_bytes(inner), self.now_ms())
                    {
                        progress.rests = true;
                        self.turn.interrupt();
                    }
                }
                Err(len) => {
                    progress.is_oversized = 0 < len && inner.phase == ConnectionPhase::Established;
                    progress.close = Some(format!(
                        "a message with advertised length of {len} is either malformed or larger \
                         than jute.maxbuffer={max_buffer}. Send smaller requests, or raise \
                         jute.maxbuffer on all servers and clients"
                    ));
                }
            }
        }
        if progress.pause != Some(Pause::Limit(Limit::ServerQueue)) {
            // The connection is not waiting for admission, so free its capacity for others.
            inner.request_place = None;
        }
        inner.pending.trim_grant(flow);
        self.count_pause(inner, &progress, buf);
        progress.login = self.login.take();
        progress.reads = self.reads;
        let metrics = &self.shared.metrics;
        metrics.readlatency.record_many(0, self.reads);
        let stats = &self.shared.stats;
        if self.reads > 0 {
            stats.sent.fetch_add(self.reads, Ordering::Relaxed);
            stats.answered(0, self.reads);
        }
        if self.reads == 1 && inner.stats.last_op != OpCode::Ping.code() && progress.pause.is_none()
        {
            fairness.note_read(session, read_bytes(inner), self.now_ms());
        }
        self.operations.flush(&self.shared.activity);
        if progress.consumed > 0 {
            stats.received.fetch_add(inner.stats.received - received, Ordering::Relaxed);
            metrics.bytes_received_count.fetch_add(progress.consumed as u64, Ordering::Relaxed);
        }
        if inner.is_closing() {
            progress.consumed = buf.len();
        }
        inner.note_input(self.shared, buf.len() - progress.consumed, &mut progress);
        progress
    }

    /// Handles one frame. An error is the reason to close the connection at once.
    fn frame(&mut self, inner: &mut Inner, frame: &[u8]) -> Result<(), String> {
        inner.stats.received += 1;
        if inner.phase == ConnectionPhase::New {
            return self.connect(inner, frame);
        }
        let (xid, op, body) = split_request(inner, frame)
            .map_err(|error| format!("the request header is malformed: {error}"))?;
        let xid = inner.wide_xids.as_mut().map_or(xid as i32, |xids| xids.narrow(xid, op));
        self.request(inner, RequestHeader { xid, op }, body)
    }

    fn connect(&mut self, inner: &mut Inner, frame: &[u8]) -> Result<(), String> {
        let metrics = &self.shared.metrics;
        let service = self.shared.service();
        if service == Service::None {
            count(&metrics.cnxn_closed_without_zk_server_running);
            return Err(
                "this server is not serving clients: it is starting, has no quorum, or leads with \
                 leaderServes=no"
                    .to_owned(),
            );
        }
        let frame = self.plain_handshake(inner, frame)?;
        let request = ConnectRequest::from_bytes(&frame)
            .map_err(|error| format!("the connect request is malformed: {error}"))?;
        if service == Service::ReadOnly && request.read_only != Some(true) {
            return Err("this server has no quorum and is in read-only mode, and the client does \
                        not allow read-only connections"
                .to_owned());
        }
        count(&metrics.connection_request_count);
        self.operations.add(OpCode::CreateSession);
        if request.session != 0 {
            count(&metrics.connection_revalidate_count);
        }
        let settings = &self.shared.settings;
        let weight = match (settings.limits.connection_weights, request.session) {
            (false, _) => 1,
            (true, 0) => settings.limits.connection_weight_new,
            (true, _) => settings.limits.connection_weight_renewed,
        };
        if !self.shared.connection_throttle.lock().take(self.now_ms(), weight) {
            count(&metrics.connection_drop_count);
            return Err("the connection throttle refused the session request \
                        (connection_throttle_tokens)"
                .to_owned());
        }
        let last_zxid = self.state.last_zxid();
        if request.last_zxid_seen > last_zxid.0 {
            count(&metrics.refused_newer_zxid);
            return Err(format!(
                "the client has seen zxid {:#x}, but this server's last zxid is {last_zxid}, so \
                 the client must try another server. If all servers refuse it, they have lost data \
                 or were restored, and the client must be restarted",
                request.last_zxid_seen
            ));
        }
        let timeout_ms = request
            .timeout_ms
            .clamp(settings.min_session_timeout_ms, settings.max_session_timeout_ms);
        inner.read_only_byte = request.read_only;
        inner.phase = ConnectionPhase::Connecting;
        self.client.session.record_request(self.now_ms());
        self.inputs.push(Input::Connect {
            client: self.client.clone(),
            session: request.session,
            password: request.password.and_then(|bytes| bytes.try_into().ok()),
            timeout_ms,
        });
        Ok(())
    }

    fn request(
        &mut self,
        inner: &mut Inner,
        header: RequestHeader,
        body: &[u8],
    ) -> Result<(), String> {
        let Some(op) = OpCode::from_code(header.op).filter(|op| inner.may_send(*op)) else {
            self.unknown(inner, header);
            return Ok(());
        };
        self.operations.add(op);
        if let Some(chosen) = self.shared.hot_paths.choose(self.client.id, inner.stats.received) {
            self.sample(inner, chosen, op, body);
        }
        if op.class() != OpClass::Auth {
            self.client.session.record_request(self.now_ms());
            inner.stats.last_op = header.op;
            inner.stats.last_cxid = header.xid;
        }
        if op.class() != OpClass::Auth && !self.shared.settings.auth.enforcement_met(&inner.ids) {
            count(&self.shared.metrics.refused_authentication);
            let code = ErrorCode::SessionClosedRequireAuth;
            self.queue_reply(inner, Pending::Failed { xid: header.xid, code, close: true });
            return Ok(());
        }
        let always = [OpCode::Ping, OpCode::CloseSession, OpCode::Auth, OpCode::Sasl];
        if self.waited_too_long && !always.contains(&op) {
            count(&self.shared.metrics.throttled_ops);
            let code = ErrorCode::ThrottledOp;
            self.queue_reply(inner, Pending::Failed { xid: header.xid, code, close: false });
            return Ok(());
        }
        match op.class() {
            OpClass::Auth if op == OpCode::Sasl => {
                let token = Reader::new(body)
                    .buffer()
                    .map_err(|error| format!("the SASL request is malformed: {error}"))?;
                let token = token.ok_or("the SASL request has no token")?;
                if self.shared.settings.auth.sasl_logins {
                    inner.login = Some(header.xid);
                    self.login = Some(token.to_vec());
                } else {
                    // Without SASL, a null token ends the exchange and no identity is granted.
                    inner.put_sasl_reply(header.xid, 0, None);
                }
            }
            OpClass::Auth => return self.auth(inner, header, body),
            OpClass::Read if op == OpCode::Ping && inner.take_answered_ping() => {}
            OpClass::Read => self.read(inner, header, body),
            OpClass::Write | OpClass::Leader if self.shared.service() == Service::ReadOnly => {
                let code = ErrorCode::NotReadOnly;
                self.queue_reply(inner, Pending::Failed { xid: header.xid, code, close: false });
            }
            OpClass::Leader if op == OpCode::Sync => self.sync(inner, header, body),
            OpClass::Write | OpClass::Leader | OpClass::Close => {
                return self.write(inner, header.xid, op, body);
            }
            // Clients may not send this (CVE-2026-79993). Like Apache ZooKeeper, send no reply.
            OpClass::Internal if op == OpCode::DeleteContainer => {
                tracing::warn!(
                    "Closing {:?}: it sent deleteContainer, which only the server itself may use",
                    self.client
                );
                inner.phase = ConnectionPhase::Closing;
            }
            // Other internal operations, and a check outside a multi.
            OpClass::Internal => self.unknown(inner, header),
        }
        Ok(())
    }

    /// Counts a request towards the hot paths. It is counted on arrival, whatever its outcome.
    #[cold]
    fn sample(&self, inner: &Inner, chosen: Chosen, op: OpCode, body: &[u8]) {
        let request = hot_paths::Request {
            op,
            body: inner.long_body().unwrap_or(body),
            session: self.client.session(),
            address: self.client.peer,
            ids: &inner.ids,
            settings: &self.shared.settings.auth,
            state: self.state,
        };
        self.shared.hot_paths.record(chosen, &request);
    }

    fn read(&mut self, inner: &mut Inner, header: RequestHeader, body: &[u8]) {
        if let Some(path) = SystemPath::of(self.shared, self.state, header.op, body) {
            return self.read_system_path(inner, header.xid, path);
        }
        let is_next = inner.pending.is_empty();
        let (client, shared, state) = (&**self.client, self.shared, self.state);
        let long_body = inner.take_long_body();
        if is_next && self.reads == 1 {
            inner.out.expect_replies();
        }
        if is_next
            && long_body.is_none()
            && inner.try_read(ReadRequest { client, shared, state, header, body }, self.turn)
        {
            self.reads += 1;
            inner.stats.answered(self.state.last_zxid(), self.now_ms(), 0);
        } else {
            self.shared.add_outstanding(1);
            let body = long_body.unwrap_or_else(|| body.into());
            let read = Pending::Read { header, body, expected: 0, work: 0, pin: None };
            inner.pending.push(self.now_us, read);
            if is_next {
                inner.pending.defer(self.shared);
            }
        }
    }

    /// Queues a reply that needs nothing from the replica, after the earlier requests.
    fn queue_reply(&mut self, inner: &mut Inner, reply: Pending) {
        self.shared.add_outstanding(1);
        inner.pending.push(self.now_us, reply);
        inner.drain_in_turn(self.client, self.shared, self.state, self.now_us, self.turn);
    }

    fn unknown(&mut self, inner: &mut Inner, header: RequestHeader) {
        let code = ErrorCode::Unimplemented;
        self.queue_reply(inner, Pending::Failed { xid: header.xid, code, close: true });
    }

    fn auth(
        &mut self,
        inner: &mut Inner,
        header: RequestHeader,
        body: &[u8],
    ) -> Result<(), String> {
        let xid = header.xid;
        let settings = &self.shared.settings.auth;
        let AuthRequest { scheme, auth, .. } = AuthRequest::from_bytes(body)
            .map_err(|error| format!("the auth request is malformed: {error}"))?;
        let found = match scheme.as_deref() {
            // The TLS handshake has granted the identity already, and the packet's data is ignored.
            Some("x509") if inner.ids.iter().any(|id| id.scheme == "x509") => Ok(Vec::new()),
            scheme => authenticate(&self.shared.logins.read(), scheme, auth, &inner.ids[0]),
        };
        if scheme.as_deref() == Some("ensemble") {
            let named = settings.ensemble_names.as_ref().is_some_and(|names| !names.is_empty());
            let metrics = &self.shared.metrics;
            count(match &found {
                Err(_) => &metrics.ensemble_auth_fail,
                Ok(_) if named && auth.is_some_and(|name| !name.is_empty()) => {
                    &metrics.ensemble_auth_success
                }
                Ok(_) => &metrics.ensemble_auth_skip,
            });
        }
        if found.is_err() {
            count(&self.shared.metrics.refused_authentication);
        }
        match found {
            Ok(granted) => {
                inner
                    .grant(self.client.id, self.shared, granted)
                    .map_err(|error| format!("the auth request was refused: {error}"))?;
                self.queue_reply(inner, Pending::Authed { xid });
            }
            Err(AuthFailed::Refused) => {
                let code = ErrorCode::AuthFailed;
                self.queue_reply(inner, Pending::Failed { xid, code, close: true });
            }
            Err(failed @ AuthFailed::OtherEnsemble) => {
                return Err(format!("the auth request was refused: {failed}"));
            }
        }
        Ok(())
    }

    fn sync(&mut self, inner: &mut Inner, header: RequestHeader, body: &[u8]) {
        let Ok(path) = Reader::new(body).opt_string() else {
            let code = ErrorCode::MarshallingError;
            self.queue_reply(inner, Pending::Failed { xid: header.xid, code, close: false });
            return;
        };
        self.shared.add_outstanding(1);
        // The reply echoes the path as it was decoded, and not its raw bytes.
        let mut echo = Vec::new();
        match path {
            Some(path) => put_java_string(&mut echo, &path),
            None => None::<&[u8]>.encode(&mut echo),
        }
        let sync = Pending::Sync { xid: header.xid, body: echo.into(), bytes: self.frame_bytes };
        inner.pending.push_in_flight(self.shared, self.now_us, sync);
        self.inputs.push(Input::Sync {
            client: self.client.clone(),
            xid: header.xid,
            body: Bytes::copy_from_slice(body),
        });
    }

    fn write(
        &mut self,
        inner: &mut Inner,
        xid: i32,
        op: OpCode,
        body: &[u8],
    ) -> Result<(), String> {
        let limits = &self.shared.settings.limits;
        let len = body.len() as i64;
        let large =
            if 0 < limits.large_threshold && limits.large_threshold < len { len } else { 0 };
        let in_flight = &self.shared.large_bytes;
        if large > 0
            && in_flight.fetch_add(large, Ordering::Relaxed) + large > limits.large_max_bytes
        {
            in_flight.fetch_sub(large, Ordering::Relaxed);
            count(&self.shared.metrics.large_requests_rejected);
            return Err(format!(
                "a request of {len} bytes would raise the total size of the large requests in \
                 progress above largeRequestMaxBytes={}",
                limits.large_max_bytes
            ));
        }
        self.shared.add_outstanding(1);
        inner.stats.writes += 1;
        inner.stats.written_bytes += body.len() as u64;
        let (op, WriteCost { znodes, .. }) = self.classify_write(inner, op, body);
        let (op, parts) = (op.code(), u32::try_from(znodes).unwrap_or(u32::MAX));
        let write = Pending::Write { xid, op, large, parts, bytes: self.frame_bytes };
        inner.pending.push_in_flight(self.shared, self.now_us, write);
        self.inputs.push(Input::Request {
            client: self.client.clone(),
            xid,
            op,
            body: Bytes::copy_from_slice(body),
            ids: inner.ids.clone(),
        });
        Ok(())
    }
}

/// Returns the xid, the operation and the body of a request.
#[inline]
pub(super) fn split_request<'a>(
    inner: &Inner,
    frame: &'a [u8],
) -> Result<(i64, i32, &'a [u8]), DecodeError> {
    let mut reader = Reader::new(frame);
    let xid = if inner.wide_xids.is_some() { reader.long()? } else { reader.int()?.into() };
    Ok((xid, reader.int()?, reader.rest()))
}

/// Increments a counter.
fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Returns the first frame of `buf` without its length prefix, once it is complete. The error is a
/// negative or excessive length, which closes the connection.
pub(super) fn next_frame(buf: &[u8], max_buffer: usize) -> Result<Option<&[u8]>, i32> {
    let Some((prefix, rest)) = buf.split_first_chunk::<4>() else { return Ok(None) };
    let len = i32::from_be_bytes(*prefix);
    match usize::try_from(len) {
        Ok(len) if len <= max_buffer => Ok(rest.get(..len)),
        _ => Err(len),
    }
}
