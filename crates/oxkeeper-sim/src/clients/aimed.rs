//! Client actions that are timed to meet a short window in a server, such as a leadership transfer.
//! Random traffic would hit these windows too rarely.

use crate::clients::ops::Op;
use crate::clients::session::Purpose;
use crate::net::ConnId;
use crate::recipes::plan::is_lock_znode;
use crate::world::{Event, World};

/// Minimum time between two visits to a server whose tree is not exact, in µs.
const VISIT_INTERVAL: u64 = 10_000;

/// An action outside a client's usual rhythm.
#[derive(Clone, Copy, Debug)]
pub enum Aimed {
    /// Sends a sync, a read and a write of one znode together.
    Pipeline,
    /// Sends a sync and a write. A read between them would hold the write back during a close.
    SyncAndWrite,
    /// Sends one write.
    Write,
    /// Changes ACLs and several znodes in a multi.
    Change,
    /// Changes a subtree that another client is listing.
    ChangeSubtree,
    /// Deletes an ephemeral of this session, which is ending, and sends a pipeline behind that.
    DeleteEphemeralOf(i64),
    /// Drops the connection with writes in flight, resumes the session on any server, and writes
    /// at once.
    Reconnect {
        /// Number of times that the client does this in a row.
        times: u8,
    },
}

impl World<'_> {
    /// Makes every client send pipelines at random times within the next `us` microseconds.
    pub fn aim_pipelines(&mut self, us: u64) {
        for client in 0..self.cluster.plan.clients {
            for nth in 0..6 {
                // Half of them come at the very beginning, where a transfer takes place.
                let delay = self.rng.below(if nth < 3 { 4_000 } else { us });
                self.after(delay, Event::Aimed { client, action: Aimed::Pipeline });
            }
        }
    }

    /// Makes clients change ACLs and send multis within the next `us` microseconds, while a backup
    /// is being written.
    pub fn aim_changes(&mut self, us: u64) {
        for client in 0..self.cluster.plan.clients {
            for _ in 0..2 {
                let delay = self.rng.below(us);
                self.after(delay, Event::Aimed { client, action: Aimed::Change });
            }
        }
    }

    /// Makes `client` send several lists, and another client change the listed subtrees meanwhile.
    pub fn aim_at_lists(&mut self, client: usize, conn: ConnId) {
        let count = self.cluster.plan.clients;
        let me = &mut self.cluster.clients[client];
        let other = (client + 1 + me.rng.below(count as u64 - 1) as usize) % count;
        let delay = me.rng.below(500);
        let lists = (0..12).map(|_| me.list()).collect();
        self.request(client, conn, lists);
        self.after(delay, Event::Aimed { client: other, action: Aimed::ChangeSubtree });
    }

    /// Makes the client of a session write while the expiry of that session is being committed.
    pub fn aim_at_expiry(&mut self, session: i64) {
        if let Some(client) =
            self.cluster.clients.iter().position(|client| client.session.id == session)
        {
            let delay = self.rng.below(1_500);
            self.after(delay, Event::Aimed { client, action: Aimed::Write });
        }
    }

    /// Makes one client wait for a session that begins to end in steps, and all clients send
    /// requests that may or may not overtake it.
    pub fn aim_at_ending(&mut self, session: i64) {
        let client = self.rng.below(self.cluster.plan.clients as u64) as usize;
        let delay = self.rng.below(6_000);
        self.after(delay, Event::Aimed { client, action: Aimed::DeleteEphemeralOf(session) });
        if self.rng.one_in(3) {
            let action = Aimed::Reconnect { times: 1 };
            self.after(delay + 2_000, Event::Aimed { client, action });
        }
        for client in 0..self.cluster.plan.clients {
            let delay = delay + self.rng.below(8_000);
            let action = self.rng.pick(&[Aimed::Pipeline, Aimed::SyncAndWrite]);
            self.after(delay, Event::Aimed { client, action });
        }
    }

    /// Makes a client give up its session and read from `server` with a new one.
    pub fn visit(&mut self, server: usize) {
        if self.cluster.now < self.cluster.faults.visited + VISIT_INTERVAL
            || self.cluster.now > self.cluster.plan.work_end
        {
            return;
        }
        self.cluster.faults.visited = self.cluster.now;
        let client = 1;
        self.forget_session(client);
        if let Some(conn) = self.dial_to(client, server, Purpose::Work, Some(true)) {
            self.request(client, conn, vec![Op::Exists { path: "/r0".to_owned(), watch: false }]);
        }
    }

    /// Performs an aimed action, if the client has a connection for it.
    pub fn act_aimed(&mut self, client: usize, action: Aimed) {
        let me = &mut self.cluster.clients[client];
        let Some(conn) = me.link(Purpose::Work).map(|link| link.conn) else { return };
        if me.operates
            || me.application.is_some()
            || me.session.id == 0
            || self.cluster.now > self.cluster.plan.work_end
        {
            return;
        }
        match action {
            Aimed::Pipeline if me.working().is_some() => {
                let ops = me.pipeline();
                self.summary.count_event("sync, read and write pipelined");
                self.request(client, conn, ops);
            }
            Aimed::SyncAndWrite if me.working().is_some() => {
                let ops = vec![Op::Sync, me.write()];
                self.request(client, conn, ops);
            }
            Aimed::Write if me.working().is_some() => {
                let ops = vec![me.write()];
                self.summary.count_event("write during an expiry");
                self.request(client, conn, ops);
            }
            Aimed::Change if me.working().is_some() => {
                let ops = me.changes();
                self.request(client, conn, ops);
            }
            Aimed::ChangeSubtree if me.working().is_some() => {
                let ops = (0..3).map(|_| me.change_subtree()).collect();
                self.request(client, conn, ops);
            }
            Aimed::DeleteEphemeralOf(session) if me.working().is_some() => {
                let last = self.ledger.clients.model.ephemerals(session, i64::MAX).pop();
                // The session may survive this leader, and an application relies on its znodes.
                let last = last.filter(|path| !is_lock_znode(path));
                let delete = last.map(|path| Op::Delete { path: path.to_owned(), version: -1 });
                let ops = delete.into_iter().chain(me.pipeline()).collect();
                self.request(client, conn, ops);
            }
            Aimed::Reconnect { times } => self.reconnect(client, times),
            _ => {}
        }
    }

    fn reconnect(&mut self, client: usize, times: u8) {
        let links = &self.cluster.clients[client].links;
        if links.iter().flat_map(|link| &link.sent).any(|sent| sent.write.is_some()) {
            self.summary.count_event("reconnect with a write in flight");
        }
        self.hang_up_all(client);
        if self.cluster.clients[client].session.foreign {
            return;
        }
        let Some(conn) = self.dial_server(client, Purpose::Work) else { return };
        self.begin(client, conn);
        let me = &mut self.cluster.clients[client];
        let ops = (0..me.rng.between(1, 2)).map(|_| me.write()).collect();
        let delay = me.rng.between(1_000, 8_000);
        self.request(client, conn, ops);
        if times > 1 {
            let action = Aimed::Reconnect { times: times - 1 };
            self.after(delay, Event::Aimed { client, action });
        }
    }
}
