//! The task of one client connection: moves bytes between its socket and its [`Client`].

mod full_socket;
mod input;
mod waits;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use oxkeeper_replica::ended::Disconnect;
use oxkeeper_replica::flow::pause::Pause;
use oxkeeper_replica::{Client, Input, Login, Progress};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::close_reason::CloseReason;
use super::diagnostics;
use super::large_buffers;
use super::liveness::CheckTimer;
use super::oversized::{self, Head};
use super::port::ClientPort;
use super::socket::Socket;
use crate::auth::identities::Exchange;
use crate::driver::task::Event;
use crate::net::stream::{ReadHalf, WriteHalf};
use crate::net::transport;
use input::Upload;
pub(super) use waits::TurnQueue;

/// After writing more bytes than this at once, a task with more to do lets other tasks run.
const LONG_WRITE: usize = 256 << 10;
/// See [`Progress::rests`]. The timer rounds this up to its next millisecond.
const REST: Duration = Duration::from_micros(1);
/// A buffer of requests with a larger capacity is freed after use.
const MANY_INPUTS: usize = 16;
/// A client that is being closed gets this long to read what is left for it.
const CLOSE_GRACE: Duration = Duration::from_secs(2);
/// A client whose memory others need is closed when it has moved no byte for this long.
const STALL_LIMIT: Duration = Duration::from_secs(2);

/// One connection's task.
pub(super) struct Task<'a> {
    port: &'a ClientPort,
    client: &'a Arc<Client>,
    socket: &'a Socket,
    read_half: ReadHalf,
    /// Received, not yet consumed.
    input: Vec<u8>,
    /// See [`Progress::granted`].
    granted: usize,
    /// The bytes of input in the socket at the last check.
    unread: usize,
    /// Present while the task waits for a client whose large request holds a grant.
    upload: Option<Upload>,
    /// Whether the last read has found several requests, and more than needs no grant.
    has_long_pipeline: bool,
    /// Whether the connection has used up its last turn.
    was_busy: bool,
    /// Whether the task has queued since its last turn, and has not waited for input since.
    has_queued: bool,
    /// Requests to the replica; empty between batches, kept for its memory.
    inputs: Vec<Input>,
    login: Exchange,
    /// Whether the first frame, which asks for a session, has been consumed.
    greeted: bool,
    /// Whether that frame has asked for an existing session.
    resumes_session: bool,
    /// Why the input has ended, if it has. The requests before the end are still served.
    input_end: Option<CloseReason>,
    checks: CheckTimer,
    /// When the socket was first full during a reply that is sent in parts.
    long_reply_since: Option<Instant>,
}

