//! Opens a port at all addresses of this server's `server.N` line, and keeps retrying those that
//! fail.
//!
//! An address may be unusable for a while: its name does not resolve yet, its interface is down, or
//! another process has the port. If at least one address is open, such a failure is logged and
//! retried in the background.
//!
//! A name is resolved again for as long as the port is open. If it moves to another address of this
//! machine, the port moves with it, and established connections stay.
//!
//! Source: `docs/spec/quorum-protocol.md` 3.1, 5.1.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use oxkeeper_proto::ensemble::HostPort;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{
    BindError, DEFAULT_BACKLOG, IpStack, Purpose, failed, is_not_ours, open, open_wildcard,
};
use oxkeeper_names as names;

/// The first and the longest pause between retries of an address while another one is open. The
/// pause doubles after each attempt.
const REST_AFTER: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// The time between two lookups of a name whose port is open.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(3);

/// The retry policy that applies while no address is open.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The number of attempts at each address before opening the port fails; 0 means no limit.
    pub attempts: u32,
    /// Returns the pause after the attempt with this number.
    pub pause: fn(u32) -> Duration,
    /// Whether to log a failed attempt that will be retried.
    pub told: bool,
}

/// The result of one attempt to open one address.
struct Outcome {
    target: usize,
    listeners: Vec<TcpListener>,
    /// The sockets to close, because the name has left their addresses.
    stale: Vec<SocketAddr>,
    /// `None`: there is nothing left to open.
    error: Option<BindError>,
}

/// The failures of one configured address.
#[derive(Default)]
struct Target {
    failures: u32,
    error: Option<BindError>,
    /// The failure that was logged last, until the address is open.
    told: Option<String>,
}

/// The attempts to open a port. Dropping it cancels them, and closes the sockets that it has not
/// handed over.
pub struct Opening {
    retry: RetryPolicy,
    targets: Vec<Target>,
    outcomes: mpsc::UnboundedReceiver<Outcome>,
    _attempts: JoinSet<()>,
}

impl Opening {
    /// Begins to open `addresses`, or their ports on all addresses of this machine. Names are
    /// resolved again at each attempt.
    pub fn start(
        addresses: &[HostPort],
        on_all: bool,
        stack: IpStack,
        purpose: Purpose,
        retry: RetryPolicy,
    ) -> Opening {
        let mut places = Vec::new();
        for address in addresses {
            let host = if on_all { "0.0.0.0" } else { &address.host };
            let place = HostPort { host: host.to_owned(), port: address.port };
            if !places.contains(&place) {
                places.push(place);
            }
        }
        let (sender, outcomes) = mpsc::unbounded_channel();
        let (mut attempts, any_open) = (JoinSet::new(), Arc::new(AtomicBool::new(false)));
        let targets = places.iter().map(|_| Target::default()).collect();
        for (target, address) in places.into_iter().enumerate() {
            let place = Place { address, stack, purpose, bound: Vec::new() };
            let pause = retry.pause;
            attempts.spawn(keep_opening(target, place, pause, any_open.clone(), sender.clone()));
        }
        Opening { retry, targets, outcomes, _attempts: attempts }
    }

    /// Waits for the first sockets. The error is that of the first address, once each one has
    /// failed as often as it may.
    pub async fn first(&mut self) -> Result<Vec<TcpListener>, BindError> {
        loop {
            let outcome = self.outcomes.recv().await.expect("an attempt goes on until it is open");
            let target = outcome.target;
            let listeners = self.take(outcome);
            if !listeners.is_empty() {
                return Ok(listeners);
            }
            let attempts = self.retry.attempts;
            if attempts != 0 && self.targets.iter().all(|target| attempts <= target.failures) {
                return Err(self.targets.swap_remove(0).error.expect("it has failed"));
            }
            if self.retry.told {
                self.targets[target].tell();
            }
        }
    }

    /// Accepts on the first sockets and on all that follow, for ever.
    pub async fn serve<F>(mut self, first: Vec<TcpListener>, accept: impl Fn(TcpListener) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut loops = JoinSet::new();
        let (mut listeners, mut accepting) = (first, Vec::new());
        loop {
            for listener in listeners {
                accepting.push((listener.local_addr().ok(), loops.spawn(accept(listener))));
            }
            let Some(outcome) = self.outcomes.recv().await else { break };
            for stale in &outcome.stale {
                let closing = accepting.extract_if(.., |(address, _)| *address == Some(*stale));
                closing.for_each(|(_, task)| task.abort());
            }
            while loops.try_join_next().is_some() {}
            let target = outcome.target;
            listeners = self.take(outcome);
            self.targets[target].tell();
        }
        // Nothing is left to open. Dropping the set would close the sockets.
        while loops.join_next().await.is_some() {}
    }

