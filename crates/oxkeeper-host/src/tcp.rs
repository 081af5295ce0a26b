//! Sets a TCP option that no safe crate offers.

use std::io;
use std::os::fd::{AsFd, AsRawFd};

/// The option's number in `linux/tcp.h`.
const TCP_RTO_MAX_MS: libc::c_int = 44;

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
