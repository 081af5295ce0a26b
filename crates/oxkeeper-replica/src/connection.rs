//! The two sides of a client's socket: what the driver provides, and the output that it takes.

/// How a `Client` reaches its socket. Nothing here may block.
pub trait Connection: Send + Sync {
    /// Makes the connection's task call [`ClientOutput::take_output`] and go on with its input.
    ///
    /// This method is also called when a request that waited for capacity is admitted. That call
    /// may come from any thread with locks held, so do not call back into the `Client`.
    fn wake(&self);
    /// Takes the client's output, and writes as much as the socket accepts without blocking.
    fn write(&self, client: &dyn ClientOutput) -> Written;
    /// The capacity of the connection's write buffer in bytes, including unwritten output.
    fn memory(&self) -> usize {
        0
    }
    /// Frees unused buffer capacity.
    fn shrink(&self) {}
    /// Frees a buffer. Freeing a large one is slow, so an implementation may do that elsewhere.
    fn free(&self, _buffer: Vec<u8>) {}
}

/// The output of a `Client`, as its socket takes it. `Client` describes these methods.
pub trait ClientOutput {
    /// Moves the output to `into`. Returns true if the connection must be closed after it.
    fn take_output(&self, into: &mut Vec<u8>) -> bool;
    /// Records that the taken output was written. Returns true if [`Self::note_unsent`] is due.
    fn output_written(&self) -> bool;
    /// Records the bytes that the kernel could not send.
    fn note_unsent(&self, bytes: usize);
}

/// The result of writing a connection's output from outside its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// The socket has accepted all output.
    All,
    /// Output is left: the socket is full or broken, or the task was writing at the same time.
    NotAll,
}
