//! The handle of a session, and the requests that it can send.

pub mod keeper;
mod lease;
mod multi;
mod recipes;
mod reply;
mod session;
mod watches;

use std::borrow::Cow;
use std::fmt;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use oxkeeper_proto::client::{
    AclEntry, CreateRequest, CreateTtlRequest, DeleteRequest, PathRequest, ReadRequest,
    ReconfigRequest, RequestHeader, SetAclRequest, SetDataRequest, put_frame,
};
use oxkeeper_proto::jute::put_int;
use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::{Acl, Decode, Encode, ErrorCode, OpCode, Reader, Stat};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use self::lease::Lease;
pub use self::multi::{Found, Operation, Outcome, Read};
pub use self::recipes::{Election, Lock, LockError, LockGuard, LockState, Naming};
pub use self::reply::Reply;
use self::session::{Call, Effect, Request, SessionTask};
pub use self::watches::WatchKind;
use self::watches::{Watches, number};
use crate::wire::Session;
use crate::{Access, Auth, ConnectString, ConnectStringError, Error, Event, Id, State};

/// The expected version that matches every version, and so makes a write unconditional.
pub const ANY_VERSION: i32 = -1;

/// The znode that names the members. It stands above every chroot.
const CONFIG: &str = "/zookeeper/config";

/// The settings of a session. Start with [`Settings::new`], and change the fields that you need.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The servers, which are tried in random order, and the chroot.
    pub connect: ConnectString,
    /// The session timeout to request. The servers expire a session if they hear nothing from its
    /// client for this long.
    ///
    /// The server clamps the value, by default to between 2 and 20 times its `tickTime`. The client
    /// gives up a connection that is silent for two thirds of the negotiated timeout. When it
    /// connects, it divides the requested timeout among the servers that it tries.
    pub session_timeout: Duration,
    /// Whether to accept a server that has no quorum and runs in read-only mode. See
    /// [`State::ConnectedReadOnly`].
    pub read_only: bool,
    /// The TLS settings and the credentials.
    pub access: Access,
    /// An existing session to resume, from [`Client::session`], possibly in another process. Its
    /// ephemeral znodes remain, but its watches and credentials are not carried over.
    pub resume: Option<Session>,
}

impl Settings {
    /// Creates the settings for a connect string of the form `host:port,host:port/chroot`. They
    /// request a new session with a timeout of 30 seconds, without TLS or credentials.
    ///
    /// # Errors
    ///
    /// Fails if `connect` is not a valid [`ConnectString`].
    pub fn new(connect: &str) -> Result<Settings, ConnectStringError> {
        Ok(Settings {
            connect: connect.parse()?,
            session_timeout: Duration::from_secs(30),
            read_only: false,
            access: Access::default(),
            resume: None,
        })
    }
}

/// The type of a new znode: how long it lives, and whether its name gets a sequence number.
///
/// A sequence number has ten digits, as in `lock-0000000042`. It increases with the creations below
/// one parent, and may have gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// The znode stays until it is deleted.
    Persistent,
    /// Like `Persistent`, with a sequence number appended to the name.
    PersistentSequential,
    /// The znode is deleted when the session ends. It cannot have children.
    Ephemeral,
    /// Like `Ephemeral`, with a sequence number appended to the name.
    EphemeralSequential,
    /// The servers delete the znode some time after its last child is deleted. Be ready to create
    /// it again. This needs ZooKeeper 3.5 or later.
    Container,
    /// The servers delete the znode once it has no children and has not been modified for this many
    /// milliseconds. They need the setting `extendedTypesEnabled=true`.
    Ttl(i64),
    /// Like `Ttl`, with a sequence number appended to the name.
    TtlSequential(i64),
}

impl CreateMode {
    fn flags(self) -> i32 {
        match self {
            CreateMode::Persistent => 0,
            CreateMode::Ephemeral => 1,
            CreateMode::PersistentSequential => 2,
            CreateMode::EphemeralSequential => 3,
            CreateMode::Container => 4,
            CreateMode::Ttl(_) => 5,
            CreateMode::TtlSequential(_) => 6,
        }
    }

