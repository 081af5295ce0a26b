//! Reports the guard's levels and refusals in the log, as events and as metrics.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_state::memory::NEW_SUBTREES;
use oxkeeper_state::prepare::Growth;

use crate::client::Client;
use crate::events::{Event, Kind, Subject};
use crate::guard::writes::{Resource, Verdict};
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
        let (rules, used, mut total) = (self.guarding.rules, self.guarding.state_bytes, 0);
        if let Some(ledger) = self.shared.state.read().ledger() {
            total = ledger.total();
            // A leak stops up to one request short of its share.
            let is_refused = |bytes: i64| {
                Level::Short <= rules.memory
                    && rules.thresholds.culprit_bytes(used) <= bytes + bytes / 4
            };
            let mut subtrees = ledger.largest_subtrees(MAX_USERS);
            // If the new top-level znodes are mostly a single one, only that one is named.
            let new = ledger.of_subtree(NEW_SUBTREES);
            if subtrees.iter().filter(|(_, bytes)| (new / 8 * 7..=new).contains(bytes)).count() > 1
            {
                subtrees.retain(|(name, _)| *name != NEW_SUBTREES);
            }
            for (name, bytes) in subtrees {
                push(User::Subtree(ledger.deepest_path(name)), bytes, is_refused(bytes));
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
            let charged = hosts.charged(host).min(total);
            let is_refused =
                self.has_too_many_sessions(host) || rules.is_above_host_share(charged, used);
            push(User::Host(host), hosts.session_bytes(host, sessions) + charged, is_refused);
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
                "the sessions that have grown much",
                "all growth beyond a small allowance",
            ),
            (
                "disk space",
                disk,
                "the sessions that write much",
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
        (growth, verdict): (&Growth, Verdict),
    ) {
        let reason = match verdict {
            Verdict::Refuse(Resource::Disk) => "a disk is nearly full",
            Verdict::Refuse(Resource::Memory) => {
                "the memory is short and its session has had its share"
            }
            Verdict::Close(Resource::Disk) => {
                "a disk is full. Its connection is closed instead of an error"
            }
            Verdict::Close(Resource::Memory) => {
                "the allowances of memory are used up. Its connection is closed instead of an error"
            }
        };
        let path = growth.subtree.as_ref().map(|name| format!("/{name}"));
        let subject = path.map(|path| Subject::znode(path.as_bytes()));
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
    pub(super) fn report_refused_watches(&mut self, now: Now) {
        let refusals = self.shared.watches.lock().take_refusals();
        let Some((count, id)) = refusals.filter(|_| self.shared.guard.mode() != Mode::Off) else {
            return;
        };
        let client = self.connections.by_id(id);
        // The table may refuse a watch before the level says so.
        if let Some(client) = client
            && self.shared.guard.mode() == Mode::Enforce
        {
            client.note_refusal();
            self.guarding.recovery.note_shortage(now.mono_ms);
        }
        let client = client.map(|client| (client.peer, client.session()));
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
