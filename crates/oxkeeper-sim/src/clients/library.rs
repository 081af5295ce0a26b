//! The client library of an application: pings, timeouts, reconnects and retries.
//!
//! Curator and kazoo both ping after a third of the session timeout, and give up a connection that
//! was silent for two thirds. The application is SUSPENDED from then until it has its session back.

use oxkeeper_proto::ErrorCode;

use crate::check::recipes;
use crate::check::watches::Table;
use crate::clients::SimClient;
use crate::clients::ops::Op;
use crate::clients::replies::unreadable;
use crate::clients::session::{Link, Purpose, Xids};
use crate::cluster::Cluster;
use crate::faults::recipes::interrupt_write;
use crate::net::{ConnId, Kind};
use crate::plan::Plan;
use crate::recipes::plan::{ApplicationPlan, Library, Role};
use crate::recipes::{Recipe, Step};
use crate::violation::{Rule, Violation};
use crate::world::{Event, World};

/// The Java client pings at least this often, in µs.
const MAX_JAVA_PING_INTERVAL: u64 = 10_000_000;

/// A recipe and the state of its client library. Times are in µs.
#[derive(Debug)]
pub struct Application {
    /// The recipe.
    pub recipe: Recipe,
    /// Whether it has completed a round after the last fault, and exited.
    pub is_done: bool,
    library: Library,
    /// The number of restores and recoveries before the application last started.
    generation: u64,
    /// The session in which the recipe runs, or 0.
    session: i64,
    /// The established connection.
    conn: Option<ConnId>,
    /// The server that it has tried last.
    server: usize,
    awaits_reply: bool,
    sent_at: u64,
    suspended_at: u64,
    /// The time of the next attempt to connect, once that is decided.
    dial_at: Option<u64>,
    retry_at: u64,
    wake_at: u64,
}

impl SimClient {
    /// A client that runs an application instead of random requests.
    pub fn for_application(index: usize, node: usize, plan: &Plan, it: ApplicationPlan) -> Self {
        let mut client = SimClient::new(index, node, plan);
        (client.ben, client.uses_keeper, client.xid_base) = (false, false, None);
        (client.timeout_ms, client.granted_ms) = (it.timeout_ms, it.timeout_ms);
        client.xids = match it.library {
            Library::Curator => Xids::PerSession,
            Library::Kazoo => Xids::PerConnection { first: 1 },
        };
        client.application = Some(Application {
            recipe: Recipe::new(it.role, index, 0),
            is_done: false,
            library: it.library,
            generation: 0,
            session: 0,
            conn: None,
            server: client.rng.below(plan.servers() as u64) as usize,
            awaits_reply: false,
            sent_at: 0,
            suspended_at: 0,
            dial_at: None,
            retry_at: 0,
            wake_at: 0,
        });
        client
    }

    /// The client's recipe and connection, if it believes that it holds a lock or leads.
    pub fn holding(&self) -> Option<(&Recipe, &Link)> {
        let app = self.application.as_ref()?;
        let link = self.links.iter().find(|link| Some(link.conn) == app.conn)?;
        matches!(app.recipe.step, Step::Hold(_)).then_some((&app.recipe, link))
    }

    /// The session timeout that the client was last granted, in µs.
    pub fn timeout_us(&self) -> u64 {
        self.granted_ms as u64 * 1000
    }

    fn app(&mut self) -> &mut Application {
        self.application.as_mut().expect("the client runs an application")
    }

    /// Tells the recipe of a lost connection or a lost session.
    fn report_state(&mut self, now: u64) {
        let conn = self.working();
        let Some(app) = &mut self.application else { return };
        if app.conn.is_some() && app.conn != conn {
            app.suspended_at = now;
            if std::mem::take(&mut app.awaits_reply) {
                app.recipe.unanswered();
                app.retry_at = now + self.rng.pick(&[0, 100_000, 100_000, 1_000_000]);
            }
            app.recipe.suspended(app.library);
            if app.library == Library::Kazoo {
                self.session.held = Table::default();
            }
        }
        if app.session != self.session.id {
            app.recipe.end_round(now);
        }
        (app.conn, app.session) = (conn, self.session.id);
    }
}

