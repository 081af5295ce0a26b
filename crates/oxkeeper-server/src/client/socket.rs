//! The write side of a client connection, which its task shares with the replica task.
//!
//! The thread that completes a write puts the reply into the socket itself. The connection's task
//! takes over only when the socket is full.

use std::io;
use std::sync::Arc;

use oxkeeper_replica::{ClientOutput, Connection, Written};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::large_buffers;
use super::parked::{Cutter, Full, Pool, Queue};
use super::unsent::Unsent;
use crate::net::stream::WriteHalf;

/// An output buffer with a larger capacity is freed as soon as it is empty, so that a burst on
/// thousands of connections does not pin memory. Smaller ones are freed periodically.
const MAX_KEPT_CAPACITY: usize = 256;
/// Bytes that are offered to the socket at once, and after which a write ends although the socket
/// might take more. A fast reader of a huge reply would otherwise keep the thread until its end.
const MAX_WRITE: usize = 1 << 20;

/// Closes the write half of a socket when the connection's task is cancelled. The replica may hold
/// the client for longer, but must not keep its file descriptor open.
pub struct CloseOnDrop(pub Arc<Socket>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.writer.lock().half = None;
    }
}

/// The part of a socket that the connection's task and the replica task share.
#[derive(Default)]
pub struct Socket {
    /// The write half and the output that is on its way.
    pub writer: Mutex<Writer>,
    /// Wakes the connection's task.
    pub notify: Notify,
}

/// Only its holder writes to the socket, so output leaves in the order in which it was taken.
#[derive(Default)]
pub struct Writer {
    /// The write half. It is `None` before the connection is set up, and after it has ended.
    pub half: Option<WriteHalf>,
    /// Parked output, which precedes `output`.
    parked: Option<Box<Queue>>,
    /// The output that was taken from the `Client`, and is being written.
    pub output: Vec<u8>,
    /// How many bytes of `output` are in the socket or parked.
    written: usize,
    cutter: Cutter,
    /// Present while the socket takes no output, because it has unsent notifications.
    pub unsent: Option<Unsent>,
    /// Whether to close the connection once the output is written.
    pub closing: bool,
}

impl Connection for Socket {
    fn wake(&self) {
        self.notify.notify_one();
    }

    fn write(&self, client: &dyn ClientOutput) -> Written {
        // If the lock is held, the task is writing, but it may have missed the newest output.
        let Some(mut writer) = self.writer.try_lock() else { return Written::NotAll };
        // A slow client or a lost connection is for the task to deal with.
        match writer.write(client) {
            Ok(_) if writer.is_empty() => Written::All,
            _ => Written::NotAll,
        }
    }

    fn memory(&self) -> usize {
        // If the lock is held, a write is in progress, and the buffer is not counted.
        self.writer.try_lock().map_or(0, |writer| writer.output.capacity())
    }

    fn free(&self, buffer: Vec<u8>) {
        large_buffers::free(buffer);
    }

    fn shrink(&self) {
        if let Some(mut writer) = self.writer.try_lock()
            && writer.output.is_empty()
        {
            writer.output = Vec::new();
        }
    }
}

impl Writer {
    /// Writes as much of the client's output as the socket takes, up to a few times
    /// [`MAX_WRITE`]. Returns how many bytes that was.
    pub fn write(&mut self, client: &dyn ClientOutput) -> io::Result<usize> {
        // The rest from an earlier call goes first. Output that was added since must follow in this
        // call, because there will be no further wake-up for it.
        let left = self.write_taken(client)?;
        if !self.is_empty() {
            return Ok(left);
        }
        self.closing |= client.take_output(&mut self.output);
        Ok(left + self.write_taken(client)?)
    }

