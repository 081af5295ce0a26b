//! The background task of a session. It connects, sends requests and pings, dispatches replies and
//! events, and reconnects until the session ends.

mod detection;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use oxkeeper_proto::client::{
    EventKind, ReplyHeader, WatcherEvent, XID_AUTH, XID_NOTIFICATION, XID_PING, XID_SET_WATCHES,
};
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::keeper::{Features, KeeperRead};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, Reader};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use self::detection::Detection;
use super::keeper::watch_effects;
use super::reply::Answer;
use super::watches::WatchKind;
use super::{Nothing, Settings, Shared, lock};
use crate::wire::{broken, reply};
use crate::{
    Access, Auth, Error, Event, Hello, OpenError, Opened, State, Target, Wire, bad_reply, words,
};

/// Pause between two rounds through all servers.
const RETRY: Duration = Duration::from_millis(500);
/// After the loss of a connection the next round begins within this time, not at once: others have lost theirs too.
const SPREAD: Duration = Duration::from_millis(200);
/// How long the server may take to end the session.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);
/// Pause between two looks for a server with a quorum; doubled up to the second figure.
const LOOK: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(60));
/// How often in each session timeout the task checks its timers, and a lock renews its lease.
pub(super) const TICKS_PER_TIMEOUT: u32 = 12;
/// A lock's holder leaves a server after this many ticks with the same oldest pending request. The
/// rest of its lease is then long enough to reach another server.
const STALLED_TICKS: u32 = 4;

/// What a handle asks of the task.
pub(super) enum Call {
    Request(Request),
    Auth(Auth, oneshot::Sender<Answer>),
    Ready(oneshot::Sender<Answer>),
    /// Asks for the connection's feature flags.
    Features(oneshot::Sender<Answer>),
    Close(oneshot::Sender<Answer>),
}

impl Call {
    pub(super) fn fail(self, error: &Error) {
        let (Call::Request(Request { answer, .. })
        | Call::Auth(_, answer)
        | Call::Ready(answer)
        | Call::Features(answer)
        | Call::Close(answer)) = self;
        // Who asked may have gone.
        let _ = answer.send(Err(error.clone()));
    }
}

/// A request and what follows from its success.
pub(super) struct Request {
    /// With the xid 0 in front, in whose place the real one comes.
    pub(super) frame: Vec<u8>,
    /// The extensions that the request uses.
    pub(super) needs: Features,
    pub(super) effect: Effect,
    pub(super) answer: oneshot::Sender<Answer>,
}