impl<'a> Task<'a> {
    pub fn new(
        port: &'a ClientPort,
        client: &'a Arc<Client>,
        socket: &'a Socket,
        read_half: ReadHalf,
    ) -> Task<'a> {
        Task {
            port,
            client,
            socket,
            read_half,
            input: Vec::new(),
            granted: 0,
            unread: 0,
            upload: None,
            has_long_pipeline: false,
            was_busy: false,
            has_queued: false,
            inputs: Vec::new(),
            login: Exchange::default(),
            greeted: false,
            resumes_session: false,
            input_end: None,
            checks: CheckTimer::default(),
            long_reply_since: None,
        }
    }

    /// Serves until the connection ends; says why it did.
    pub async fn run(&mut self) -> CloseReason {
        match self.four_letter_word().await {
            Ok(false) => {}
            Ok(true) => return CloseReason::CommandAnswered,
            Err(reason) => return reason,
        }
        self.port.wait_for_service().await;
        loop {
            if let Err(reason) = self.turn().await {
                return reason;
            }
        }
    }

    /// Takes input, writes output, and waits until there is more to do.
    async fn turn(&mut self) -> Result<(), CloseReason> {
        if self.must_queue_first() {
            Box::pin(self.queue_for_turn()).await;
        }
        self.has_queued = false;
        let since_us = self.port.clock.mono_us();
        let progress = self.take_turns(since_us).await?;
        if 0 < progress.consumed || 0 < progress.turns {
            self.was_busy = 0 < progress.turns;
        }
        let (written, complete) = self.write()?;
        if progress.reads > 0 {
            let took_us = self.port.clock.mono_us() - since_us;
            self.port.shared.metrics.read_latency.record(took_us, progress.reads);
            if progress.login.is_none() {
                self.port.shared.metrics.state_lock_hold.record(since_us + took_us, took_us);
            }
        }
        if !complete {
            Box::pin(self.write_slowly()).await?;
            if self.client.has_backlog() {
                // The socket may be full again after each part, and requests must still arrive.
                self.read_allowed_input().await;
            }
        }
        let is_paused = progress.pause.is_some();
        if progress.rests {
            Box::pin(sleep(REST)).await;
        }
        if 0 < progress.turns && !progress.holds_grant && self.must_queue() {
            Box::pin(self.queue_for_turn()).await;
        } else if progress.yields || is_paused && written > LONG_WRITE {
            // A client that reads as fast as its replies are built never makes this task wait.
            Box::pin(self.wait_for_server(waits::let_others_run(), is_paused)).await;
        }
        if !complete {
            return Ok(());
        }
        if is_paused && self.client.has_backlog() && !self.client.awaits_pinned_read() {
            return Box::pin(self.send_backlog()).await;
        }
        match progress.pause {
            // The pause may have been due to the output that was just written, or to the login.
            Some(_) if written > 0 || progress.login.is_some() => Ok(()),
            // The replica must not move a session to a connection that its client has given up.
            Some(Pause::Handshake) if self.resumes_session && 0 < self.allowed_input() => {
                self.wait_for_input().await
            }
            Some(pause) => {
                Box::pin(self.wait_for_wake_up(pause)).await;
                Ok(())
            }
            None if progress.holds_grant => Box::pin(self.wait_for_upload()).await,
            None => self.wait_for_input().await,
        }
    }

    /// Takes as many turns as the connection's share allows, while it has work for them.
    async fn take_turns(&mut self, now_us: u64) -> Result<Progress, CloseReason> {
        let (mut turns, mut reads) = (0, 0);
        loop {
            let last = self.take_input(now_us).await?;
            (turns, reads) = (turns + last.turns, reads + last.reads);
            let has_more = last.pause == Some(Pause::Turn) && 0 < last.turns && !last.rests;
            if !has_more || self.port.turns.share() <= turns {
                return Ok(Progress { turns, reads, ..last });
            }
        }
    }

    /// Gives the buffered input to the client, and its writes to the replica. Answers a login.
    async fn take_input(&mut self, now_us: u64) -> Result<Progress, CloseReason> {
        let shared = &self.port.shared;
        let mut progress = self.client.on_input(shared, &self.input, now_us, &mut self.inputs);
        self.long_reply_since.take_if(|_| !self.client.is_in_long_reply());
        if self.greeted && !progress.is_partial && self.port.recorder.is_on() {
            let (recorder, frames) = (&self.port.recorder, &self.input[..progress.consumed]);
            match self.client.has_wide_xids() {
                true => recorder.note_wide(self.client.id, now_us, frames),
                false => recorder.note(self.client.id, now_us, frames),
            }
        }
        self.greeted |= progress.consumed > 0;
        self.discard_input(&progress);
        if matches!(self.inputs.first(), Some(Input::Connect { session, .. }) if *session != 0) {
            self.resumes_session = true;
            // After a pause of this server, the client may have given up already.
            if self.socket.writer.lock().half.as_ref().is_some_and(WriteHalf::peer_has_closed) {
                self.client.close();
            }
        }
        if !self.inputs.is_empty() {
            self.port.mailbox.extend(self.inputs.drain(..).map(Event::input));
            if MANY_INPUTS < self.inputs.capacity() {
                self.inputs = Vec::new();
            }
        }
        if let Some(reason) = progress.close {
            if progress.is_oversized {
                return Err(Box::pin(self.refuse_oversized(reason)).await);
            }
            return Err(CloseReason::Refused(reason));
        }
        if let Some(token) = &mut progress.login {
            Box::pin(self.log_in(std::mem::take(token))).await;
        }
        Ok(progress)
    }

    /// Reports the request above `jute.maxbuffer` with which the input begins.
    async fn refuse_oversized(&mut self, reason: String) -> CloseReason {
        let has_wide_xids = self.client.has_wide_xids();
        // Some clients send the length of a request in a packet of its own.
        let read_head = async {
            while !Head::of(&self.input, has_wide_xids).is_complete
                && self.wait_for_input().await.is_ok()
            {}
        };
        let _ = timeout(oversized::HEAD_LIMIT, read_head).await;
        Head::of(&self.input, has_wide_xids).report(self.port, self.client, &reason);
        CloseReason::Oversized(reason)
    }

    /// Handles one SASL token of the client's login.
    async fn log_in(&mut self, token: Vec<u8>) {
        let (port, peer) = (self.port, self.client.peer);
        let session = self.client.session();
        let login = self.login.step(&port.identities, token).await.unwrap_or_else(|error| {
            tracing::warn!("Client /{peer} failed to SASL authenticate: {error}");
            Login::Failed
        });
        if let Login::Done { ids, .. } = &login {
            let names: Vec<_> = ids.iter().map(|id| format!("{}:{}", id.scheme, id.id)).collect();
            tracing::info!(
                "Session {session:#x} has authenticated with SASL as {}",
                names.join(", ")
            );
        }
        self.client.on_login(&port.shared, login);
        // A login uses the users of the time when it began, and a reload may have come since.
        if port.are_withdrawn(&self.client.identities()) {
            super::port::close_withdrawn(self.client);
        }
    }

    /// Writes what the socket takes at once. Returns how many bytes it took, and whether that was
    /// all. The error says why this output was the last.
    fn write(&self) -> Result<(usize, bool), CloseReason> {
        let mut writer = self.socket.writer.lock();
        let written = writer.write(&**self.client)?;
        if writer.is_empty() && writer.closing {
            return Err(CloseReason::ClosedByServer);
        }
        Ok((written, writer.is_empty()))
    }

    /// Asks the kernel about the socket.
    fn ask_socket<T: Default>(&self, ask: impl FnOnce(&TcpStream) -> T) -> T {
        self.socket.writer.lock().half.as_ref().map(|half| ask(half.socket())).unwrap_or_default()
    }

    fn keep_alive(&self) {
        self.client.keep_alive(self.port.clock.mono_ms());
    }

    /// Reads the first four bytes; answers if they are a four-letter word.
    async fn four_letter_word(&mut self) -> Result<bool, CloseReason> {
        let mut needed = 4;
        loop {
            while self.input.len() < needed {
                self.wait_for_input().await?;
                if self.client.is_closing() {
                    return Err(CloseReason::NoSession);
                }
            }
            let word = [self.input[0], self.input[1], self.input[2], self.input[3]];
            match self.port.commands.extra(word) {
                None if word == oxkeeper_proto::diagnostics::COMMAND => {
                    return Box::pin(self.serve_diagnostics()).await.map(|()| true);
                }
                None if word[0] == transport::TLS_HANDSHAKE => {
                    self.port.shared.metrics.refused_tls.fetch_add(1, Ordering::Relaxed);
                    return Err(CloseReason::SpeaksTls);
                }
                None => return Ok(false),
                Some(extra) if self.input.len() < 4 + extra => needed = 4 + extra,
                Some(extra) => {
                    let answer = self.port.commands.answer(
                        word,
                        &self.input[4..4 + extra],
                        self.client.peer,
                        self.port,
                    );
                    Box::pin(self.answer_and_close(&answer)).await;
                    large_buffers::free(answer);
                    return Ok(true);
                }
            }
        }
    }

    /// Serves the rest of a connection that has begun with `oxsu`.
    async fn serve_diagnostics(&mut self) -> Result<(), CloseReason> {
        let half = self.socket.writer.lock().half.take();
        let mut half = half.expect("only this task takes the write half");
        let input = AsyncReadExt::chain(&self.input[4..], &mut self.read_half);
        let answer = tokio::select! {
            answer = diagnostics::serve(self.port, self.client, input, &mut half) => answer,
            // A connection without a session is woken only to be closed.
            () = self.socket.notify.notified() => Err(CloseReason::NoSession),
        };
        self.socket.writer.lock().half = Some(half);
        let answer = answer?;
        self.answer_and_close(&answer).await;
        large_buffers::free(answer);
        Ok(())
    }

    /// Writes the answer to a four-letter command, and unregisters the connection. The socket stays
    /// open briefly until the client closes it, because closing with unread input would reset the
    /// connection and lose the answer.
    async fn answer_and_close(&mut self, answer: &[u8]) {
        let half = self.socket.writer.lock().half.take();
        let mut half = half.expect("nobody else takes it");
        let write = async {
            // The answer to `wchp` can have many megabytes, and other tasks need the thread.
            for (index, part) in answer.chunks(LONG_WRITE).enumerate() {
                if index > 0 {
                    yield_now().await;
                }
                half.write_all(part).await?;
            }
            half.shutdown().await
        };
        // Each 16 MiB get the grace period again, so that a busy server cuts no long answer short.
        let written = timeout(CLOSE_GRACE * (1 + (answer.len() >> 24) as u32), write).await;
        self.port.unregister(self.client, Disconnect::ByServer);
        if matches!(written, Ok(Ok(())))
            && let Ok(_lingering) = self.port.lingering.try_acquire()
        {
            let mut rest = [0; 512];
            let drain =
                async { while self.read_half.read(&mut rest).await.is_ok_and(|n| n > 0) {} };
            let _ = timeout(CLOSE_GRACE, drain).await;
        }
    }
}
