//! One connection as raw frames. A batch of requests is sent with one write, and replies are
//! borrowed from the input buffer without a copy.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use oxkeeper_proto::client::{
    AuthRequest, ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, XID_AUTH, put_frame,
};
use oxkeeper_proto::{Decode, DecodeError, Encode, OpCode, Reader};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::access::explain;
use crate::{Access, Auth, Stream, Target};

/// Input buffer at the start; grows with the largest frame seen.
const INPUT_SIZE: usize = 16 << 10;
/// No reply is larger: a child list of some million names fits.
const MAX_FRAME: usize = 256 << 20;
/// How a server that wants TLS answers plain text: type, version, and the high byte of a length.
const TLS_ALERT: &[u8; 4] = &[21, 3, 3, 0];

/// A single connection that exchanges raw protocol frames, for benchmarks and protocol tests.
///
/// Applications should use [`Client`](crate::Client). A `Wire` sends no pings, does not reconnect,
/// ignores the chroot and has no timeouts. Queue requests with [`Wire::put`], and then send them
/// and receive the replies with [`Wire::wait_frame`]. The types of the request bodies are in the
/// crate `oxkeeper-proto`.
#[derive(Debug)]
pub struct Wire {
    stream: Stream,
    out: Vec<u8>,
    sent: usize,
    input: Vec<u8>,
    start: usize,
    end: usize,
}

/// The id and the password of a session, with which a client can resume it. The `Debug` output
/// omits the password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Session {
    /// The session id, which is also the [`Stat::ephemeral_owner`](crate::Stat::ephemeral_owner) of
    /// its ephemeral znodes.
    pub id: i64,
    /// The session password. Keep it secret: with the id, it lets anyone take over the session.
    pub password: [u8; 16],
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Session({:#x})", self.id)
    }
}

/// The parameters of the session handshake in [`Wire::open`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Hello {
    /// The requested session timeout, in milliseconds.
    pub timeout_ms: i32,
    /// The session to resume, or `None` for a new session.
    pub session: Option<Session>,
    /// The highest zxid that the client has seen, or 0. A server that has not reached it closes the
    /// connection.
    pub last_zxid: i64,
    /// Whether the client accepts a read-only server, which has no quorum.
    pub read_only: bool,
}

/// The server's answer to the session handshake.
#[derive(Clone, Copy, Debug)]
pub struct Opened {
    /// The new or resumed session.
    pub session: Session,
    /// The negotiated session timeout, in milliseconds. It is greater than 0.
    pub timeout_ms: i32,
    /// Whether the server is read-only, because it has no quorum.
    pub read_only: bool,
}

/// Why [`Wire::open`] failed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The connection failed or was closed, or the server violated the protocol. Another server or
    /// a later attempt may succeed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The session to resume has expired, or its password is wrong.
    #[error("the session has expired")]
    Expired,
    /// The SASL login failed, or the server rejected the credentials. A retry would fail too.
    #[error("{0}")]
    Refused(String),
}

impl Wire {
    /// Connects to a server without the session handshake.
    ///
    /// # Errors
    ///
    /// Fails as [`Access::connect`] does.
    pub async fn connect(access: &Access, target: &Target) -> io::Result<Wire> {
        Ok(Wire {
            stream: access.connect(target).await?,
            out: Vec::with_capacity(4 << 10),
            sent: 0,
            input: vec![0; INPUT_SIZE],
            start: 0,
            end: 0,
        })
    }

    /// Connects to a server, opens or resumes a session, and authenticates as `access` says. There
    /// is no timeout, so wrap the call in [`tokio::time::timeout`].
    ///
    /// # Errors
    ///
    /// [`OpenError`] lists the causes, and says which are worth a retry.
    pub async fn open(
        access: &Access,
        target: &Target,
        hello: Hello,
    ) -> Result<(Wire, Opened), OpenError> {
        let mut wire = Wire::connect(access, target).await?;
        let opened = wire.greet(hello).await?;
        wire.authenticate(access, target).await?;
        Ok((wire, opened))
    }

    /// Runs the SASL login of `access`, and sends its credentials.
    pub(crate) async fn authenticate(
        &mut self,
        access: &Access,
        target: &Target,
    ) -> Result<(), OpenError> {
        if let Some(login) = &access.login {
            login.make(self, target).await?;
        }
        for auth in &access.auths {
            let (header, _) = self.ask(XID_AUTH, OpCode::Auth, &auth.request()).await?;
            if header.err != 0 {
                return Err(OpenError::Refused(auth.rejection()));
            }
        }
        Ok(())
    }