    /// The operation that makes it; `plain` without a container and without a time to live.
    fn op(self, plain: OpCode) -> OpCode {
        match self {
            CreateMode::Container => OpCode::CreateContainer,
            CreateMode::Ttl(_) | CreateMode::TtlSequential(_) => OpCode::CreateTtl,
            _ => plain,
        }
    }
}

/// Body of all operations that make a znode.
struct Creation<'a> {
    path: Cow<'a, str>,
    data: Option<&'a [u8]>,
    acl: &'a [Acl],
    mode: CreateMode,
}

impl Encode for Creation<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        let (path, data, flags) = (self.path.clone(), self.data, self.mode.flags());
        let acl = Some(entries(self.acl));
        match self.mode {
            CreateMode::Ttl(ttl) | CreateMode::TtlSequential(ttl) => {
                CreateTtlRequest { path, data, acl, flags, ttl }.encode(out);
            }
            _ => CreateRequest { path, data, acl, flags }.encode(out),
        }
    }
}

struct PathAndNumber<'a>(Cow<'a, str>, i32);

impl Encode for PathAndNumber<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        put_int(out, self.1);
    }
}

/// Body of a request without one.
struct Nothing;

impl Encode for Nothing {
    fn encode(&self, _: &mut Vec<u8>) {}
}

fn entries(acl: &[Acl]) -> Vec<AclEntry<'_>> {
    let entry = |acl: &Acl| AclEntry {
        perms: acl.perms,
        scheme: Some(acl.id.scheme.clone().into()),
        id: Some(acl.id.id.clone().into()),
    };
    acl.iter().map(entry).collect()
}

/// What the handles of a session and its task have in common.
struct Shared {
    chroot: String,
    watches: Mutex<Watches>,
    events: Mutex<Vec<mpsc::UnboundedSender<Event>>>,
    session: Mutex<Option<Session>>,
    /// Why the session has ended.
    end: OnceLock<Error>,
    lease: Mutex<Lease>,
    renewals: recipes::Renewals,
    /// The number of contenders for locks. It only selects the rate of pings, and orders no memory.
    contenders: AtomicUsize,
    /// The runtime of the session's task.
    runtime: Handle,
}

/// What a thread leaves behind that panics is still whole: no update here has a middle.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    fn server_path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        match (self.chroot.as_str(), path) {
            ("", path) => path.into(),
            (chroot, "/") => chroot.to_owned().into(),
            (chroot, path) if path.starts_with('/') => format!("{chroot}{path}").into(),
            // No path at all: it is for the server to say so.
            (_, path) => path.into(),
        }
    }

    fn client_path(&self, path: &str) -> String {
        match path.strip_prefix(self.chroot.as_str()) {
            Some("") => "/".to_owned(),
            Some(rest) if rest.starts_with('/') => rest.to_owned(),
            _ => path.to_owned(),
        }
    }
}

/// A handle to a ZooKeeper session. Clones are cheap and share the session, also across threads.
///
/// The [crate's documentation](crate) has an example, and describes the guarantees for
/// [sessions](crate#sessions), [ordering](crate#ordering) and [watches](crate#watches).
///
/// A request that is made while the client is disconnected waits for the current attempt to
/// reconnect, which tries each server once. If that attempt fails, or has just failed, the request
/// fails with [`Error::ConnectionLoss`]. Requests have no timeout of their own; use
/// [`Reply::within`] for one. The queue of requests is unbounded, so limit how many you leave
/// pending.
///
/// Dropping the last handle and the last [`Reply`] closes the connection, but not the session: its
/// ephemeral znodes stay until the session times out. Call [`Client::close`] to delete them at
/// once.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    calls: mpsc::UnboundedSender<Call>,
    state: watch::Receiver<State>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("session", &self.session())
            .field("state", &self.state())
            .finish()
    }
}

