//! The socket from `oxkeeper lock` to its watchdog.
//!
//! The socket is the watchdog's standard input, so that the command inherits no further descriptor.
//! Its first byte carries the real standard input. Lines of JSON follow.

use std::io::{self, IoSlice, IoSliceMut, Write, stdin};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use oxkeeper_common::bounded;
use rustix::cmsg_space;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::processes::Caught;

/// A message to the watchdog.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Message {
    /// Replaces the deadline. The first one starts the command.
    Deadline(Deadline),
    /// A signal for the command.
    Signal(Caught),
}

/// The end of the command, unless a later deadline arrives in time.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Deadline {
    /// The time of SIGKILL, on the clock of [`now`].
    pub kill_at: Duration,
    /// The time between SIGTERM and SIGKILL.
    pub grace: Duration,
}

impl Deadline {
    /// Returns the time of SIGTERM.
    pub fn terminate_at(self) -> Duration {
        self.kill_at.saturating_sub(self.grace)
    }
}

/// Reads the monotonic clock. Unlike an `Instant`, the result can be sent to another process.
pub fn now() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().expect("the monotonic clock is not negative")
}

/// The sending end of the socket.
pub struct Sender(UnixStream);

impl Sender {
    /// Sends a message, or drops it if the watchdog does not read. It never blocks.
    pub fn send(&self, message: Message) {
        let line = serde_json::to_string(&message).expect("a message has only numbers") + "\n";
        let _ = (&self.0).write_all(line.as_bytes());
    }
}

/// Returns the sending end, and the standard input for the watchdog.
pub fn open() -> io::Result<(Sender, OwnedFd)> {
    let (near, far) = UnixStream::pair()?;
    let input = stdin();
    let descriptors = [input.as_fd()];
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(&near, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    near.set_nonblocking(true)?;
    Ok((Sender(near), far.into()))
}

/// Receives the standard input for the command. Call it once, before [`receive`].
pub fn receive_input() -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(stdin(), &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let input = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    input.ok_or_else(|| io::Error::other("the watchdog did not receive the standard input"))
}

/// Waits for the next message. Returns `None` if `oxkeeper lock` has ended.
pub fn receive() -> Option<Message> {
    serde_json::from_str(&bounded::read_line(stdin().lock()).ok()??).ok()
}
