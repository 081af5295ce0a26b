//! The two halves of a TLS connection. They share one session, which a call locks while it works
//! and never while it waits.

use std::io::{self, IoSlice, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use oxkeeper_security::tls::{Established, Revocations};
use parking_lot::Mutex;
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use tokio::io::ReadBuf;
use tokio::net::TcpStream;

use super::packet_ends::PacketEnds;

/// Most plaintext that is encrypted before the socket has taken it.
pub(super) const MOST_AT_ONCE: usize = 256 << 10;
/// Maximum number of packets that are encrypted before the socket has taken them. rustls sends this
/// many records with one system call, and adds up the lengths of all waiting records for each new
/// one.
const MAX_PACKETS_AT_ONCE: usize = 64;

struct Session {
    socket: TcpStream,
    state: Mutex<State>,
}

struct State {
    connection: Connection,
    /// The length of the plaintext whose ciphertext is not all in the socket yet. The caller still
    /// holds that plaintext, and will pass it again.
    in_flight: usize,
    /// The position in the packets that [`WriteHalf::try_write_packets`] has encrypted.
    packets: PacketEnds,
    /// Whether the peer's certificate was revoked. Input that has already arrived is then dropped.
    is_revoked: bool,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("socket", &self.socket).finish_non_exhaustive()
    }
}

/// Decrypts incoming data.
#[derive(Debug)]
pub struct ReadHalf(Arc<Session>);

/// Encrypts outgoing data. Dropping it sends `close_notify` and shuts that direction down.
#[derive(Debug)]
pub struct WriteHalf(Arc<Session>);

pub(super) fn split(
    socket: TcpStream,
    mut connection: Connection,
    revocations: Option<Revocations>,
) -> (ReadHalf, WriteHalf) {
    connection.set_buffer_limit(Some(MOST_AT_ONCE));
    let state = Mutex::new(State {
        connection,
        in_flight: 0,
        packets: PacketEnds::default(),
        is_revoked: false,
    });
    let session = Arc::new(Session { socket, state });
    if let Some(revocations) = revocations {
        revocations.apply_to(Arc::<Session>::downgrade(&session));
    }
    (ReadHalf(session.clone()), WriteHalf(session))
}

impl Established for Session {
    fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.state.lock().connection.peer_certificates().unwrap_or_default().to_vec()
    }

    fn end(&self, reason: &str) {
        self.state.lock().is_revoked = true;
        if let Ok(peer) = self.socket.peer_addr() {
            tracing::warn!("Closing the TLS connection with /{peer}: {reason}");
        }
        // This wakes the tasks of both halves. An error means that the connection is gone already.
        let _ = socket2::SockRef::from(&self.socket).shutdown(Shutdown::Both);
    }
}

impl ReadHalf {
    pub(super) fn socket(&self) -> &TcpStream {
        &self.0.socket
    }

    pub(super) fn certificates(&self) -> Vec<CertificateDer<'static>> {
        self.0.chain()
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            if self.0.read(buf)? {
                return Poll::Ready(Ok(()));
            }
            ready!(self.0.socket.poll_read_ready(cx))?;
        }
    }
}

impl WriteHalf {
    pub(super) fn socket(&self) -> &TcpStream {
        &self.0.socket
    }

    pub(super) fn try_write(&self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.write(|state| state.connection.writer().write_vectored(buffers))
    }

    pub(super) fn try_write_packets(&self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(|state| state.encrypt_packets(bytes))
    }

    /// Offers the waiting ciphertext to the socket, whether or not that was reported as writable.
    /// Returns how many bytes it took.
    pub(super) fn probe_write(&self) -> io::Result<usize> {
        let socket = socket2::SockRef::from(&self.0.socket);
        self.0.state.lock().connection.write_tls(&mut &*socket)
    }

    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.try_write(&[IoSlice::new(bytes)]) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(self.0.socket.poll_write_ready(cx))?;
                }
                result => return Poll::Ready(result),
            }
        }
    }

    /// Sends `close_notify` if the socket takes it without blocking, and shuts writing down.
    pub(super) fn shut_down(&self) -> io::Result<()> {
        let mut state = self.0.state.lock();
        state.connection.send_close_notify();
        let told = state.flush(&self.0.socket);
        socket2::SockRef::from(&self.0.socket).shutdown(Shutdown::Write)?;
        told.map(drop)
    }
}

impl Drop for WriteHalf {
    fn drop(&mut self) {
        // An error means that the connection is gone already.
        let _ = self.shut_down();
    }
}

impl Session {
    /// Decrypts the data that has arrived into `buf`. Returns true if there was some or the stream
    /// has ended, and false if the caller must wait for the socket.
    fn read(&self, buf: &mut ReadBuf<'_>) -> io::Result<bool> {
        let mut state = self.state.lock();
        if state.is_revoked {
            let reason = "the certificate of the other side was revoked";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
        let before = buf.filled().len();
        loop {
            let ended = state.take_plaintext(buf)?;
            if ended || buf.remaining() == 0 {
                return Ok(true);
            }
            match state.connection.read_tls(&mut Socket(&self.socket)) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(buf.filled().len() > before);
                }
                Err(error) => return Err(error),
            }
            let done = state.connection.process_new_packets();
            // Send any reply of TLS itself, such as an alert about an error. If the socket is full,
            // the rest goes out with the next write.
            let _ = state.flush(&self.socket);
            done.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        }
    }

    /// Calls `encrypt`, unless earlier plaintext is still on its way. Returns the length of the
    /// plaintext once the socket has taken all of its ciphertext.
    fn write(&self, encrypt: impl FnOnce(&mut State) -> io::Result<usize>) -> io::Result<usize> {
        let mut state = self.state.lock();
        if state.in_flight == 0 {
            state.in_flight = encrypt(&mut state)?;
        }
        match state.flush(&self.socket)? {
            true => Ok(std::mem::take(&mut state.in_flight)),
            false => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

impl State {
    /// Encrypts as much of `bytes` as fits into the buffer, and ends a record with each packet.
    /// Returns how many bytes that was.
    fn encrypt_packets(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut encrypted = 0;
        for _ in 0..MAX_PACKETS_AT_ONCE {
            let rest = self.packets.rest_of_packet(&bytes[encrypted..]);
            let taken = self.connection.writer().write(rest)?;
            encrypted += self.packets.pass(&rest[..taken]);
            if taken < rest.len() || encrypted == bytes.len() {
                break;
            }
        }
        Ok(encrypted)
    }

    /// Moves decrypted bytes to `buf`. Returns true at the end of the stream.
    fn take_plaintext(&mut self, buf: &mut ReadBuf<'_>) -> io::Result<bool> {
        while buf.remaining() > 0 {
            match self.connection.reader().read(buf.initialize_unfilled()) {
                // Java closes without `close_notify`, so that counts as a normal end too. Frames
                // have their own lengths, which reveal a truncation.
                Ok(0) => return Ok(true),
                Ok(len) => buf.advance(len),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(true),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Writes the pending ciphertext to the socket. Returns whether all of it was written.
    fn flush(&mut self, socket: &TcpStream) -> io::Result<bool> {
        while self.connection.wants_write() {
            match self.connection.write_tls(&mut Socket(socket)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

/// Adapts a socket to `Read` and `Write`, without blocking.
struct Socket<'a>(&'a TcpStream);

impl Read for Socket<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buf)
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(buffers)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
