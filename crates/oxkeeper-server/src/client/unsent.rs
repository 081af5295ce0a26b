//! Keeps watch notifications out of the kernel while their client does not read.
//!
//! Linux buffers up to 4 MiB for each socket, and cgroup v2 counts that towards the server's memory
//! limit. In the server, the same notifications are stored once for all watchers. So after each
//! part of them, the writer asks how much the kernel could not send. If that is more than a little,
//! the socket counts as full until it is sent. Bytes on the wire do not count, so a long link is
//! not slowed down.

use std::io;
use std::time::Duration;

use oxkeeper_host::tcp;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// A socket with this many unsent bytes gets no more output.
const MAX_UNSENT_BYTES: u32 = 1 << 10;

/// A socket that counts as full until the kernel has sent what it holds.
pub struct Unsent {
    /// The unsent bytes at the last look.
    pub bytes: usize,
}

impl Unsent {
    /// Makes writes to `socket` block if it has unsent bytes. A kernel that cannot do so is left to
    /// buffer them.
    pub fn block(socket: &TcpStream) -> Option<Unsent> {
        let bytes = tcp::unsent_bytes(socket).ok().filter(|it| MAX_UNSENT_BYTES as usize <= *it)?;
        SockRef::from(socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES).ok()?;
        // The option alone lets writes fill the last packet to 64 KiB, so tokio must stop trying.
        let poll = || match tcp::is_full(socket) {
            true => Err(io::ErrorKind::WouldBlock.into()),
            false => Ok(()),
        };
        let _ = socket.try_io(Interest::WRITABLE, poll);
        Some(Unsent { bytes })
    }

    /// Whether the kernel has sent anything since the last look, which shows that the client reads.
    pub fn has_moved(&mut self, socket: &TcpStream) -> io::Result<bool> {
        let bytes = tcp::unsent_bytes(socket)?;
        Ok(std::mem::replace(&mut self.bytes, bytes) != bytes)
    }

    /// Gives the socket its whole buffer again.
    pub fn unblock(self, socket: &TcpStream) -> io::Result<()> {
        SockRef::from(socket).set_tcp_notsent_lowat(0)
    }

    /// Makes closing the socket free its unsent bytes, which the kernel would keep for minutes.
    pub fn discard(self, socket: &TcpStream) {
        // An error means that the connection is gone already.
        let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
    }
}
