//! Describes the guard's levels and refusals as events, and lists the users that have grown most.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};

use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_state::EXPECTED_WARNING;
use oxkeeper_state::memory::rules::{self, Resource, Verdict};
use oxkeeper_state::memory::{Ledger, NEW_SUBTREES};
use oxkeeper_state::prepare::Growth;

use super::levels::Guarding;
use super::{GuardMode, Level, Status, User, UserGrowth};
use crate::observe::events::{Event, Kind, Subject};

/// Maximum number of users in a report.
pub const MAX_USERS: usize = 16;
const ADVICE: &str = "Run `oxkeeper status` for the cause and the next step";

/// An event to record, and its line in the log.
#[derive(Debug)]
pub struct Report {
    pub event: Event,
    pub line: Line,
}

/// A line that is logged if its event is new.
#[derive(Debug)]
pub struct Line {
    text: String,
    is_warning: bool,
}

impl Line {
    pub fn log(&self) {
        match self.is_warning {
            true => tracing::warn!(name: EXPECTED_WARNING, "{} {ADVICE}", self.text),
            false => tracing::info!("{}", self.text),
        }
    }
}

/// The address and the session of a client.
type Sender = (SocketAddr, SessionId);

impl Guarding {
    /// The users that have grown most since the memory became low, largest first.
    ///
    /// `watchers` are those of the watch table, and the server has this many `sessions`. `host_of`
    /// returns `None` for a session that has ended, and `Some(None)` for one that is elsewhere.
    pub fn largest_users(
        &self,
        ledger: Option<&Ledger>,
        watchers: Vec<UserGrowth>,
        sessions: usize,
        host_of: impl Fn(SessionId) -> Option<Option<IpAddr>>,
    ) -> Vec<UserGrowth> {
        let Some(hosts) = &self.hosts else { return Vec::new() };
        let mut users = Vec::new();
        let mut push = |user, bytes, is_refused| users.push(UserGrowth { user, bytes, is_refused });
        let levels = &self.levels;
        let used = self.state_bytes;
        if let Some(ledger) = ledger {
            // A leak stops up to one request short of its share.
            let is_refused = |bytes: i64, is_late| {
                Level::Short <= levels.memory
                    && rules::max_growth(levels, used, is_late) <= bytes + bytes / 4
            };
            let mut subtrees = ledger.largest_subtrees(MAX_USERS);
            // If the new top-level znodes are mostly a single one, only that one is named.
            let new = ledger.of_subtree(NEW_SUBTREES);
            if subtrees.iter().filter(|(_, bytes)| (new / 8 * 7..=new).contains(bytes)).count() > 1
            {
                subtrees.retain(|(name, _)| *name != NEW_SUBTREES);
            }
            for (name, bytes) in subtrees {
                push(User::Subtree(ledger.deepest_path(name)), bytes, is_refused(bytes, false));
            }
            for (session, bytes) in ledger.largest_writers(MAX_USERS) {
                let is_late = hosts.of_late_session(session).is_some();
                if let Some(host) = host_of(session) {
                    push(User::Writer(session, host), bytes, is_refused(bytes, is_late));
                }
            }
        }
        let is_short = Level::Short <= self.status.memory.own_level;
        for UserGrowth { user, bytes, is_refused } in watchers {
            push(user, bytes, is_short && is_refused);
        }
        for host in hosts.iter() {
            let count = hosts.new_sessions(host, sessions);
            let charged = hosts.charged(host).min(ledger.map_or(0, Ledger::total));
            let is_refused = rules::has_too_many_sessions(levels, used, count)
                || rules::is_above_host_share(levels, used, charged);
            push(User::Host(host), rules::session_bytes(count) + charged, is_refused);
        }
        users.retain(|user| user.bytes > 0);
        users.sort_by_key(|user| Reverse(user.bytes));
        users.truncate(MAX_USERS);
        users
    }

    /// Describes the levels that have changed since the last call.
    pub fn changed_levels(&mut self, mode: GuardMode) -> Vec<Report> {
        let Status { memory, disk, .. } = self.status;
        let mut reports = Vec::new();
        if mode == GuardMode::Off {
            return reports;
        }
        let logged = std::mem::replace(&mut self.logged, [memory.level, disk.level]);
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
            let refuses = if mode == GuardMode::Enforce { "refuses" } else { "would refuse" };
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
            let event = Event::new(Kind::GuardLevel, &message);
            let line = Line { text: message, is_warning: logged < shortage.level };
            reports.push(Report { event, line });
        }
        reports
    }
}

/// Requests that the guard has refused, or would have.
#[derive(Debug)]
pub struct Refused {
    /// Their number.
    pub count: u64,
    what: &'static str,
    reason: &'static str,
    subject: Subject,
}

impl Refused {
    /// A write that does not pass. A forwarded write has no `client`.
    pub fn write(op: i32, client: Option<Sender>, verdict: Verdict, growth: &Growth) -> Refused {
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
            client,
            ..subject.unwrap_or_default()
        };
        Refused { count: 1, what: "a write", reason, subject }
    }

    /// A new session for which its host lacks `resource`.
    pub fn session(client: Sender, resource: Resource) -> Refused {
        let reason = match resource {
            Resource::Memory => "the memory is short and its host has had its share",
            Resource::Disk => "a disk is nearly full and its host opens many sessions",
        };
        let subject = Subject::default().sent_by(client, Some(OpCode::CreateSession));
        Refused { count: 1, what: "a new session", reason, subject }
    }

    /// `count` refusals of the watch table, the last of which has hit `client`.
    pub fn watches(count: u64, client: Option<Sender>) -> Refused {
        let subject = Subject { client, ..Subject::default() };
        let reason = "the memory is short and its connection has had its share";
        Refused { count, what: "a watch or an identity", reason, subject }
    }

    /// Describes the refusals, unless the guard is off.
    pub fn report(self, mode: GuardMode) -> Option<Report> {
        let Refused { count, what, reason, subject } = self;
        let refused = match mode {
            GuardMode::Enforce => "refused",
            GuardMode::Warn => "would have refused",
            GuardMode::Off => return None,
        };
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
        Some(Report { event, line: Line { text: message + &details, is_warning: true } })
    }
}
