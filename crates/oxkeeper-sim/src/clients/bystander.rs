//! Clients that keep a session with the timers of real client libraries.
//!
//! A bystander pings after a third of its negotiated timeout, gives up a silent connection after
//! two thirds. Most behave like kazoo with one server in its connect string: they wait for a
//! handshake for their whole timeout, and stay with their member for as long as it accepts clients.
//! A roaming one behaves like the Java client with Curator: it tries all members within one
//! timeout, and gives up its session when it has been disconnected for that long.

use oxkeeper_replica::Service;

use crate::clients::SimClient;
use crate::clients::ops::{Create, Mode, Op};
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::grey::plan::{Activity, BystanderPlan};
use crate::net::ConnId;
use crate::plan::Plan;
use crate::world::{Event, World};

/// The time between two steps of a bystander, in µs.
const STEP: u64 = 100_000;
/// The time between two steps of a roaming bystander that has no session, in µs.
const ROAMING_STEP: u64 = 20_000;
/// The znode that bulk traffic writes and reads.
const BULK_PATH: &str = "/bulk";

/// The state of a bystander.
#[derive(Debug)]
pub struct Bystander {
    /// What it does.
    pub activity: Activity,
    /// The member to which it connects.
    pub member: usize,
    /// Until this time, in µs, it tries no other member, even if its own accepts no clients.
    pub stays_until: u64,
    /// When it last had a working connection, in µs.
    connected_at: u64,
    /// See [`SimClient::given_up`].
    given_up: i64,
    /// The last session in which it has asked for an ephemeral znode.
    registered: i64,
    /// The requests that it sends as soon as it is connected.
    queued: Vec<Op>,
}

impl SimClient {
    /// A bystander that has not connected yet.
    pub fn for_bystander(index: usize, node: usize, plan: &Plan, it: BystanderPlan) -> Self {
        let mut client = SimClient::new(index, node, plan);
        (client.timeout_ms, client.granted_ms) = (it.timeout_ms, it.timeout_ms);
        let member = client.rng.below(plan.servers() as u64) as usize;
        client.bystander = Some(Bystander {
            activity: it.activity,
            member,
            stays_until: 0,
            connected_at: 0,
            given_up: 0,
            registered: 0,
            queued: Vec::new(),
        });
        client
    }

    /// Whether this is a bystander with that activity.
    pub fn does(&self, activity: Activity) -> bool {
        self.bystander.as_ref().is_some_and(|it| it.activity == activity)
    }

    /// The last session that this bystander has given up for lack of a connection, or 0.
    pub fn given_up(&self) -> i64 {
        self.bystander.as_ref().map_or(0, |it| it.given_up)
    }

    fn as_bystander(&mut self) -> &mut Bystander {
        self.bystander.as_mut().expect("the client is a bystander")
    }
}

fn set_data(path: &str, bytes: usize) -> Op {
    Op::SetData { path: path.to_owned(), data: vec![b'b'; bytes], version: -1 }
}

impl Cluster {
    /// Whether a server is open for clients that write.
    pub fn accepts_clients(&self, server: usize) -> bool {
        self.servers[server].process.as_ref().is_some_and(|process| {
            process.shared.service() == Service::Full
                && !process.shared.is_shutting_down()
                && (self.plan.shape.leader_serves || !process.seen.leads())
        })
    }

    /// The indexes of the bystanders with this activity.
    pub fn bystanders(&self, activity: Activity) -> Vec<usize> {
        self.clients.iter().filter(|it| it.does(activity)).map(|it| it.index).collect()
    }
}

