//! The task of one election connection, which reads it, writes it and watches whether it works.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::extensions::frames::{self, Frame};
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{ELECTION_FRAME, Notification, ServerState};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;

use super::liveness::{Due, Liveness};
use super::{Command, ElectionConfig, ElectionEvent, Events, handshake};
use crate::net::stream::{Stream, WriteHalf};

/// A first notification that may be a replay waits this long for a newer one to replace it. A peer
/// that has found a leader since then answers the vote that this server sends on a new connection.
const REPLAY_WAIT: Duration = Duration::from_millis(100);
/// After a check, a late answer gets as much time again as the check took, within these bounds.
const GRACE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));
/// The period of the rate limit. A peer that sends `WINDOW_MESSAGES` or `WINDOW_BYTES` in one
/// period is not read until it ends. That is far more than an election needs, and bounds what a
/// broken peer can put into the mailbox.
const WINDOW: Duration = Duration::from_millis(100);
const WINDOW_MESSAGES: usize = 256;
const WINDOW_BYTES: usize = 1 << 20;
/// Messages that do not decode, after which the connection is closed.
const MAX_MALFORMED: usize = 16;

/// Everything that a connection needs besides its socket.
pub(super) struct Setup {
    pub(super) id: u64,
    pub(super) peer: ServerId,
    pub(super) config: Arc<ElectionConfig>,
    pub(super) events: Events,
    /// Receives [`Command::Lost`] and [`Command::Dead`].
    pub(super) mailbox: mpsc::UnboundedSender<Command>,
    /// The notification that has waited for this connection.
    pub(super) unsent: Option<Notification>,
    /// The connection is not reported as dead until it has this age.
    pub(super) trust: Duration,
}

/// The frames that wait for the socket. A newer notification replaces an older one.
#[derive(Default)]
struct Outgoing {
    notification: Bytes,
    ping: bool,
    pong: bool,
}

/// The state that a [`Link`] shares with its task.
struct Shared {
    setup: Setup,
    outgoing: Mutex<Outgoing>,
    has_outgoing: Notify,
    liveness: watch::Sender<Liveness>,
    addresses: Mutex<Vec<HostPort>>,
}

/// The handle of one connection.
pub(super) struct Link {
    /// Tells this connection from earlier ones to the same peer.
    pub(super) id: u64,
    /// Whether another connection is being opened. This one stays in use until that has ended.
    pub(super) is_being_replaced: bool,
    shared: Arc<Shared>,
    task: AbortHandle,
}

impl Link {
    /// Starts the connection's task.
    pub(super) fn start(tasks: &mut JoinSet<()>, stream: Stream, setup: Setup) -> Link {
        let Setup { id, peer, trust, .. } = setup;
        let liveness = watch::Sender::new(Liveness::new(Instant::now(), trust));
        let (outgoing, has_outgoing, addresses) = Default::default();
        let shared = Arc::new(Shared { setup, outgoing, has_outgoing, liveness, addresses });
        let link = shared.clone();
        let task = tasks.spawn(async move {
            let (mut reading, writing) = stream.into_split();
            let reason = tokio::select! {
                biased;
                reason = link.read(&mut reading) => reason,
                Err(error) = link.write(writing) => error.to_string(),
                never = link.watch() => never,
            };
            let _ = link.setup.mailbox.send(Command::Lost { peer, link_id: id, reason });
        });
        Link { id, is_being_replaced: false, shared, task }
    }

    /// Sets where the peer is checked. Without addresses, the connection is never found dead.
    pub(super) fn set_addresses(&self, addresses: Vec<HostPort>) {
        *self.shared.addresses.lock() = addresses;
    }

    /// Sends a notification, in place of one that the socket has not taken yet.
    pub(super) fn send(&self, notification: &Notification) {
        let mut ping = false;
        if [ServerState::Looking as i32, SUSPECTING].contains(&notification.state) {
            self.shared.liveness.send_modify(|it| ping = it.asked(Instant::now()));
        } else {
            self.note_needed();
        }
        self.shared.queue(|outgoing| {
            outgoing.notification = frames::marked(notification);
            outgoing.ping |= ping;
        });
    }

    /// See [`Liveness::needed`].
    pub(super) fn note_needed(&self) {
        self.shared.liveness.send_modify(|it| it.needed(Instant::now()));
    }

    pub(super) fn liveness(&self) -> Liveness {
        *self.shared.liveness.borrow()
    }

    /// Closes the connection.
    pub(super) fn close(&self) {
        self.task.abort();
    }
}

impl Shared {
    fn queue(&self, change: impl FnOnce(&mut Outgoing)) {
        change(&mut self.outgoing.lock());
        self.has_outgoing.notify_one();
    }

    /// Writes frames until the socket fails.
    async fn write(&self, mut socket: WriteHalf) -> io::Result<()> {
        if let Some(unsent) = &self.setup.unsent {
            socket.write_all(&frames::plain(unsent)).await?;
        }
        loop {
            self.has_outgoing.notified().await;
            let Outgoing { notification, ping, pong } = std::mem::take(&mut *self.outgoing.lock());
            let ping = if ping { frames::PING } else { &[] };
            let pong = if pong { frames::PONG } else { &[] };
            socket.write_all(&[&notification[..], ping, pong].concat()).await?;
        }
    }

