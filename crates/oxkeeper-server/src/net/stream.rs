//! A plaintext or TLS connection, with the same interface for both.
//!
//! It is split in two halves for two tasks. A write that does not wait ([`WriteHalf::try_write`])
//! counts bytes as written when the socket has them, also over TLS; so "all is written" means the
//! same on both.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};

use oxkeeper_security::tls::Revocations;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

mod packet_ends;
mod tls;

/// A plaintext or TLS connection.
#[derive(Debug)]
pub struct Stream {
    read: ReadHalf,
    write: WriteHalf,
}

/// The incoming side of a connection.
#[derive(Debug)]
pub struct ReadHalf {
    source: Source,
    /// Bytes that were read and then put back. The next read returns them first.
    put_back: Vec<u8>,
}

#[derive(Debug)]
enum Source {
    Plain(OwnedReadHalf),
    Tls(tls::ReadHalf),
}

/// The outgoing side of a connection. Dropping it shuts that direction down.
#[derive(Debug)]
pub enum WriteHalf {
    /// Plaintext.
    Plain(OwnedWriteHalf),
    /// Over TLS.
    Tls(tls::WriteHalf),
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Stream {
        let (read, write) = socket.into_split();
        Stream { read: ReadHalf::new(Source::Plain(read)), write: WriteHalf::Plain(write) }
    }
}

impl Stream {
    /// Wraps a connection whose TLS handshake is complete. With `revocations`, it fails as soon as
    /// the certificate of the other end is revoked.
    pub fn over_tls(
        socket: TcpStream,
        connection: rustls::Connection,
        revocations: Option<Revocations>,
    ) -> Stream {
        let (read, write) = tls::split(socket, connection, revocations);
        Stream { read: ReadHalf::new(Source::Tls(read)), write: WriteHalf::Tls(write) }
    }

    /// Makes the next reads return `bytes`, ahead of any unread bytes that were put back earlier.
    pub fn put_back(&mut self, mut bytes: Vec<u8>) {
        bytes.append(&mut self.read.put_back);
        self.read.put_back = bytes;
    }

    /// Splits the stream, so that separate tasks can read and write.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        (self.read, self.write)
    }

    /// This end.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.write.socket().local_addr()
    }

    /// The other end.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.write.socket().peer_addr()
    }

    /// Whether the connection is plaintext.
    pub fn is_plain(&self) -> bool {
        matches!(self.write, WriteHalf::Plain(_))
    }

    /// The chain that the other end has shown; empty without TLS, or if it has shown none.
    pub fn certificates(&self) -> Vec<CertificateDer<'static>> {
        match &self.read.source {
            Source::Plain(_) => Vec::new(),
            Source::Tls(half) => half.certificates(),
        }
    }
}

impl WriteHalf {
    /// The TCP socket, for its options.
    pub fn socket(&self) -> &TcpStream {
        match self {
            WriteHalf::Plain(half) => half.as_ref(),
            WriteHalf::Tls(half) => half.socket(),
        }
    }

    /// Whether the peer has closed its side, and all input is read. This asks the kernel, because
    /// the runtime may not have seen any event of a new socket yet.
    pub fn peer_has_closed(&self) -> bool {
        let peeked = socket2::SockRef::from(self.socket()).peek(&mut [MaybeUninit::uninit()]);
        matches!(peeked, Ok(0))
    }

    /// The most bytes that this half keeps in memory while the socket is full.
    pub fn max_buffered(&self) -> usize {
        match self {
            WriteHalf::Plain(_) => 0,
            WriteHalf::Tls(_) => tls::MOST_AT_ONCE,
        }
    }

