//! Reports the guard's levels and refusals in the log, as events and as metrics.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_state::memory::NEW_SUBTREES;
use oxkeeper_state::prepare::Growth;

use crate::client::Client;
use crate::events::{Event, Kind, Subject};
use crate::guard::writes::Cause;
use crate::guard::{Level, Mode, Status, User, UserGrowth};
use crate::replica::{Now, Replica};

/// Maximum number of users in a report.
const MAX_USERS: usize = 16;
const ADVICE: &str = "Run `oxkeeper status` for the cause and the next step";

impl Replica {
    /// The users that have grown most since the memory became low, largest first.
    pub fn largest_users(&self) -> Vec<UserGrowth> {
        let Some(hosts) = &self.guarding.hosts else { return Vec::new() };
        let (mut users, sessions) = (Vec::new(), self.session_count());
        let mut push = |user, bytes, is_refused| users.push(UserGrowth { user, bytes, is_refused });
        if let Some(ledger) = self.shared.state.read().ledger() {
            // A leak stops up to one request short of its share.
            let is_refused = |bytes| self.is_above_share(bytes + bytes / 4);
            let mut subtrees = ledger.largest_subtrees(MAX_USERS);
            // If the new top-level znodes are mostly a single one, only that one is named.
            let new = ledger.of_subtree(NEW_SUBTREES);
            if subtrees.iter().filter(|(_, bytes)| (new / 8 * 7..=new).contains(bytes)).count() > 1
            {
                subtrees.retain(|(name, _)| *name != NEW_SUBTREES);
            }
            for (name, bytes) in subtrees {
                push(User::Subtree(format!("/{name}")), bytes, is_refused(bytes));
            }
            for (session, bytes) in ledger.largest_writers(MAX_USERS) {
                let host = self.connections.current(session).map(|client| client.peer.ip());
                push(User::Writer(session, host), bytes, is_refused(bytes));
            }
        }
        let is_short = Level::Short <= self.guarding.status.memory.own_level;
        for (id, bytes, is_refused) in self.shared.watches.lock().largest_watchers(MAX_USERS) {
            if let Some(client) = self.connections.by_id(id) {
                push(
                    User::Watcher(client.session(), client.peer.ip()),
                    bytes,
                    is_short && is_refused,
                );
            }
        }
        for host in hosts.iter() {
            let bytes = hosts.growth(host, sessions);
            push(User::Host(host), bytes, self.is_host_refused(bytes));
        }
        users.retain(|user| user.bytes > 0);
        users.sort_by_key(|user| Reverse(user.bytes));
        users.truncate(MAX_USERS);
        users
    }

    /// Reports the levels that have changed.
    pub(super) fn report_levels(&mut self, now: Now) {
        let (Status { memory, disk, .. }, mode) = (self.guarding.status, self.shared.guard.mode());
        if mode == Mode::Off {
            return;
        }
        let logged = std::mem::replace(&mut self.guarding.logged, [memory.level, disk.level]);
        let resources = [
            (
                "memory",
                memory,
                "the growth of its largest users",
                "all growth except sessions and locks",
            ),
            (
                "disk space",
                disk,
                "all writes except deletes, sessions and locks",
                "all writes except deletes and sessions",
            ),
        ];
        for ((name, shortage, if_short, if_full), logged) in resources.into_iter().zip(logged) {
            if shortage.level == logged {
                continue;
            }
            let whose = shortage.member.map(|id| format!(" of member {id}")).unwrap_or_default();
            let refuses = if mode == Mode::Enforce { "refuses" } else { "would refuse" };
            let message = match shortage.level {
                Level::Normal => format!("There is enough {name} again."),
                Level::Low => format!("The {name}{whose} is low, but nothing is refused for it."),
                Level::Short => {
                    format!("The {name}{whose} is short, so the guard {refuses} {if_short}.")
                }
                Level::Full => {
                    format!("The {name}{whose} is used up, so the guard {refuses} {if_full}.")
                }
            };
            match self.events().record(now, Event::new(Kind::GuardLevel, &message)) {
                true if logged < shortage.level => tracing::warn!("{message} {ADVICE}"),
                true => tracing::info!("{message}"),
                false => {}
            }
        }
    }

    pub(super) fn report_refused_write(
        &self,
        now: Now,
        session: SessionId,
        client: Option<&Client>,
        op: i32,
        (growth, cause): (&Growth, Cause),
    ) {
        let largest = growth.subtrees.iter().max_by_key(|(_, bytes)| **bytes).map(|(name, _)| name);
        let (subtree, reason) = match &cause {
            Cause::Disk => (largest, "a disk is nearly full"),
            Cause::Subtree(name) => {
                (Some(name), "the memory is short and its subtree has had its share")
            }
            Cause::Writer => (largest, "the memory is short and its session has had its share"),
            Cause::Memory => (largest, "the memory is nearly used up"),
        };
        let subject = subtree.map(|name| Subject::znode(format!("/{name}").as_bytes()));
        let subject = Subject {
            operation: OpCode::from_code(op)
                .map(|op| if op == OpCode::KeeperMulti { OpCode::Multi } else { op }),
            client: client.map(|client| (client.peer, session)),
            ..subject.unwrap_or_default()
        };
        let counter = &self.shared.metrics.guard_refused_writes_total;
        self.report_refusal(now, (counter, 1), "a write", reason, subject);
    }

    pub(super) fn report_refused_session(&self, now: Now, client: &Client, reason: &str) {
        let subject = Subject::default().sent_by(client, Some(OpCode::CreateSession));
        let counter = &self.shared.metrics.guard_refused_sessions_total;
        self.report_refusal(now, (counter, 1), "a new session", reason, subject);
    }

    /// Reports what the watch table has refused since the last call.
    pub(super) fn report_refused_watches(&self, now: Now) {
        let refusals = self.shared.watches.lock().take_refusals();
        let Some((count, id)) = refusals.filter(|_| self.shared.guard.mode() != Mode::Off) else {
            return;
        };
        let client = self.connections.by_id(id).map(|client| (client.peer, client.session()));
        let subject = Subject { client, ..Subject::default() };
        let counter = &self.shared.metrics.guard_refused_watches_total;
        let reason = "the memory is short and its connection has had its share";
        self.report_refusal(now, (counter, count), "a watch or an identity", reason, subject);
    }

    fn report_refusal(
        &self,
        now: Now,
        (counter, count): (&AtomicU64, u64),
        what: &str,
        reason: &str,
        subject: Subject,
    ) {
        counter.fetch_add(count, Ordering::Relaxed);
        let is_enforced = self.shared.guard.mode() == Mode::Enforce;
        let refused = if is_enforced { "refused" } else { "would have refused" };
        let message = format!("The guard {refused} {what}, because {reason}.");
        let subtree = subject.path.as_ref().map(|path| format!(" The subtree is {path:?}."));
        let client =
            subject.client.map(|(at, id)| format!(" The client is {at} (session {id:#x})."));
        let details: String = subtree.into_iter().chain(client).collect();
        let subject = Subject { text: Some(details.trim_start().to_owned()), ..subject };
        let event = Event {
            count: Some(count),
            subject: (!details.is_empty()).then(|| Box::new(subject)),
            ..Event::new(Kind::GuardRefused, &message)
        };
        if self.events().record(now, event) {
            tracing::warn!("{message}{details} {ADVICE}");
        }
    }
}