    /// Reads frames until the connection ends, and returns the reason.
    async fn read(&self, input: &mut (impl AsyncRead + Unpin)) -> String {
        let from = self.setup.peer;
        let deliver =
            |notification| (self.setup.events)(ElectionEvent::Notified { from, notification });
        let (mut bytes, mut malformed, mut window) = (Vec::new(), 0, Window::new());
        // The first notification, while it waits for `REPLAY_WAIT`.
        let (mut held, mut is_first) = (None, true);
        loop {
            let read = {
                let mut read = std::pin::pin!(read_frame(input, &mut bytes));
                if held.is_some()
                    && let Ok(read) = timeout(REPLAY_WAIT, &mut read).await
                {
                    read
                } else {
                    held.take().into_iter().for_each(deliver);
                    read.await
                }
            };
            if let Err(reason) = read {
                return reason;
            }
            let frame = Frame::decode(&bytes);
            let answers_pings = matches!(frame, Ok(Frame::Ping | Frame::Marked(_)));
            self.liveness.send_modify(|it| it.received(Instant::now(), answers_pings));
            match frame {
                Ok(Frame::Ping) => self.queue(|outgoing| outgoing.pong = true),
                Ok(Frame::Pong) => {}
                Ok(Frame::Plain(notification)) if is_first => held = Some(notification),
                Ok(Frame::Plain(notification) | Frame::Marked(notification)) => {
                    held = None;
                    deliver(notification);
                }
                Err(error) => {
                    malformed += 1;
                    warn!("Ignoring a malformed election notification from server {from}: {error}");
                    if malformed >= MAX_MALFORMED {
                        return "it sent too many malformed notifications".to_owned();
                    }
                }
            }
            if is_first && answers_pings {
                // This server may have no notification by which the peer could learn of pings.
                self.queue(|outgoing| outgoing.ping = true);
            }
            is_first = false;
            window.count(bytes.len()).await;
        }
    }

    /// Sends pings, and reports the connection whenever it is found dead.
    async fn watch(&self) -> ! {
        let mut changes = self.liveness.subscribe();
        loop {
            let liveness = *changes.borrow_and_update();
            let Some((at, due)) = liveness.next() else {
                let _ = changes.changed().await;
                continue;
            };
            tokio::select! {
                biased;
                _ = changes.changed() => continue,
                () = sleep_until(at) => {}
            }
            match due {
                Due::Ping => self.queue(|outgoing| outgoing.ping = true),
                Due::Check => {
                    // A check is not cancelled by an answer, because the peer would log the
                    // unfinished TLS handshake.
                    let is_overtaken = self.is_overtaken().await;
                    if self.liveness.borrow().heard() != liveness.heard() {
                        continue;
                    }
                    if is_overtaken {
                        let Setup { peer, id: link_id, .. } = self.setup;
                        let _ = self.setup.mailbox.send(Command::Dead { peer, link_id });
                    }
                }
            }
            self.liveness.send_modify(|it| it.wait(Instant::now()));
        }
    }

    /// Returns true once a new connection has been answered or refused, and [`GRACE`] has passed. A
    /// slow network or a paused peer delays that at least as much as an answer on this connection.
    async fn is_overtaken(&self) -> bool {
        let (config, addresses) = (&self.setup.config, self.addresses.lock().clone());
        let begun = Instant::now();
        let result = handshake::check(config, &addresses, config.connect_timeout).await;
        if result.is_err_and(|error| error.kind() != io::ErrorKind::ConnectionRefused) {
            return false;
        }
        sleep(begun.elapsed().clamp(GRACE.0, GRACE.1)).await;
        true
    }
}

async fn read_frame(
    input: &mut (impl AsyncRead + Unpin),
    frame: &mut Vec<u8>,
) -> Result<(), String> {
    let closed = |error: io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => "the other side closed the connection".to_owned(),
        _ => error.to_string(),
    };
    let len = input.read_u32().await.map_err(closed)?;
    if !ELECTION_FRAME.contains(&(len as usize)) {
        return Err(format!(
            "it sent a frame of {} bytes, which cannot be an election message",
            len as i32
        ));
    }
    frame.clear();
    // Grows with what arrives, not with what is announced.
    let read = input.take(len.into()).read_to_end(frame).await.map_err(closed)?;
    if read < len as usize {
        return Err("the other side closed the connection in the middle of a message".to_owned());
    }
    Ok(())
}

/// Bounds the rate at which one peer is read.
struct Window {
    ends: Instant,
    messages: usize,
    bytes: usize,
}

impl Window {
    fn new() -> Window {
        Window { ends: Instant::now() + WINDOW, messages: 0, bytes: 0 }
    }

    async fn count(&mut self, bytes: usize) {
        self.messages += 1;
        self.bytes += bytes;
        if self.messages >= WINDOW_MESSAGES || self.bytes >= WINDOW_BYTES {
            sleep_until(self.ends).await;
        }
        if Instant::now() >= self.ends {
            *self = Window::new();
        }
    }
}