    async fn greet(&mut self, hello: Hello) -> Result<Opened, OpenError> {
        let session = hello.session.unwrap_or(Session { id: 0, password: [0; 16] });
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: hello.last_zxid,
            timeout_ms: hello.timeout_ms,
            session: session.id,
            password: Some(&session.password),
            read_only: Some(hello.read_only),
        };
        put_frame(&mut self.out, |out| request.encode(out));
        let response = ConnectResponse::from_bytes(self.wait_frame().await?).map_err(broken)?;
        if response.timeout_ms <= 0 {
            return Err(OpenError::Expired);
        }
        Ok(Opened {
            session: Session { id: response.session, password: response.password },
            timeout_ms: response.timeout_ms,
            read_only: response.read_only == Some(true),
        })
    }

    /// Queues a request without sending it. The reply will carry the same `xid`. Negative xids are
    /// reserved by the protocol.
    pub fn put(&mut self, xid: i32, op: OpCode, body: &impl Encode) {
        put_frame(&mut self.out, |out| {
            RequestHeader { xid, op: op.code() }.encode(out);
            body.encode(out);
        });
    }

    /// Sends one request, and returns the header and the body of its reply. No other reply or watch
    /// event may be pending. A refusal by the server is `Ok`, with the code in the header's `err`.
    ///
    /// # Errors
    ///
    /// Fails as [`Wire::wait_frame`] does, or if the next frame is not the reply to `xid`.
    pub async fn ask(
        &mut self,
        xid: i32,
        op: OpCode,
        body: &impl Encode,
    ) -> io::Result<(ReplyHeader, &[u8])> {
        self.put(xid, op, body);
        let (header, body) = reply(self.wait_frame().await?)?;
        match header.xid == xid {
            true => Ok((header, body)),
            false => Err(bad_reply(format!(
                "expected the reply to xid {xid}, but got xid {}",
                header.xid
            ))),
        }
    }

    /// Returns the output buffer, to which you can append encoded frames with their length
    /// prefixes. Do not change the bytes that it already holds.
    pub fn out(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    /// Sends as much queued output as the socket accepts, and becomes ready when new bytes have
    /// arrived. Take the complete frames with [`Wire::frame`] afterwards.
    ///
    /// It reads even while output is pending, so it cannot deadlock with a server that stops
    /// reading until its replies are taken.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error, or with [`io::ErrorKind::UnexpectedEof`] if the server has closed the
    /// connection.
    pub fn poll_exchange(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.out.len() {
            match Pin::new(&mut self.stream).poll_write(cx, &self.out[self.sent..]) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(n)) => self.sent += n,
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => break,
            }
        }
        if self.sent > 0 && self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        }
        // TLS may hold encrypted bytes back; plain TCP has nothing to do here.
        if let Poll::Ready(Err(error)) = Pin::new(&mut self.stream).poll_flush(cx) {
            return Poll::Ready(Err(error));
        }
        self.make_room();
        let mut buf = ReadBuf::new(&mut self.input[self.end..]);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buf)).map_err(explain)?;
        let n = buf.filled().len();
        if n == 0 {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the server closed the connection",
            )));
        }
        self.end += n;
        Poll::Ready(Ok(()))
    }

    fn make_room(&mut self) {
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
        if self.end < self.input.len() {
            return;
        }
        if self.start > 0 {
            self.input.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        } else {
            let doubled = self.input.len() * 2;
            self.input.resize(doubled, 0);
        }
    }

    /// Length of the next frame, if all of it has arrived.
    fn whole_frame(&self) -> io::Result<Option<usize>> {
        let available = &self.input[self.start..self.end];
        let Some((prefix, rest)) = available.split_first_chunk::<4>() else { return Ok(None) };
        let len = i32::from_be_bytes(*prefix);
        let len = usize::try_from(len).ok().filter(|len| *len <= MAX_FRAME).ok_or_else(|| {
            bad_reply(match prefix {
                TLS_ALERT => {
                    "the server speaks TLS on this port; enable TLS in the client".to_owned()
                }
                _ => format!(
                    "a frame claims a length of {len} bytes; check that this is a ZooKeeper \
                     client port"
                ),
            })
        })?;
        Ok((len <= rest.len()).then_some(len))
    }

    /// Takes the next complete frame from the input buffer, without its length prefix. Returns
    /// `None` if there is none yet. It does no I/O.
    ///
    /// # Errors
    ///
    /// Fails with [`io::ErrorKind::InvalidData`] if the frame's length is negative or exceeds 256
    /// MiB.
    pub fn frame(&mut self) -> io::Result<Option<&[u8]>> {
        let Some(len) = self.whole_frame()? else { return Ok(None) };
        let at = self.start + 4;
        self.start = at + len;
        Ok(Some(&self.input[at..at + len]))
    }

    /// Returns the next frame, without its length prefix. If none has arrived yet, it sends the
    /// queued requests and waits.
    ///
    /// # Errors
    ///
    /// Fails as [`Wire::poll_exchange`] and [`Wire::frame`] do.
    pub async fn wait_frame(&mut self) -> io::Result<&[u8]> {
        while self.whole_frame()?.is_none() {
            std::future::poll_fn(|cx| self.poll_exchange(cx)).await?;
        }
        Ok(self.frame()?.unwrap_or_default())
    }
}

/// Splits a frame from a [`Wire`] into the reply header and the body.
///
/// # Errors
///
/// Fails with [`io::ErrorKind::InvalidData`] if the frame is shorter than a header.
pub fn reply(frame: &[u8]) -> io::Result<(ReplyHeader, &[u8])> {
    let mut reader = Reader::new(frame);
    let header = ReplyHeader::decode(&mut reader).map_err(broken)?;
    Ok((header, reader.rest()))
}

/// Creates the [`io::ErrorKind::InvalidData`] error for a reply that violates the protocol. `what`
/// describes the violation.
pub fn bad_reply(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("not a valid reply: {what}"))
}

pub(crate) fn broken(error: DecodeError) -> io::Error {
    bad_reply(error.to_string())
}

impl Auth {
    /// Returns the message for a server's rejection of these credentials.
    pub(crate) fn rejection(&self) -> String {
        format!(
            "the server rejected the credentials for the scheme '{}'; check them, and that the \
             server supports this scheme",
            self.scheme
        )
    }

    /// Body of the request that claims it.
    pub(crate) fn request(&self) -> AuthRequest<'_> {
        AuthRequest { kind: 0, scheme: Some(self.scheme.as_str().into()), auth: Some(&self.proof) }
    }
}
