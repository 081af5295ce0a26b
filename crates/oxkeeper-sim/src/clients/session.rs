//! A session as its client sees it, and a connection that serves it.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use crate::check::watches::{Table, Watching};
use crate::check::writes::WriteId;
use crate::clients::keeper::Offer;
use crate::clients::ops::Op;
use crate::net::ConnId;

/// A request on its way.
#[derive(Clone, Debug)]
pub struct Sent {
    /// Echoed in the reply.
    pub xid: i32,
    /// What it asks.
    pub op: Rc<Op>,
    /// When, in µs.
    pub at: u64,
    /// How the checkers know the request, if it is a write.
    pub write: Option<WriteId>,
}

/// How a client numbers its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Xids {
    /// One sequence for the whole session, as the Java client does.
    PerSession,
    /// A new sequence on each connection, as kazoo does.
    PerConnection { first: i32 },
    /// A new sequence whenever the connection has no unanswered request.
    WhenIdle { first: i32 },
}

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The client works with it.
    Work,
    /// It will, once it stands; the session is then served on two of them.
    Move,
    /// It was left for another one, and is still used.
    Left,
    /// It shows a wrong password.
    Intrude,
}

/// A connection to a server.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Link {
    pub conn: ConnId,
    pub purpose: Purpose,
    pub established: bool,
    /// The requests that come first were sent.
    pub begun: bool,
    /// A read or a sync was answered.
    pub has_read: bool,
    /// Last sign of life of the server, in µs.
    pub heard: u64,
    /// When the client last sent a request, or got the answer to its handshake, in µs.
    pub sent_at: u64,
    /// The session timeout that the server must grant.
    pub timeout_ms: i32,
    pub input: Vec<u8>,
    /// Not answered yet.
    pub sent: VecDeque<Sent>,
    /// The replies to pings that are still in `sent`. `None` until a rate limit lets one overtake.
    pub early_pings: Option<usize>,
    /// Largest zxid seen on it, or shown when it was made.
    pub last_zxid: i64,
    /// The next xid, if the client counts xids per connection.
    pub next_xid: i32,
    /// When the connection was dialed, or got its last reply, in µs.
    pub waits_since: u64,
    /// The server has accepted the connection in read-only mode.
    pub read_only: bool,
    /// The server shows a state that the model does not know, so replies are not compared with it.
    pub unchecked: bool,
    /// The server was foreign when it handled the connection; see [`crate::disaster`].
    pub foreign: bool,
    /// What its server must tell.
    pub watching: Watching,
    /// The index of the server that was dialled.
    pub server: usize,
    /// The features of ClickHouse Keeper that the replies so far have promised.
    pub offer: Offer,
    /// Whether the handshake said `readOnly=false`.
    pub needs_writes: bool,
    /// The number that is added to each xid, if the connection has 64-bit xids.
    pub xid_base: Option<i64>,
}

impl Link {
    /// A connection that was just dialled.
    pub fn new(conn: ConnId, purpose: Purpose, now: u64, last_zxid: i64, ben: bool) -> Link {
        Link {
            conn,
            purpose,
            established: false,
            begun: false,
            has_read: false,
            heard: now,
            sent_at: now,
            timeout_ms: 0,
            input: Vec::new(),
            sent: VecDeque::new(),
            early_pings: None,
            last_zxid,
            next_xid: 0,
            waits_since: now,
            read_only: false,
            unchecked: false,
            foreign: false,
            watching: Watching::new(ben),
            server: 0,
            offer: Offer::Nothing,
            needs_writes: false,
            xid_base: None,
        }
    }

    /// Removes the pings at the front of `sent` whose replies have arrived early.
    pub fn skip_answered_pings(&mut self) {
        while let Some(replies @ 1..) = &mut self.early_pings
            && self.sent.front().is_some_and(|sent| matches!(*sent.op, Op::Ping))
        {
            *replies -= 1;
            self.sent.pop_front();
        }
    }

    /// Has it kept the client waiting since then?
    pub fn is_dead(&self, since: u64) -> bool {
        let waits = !self.established || self.sent.front().is_some_and(|sent| sent.at < since);
        waits && self.heard < since
    }
}

/// A session as its client sees it.
#[derive(Debug, Default)]
pub struct Session {
    /// 0: none.
    pub id: i64,
    /// The server that has created it.
    pub maker: usize,
    /// It belongs to an ensemble that empty servers have formed, and is never resumed.
    pub foreign: bool,
    /// Needed to resume it.
    pub password: [u8; 16],
    /// Largest zxid seen on any connection.
    pub seen: i64,
    /// Largest zxid seen where the watches are.
    pub told: i64,
    /// Last request number.
    pub xid: i32,
    /// Watches that the client counts on.
    pub held: Table,
    /// Versions of nodes, as last read.
    pub versions: BTreeMap<String, i32>,
    /// Nodes that it made, under names that the server chose.
    pub made: VecDeque<String>,
}