/// # Session
impl Client {
    /// Opens a session, and waits until the client is connected. It tries each server once. To keep
    /// trying, use [`Client::open`] and [`Client::connected`].
    ///
    /// # Errors
    ///
    /// - [`Error::ConnectionLoss`] if no server grants a session. The message has the reason for
    ///   each server.
    /// - [`Error::AuthFailed`] if authentication fails.
    /// - [`ErrorCode::SessionExpired`] if the session in [`Settings::resume`] has expired.
    pub async fn connect(settings: Settings) -> Result<Client, Error> {
        let client = Client::open(settings, |_| ());
        client.ready().await?;
        Ok(client)
    }

    /// Starts to connect in the background, and returns at once.
    ///
    /// `listener` is called with every [`Event`], in order, and before any later reply is
    /// delivered. It runs on the session's task, so it must not block or panic. Pass `|_| ()` if
    /// you do not need it.
    ///
    /// # Panics
    ///
    /// Panics if it is called outside a Tokio runtime.
    pub fn open(settings: Settings, listener: impl FnMut(&Event) + Send + 'static) -> Client {
        let shared = Arc::new(Shared {
            chroot: settings.connect.chroot.clone(),
            watches: Mutex::default(),
            events: Mutex::default(),
            session: Mutex::new(settings.resume),
            end: OnceLock::new(),
            lease: Mutex::default(),
            renewals: recipes::Renewals::default(),
            contenders: AtomicUsize::new(0),
            runtime: Handle::current(),
        });
        let (calls, receiver) = mpsc::unbounded_channel();
        let (sender, state) = watch::channel(State::Connecting);
        let task = SessionTask::new(settings, shared.clone(), sender, receiver, Box::new(listener));
        tokio::spawn(task.run());
        Client { shared, calls, state }
    }

    /// Waits until the client is connected, or until its current attempt to connect has failed.
    ///
    /// # Errors
    ///
    /// Fails as [`Client::connect`] does. After [`Error::ConnectionLoss`], the client keeps trying
    /// in the background.
    pub fn ready(&self) -> Reply<()> {
        let (answer, reply) = oneshot::channel();
        self.call(Call::Ready(answer));
        Reply::new(&self.calls, reply, |answer| answer.map(drop))
    }

    /// Waits until the client is connected, however long that takes. A read-only connection counts.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended: with [`ErrorCode::SessionExpired`] if it has expired or was
    /// closed, or with [`Error::AuthFailed`].
    pub async fn connected(&self) -> Result<(), Error> {
        let mut state = self.state.clone();
        let state = state.wait_for(|state| state.is_connected() || state.is_final()).await;
        match state.is_ok_and(|state| state.is_connected()) {
            true => Ok(()),
            false => Err(self.ended()),
        }
    }

    /// Returns the current state of the session.
    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Returns a receiver that always holds the latest state. A slow reader can miss a state in
    /// between; [`Client::events`] delivers every one.
    pub fn states(&self) -> watch::Receiver<State> {
        self.state.clone()
    }

    /// Subscribes to all future events: fired watches and changes of the state. Call it before you
    /// set a watch. Each receiver gets every event.
    ///
    /// When a reply arrives, the events that preceded it are already in the channel. The channel is
    /// unbounded, so keep reading it or drop it. It stays open after the session has ended, so stop
    /// reading at a [final](State::is_final) state.
    pub fn events(&self) -> mpsc::UnboundedReceiver<Event> {
        let (sender, receiver) = mpsc::unbounded_channel();
        lock(&self.shared.events).push(sender);
        receiver
    }

    /// Returns the id and the password of the session, for [`Settings::resume`]. Returns `None`
    /// until a new session has connected for the first time.
    pub fn session(&self) -> Option<Session> {
        *lock(&self.shared.session)
    }