/// The change that a reply makes to the session's own state. Paths include the chroot.
pub(super) enum Effect {
    None,
    Watch(String, WatchKind),
    Forget(String, Option<WatchKind>),
    /// Each read of a multiRead may set a watch, depending on its own result.
    WatchEach(Arc<[KeeperRead<'static>]>),
    /// The reply has the connection's feature flags.
    Detect,
    /// The holder of a lock needs the reply before its lease ends.
    RenewLease,
}

/// A request on its way.
struct Sent {
    xid: i32,
    effect: Effect,
    answer: oneshot::Sender<Answer>,
}

/// Why a connection, or the try to make one, is over.
enum Left {
    /// The session goes on.
    Lost(String),
    /// It does not.
    Ended(State, Error),
    /// No handle is left.
    Abandoned,
}

impl From<io::Error> for Left {
    fn from(error: io::Error) -> Left {
        Left::Lost(error.to_string())
    }
}

fn closed() -> Left {
    Left::Ended(State::Closed, Error::Refused(ErrorCode::SessionExpired))
}

fn refused(why: String) -> Left {
    Left::Ended(State::AuthFailed, Error::AuthFailed(why))
}

pub(super) struct SessionTask {
    settings: Settings,
    /// Those that were tried last are last.
    servers: Vec<HostPort>,
    shared: Arc<Shared>,
    state: watch::Sender<State>,
    calls: mpsc::UnboundedReceiver<Call>,
    listener: Box<dyn FnMut(&Event) + Send>,
    /// For the next connection.
    waiting: VecDeque<Call>,
    /// The extensions that the current connection offers.
    detection: Detection,
    /// Calls that wait for the current connection's feature flags, in their order.
    held: VecDeque<Call>,
    /// On their way, in this order.
    sent: VecDeque<Sent>,
    claims: VecDeque<(Auth, oneshot::Sender<Answer>)>,
    /// Who waits for the session's end, and since when.
    closing: Option<(oneshot::Sender<Answer>, Instant)>,
    xid: i32,
    last_zxid: i64,
    /// A session that only servers without a quorum know ends with their state: then a new one is asked for.
    had_quorum: bool,
    pause: Duration,
    /// The number of ticks at which a request was pending, since the last reply to one.
    stalled_ticks: u32,
}

impl SessionTask {
    pub(super) fn new(
        settings: Settings,
        shared: Arc<Shared>,
        state: watch::Sender<State>,
        calls: mpsc::UnboundedReceiver<Call>,
        listener: Box<dyn FnMut(&Event) + Send>,
    ) -> SessionTask {
        let mut servers = settings.connect.servers.clone();
        // Clients spread over the servers by chance.
        servers.sort_by_cached_key(|_| random());
        SessionTask {
            had_quorum: settings.resume.is_some(),
            settings,
            servers,
            shared,
            state,
            calls,
            listener,
            waiting: VecDeque::new(),
            detection: Detection::NotAsked,
            held: VecDeque::new(),
            sent: VecDeque::new(),
            claims: VecDeque::new(),
            closing: None,
            xid: 0,
            last_zxid: 0,
            pause: Duration::ZERO,
            stalled_ticks: 0,
        }
    }

    pub(super) async fn run(mut self) {
        let error = match self.keep().await {
            Left::Ended(state, error) => {
                // First the reason: who sees the state asks for it.
                let _ = self.shared.end.set(error.clone());
                self.turn(state);
                error
            }
            Left::Lost(why) => Error::ConnectionLoss(why),
            Left::Abandoned => return,
        };
        self.calls.close();
        self.fail_sent(&error);
        while let Ok(call) = self.calls.try_recv() {
            self.waiting.push_back(call);
        }
        self.waiting.drain(..).for_each(|call| call.fail(&error));
        if let Some((answer, _)) = self.closing.take() {
            let _ = answer.send(Ok(Vec::new()));
        }
    }

    /// Connects, serves the connection, and again, until the session has ended.
    async fn keep(&mut self) -> Left {
        loop {
            let left = match self.connect().await {
                Ok((wire, opened)) => self.serve(wire, opened).await,
                Err(Left::Lost(why)) => self.rest(why).await,
                Err(end) => end,
            };
            if !matches!(left, Left::Lost(_)) {
                return left;
            }
        }
    }

    fn tell(&mut self, event: &Event) {
        (self.listener)(event);
        lock(&self.shared.events).retain(|listener| listener.send(event.clone()).is_ok());
    }

    fn turn(&mut self, state: State) {
        self.tell(&Event::State(state));
        self.state.send_replace(state);
    }

    /// Tries every address of every server once. Calls that come meanwhile wait.
    async fn connect(&mut self) -> Result<(Wire, Opened), Left> {
        let hello = Hello {
            timeout_ms: i32::try_from(self.settings.session_timeout.as_millis())
                .unwrap_or(i32::MAX),
            session: lock(&self.shared.session).filter(|_| self.had_quorum),
            last_zxid: self.last_zxid,
            read_only: self.settings.read_only,
        };
        let pause = std::mem::take(&mut self.pause);
        let (at, began, wire, opened) = {
            let (settings, servers) = (&self.settings, &self.servers);
            let round = async {
                sleep(pause).await;
                round(settings, servers, hello).await
            };
            tokio::pin!(round);
            loop {
                tokio::select! {
                    found = &mut round => break found?,
                    call = self.calls.recv() => {
                        self.waiting.push_back(while_apart(call, &mut self.closing)?);
                    }
                }
            }
        };
        let granted = Duration::from_millis(opened.timeout_ms as u64);
        lock(&self.shared.lease).connected(began, granted, opened.read_only);
        let next = (at + 1) % self.servers.len();
        self.servers.rotate_left(next);
        Ok((wire, opened))
    }

    /// No server was found. Who asks for something during the pause learns it at once.
    async fn rest(&mut self, why: String) -> Left {
        let error = Error::ConnectionLoss(why);
        self.waiting.drain(..).for_each(|call| call.fail(&error));
        let pause = sleep(RETRY);
        tokio::pin!(pause);
        loop {
            tokio::select! {
                () = &mut pause => return Left::Lost(error.to_string()),
                call = self.calls.recv() => match while_apart(call, &mut self.closing) {
                    Ok(call) => call.fail(&error),
                    Err(end) => return end,
                },
            }
        }
    }

    /// Serves a connection until it ends.
    async fn serve(&mut self, mut wire: Wire, opened: Opened) -> Left {
        self.begin(&mut wire, opened);
        let Err(left) = self.exchange(&mut wire, opened).await;
        let Left::Lost(why) = left else { return left };
        if self.closing.is_some() {
            return closed();
        }
        self.turn(State::Connecting);
        self.fail_sent(&Error::ConnectionLoss(why.clone()));
        self.pause = SPREAD.mul_f64((random() % 1000) as f64 / 1000.0);
        Left::Lost(why)
    }

    /// Watches come first, then what has waited.
    fn begin(&mut self, wire: &mut Wire, opened: Opened) {
        *lock(&self.shared.session) = Some(opened.session);
        self.had_quorum |= !opened.read_only;
        self.xid = 0;
        self.stalled_ticks = 0;
        self.detection = Detection::NotAsked;
        lock(&self.shared.watches).renew(self.last_zxid, wire);
        self.turn(if opened.read_only { State::ConnectedReadOnly } else { State::Connected });
        if self.settings.access.login.is_some() {
            self.tell(&Event::LoggedIn);
        }
        for call in std::mem::take(&mut self.waiting) {
            self.send(wire, call);
        }
    }

    async fn exchange(&mut self, wire: &mut Wire, opened: Opened) -> Result<Infallible, Left> {
        let granted = Duration::from_millis(opened.timeout_ms as u64);
        let third = granted / 3;
        let shortest = lock(&self.shared.lease).timeout.unwrap_or(granted);
        let mut clock = interval((shortest / TICKS_PER_TIMEOUT).max(Duration::from_millis(1)));
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut heard, mut pinged) = (Instant::now(), Instant::now());
        let (access, servers) = (self.settings.access.clone(), self.servers.clone());
        let better = async move {
            match opened.read_only {
                true => with_quorum(&access, &servers).await,
                false => pending().await,
            }
        };
        tokio::pin!(better);
        loop {
            tokio::select! {
                received = poll_fn(|cx| wire.poll_exchange(cx)) => {
                    received?;
                    heard = Instant::now();
                    self.take(wire)?;
                    self.release(wire);
                }
                call = self.calls.recv() => {
                    self.send(wire, call.ok_or(Left::Abandoned)?);
                    while let Ok(call) = self.calls.try_recv() {
                        self.send(wire, call);
                    }
                }
                _ = clock.tick() => {
                    if heard.elapsed() >= third * 2 {
                        let ms = (third * 2).as_millis();
                        return Err(Left::Lost(format!("the server sent nothing for {ms} ms")));
                    }
                    if self.closing.as_ref().is_some_and(|(_, since)| since.elapsed() > CLOSE_LIMIT) {
                        return Err(closed());
                    }
                    self.check_renewal()?;
                    if pinged.elapsed() >= third || self.shared.contenders.load(Ordering::Relaxed) > 0 {
                        pinged = Instant::now();
                        lock(&self.shared.lease).ping_sent(pinged);
                        wire.put(XID_PING, OpCode::Ping, &Nothing);
                    }
                }
                at = &mut better => {
                    self.servers.rotate_left(at);
                    let why = "the client is moving from a read-only server to one with a quorum";
                    return Err(Left::Lost(why.to_owned()));
                }
            }
        }
    }

    /// Gives up a connection on which a lock cannot renew its lease. It is called at each tick.
    fn check_renewal(&mut self) -> Result<(), Left> {
        self.stalled_ticks = if self.sent.is_empty() { 0 } else { self.stalled_ticks + 1 };
        let renews = |sent: &Sent| matches!(sent.effect, Effect::RenewLease);
        if self.stalled_ticks >= STALLED_TICKS && self.sent.iter().any(renews) {
            return Err(Left::Lost("the server did not confirm a lock in time".to_owned()));
        }
        Ok(())
    }

    fn next_xid(&mut self) -> i32 {
        self.xid = self.xid.checked_add(1).unwrap_or(1);
        self.xid
    }

    fn send(&mut self, wire: &mut Wire, call: Call) {
        let Some(call) = self.admit(wire, call) else { return };
        match call {
            Call::Request(Request { mut frame, effect, answer, .. }) => {
                let xid = self.next_xid();
                // Behind the length.
                frame[4..8].copy_from_slice(&xid.to_be_bytes());
                wire.out().extend_from_slice(&frame);
                self.sent.push_back(Sent { xid, effect, answer });
            }
            Call::Auth(auth, answer) => {
                wire.put(XID_AUTH, OpCode::Auth, &auth.request());
                self.claims.push_back((auth, answer));
            }
            Call::Ready(answer) => {
                let _ = answer.send(Ok(Vec::new()));
            }
            Call::Features(answer) => {
                let _ = answer.send(Ok(self.features().data().to_vec()));
            }
            Call::Close(answer) => {
                let xid = self.next_xid();
                wire.put(xid, OpCode::CloseSession, &Nothing);
                self.closing.get_or_insert((answer, Instant::now()));
            }
        }
    }

    /// Takes all frames that have come in.
    fn take(&mut self, wire: &mut Wire) -> Result<(), Left> {
        while let Some(frame) = wire.frame()? {
            let (header, body) = reply(frame)?;
            match header.xid {
                XID_NOTIFICATION => self.notified(header.zxid, body)?,
                XID_PING => lock(&self.shared.lease).ping_answered(Instant::now()),
                XID_SET_WATCHES => {}
                XID_AUTH => self.claimed(header.err)?,
                _ => self.answered(header, body)?,
            }
            if header.err == ErrorCode::SessionClosedRequireAuth.code() {
                // The server closes the connection next. A request that was sent on it meanwhile
                // would fail with a connection reset, which hides the cause.
                return Err(Left::Lost("the server accepts only authenticated clients".to_owned()));
            }
        }
        Ok(())
    }

    fn notified(&mut self, zxid: i64, body: &[u8]) -> Result<(), Left> {
        let event = WatcherEvent::decode(&mut Reader::new(body)).map_err(broken)?;
        let kind = match event.kind {
            1 => EventKind::NodeCreated,
            2 => EventKind::NodeDeleted,
            3 => EventKind::NodeDataChanged,
            4 => EventKind::NodeChildrenChanged,
            other => return Err(bad_reply(format!("unknown watch event type {other}")).into()),
        };
        lock(&self.shared.watches).fired(&event.path, kind);
        let path = self.shared.client_path(&event.path);
        self.tell(&Event::Changed { kind, path, zxid });
        Ok(())
    }

    fn claimed(&mut self, err: i32) -> Result<(), Left> {
        let Some((auth, answer)) = self.claims.pop_front() else {
            return Err(bad_reply("an auth reply without an auth request".to_owned()).into());
        };
        if err != 0 {
            let why = auth.rejection();
            self.claims.push_front((auth, answer));
            return Err(refused(why));
        }
        if !self.settings.access.auths.contains(&auth) {
            self.settings.access.auths.push(auth);
        }
        let _ = answer.send(Ok(Vec::new()));
        Ok(())
    }

    fn answered(&mut self, header: ReplyHeader, body: &[u8]) -> Result<(), Left> {
        let Some(Sent { xid, effect, answer }) = self.sent.pop_front() else {
            return Err(if self.closing.is_some() { closed() } else { unexpected(header.xid) });
        };
        if xid != header.xid {
            self.sent.push_front(Sent { xid, effect, answer });
            return Err(unexpected(header.xid));
        }
        self.stalled_ticks = 0;
        self.last_zxid = self.last_zxid.max(header.zxid);
        let result = match header.err {
            0 => Ok(body.to_vec()),
            code => Err(Error::of_code(code)),
        };
        match effect {
            Effect::Detect => self.detection = Detection::of(result.clone()),
            Effect::WatchEach(reads) => {
                for (effect, err) in watch_effects(&reads, body) {
                    self.follow(effect, err);
                }
            }
            effect => self.follow(effect, header.err),
        }
        let _ = answer.send(result);
        Ok(())
    }

    /// Remembers what the server watches now.
    fn follow(&self, effect: Effect, err: i32) {
        let mut watches = lock(&self.shared.watches);
        match (effect, err) {
            // A znode that is there has its data watched.
            (Effect::Watch(path, WatchKind::Exists), 0) => watches.add(path, WatchKind::Data),
            (Effect::Watch(path, kind), 0) => watches.add(path, kind),
            (Effect::Watch(path, WatchKind::Exists), err) if err == ErrorCode::NoNode.code() => {
                watches.add(path, WatchKind::Exists);
            }
            (Effect::Forget(path, kind), 0) => watches.remove(&path, kind),
            _ => {}
        }
    }

    fn fail_sent(&mut self, error: &Error) {
        let claims = self.claims.drain(..).map(|(_, answer)| answer);
        for answer in self.sent.drain(..).map(|sent| sent.answer).chain(claims) {
            let _ = answer.send(Err(error.clone()));
        }
        // If these waited for the next connection, a server that closes every connection at the
        // request for the flags would keep them waiting forever.
        self.held.drain(..).for_each(|call| call.fail(error));
    }
}

fn unexpected(xid: i32) -> Left {
    bad_reply(format!("the reply to xid {xid} is out of order")).into()
}

/// A call while there is no connection; the end, if it is that.
fn while_apart(
    call: Option<Call>,
    closing: &mut Option<(oneshot::Sender<Answer>, Instant)>,
) -> Result<Call, Left> {
    match call {
        None => Err(Left::Abandoned),
        Some(Call::Close(answer)) => {
            *closing = Some((answer, Instant::now()));
            Err(closed())
        }
        Some(call) => Ok(call),
    }
}

/// Returns the index of the first server that grants a session, and the start of that attempt.
async fn round(
    settings: &Settings,
    servers: &[HostPort],
    hello: Hello,
) -> Result<(usize, Instant, Wire, Opened), Left> {
    settings.access.refresh();
    let mut reasons = Vec::new();
    for (at, server) in servers.iter().enumerate() {
        let targets = match Target::resolve(server).await {
            Ok(targets) => targets,
            Err(error) => {
                reasons.push(error.to_string());
                continue;
            }
        };
        let share = settings.session_timeout / (servers.len() * targets.len()) as u32;
        for target in &targets {
            let began = Instant::now();
            let why = match timeout(share, Wire::open(&settings.access, target, hello)).await {
                Ok(Ok((wire, opened))) => return Ok((at, began, wire, opened)),
                Ok(Err(OpenError::Expired)) => {
                    let error = Error::Refused(ErrorCode::SessionExpired);
                    return Err(Left::Ended(State::Expired, error));
                }
                Ok(Err(OpenError::Refused(why))) => {
                    return Err(refused(format!("{target}: {why}")));
                }
                Ok(Err(OpenError::Io(error))) => error.to_string(),
                Err(_) => format!("no session was granted within {} ms", share.as_millis()),
            };
            reasons.push(format!("{target}: {why}"));
        }
    }
    Err(Left::Lost(reasons.join("; ")))
}

/// Looks for a server that has a quorum until there is one; its place.
async fn with_quorum(access: &Access, servers: &[HostPort]) -> usize {
    let mut pause = LOOK.0;
    loop {
        for (at, server) in servers.iter().enumerate() {
            for target in Target::resolve(server).await.unwrap_or_default() {
                let answer = timeout(CLOSE_LIMIT, words::ask(access, &target, "isro")).await;
                if matches!(answer, Ok(Ok(answer)) if answer == "rw") {
                    return at;
                }
            }
        }
        sleep(pause).await;
        pause = (pause * 2).min(LOOK.1);
    }
}

pub(super) fn random() -> u64 {
    RandomState::new().hash_one(0)
}