    fn take(&mut self, outcome: Outcome) -> Vec<TcpListener> {
        let target = &mut self.targets[outcome.target];
        target.failures += u32::from(outcome.error.is_some());
        target.error = outcome.error;
        outcome.listeners
    }
}

impl Target {
    /// Logs a failure that differs from the previous one, or the end of a failure.
    fn tell(&mut self) {
        let text = self.error.as_ref().map(BindError::to_string);
        match (&text, &self.told) {
            (Some(text), told) if told.as_ref() != Some(text) => {
                warn!("{text}. The server is trying again in the background")
            }
            (None, Some(told)) => info!("Opening the port no longer fails. The error was: {told}"),
            _ => {}
        }
        self.told = text;
    }
}

/// One configured address, and the sockets that are bound for it.
struct Place {
    address: HostPort,
    stack: IpStack,
    purpose: Purpose,
    bound: Vec<SocketAddr>,
}

async fn keep_opening(
    target: usize,
    mut place: Place,
    pause: fn(u32) -> Duration,
    any_open: Arc<AtomicBool>,
    outcomes: mpsc::UnboundedSender<Outcome>,
) {
    let mut rest = REST_AFTER.0;
    let host = &place.address.host;
    let is_name = !names::is_wildcard(host) && host.parse::<IpAddr>().is_err();
    for attempt in 1u32.. {
        let mut stale = place.bound.clone();
        let (listeners, error) = place.open().await;
        stale.retain(|socket| !place.bound.contains(socket));
        for socket in &stale {
            let Place { purpose, address, .. } = &place;
            info!("The {purpose} port {address} leaves {socket}, because its name has moved");
        }
        if !listeners.is_empty() {
            any_open.store(true, Ordering::Relaxed);
        }
        let done = error.is_none();
        // If the receiver is gone, this task is about to be cancelled.
        let _ = outcomes.send(Outcome { target, listeners, stale, error });
        if done && !is_name {
            return;
        }
        if done {
            rest = REST_AFTER.0;
            sleep(FOLLOW_INTERVAL).await;
        } else if any_open.load(Ordering::Relaxed) {
            sleep(rest).await;
            rest = (rest * 2).min(REST_AFTER.1);
        } else {
            sleep(pause(attempt)).await;
        }
    }
}

impl Place {
    /// Binds the addresses that are not bound yet, and returns the new listeners and any remaining
    /// error. A name may also resolve to other machines, which is no error if one address is local.
    async fn open(&mut self) -> (Vec<TcpListener>, Option<BindError>) {
        if names::is_wildcard(&self.address.host) {
            return match open_wildcard(self.address.port, self.stack, DEFAULT_BACKLOG, self.purpose)
            {
                Ok(listener) => (vec![listener], None),
                Err(error) => {
                    let wildcard = Some((Ipv4Addr::UNSPECIFIED, self.address.port).into());
                    (Vec::new(), Some(self.failed(None, wildcard, error).await))
                }
            };
        }
        let sockets = match names::resolve(&self.address).await {
            Ok(sockets) => self.stack.select(sockets),
            // An outage of DNS does not affect a port that is open.
            Err(_) if !self.bound.is_empty() => return (Vec::new(), None),
            Err(error) => return (Vec::new(), Some(self.failed(None, None, error).await)),
        };
        let several = sockets.len() > 1;
        let (mut listeners, mut fault, mut foreign) = (Vec::new(), None, None);
        for &socket in &sockets {
            if self.bound.contains(&socket) {
                continue;
            }
            match open(socket, self.stack, DEFAULT_BACKLOG, self.purpose) {
                Ok(listener) => {
                    self.bound.push(socket);
                    listeners.push(listener);
                }
                Err(error) if is_not_ours(&error) => foreign = Some((socket, error)),
                Err(error) => fault = Some((socket, error)),
            }
        }
        // The old addresses are given up once the name has one of this machine, even a busy one:
        // two servers on one host may be swapping their addresses.
        let is_busy = fault.as_ref().is_some_and(|(_, it)| it.kind() == io::ErrorKind::AddrInUse);
        if is_busy || self.bound.iter().any(|socket| sockets.contains(socket)) {
            self.bound.retain(|socket| sockets.contains(socket));
        }
        let lacking = if self.bound.is_empty() { fault.or(foreign) } else { fault };
        let error = match lacking {
            Some((socket, error)) => {
                Some(self.failed(several.then(|| socket.ip()), Some(socket), error).await)
            }
            None => None,
        };
        (listeners, error)
    }

    async fn failed(
        &self,
        at: Option<IpAddr>,
        socket: Option<SocketAddr>,
        source: io::Error,
    ) -> BindError {
        let (purpose, address) = (self.purpose, self.address.clone());
        // Looking for the owner of a port can take a while.
        let find = move || failed(purpose, address, at, socket, source);
        match tokio::task::spawn_blocking(find).await {
            Ok(error) => error,
            Err(panic) => std::panic::resume_unwind(panic.into_panic()),
        }
    }
}