impl World<'_> {
    /// Lets a bystander do what is due.
    pub(super) fn bystander_step(&mut self, client: usize) {
        let roams = self.cluster.clients[client].as_bystander().activity == Activity::Roaming;
        let is_searching = roams && self.cluster.clients[client].working().is_none();
        self.after(if is_searching { ROAMING_STEP } else { STEP }, Event::Client { client });
        let (now, me) = (self.cluster.now, &mut self.cluster.clients[client]);
        if !is_searching {
            me.as_bystander().connected_at = now;
        } else if me.session.id != 0 && me.as_bystander().connected_at + me.timeout_us() < now {
            me.as_bystander().given_up = me.session.id;
            self.summary.count_event("session given up after a timeout without a connection");
            self.note(|| format!("client {client} gives up its session"));
            self.forget_session(client);
        }
        let me = &self.cluster.clients[client];
        let Some(link) = me.link(Purpose::Work) else { return self.connect_bystander(client) };
        let patience = match (link.established, roams) {
            (true, _) => me.timeout_us() * 2 / 3,
            (false, true) => me.timeout_us() / self.cluster.servers.len() as u64,
            (false, false) => me.timeout_us(),
        };
        if link.heard + patience <= self.cluster.now {
            self.hang_up_all(client);
        } else if link.established {
            self.send_as_bystander(
                client,
                link.conn,
                self.cluster.now - link.sent_at,
                link.sent.is_empty(),
            );
        }
    }

    fn connect_bystander(&mut self, client: usize) {
        let Bystander { mut member, activity, stays_until, .. } =
            *self.cluster.clients[client].as_bystander();
        if activity == Activity::Roaming {
            member = (member + 1) % self.cluster.servers.len();
        } else if stays_until <= self.cluster.now && !self.cluster.accepts_clients(member) {
            member =
                self.cluster.clients[client].rng.below(self.cluster.servers.len() as u64) as usize;
        }
        self.cluster.clients[client].as_bystander().member = member;
        self.dial_to(client, member, Purpose::Work, Some(false));
    }

    fn send_as_bystander(&mut self, client: usize, conn: ConnId, silent: u64, is_idle: bool) {
        let me = &mut self.cluster.clients[client];
        let (session, timeout) = (me.session.id, me.timeout_us());
        let it = me.as_bystander();
        let mut ops = std::mem::take(&mut it.queued);
        if std::mem::replace(&mut it.registered, session) != session {
            // This also makes a local session global.
            let create = Create::plain("/seq/e-", "");
            ops.push(Op::Create(Create { mode: Mode::Ephemeral, sequential: true, ..create }));
        } else if it.activity == Activity::SmallWrites
            && is_idle
            && self.cluster.plan.tick_us() <= silent
        {
            ops.push(set_data("/m", 1));
        } else if timeout / 3 < silent + STEP {
            ops.push(Op::Ping);
        }
        self.request(client, conn, ops);
    }

    /// The index of a random bystander with this activity.
    pub fn pick_bystander(&mut self, activity: Activity) -> usize {
        let clients = self.cluster.bystanders(activity);
        self.rng.pick(&clients)
    }

    /// Makes a bystander resume its session on `member`, unless it is there already.
    pub fn move_bystander(&mut self, client: usize, member: usize) {
        if std::mem::replace(&mut self.cluster.clients[client].as_bystander().member, member)
            != member
        {
            self.hang_up_all(client);
        }
    }

    /// Makes a client of `member` send `count` writes of `bytes` each at once.
    pub fn write_in_bulk(&mut self, member: usize, count: u64, bytes: usize) {
        let client = self.pick_bystander(Activity::Bulk);
        self.move_bystander(client, member);
        let mut ops = vec![Op::Create(Create::plain(BULK_PATH, ""))];
        ops.extend((0..count).map(|_| set_data(BULK_PATH, bytes)));
        self.cluster.clients[client].as_bystander().queued = ops;
    }

    /// Makes a client send reads and writes, and take no reply for `us`. The client that sends
    /// small writes moves to the same member.
    pub fn stall_reader(&mut self, us: u64) {
        let client = self.pick_bystander(Activity::Bulk);
        let Some(conn) = self.cluster.clients[client].working() else { return };
        if self.cluster.now < self.cluster.faults.stalled_reader.1 {
            return;
        }
        self.cluster.faults.stalled_reader = (conn, self.cluster.now + us);
        self.after(us, Event::ClientTask { conn });
        let read = Op::GetData { path: BULK_PATH.to_owned(), watch: false };
        let round = [read.clone(), read.clone(), read, set_data("/m", 100)];
        self.request(client, conn, round.iter().cycle().take(60).cloned().collect());
        let member = self.cluster.clients[client].as_bystander().member;
        let writer = self.pick_bystander(Activity::SmallWrites);
        self.move_bystander(writer, member);
    }
}