    /// Returns the session timeout that the servers have granted, or `None` before the first
    /// connection. If connections were granted different timeouts, this is the shortest.
    pub fn session_timeout(&self) -> Option<Duration> {
        lock(&self.shared.lease).timeout
    }

    /// Adds credentials to the session, now and on every later connection. For the scheme `digest`,
    /// `proof` is `user:password`.
    ///
    /// The scheme `digest` accepts any password. A wrong one shows only later, as
    /// [`ErrorCode::NoAuth`].
    ///
    /// # Errors
    ///
    /// - [`Error::AuthFailed`] if the server rejects the credentials or does not know the scheme.
    ///   The client then stops in [`State::AuthFailed`].
    /// - [`Error::ConnectionLoss`] if the connection is lost first. The credentials are then not
    ///   kept, so add them again.
    pub fn add_auth(&self, scheme: impl Into<String>, proof: impl Into<Vec<u8>>) -> Reply<()> {
        let (answer, reply) = oneshot::channel();
        self.call(Call::Auth(Auth { scheme: scheme.into(), proof: proof.into() }, answer));
        Reply::new(&self.calls, reply, |answer| answer.map(drop))
    }

    /// Closes the session for all clones of this handle, which deletes its ephemeral znodes. Later
    /// requests fail with [`ErrorCode::SessionExpired`].
    ///
    /// If the client is disconnected, this returns at once. If the server does not confirm, it
    /// gives up after 2 seconds, plus up to a twelfth of the session timeout. In both cases, the
    /// ephemeral znodes may stay until the session times out.
    pub async fn close(&self) {
        let (answer, reply) = oneshot::channel();
        self.call(Call::Close(answer));
        let _ = reply.await;
    }

    fn call(&self, call: Call) {
        if let Err(mpsc::error::SendError(call)) = self.calls.send(call) {
            call.fail(&self.ended());
        }
    }

    fn ended(&self) -> Error {
        self.shared.end.get().cloned().unwrap_or_else(reply::runtime_gone)
    }

    /// Sends a request that has no method here, and returns the undecoded body of the reply. The
    /// types of the request bodies are in the crate `oxkeeper-proto`.
    ///
    /// The chroot is not applied to paths, and a watch that the request sets is not restored after
    /// a reconnection. The request is sent even if the server does not support it, so use the
    /// methods for [ClickHouse Keeper's extensions](crate::keeper) instead of this one.
    ///
    /// # Errors
    ///
    /// An error code in the reply's header becomes [`Error::Refused`] or [`Error::Unknown`].
    pub fn request(&self, op: OpCode, body: &impl Encode) -> Reply<Vec<u8>> {
        self.ask(op, body, Effect::None, Ok)
    }

    fn ask<T>(
        &self,
        op: OpCode,
        body: &impl Encode,
        effect: Effect,
        read: impl FnOnce(Vec<u8>) -> Result<T, Error> + Send + 'static,
    ) -> Reply<T> {
        self.ask_whatever(op, body, effect, |answer| read(answer?))
    }

    fn ask_whatever<T>(
        &self,
        op: OpCode,
        body: &impl Encode,
        effect: Effect,
        read: impl FnOnce(Result<Vec<u8>, Error>) -> Result<T, Error> + Send + 'static,
    ) -> Reply<T> {
        self.submit(op, body, Features::NONE, effect, read)
    }

    /// Queues a request, which is sent only if the connection has all the features in `needs`.
    fn submit<T>(
        &self,
        op: OpCode,
        body: &impl Encode,
        needs: Features,
        effect: Effect,
        read: impl FnOnce(Result<Vec<u8>, Error>) -> Result<T, Error> + Send + 'static,
    ) -> Reply<T> {
        let mut frame = Vec::new();
        put_frame(&mut frame, |out| {
            RequestHeader { xid: 0, op: op.code() }.encode(out);
            body.encode(out);
        });
        let (answer, reply) = oneshot::channel();
        self.call(Call::Request(Request { frame, needs, effect, answer }));
        Reply::new(&self.calls, reply, read)
    }