impl Cluster {
    /// When the library gives up its connection unless something arrives.
    fn connection_deadline(&self, client: usize) -> Option<u64> {
        let me = &self.clients[client];
        let link = me.link(Purpose::Work)?;
        Some(match link.established {
            true => link.heard + me.timeout_us() * 2 / 3,
            false => link.heard + me.timeout_us() / self.servers.len() as u64,
        })
    }

    /// The applications with the indexes of their clients.
    pub fn applications(&self) -> impl Iterator<Item = (usize, &Application)> {
        self.clients.iter().filter_map(|client| Some((client.index, client.application.as_ref()?)))
    }
}

impl World<'_> {
    /// Runs an application whose timer has fired, unless an earlier timer has replaced that one.
    pub(super) fn application_timer(&mut self, client: usize) -> Result<(), Violation> {
        if self.cluster.now < self.cluster.clients[client].app().wake_at {
            return Ok(());
        }
        self.run_application(client)
    }

    /// Lets the client's application, if it has one, do everything that is due.
    pub(super) fn run_application(&mut self, client: usize) -> Result<(), Violation> {
        if self.cluster.clients[client].application.as_ref().is_none_or(|app| app.is_done) {
            return Ok(());
        }
        self.restart_if_history_changed(client);
        if self
            .cluster
            .connection_deadline(client)
            .is_some_and(|deadline| deadline <= self.cluster.now)
        {
            self.note(|| format!("client {client} gives up its silent connection"));
            self.summary.count_event("application times out");
            self.hang_up_all(client);
        }
        self.cluster.clients[client].report_state(self.cluster.now);
        let next = match self.cluster.clients[client].working() {
            Some(conn) => self.run_recipe(client, conn),
            None => self.reconnect_application(client),
        };
        let next = next.min(self.cluster.connection_deadline(client).unwrap_or(u64::MAX));
        let app = self.cluster.clients[client].app();
        if app.wake_at <= self.cluster.now || next < app.wake_at {
            app.wake_at = next;
            self.after(next - self.cluster.now, Event::Client { client });
        }
        recipes::check_exclusion(&self.cluster, &self.ledger, &self.checks.leases, client)
    }

    /// A restore or a recovery takes back committed writes, which no recipe survives. The operator
    /// then restarts the applications on new znodes. Returns whether this one was restarted.
    fn restart_if_history_changed(&mut self, client: usize) -> bool {
        let generation = self.ledger.clients.generation;
        let is_foreign = self.cluster.clients[client].session.foreign;
        let app = self.cluster.clients[client].app();
        let is_outdated = app.generation != generation;
        if is_outdated {
            app.generation = generation;
            app.recipe = Recipe::new(app.recipe.role, client, generation);
        }
        if is_outdated || is_foreign {
            self.forget_session(client);
        }
        is_outdated || is_foreign
    }

    /// Tries the servers in turn. Returns when to continue.
    fn reconnect_application(&mut self, client: usize) -> u64 {
        let (now, servers) = (self.cluster.now, self.cluster.servers.len());
        let me = &mut self.cluster.clients[client];
        if !me.links.is_empty() {
            return u64::MAX;
        }
        let (timeout, node, random) = (me.timeout_us(), me.node, me.rng.below(1_000_000));
        let app = me.app();
        let pause = match app.library {
            Library::Curator => random,
            // Kazoo pauses only after it has tried every server.
            Library::Kazoo if app.server == 0 => 100_000 + random / 2,
            Library::Kazoo => 0,
        };
        let dial_at = *app.dial_at.get_or_insert(now + pause);
        if now < dial_at {
            return dial_at;
        }
        let server = (app.server + 1) % servers;
        (app.server, app.dial_at, app.sent_at) = (server, None, now);
        if app.library == Library::Curator && app.session != 0 && app.suspended_at + timeout < now {
            // Curator reports LOST by itself and starts a new client.
            self.forget_session(client);
        }
        self.dial_to(client, server, Purpose::Work, Some(false));
        if self.cluster.is_blocked(node, server, Kind::Client) {
            self.cluster.clients[client].app().dial_at = Some(now + timeout / servers as u64);
        }
        now + 1_000
    }

    /// Sends the recipe's next request, or a ping. Returns when to continue.
    fn run_recipe(&mut self, client: usize, conn: ConnId) -> u64 {
        let (now, may_exit) = (self.cluster.now, self.may_exit(client));
        let mut interval = self.cluster.clients[client].timeout_us() / 3;
        let app = self.cluster.clients[client].app();
        if app.library == Library::Curator {
            interval = interval.min(MAX_JAVA_PING_INTERVAL);
        }
        if let Step::Hold(until) = &mut app.recipe.step {
            *until = (*until).min(self.cluster.plan.work_end.max(now + 100_000));
        }
        let timer = app.recipe.poll(now);
        let retry_at = (now < app.retry_at).then_some(app.retry_at);
        let may_send = !app.awaits_reply && retry_at.is_none();
        let mut op = may_send.then(|| app.recipe.request(app.library)).flatten();
        if may_exit {
            (op, app.is_done) = (Some(Op::Close), true);
        } else if op.is_some() {
            app.awaits_reply = true;
            if app.recipe.step == Step::Take {
                self.checks.recipes.queue.begin_take(app.session, &app.recipe.other);
            }
        } else if app.sent_at + interval <= now {
            op = Some(Op::Ping);
        }
        if op.is_some() {
            app.sent_at = now;
        }
        let next = timer.into_iter().chain(retry_at).fold(app.sent_at + interval, u64::min);
        if let Some(op) = op {
            self.note(|| format!("client {client} sends {op:?}"));
            if op.is_write() {
                interrupt_write(self, conn);
            }
            self.request(client, conn, vec![op]);
        }
        next
    }

    /// Whether an application has completed a round after the last fault. Consumers stay until the
    /// producer has exited and the queue is empty.
    fn may_exit(&self, client: usize) -> bool {
        let Some(Application { recipe, .. }) = &self.cluster.clients[client].application else {
            return false;
        };
        if recipe.role != Role::Consumer {
            return matches!(recipe.step, Step::Idle(_))
                && self.cluster.plan.faults_end < recipe.succeeded_at;
        }
        recipe.step == Step::Wait
            && self
                .cluster
                .applications()
                .all(|(_, app)| app.is_done || app.recipe.role != Role::Producer)
            && self.ledger.clients.model.get(&recipe.parent).is_some_and(|it| it.children == 0)
    }

    /// Gives a reply to the client's application, if it has one.
    pub(super) fn application_replied(
        &mut self,
        client: usize,
        op: &Op,
        err: i32,
        body: &[u8],
    ) -> Result<(), Violation> {
        if self.cluster.clients[client].application.is_none()
            || matches!(op, Op::Ping | Op::SetWatches { .. } | Op::Close)
            || self.restart_if_history_changed(client)
        {
            return Ok(());
        }
        match ErrorCode::from_code(err) {
            _ if err == 0 => {}
            Some(ErrorCode::NoNode | ErrorCode::NodeExists) => {}
            Some(ErrorCode::SessionExpired | ErrorCode::SessionMoved) => {
                self.hang_up_all(client);
                return Ok(());
            }
            Some(ErrorCode::BadArguments) if self.ledger.clients.shortages.may_refuse(op) => {}
            Some(ErrorCode::BadArguments) if self.ledger.clients.shortages.has_lacked_logs => {
                // Even a lock cannot be released then, so the application repeats its write.
                let app = self.cluster.clients[client].app();
                (app.awaits_reply, app.retry_at) = (false, self.cluster.now + 200_000);
                return Ok(());
            }
            _ => return Err(Rule::Progress.broken(format!("{op:?} fails with error {err}"))),
        }
        let me = &mut self.cluster.clients[client];
        let Some(app) = &mut me.application else { return Ok(()) };
        app.awaits_reply = false;
        match app.recipe.replied(self.cluster.now, &mut me.rng, err, body).map_err(unreadable)? {
            Some(outcome) => {
                self.note(|| format!("client {client}: {outcome:?}"));
                self.checks.recipes.check_outcome(&self.cluster, &mut self.summary, client, outcome)
            }
            None => Ok(()),
        }
    }
}
