//! An asynchronous client for Apache ZooKeeper 3.4 to 3.10 and for Oxkeeper, built on Tokio.
//!
//! A [`Client`] represents one session. It reconnects by itself, and restores its watches and its
//! credentials on each new connection. It needs a Tokio runtime with I/O and timers enabled. A
//! runtime with a single thread is enough.
//!
//! ```no_run
//! use oxkeeper_client::{Acl, Client, CreateMode, Event, Settings};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::connect(Settings::new("127.0.0.1:2181")?).await?;
//!     let mut events = client.events();
//!
//!     let acl = Acl::open_unsafe();
//!     client.create("/greeting", Some(b"hello"), &acl, CreateMode::Ephemeral).await?;
//!
//!     // Read the znode and set a watch. Then write it, unless another client was faster.
//!     let (_data, stat) = client.get_data("/greeting", true).await?;
//!     client.set_data("/greeting", Some(b"goodbye"), stat.version).await?;
//!
//!     if let Some(Event::Changed { path, kind, .. }) = events.recv().await {
//!         println!("{path}: {kind:?}");
//!     }
//!     client.close().await;
//!     Ok(())
//! }
//! ```
//!
//! | To do this | start at |
//! |---|---|
//! | Open a session, and read and write znodes | [`Client`], [`Settings`] |
//! | Follow watches and the state of the session | [`Event`], [`State`] |
//! | Take a distributed lock, or elect a leader | [`Lock`], [`Election`] |
//! | Use ClickHouse Keeper's extensions, such as a list with data | [`keeper`] |
//! | Use TLS, SASL or a password | [`Access`] |
//! | Send four-letter commands such as `srvr` | [`words`] |
//! | Exchange raw frames, in a benchmark or a protocol test | [`Wire`] |
//!
//! The package's `examples` directory shows the lock and the election, and has a reader that
//! follows the changes of a znode.
//!
//! # Sessions
//!
//! The servers keep a session for as long as they hear from its client, which sends pings in the
//! background. If the connection is lost, the client tries the other servers. The session, with its
//! ephemeral znodes and watches, survives if the client reconnects within the session timeout.
//!
//! Only the servers expire a session, and the client learns of it only when it reaches a server
//! again. **While the state is [`State::Connecting`], the session may already have expired**, and
//! another client may hold a lock that this one held. Pause any work that depends on such a lock.
//! A [`LockGuard`] reports this as [`LockState::Suspended`].
//!
//! A client whose session has ended never opens another one. Create a new [`Client`].
//!
//! # Ordering
//!
//! - A method queues its request when you call it, not when you await its [`Reply`]. To pipeline
//!   requests, make several calls and then await their replies.
//! - The requests of a session are executed in the order of the calls, and a session always sees
//!   its own writes. If a request fails, later ones are still executed.
//! - Writes are linearizable: all clients see them in one order.
//! - The connected server answers reads by itself, so a read may miss another client's recent
//!   write. Call [`Client::sync`] first if that matters. A session never sees older data than it
//!   has seen before, even after it moves to another server.
//!
//! # Watches
//!
//! A read with `watch = true` sets a one-time watch. It reports that the znode has changed, but not
//! the new data. Read again, and set the next watch with the same call. [`Client::add_watch`] sets
//! a persistent watch instead.
//!
//! All watches report to [`Client::events`]. An event is delivered before any reply that reflects
//! the change.
//!
//! After a reconnection, one-time watches fire for the changes that they missed, except for a znode
//! that was both created and deleted in the meantime. Persistent watches do not report missed
//! changes, so read the znodes again when the state returns to [`State::Connected`].
//!
//! # Errors
//!
//! Any request can fail with the errors in this table. The documentation of a method lists only the
//! [`ErrorCode`]s that are specific to it, which arrive as [`Error::Refused`].
//!
//! | Error | Was the request executed? | What to do |
//! |---|---|---|
//! | [`Error::Refused`], [`Error::Multi`] | No. | It depends on the [`ErrorCode`]. |
//! | [`Error::ConnectionLoss`], [`Error::Timeout`] | Unknown. | Await [`Client::connected`], check the result, and retry. |
//! | [`Error::Refused`] with [`ErrorCode::SessionExpired`], [`Error::AuthFailed`] | Unknown if it was already sent. | The session has ended. Create a new [`Client`]. |
//! | [`Error::BadReply`], [`Error::Unknown`] | Unknown. | Check that the server is compatible. |
//!
//! The client does not validate paths; the server refuses a write to an invalid one. A read-only
//! server refuses every write with [`ErrorCode::NotReadOnly`].
//!
//! The client never repeats a request by itself. It is always safe to repeat a read. A repeated
//! write with an expected version, or a repeated `create` of a fixed path, fails if the first
//! attempt succeeded. A repeated sequential `create` makes a second znode, so put a unique id into
//! the name and look for it before you retry.
//!
//! # TLS and authentication
//!
//! ```no_run
//! use oxkeeper_client::{Access, Client, Scope, Settings, TlsSettings};
//!
//! # async fn connect() -> Result<(), Box<dyn std::error::Error>> {
//! // The keys are those of ZooKeeper's Java client, without the prefix `zookeeper.`.
//! let tls = TlsSettings::read(Scope::Client, |key: &str| match key {
//!     "ssl.trustStore.location" => Some("ca.pem".to_owned()),
//!     "ssl.keyStore.location" => Some("ann.pem".to_owned()),
//!     _ => None,
//! })?;
//! let access = Access::default().with_tls(&tls)?.with_auth("digest", "ann:secret");
//! let settings = Settings { access, ..Settings::new("zk-1:2281,zk-2:2281/app")? };
//! let client = Client::connect(settings).await?;
//! # Ok(())
//! # }
//! ```

mod access;
mod client;
mod connect_string;
pub mod diagnostics;
mod error;
mod event;
mod login;
mod stream;
mod target;
mod wire;
pub mod words;

pub use access::{Access, AccessError, Auth, TlsFailure};
pub use client::{
    ANY_VERSION, Client, CreateMode, Election, Found, Lock, LockError, LockGuard, LockState,
    Naming, Operation, Outcome, Read, Reply, Settings, WatchKind, keeper,
};
pub use connect_string::{ConnectString, ConnectStringError, DEFAULT_PORT};
pub use error::Error;
pub use event::{Event, EventKind, State};
pub use login::{Login, LoginError};
pub use oxkeeper_proto::client::{Id, ReconfigRequest, perms};
pub use oxkeeper_proto::ensemble::HostPort;
pub use oxkeeper_proto::{Acl, ErrorCode, OpCode, Stat};
pub use oxkeeper_security::store::StoreKind;
pub use oxkeeper_security::tls::{Scope, TlsSettings};
pub use stream::Stream;
pub use target::Target;
pub use wire::{Hello, OpenError, Opened, Session, Wire, bad_reply, reply};