    fn path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        self.shared.server_path(path)
    }

    fn watching(&self, path: &str, watch: bool, kind: WatchKind) -> Effect {
        match watch {
            true => Effect::Watch(self.path(path).into_owned(), kind),
            false => Effect::None,
        }
    }
}

fn decode<T: for<'a> Decode<'a>>(body: Vec<u8>) -> Result<T, Error> {
    Ok(T::from_bytes(&body)?)
}

fn node(body: Vec<u8>) -> Result<(Option<Vec<u8>>, Stat), Error> {
    let mut reader = Reader::new(&body);
    let data = reader.buffer()?.map(<[u8]>::to_vec);
    Ok((data, Stat::decode(&mut reader)?))
}

/// # Reads and writes
///
/// Paths are absolute, and start at the chroot if there is one. Besides the codes that each method
/// lists, it can fail with the [errors that any request can have](crate#errors).
impl Client {
    /// Creates a znode, and returns its path, which includes the sequence number of a sequential
    /// znode.
    ///
    /// `None` as `data` stores null, which differs from empty data. By default, servers limit a
    /// request to about 1 MB (`jute.maxbuffer`). [`Acl::open_unsafe`] lets every client do
    /// everything with the znode.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NodeExists`] if the znode already exists.
    /// - [`ErrorCode::NoNode`] if its parent does not exist.
    /// - [`ErrorCode::NoChildrenForEphemerals`] if its parent is ephemeral.
    /// - [`ErrorCode::NoAuth`] without the CREATE permission on the parent.
    /// - [`ErrorCode::InvalidAcl`] if `acl` is empty or has an invalid entry.
    /// - [`ErrorCode::BadArguments`] if the path or the TTL is invalid.
    /// - [`ErrorCode::Unimplemented`] for a TTL, if the servers have not enabled TTLs.
    /// - [`ErrorCode::QuotaExceeded`] if the znode would exceed an enforced hard quota.
    pub fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: CreateMode,
    ) -> Reply<String> {
        let body = Creation { path: self.path(path), data, acl, mode };
        let shared = self.shared.clone();
        self.ask(mode.op(OpCode::Create), &body, Effect::None, move |body| {
            Ok(shared.client_path(&Reader::new(&body).string()?))
        })
    }

    /// Like [`Client::create`], but also returns the stat of the new znode. This needs ZooKeeper
    /// 3.5 or later.
    ///
    /// # Errors
    ///
    /// Fails as [`Client::create`] does.
    pub fn create2(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: CreateMode,
    ) -> Reply<(String, Stat)> {
        let body = Creation { path: self.path(path), data, acl, mode };
        let shared = self.shared.clone();
        self.ask(mode.op(OpCode::Create2), &body, Effect::None, move |body| {
            let mut reader = Reader::new(&body);
            let path = shared.client_path(&reader.string()?);
            Ok((path, Stat::decode(&mut reader)?))
        })
    }

    /// Deletes a znode that has no children. `version` is the expected [`Stat::version`], or
    /// [`ANY_VERSION`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NotEmpty`] if it has children.
    /// - [`ErrorCode::BadVersion`] if the znode has a different version.
    /// - [`ErrorCode::NoAuth`] without the DELETE permission on the parent.
    pub fn delete(&self, path: &str, version: i32) -> Reply<()> {
        let body = DeleteRequest { path: self.path(path), version };
        self.ask(OpCode::Delete, &body, Effect::None, |_| Ok(()))
    }

    /// Returns the stat of a znode, or `None` if the znode does not exist.
    ///
    /// With `watch`, sets a one-time watch that fires when the znode is created or deleted, or when
    /// its data is set. The watch is set even if the znode does not exist.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode. Older servers do not check
    ///   this.
    pub fn exists(&self, path: &str, watch: bool) -> Reply<Option<Stat>> {
        let body = ReadRequest { path: self.path(path), watch };
        let effect = self.watching(path, watch, WatchKind::Exists);
        self.ask_whatever(OpCode::Exists, &body, effect, |answer| match answer {
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            answer => decode(answer?).map(Some),
        })
    }

    /// Returns the data and the stat of a znode. The data is `None` if it is null, which differs
    /// from empty data.
    ///
    /// With `watch`, sets a one-time watch that fires when the data is set or the znode is deleted.
    /// A read that fails sets no watch; use [`Client::exists`] to wait for a missing znode.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode.
    pub fn get_data(&self, path: &str, watch: bool) -> Reply<(Option<Vec<u8>>, Stat)> {
        let body = ReadRequest { path: self.path(path), watch };
        self.ask(OpCode::GetData, &body, self.watching(path, watch, WatchKind::Data), node)
    }

    /// Replaces the data of a znode, and returns its new stat. `version` is the expected
    /// [`Stat::version`], or [`ANY_VERSION`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::BadVersion`] if the znode has a different version.
    /// - [`ErrorCode::NoAuth`] without the WRITE permission on the znode.
    /// - [`ErrorCode::QuotaExceeded`] if the data would exceed an enforced hard quota.
    pub fn set_data(&self, path: &str, data: Option<&[u8]>, version: i32) -> Reply<Stat> {
        let body = SetDataRequest { path: self.path(path), data, version };
        self.ask(OpCode::SetData, &body, Effect::None, decode)
    }

    /// Returns the ACL and the stat of a znode. Without the ADMIN permission, the server replaces
    /// the password hash of each `digest` entry with `x`.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ or ADMIN permission on the znode.
    pub fn get_acl(&self, path: &str) -> Reply<(Vec<Acl>, Stat)> {
        let body = PathRequest { path: self.path(path) };
        self.ask(OpCode::GetAcl, &body, Effect::None, |body| {
            let mut reader = Reader::new(&body);
            Ok((reader.vec()?, Stat::decode(&mut reader)?))
        })
    }

    /// Replaces the ACL of a znode, and returns its new stat. The ACLs of its children do not
    /// change. `version` is the expected ACL version, [`Stat::aversion`], or [`ANY_VERSION`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::BadVersion`] if its ACL has a different version.
    /// - [`ErrorCode::InvalidAcl`] if `acl` is empty or has an invalid entry.
    /// - [`ErrorCode::NoAuth`] without the ADMIN permission on the znode.
    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Reply<Stat> {
        let body = SetAclRequest { path: self.path(path), acl: Some(entries(acl)), version };
        self.ask(OpCode::SetAcl, &body, Effect::None, decode)
    }

    /// Returns the names of a znode's children, without the parent's path and in no particular
    /// order.
    ///
    /// With `watch`, sets a one-time watch that fires when a child is created or deleted, or when
    /// the znode itself is deleted. It does not fire for a change of data.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode.
    pub fn get_children(&self, path: &str, watch: bool) -> Reply<Vec<String>> {
        let body = ReadRequest { path: self.path(path), watch };
        self.ask(
            OpCode::GetChildren,
            &body,
            self.watching(path, watch, WatchKind::Children),
            decode,
        )
    }

    /// Like [`Client::get_children`], but also returns the stat of the znode at `path`.
    ///
    /// # Errors
    ///
    /// Fails as [`Client::get_children`] does.
    pub fn get_children2(&self, path: &str, watch: bool) -> Reply<(Vec<String>, Stat)> {
        let body = ReadRequest { path: self.path(path), watch };
        let effect = self.watching(path, watch, WatchKind::Children);
        self.ask(OpCode::GetChildren2, &body, effect, |body| {
            let mut reader = Reader::new(&body);
            Ok((reader.vec()?, Stat::decode(&mut reader)?))
        })
    }

    /// Makes the connected server catch up with the leader, so that this session's next read sees
    /// the writes that were committed before. The read can be sent at once, without awaiting this
    /// reply.
    ///
    /// # Errors
    ///
    /// Only the [errors that any request can have](crate#errors).
    pub fn sync(&self, path: &str) -> Reply<()> {
        self.ask(OpCode::Sync, &PathRequest { path: self.path(path) }, Effect::None, |_| Ok(()))
    }

    /// Applies several operations atomically: either all of them succeed, or none has any effect.
    /// Returns one [`Outcome`] for each operation, in the same order.
    ///
    /// ```no_run
    /// use oxkeeper_client::{ANY_VERSION, Client, Error, Operation};
    ///
    /// /// Publishes the draft, unless it has changed since it was read.
    /// async fn publish(client: &Client) -> Result<(), Error> {
    ///     let (draft, stat) = client.get_data("/draft", false).await?;
    ///     let operations = [
    ///         Operation::SetData { path: "/live", data: draft.as_deref(), version: ANY_VERSION },
    ///         Operation::Delete { path: "/draft", version: stat.version },
    ///     ];
    ///     client.multi(&operations).await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Multi`] with the index and the code of the first operation that failed.
    pub fn multi(&self, operations: &[Operation<'_>]) -> Reply<Vec<Outcome>> {
        let shared = self.shared.clone();
        let read = move |body: Vec<u8>| multi::outcomes(&body, &shared);
        self.ask(OpCode::Multi, &multi::Operations(operations, &self.shared), Effect::None, read)
    }

    /// Performs several reads in one request. Returns one result for each read, in the same order.
    /// This needs ZooKeeper 3.6 or later.
    ///
    /// # Errors
    ///
    /// Each read can fail by itself, as [`Client::get_data`] or [`Client::get_children`] does,
    /// without affecting the others. The outer error means that the whole request failed.
    pub fn multi_read(&self, reads: &[Read<'_>]) -> Reply<Vec<Result<Found, Error>>> {
        let body = multi::Reads(reads, &self.shared);
        self.ask(OpCode::MultiRead, &body, Effect::None, |body| multi::found(&body))
    }

    /// Returns the ensemble's configuration and its stat, from `/zookeeper/config` regardless of
    /// the chroot. The data has a `server.N=` line for each member and a `version=` line. It is
    /// empty on a standalone server.
    ///
    /// With `watch`, sets a one-time watch that fires when the configuration changes.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the server is older than ZooKeeper 3.5.
    pub fn get_config(&self, watch: bool) -> Reply<(Option<Vec<u8>>, Stat)> {
        let body = ReadRequest { path: CONFIG.into(), watch };
        let effect = match watch {
            true => Effect::Watch(CONFIG.to_owned(), WatchKind::Data),
            false => Effect::None,
        };
        self.ask(OpCode::GetData, &body, effect, node)
    }

    /// Changes the members of the ensemble. Returns the new configuration, as
    /// [`Client::get_config`] does.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::ReconfigDisabled`] unless the servers have `reconfigEnabled=true`.
    /// - [`ErrorCode::NoAuth`] without the WRITE permission on `/zookeeper/config`, which by
    ///   default only the super user has.
    /// - [`ErrorCode::BadVersion`] if the configuration does not have the expected version.
    /// - [`ErrorCode::BadArguments`] if the new configuration is invalid.
    /// - [`ErrorCode::NewConfigNoQuorum`] if too few of the new members are connected and up to
    ///   date.
    /// - [`ErrorCode::ReconfigInProgress`] if another change has not finished.
    pub fn reconfig(&self, change: &ReconfigRequest<'_>) -> Reply<(Option<Vec<u8>>, Stat)> {
        self.ask(OpCode::Reconfig, change, Effect::None, node)
    }

    /// Returns the identities that the server has authenticated for this connection, including its
    /// IP address. This needs ZooKeeper 3.7 or later.
    ///
    /// # Errors
    ///
    /// Only the [errors that any request can have](crate#errors).
    pub fn who_am_i(&self) -> Reply<Vec<Id>> {
        self.ask(OpCode::WhoAmI, &Nothing, Effect::None, |body| {
            let mut reader = Reader::new(&body);
            let count = reader.count(8)?.unwrap_or_default();
            let mut id = || {
                let scheme = reader.string()?.into_owned();
                let id = reader.opt_string()?.unwrap_or_default().into_owned();
                Ok::<_, Error>(Id::new(scheme, id))
            };
            (0..count).map(|_| id()).collect()
        })
    }

    /// Returns the paths of this session's ephemeral znodes that start with `prefix`. The prefix is
    /// compared as a string, so `/a` also matches `/ab`. This needs ZooKeeper 3.6 or later.
    ///
    /// # Errors
    ///
    /// Only the [errors that any request can have](crate#errors).
    pub fn get_ephemerals(&self, prefix: &str) -> Reply<Vec<String>> {
        let shared = self.shared.clone();
        let body = PathRequest { path: self.path(prefix) };
        self.ask(OpCode::GetEphemerals, &body, Effect::None, move |body| {
            let paths: Vec<String> = decode(body)?;
            Ok(paths.iter().map(|path| shared.client_path(path)).collect())
        })
    }

    /// Returns the number of a znode's descendants at all depths. This needs ZooKeeper 3.6 or
    /// later.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode.
    pub fn get_all_children_number(&self, path: &str) -> Reply<i32> {
        let body = PathRequest { path: self.path(path) };
        self.ask(OpCode::GetAllChildrenNumber, &body, Effect::None, |body| {
            Ok(Reader::new(&body).int()?)
        })
    }
}

/// # Managing watches
///
/// See [Watches](crate#watches) for the guarantees.
impl Client {
    /// Sets a persistent watch, which stays until it is removed or the session ends. The znode need
    /// not exist. This needs ZooKeeper 3.6 or later.
    ///
    /// Without `recursive`, the watch reports the znode's creation, deletion and data changes, and
    /// changes to its list of children. With `recursive`, it reports the creation, deletion and
    /// data changes of the znode and of each descendant. Changes that happen while the client is
    /// disconnected are not reported.
    ///
    /// # Errors
    ///
    /// Only the [errors that any request can have](crate#errors).
    pub fn add_watch(&self, path: &str, recursive: bool) -> Reply<()> {
        let kind = if recursive { WatchKind::Recursive } else { WatchKind::Persistent };
        let body = PathAndNumber(self.path(path), i32::from(recursive));
        self.ask(OpCode::AddWatch, &body, self.watching(path, true, kind), |_| Ok(()))
    }

    /// Returns the kinds of the watches that this client has on `path`, without asking the server.
    /// `kind` restricts the result; [`WatchKind::Data`] and [`WatchKind::Exists`] count as one
    /// kind.
    pub fn watches(&self, path: &str, kind: Option<WatchKind>) -> Vec<WatchKind> {
        lock(&self.shared.watches).of(&self.path(path), kind)
    }

    /// Removes this session's watches of one kind from `path`, or all of them if `kind` is `None`.
    /// [`WatchKind::Data`] and [`WatchKind::Exists`] count as one kind. This needs ZooKeeper 3.5 or
    /// later.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoWatcher`] if the session has no such watch.
    pub fn remove_watches(&self, path: &str, kind: Option<WatchKind>) -> Reply<()> {
        let body = PathAndNumber(self.path(path), number(kind));
        let effect = Effect::Forget(self.path(path).into_owned(), kind);
        self.ask(OpCode::RemoveWatches, &body, effect, |_| Ok(()))
    }

    /// Removes watches from the client's own list, so that they are not restored on the next
    /// connection. The server is not told, so they can still fire on the current one. Use this if
    /// [`Client::remove_watches`] fails because the client is disconnected.
    pub fn forget_watches(&self, path: &str, kind: Option<WatchKind>) {
        lock(&self.shared.watches).remove(&self.path(path), kind);
    }
}