    /// Writes to a full socket without waiting until it is reported as writable, which happens only
    /// when a large part of its buffer is free. Returns whether it took any bytes, which shows that
    /// the client reads.
    pub fn probe(&mut self, client: &dyn ClientOutput) -> io::Result<bool> {
        let half = self.half.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        // The replica's thread may have written the rest meanwhile.
        if self.is_empty() {
            return Ok(true);
        }
        if let Some(unsent) = &mut self.unsent {
            return unsent.has_moved(half.socket());
        }
        let written = half.probe_write(self.next_part())?;
        self.advance(written.unwrap_or(0));
        self.write_taken(client)?;
        Ok(written.is_some())
    }

    /// Whether all output that was taken from the client is in the socket.
    pub fn is_empty(&self) -> bool {
        self.output.is_empty() && self.parked.is_none()
    }

    /// Whether the next output is parked.
    pub fn has_parked(&self) -> bool {
        self.parked.is_some()
    }

    /// Parks the client's output, until none is left or `step` bytes have moved. Returns how many
    /// bytes have moved.
    pub fn park(
        &mut self,
        client: &dyn ClientOutput,
        pool: &Arc<Pool>,
        step: usize,
    ) -> Result<usize, Full> {
        let mut bytes = 0;
        loop {
            if self.written == self.output.len() {
                self.release_output(client);
                self.closing |= client.take_output(&mut self.output);
            }
            if self.output.is_empty() || step <= bytes {
                return Ok(bytes);
            }
            let block = self.cutter.block(&self.output, self.written);
            let buffered = self.half.as_ref().map_or(0, WriteHalf::max_buffered);
            let parked = match &mut self.parked {
                Some(parked) => parked,
                none => none.insert(Box::new(Queue::new(pool, buffered)?)),
            };
            parked.push(pool, block)?;
            self.written += block.len();
            bytes += block.len();
        }
    }

    /// See [`Queue::displaces_others`].
    pub fn displaces_others(&self, pool: &Pool) -> bool {
        self.parked.as_ref().is_some_and(|parked| parked.displaces_others(pool))
    }

    fn next_part(&self) -> &[u8] {
        let parked = self.parked.as_ref().and_then(|parked| parked.front());
        let rest = parked.unwrap_or(&self.output[self.written..]);
        &rest[..rest.len().min(MAX_WRITE)]
    }

    /// Notes that the socket has taken `bytes`. Over TLS, that can be more than the last part.
    fn advance(&mut self, bytes: usize) {
        self.written += self.parked.as_mut().map_or(bytes, |parked| parked.advance(bytes));
        self.parked.take_if(|parked| parked.front().is_none());
    }

    fn write_taken(&mut self, client: &dyn ClientOutput) -> io::Result<usize> {
        let mut bytes = 0;
        while let part @ [_, ..] = self.next_part() {
            let Some(half) = &self.half else { return Err(io::ErrorKind::NotConnected.into()) };
            if MAX_WRITE <= bytes {
                return Ok(bytes);
            }
            match half.try_write_packets(part) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    if let Some(unsent) = self.unsent.take() {
                        unsent.unblock(half.socket())?;
                        client.note_unsent(0);
                    }
                    self.advance(n);
                    bytes += n;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(bytes),
                Err(error) => return Err(error),
            }
        }
        if self.release_output(client)
            && let Some(half) = &self.half
        {
            self.unsent = Unsent::block(half.socket());
            client.note_unsent(self.unsent.as_ref().map_or(0, |unsent| unsent.bytes));
        }
        Ok(bytes)
    }

    /// Frees `output`, all of which is in the socket or parked. Returns the result of
    /// [`ClientOutput::output_written`].
    fn release_output(&mut self, client: &dyn ClientOutput) -> bool {
        (self.written, self.cutter) = (0, Cutter::default());
        let was_taken = !self.output.is_empty();
        empty(&mut self.output);
        was_taken && client.output_written()
    }
}

fn empty(buffer: &mut Vec<u8>) {
    buffer.clear();
    if MAX_KEPT_CAPACITY < buffer.capacity() {
        large_buffers::free(std::mem::take(buffer));
    }
}

#[cfg(test)]
mod tests;
