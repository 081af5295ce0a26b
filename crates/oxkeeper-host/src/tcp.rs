//! The options and queries of TCP sockets that need system calls of their own.

use std::io;
use std::os::fd::{AsFd, AsRawFd};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The option's number in `linux/tcp.h`.
const TCP_RTO_MAX_MS: libc::c_int = 44;
/// The option's number in `asm-generic/socket.h`.
const SO_MEMINFO: libc::c_int = 55;
/// The request's number in `linux/sockios.h`.
const SIOCOUTQNSD: libc::Ioctl = 0x894B;

/// Limits the pause between two retransmissions to `ms`, which must be at least 1000.
///
/// The kernel derives from this limit when it gives up a connection, so the caller should also set
/// `TCP_USER_TIMEOUT`.
///
/// # Errors
///
/// Fails before Linux 6.15.
#[allow(unsafe_code)]
pub fn limit_retransmission_pause(socket: &impl AsFd, ms: i32) -> io::Result<()> {
    let (fd, len) = (socket.as_fd().as_raw_fd(), size_of_val(&ms) as libc::socklen_t);
    // SAFETY: the descriptor is borrowed, and the kernel only reads the `len` bytes of `ms`.
    let result = unsafe {
        libc::setsockopt(fd, libc::IPPROTO_TCP, TCP_RTO_MAX_MS, (&raw const ms).cast(), len)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The bytes that were written to `socket` and that the kernel has not sent yet.
///
/// # Errors
///
/// Fails if the kernel does not know the request.
#[allow(unsafe_code)]
pub fn unsent_bytes(socket: &impl AsFd) -> io::Result<usize> {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is borrowed, and the kernel writes one `int` to `bytes`.
    let result = unsafe { libc::ioctl(socket.as_fd().as_raw_fd(), SIOCOUTQNSD, &raw mut bytes) };
    if result == 0 { Ok(bytes.max(0) as usize) } else { Err(io::Error::last_os_error()) }
}

/// Whether `socket` is not writable. If so, epoll reports when that changes.
pub fn is_full(socket: &impl AsFd) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&Timespec::default())) == Ok(0)
}

/// Whether the peer has closed its side of `socket`, even if input from before that is unread.
pub fn has_hung_up(socket: &impl AsFd) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::RDHUP)], Some(&Timespec::default())) == Ok(1)
}

/// The bytes that have arrived at `socket` and are not read yet.
pub fn unread_bytes(socket: &impl AsFd) -> usize {
    rustix::io::ioctl_fionread(socket).unwrap_or(0) as usize
}

/// Whether the peer of `socket` may be unable to send more. The kernel closes the window once half
/// of the receive buffer is in use, which says little about the unread bytes: it charges each
/// packet in full until all of it is read.
#[allow(unsafe_code)]
pub fn may_block_sender(socket: &impl AsFd) -> bool {
    let mut info = [0_u32; 2];
    let (fd, mut len) = (socket.as_fd().as_raw_fd(), size_of_val(&info) as libc::socklen_t);
    // SAFETY: the descriptor is borrowed, and the kernel writes at most `len` bytes to `info`.
    let result = unsafe {
        libc::getsockopt(fd, libc::SOL_SOCKET, SO_MEMINFO, (&raw mut info).cast(), &raw mut len)
    };
    let [used, limit] = info;
    result != 0 || limit / 2 <= used
}