    /// Writes as much as the socket takes without blocking. After `WouldBlock`, the next call must
    /// begin with the same bytes.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            WriteHalf::Plain(half) => half.try_write(bytes),
            WriteHalf::Tls(half) => half.try_write(&[IoSlice::new(bytes)]),
        }
    }

    /// As [`WriteHalf::try_write`], for output that consists of the client protocol's packets.
    ///
    /// Over TLS, no record holds parts of two packets. ZooKeeper's C client reads one packet each
    /// time its socket is readable, so it would wait in vain for a second one in the same record.
    pub fn try_write_packets(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            WriteHalf::Plain(half) => half.try_write(bytes),
            WriteHalf::Tls(half) => half.try_write_packets(bytes),
        }
    }

    /// As [`WriteHalf::try_write`], of several buffers.
    pub fn try_write_vectored(&self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            WriteHalf::Plain(half) => half.try_write_vectored(buffers),
            WriteHalf::Tls(half) => half.try_write(buffers),
        }
    }

    /// Continues a [`WriteHalf::try_write`] that would have blocked, and asks the kernel even if it
    /// has not reported the socket as writable since.
    ///
    /// Returns `None` if the socket took nothing, or else how many of `bytes` count as written.
    /// Over TLS that is 0: the next `try_write` reports them.
    pub fn probe_write(&self, bytes: &[u8]) -> io::Result<Option<usize>> {
        let written = match self {
            WriteHalf::Plain(half) => socket2::SockRef::from(half.as_ref()).send(bytes).map(Some),
            WriteHalf::Tls(half) => half.probe_write().map(|sent| (sent > 0).then_some(0)),
        };
        match written {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            written => written,
        }
    }

    /// Waits until another attempt to write makes sense.
    pub async fn writable(&self) -> io::Result<()> {
        self.socket().writable().await
    }

    /// Drops this half after the read half. Closing the socket ends the stream, so a plaintext
    /// connection needs no separate shutdown.
    pub fn close(self) {
        match self {
            WriteHalf::Plain(half) => half.forget(),
            WriteHalf::Tls(half) => drop(half),
        }
    }

    /// Ends both directions at once, whatever waits in them.
    pub fn shut_down_both(&self) {
        // An error means that the connection is gone already.
        let _ = socket2::SockRef::from(self.socket()).shutdown(Shutdown::Both);
    }
}

impl ReadHalf {
    fn new(source: Source) -> ReadHalf {
        ReadHalf { source, put_back: Vec::new() }
    }

    /// Polls whether another attempt to write makes sense, for a task that both reads and writes.
    pub fn poll_writable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.source {
            Source::Plain(half) => half.as_ref().poll_write_ready(context),
            Source::Tls(half) => half.socket().poll_write_ready(context),
        }
    }
}

impl AsyncRead for ReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let half = self.get_mut();
        if !half.put_back.is_empty() {
            let len = half.put_back.len().min(buf.remaining());
            buf.put_slice(&half.put_back[..len]);
            half.put_back.drain(..len);
            return Poll::Ready(Ok(()));
        }
        match &mut half.source {
            Source::Plain(half) => Pin::new(half).poll_read(cx, buf),
            Source::Tls(half) => half.poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for WriteHalf {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            WriteHalf::Plain(half) => Pin::new(half).poll_write(cx, bytes),
            WriteHalf::Tls(half) => half.poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Bytes count as written only when the socket has them, so there is nothing to flush.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            WriteHalf::Plain(half) => Pin::new(half).poll_shutdown(cx),
            WriteHalf::Tls(half) => Poll::Ready(half.shut_down()),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().read).poll_read(cx, buf)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().write).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().write).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().write).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn what_is_put_back_comes_again_in_its_order() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (dialled, _accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let mut stream = Stream::from(dialled.unwrap());
        stream.put_back(b"abcdef".to_vec());
        let mut read = [0; 4];
        stream.read_exact(&mut read).await.unwrap();
        stream.put_back(read[1..].to_vec());
        let mut rest = [0; 5];
        stream.read_exact(&mut rest).await.unwrap();
        assert_eq!(&rest, b"bcdef");
    }
}
