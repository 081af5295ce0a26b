//! A bounded history of the events that explain an incident, such as elections and slow fsyncs.
//!
//! The replica and the disk's threads record events, and monitoring reads them without asking the
//! replica task. Entries never change, so a reader can ask only for those after the last one that
//! it has seen. Two rules keep a flood from displacing graver events: repetitions are combined
//! into one entry, and a full history drops by [`keep_gravest`].
//! Source: `docs/spec/operations.md` 3.7.

mod subject;

use std::collections::BTreeMap;

use oxkeeper_api::retention::{gravity, keep_gravest};
use oxkeeper_proto::{Epoch, ServerId};
use parking_lot::Mutex;

use crate::time::Now;

pub use subject::{MAX_PATH_BYTES, Subject};

/// Maximum number of entries in the history.
pub const CAPACITY: usize = 1024;
/// The shortest time over which repetitions are combined, in ms. It doubles while they go on.
const FIRST_WINDOW_MS: u64 = 1_000;
/// The longest time over which repetitions are combined, in ms.
const MAX_WINDOW_MS: u64 = 32_000;
/// A burst is over, and is shown with its whole count, after a pause of this many ms.
const BURST_PAUSE_MS: u64 = 3_000;
/// Maximum number of paths whose events of one kind are combined separately at one time. Events
/// about further paths are combined with each other.
const MAX_PATHS: usize = 4;

/// The kind of an event. The specification describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Kind {
    Started,
    ElectionStarted,
    ElectionRetried,
    Leading,
    Following,
    Observing,
    ReadOnly,
    MemberJoined,
    MemberLost,
    MembershipChanged,
    LeadershipTransfer,
    Control,
    QuotaExceeded,
    NoAuth,
    Snapshot,
    SlowFsync,
    SessionsExpired,
    ClientsDisconnected,
    GuardLevel,
    GuardRefused,
    RequestTooLarge,
    LargeChildList,
    SequenceNearEnd,
}

/// How the repetitions of a frequent kind are combined.
#[derive(Clone, Copy)]
struct Limit {
    /// The length of the first window, in ms.
    window_ms: u64,
    /// The number of events in the first window that get an entry of their own at once.
    at_once: u32,
}

impl Kind {
    /// The name in the answer to `events`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Started => "started",
            Kind::ElectionStarted => "election_started",
            Kind::ElectionRetried => "election_retried",
            Kind::Leading => "leading",
            Kind::Following => "following",
            Kind::Observing => "observing",
            Kind::ReadOnly => "read_only",
            Kind::MemberJoined => "member_joined",
            Kind::MemberLost => "member_lost",
            Kind::MembershipChanged => "membership_changed",
            Kind::LeadershipTransfer => "leadership_transfer",
            Kind::Control => "control",
            Kind::QuotaExceeded => "quota_exceeded",
            Kind::NoAuth => "no_auth",
            Kind::Snapshot => "snapshot",
            Kind::SlowFsync => "slow_fsync",
            Kind::SessionsExpired => "sessions_expired",
            Kind::ClientsDisconnected => "clients_disconnected",
            Kind::GuardLevel => "guard_level",
            Kind::GuardRefused => "guard_refused",
            Kind::RequestTooLarge => "request_too_large",
            Kind::LargeChildList => "large_child_list",
            Kind::SequenceNearEnd => "sequence_near_end",
        }
    }

    /// Returns `None` for the kinds that always get an entry of their own.
    fn limit(self) -> Option<Limit> {
        let (window_ms, at_once) = match self {
            // Sessions end in many small steps, which belong into one entry.
            Kind::SessionsExpired | Kind::ClientsDisconnected => (FIRST_WINDOW_MS, 0),
            Kind::GuardLevel => (MAX_WINDOW_MS / 2, 8),
            Kind::GuardRefused => (4 * FIRST_WINDOW_MS, 1),
            Kind::SlowFsync => (2 * FIRST_WINDOW_MS, 1),
            Kind::RequestTooLarge | Kind::LargeChildList => (4 * FIRST_WINDOW_MS, 1),
            Kind::Snapshot | Kind::ElectionRetried => (MAX_WINDOW_MS / 2, 2),
            Kind::MemberJoined | Kind::MemberLost => (MAX_WINDOW_MS / 2, 3),
            Kind::ReadOnly => (MAX_WINDOW_MS / 2, 3),
            Kind::Started
            | Kind::ElectionStarted
            | Kind::Leading
            | Kind::Control
            | Kind::QuotaExceeded
            | Kind::NoAuth
            | Kind::Following
            | Kind::Observing
            | Kind::MembershipChanged
            | Kind::SequenceNearEnd
            | Kind::LeadershipTransfer => return None,
        };
        Some(Limit { window_ms, at_once })
    }
}

/// Something that has happened on this server. Only `subject` contains znode paths or client
/// addresses, because the rest is shown without authorization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// What has happened.
    pub kind: Kind,
    /// One sentence that does not name this server.
    pub message: String,
    /// One sentence that says why.
    pub cause: Option<String>,
    /// This server's epoch at the time.
    pub epoch: Option<Epoch>,
    /// The leader that the event is about.
    pub leader: Option<ServerId>,
    /// The other member that the event is about.
    pub peer: Option<ServerId>,
    /// How long it took. Combined events have the longest duration.
    pub duration_ms: Option<u64>,
    /// The number of sessions, clients or repetitions. Combined events have the sum.
    pub count: Option<u64>,
    /// The size in bytes, or the sequence number. Combined events have the largest.
    pub value: Option<u64>,
    /// The znode and the client that `value` belongs to.
    pub subject: Option<Box<Subject>>,
}

impl Event {
    /// Creates an event without any details.
    pub fn new(kind: Kind, message: impl Into<String>) -> Event {
        Event {
            kind,
            message: message.into(),
            cause: None,
            epoch: None,
            leader: None,
            peer: None,
            duration_ms: None,
            count: None,
            value: None,
            subject: None,
        }
    }

    /// Creates the event of an fsync of the transaction log that took too long.
    pub fn slow_fsync(duration_ms: u64) -> Event {
        let message = format!("An fsync of the transaction log took {duration_ms} ms.");
        Event { duration_ms: Some(duration_ms), ..Event::new(Kind::SlowFsync, message) }
    }

    /// Creates the event of a snapshot that was written.
    pub fn snapshot(duration_ms: u64) -> Event {
        Event { duration_ms: Some(duration_ms), ..Event::new(Kind::Snapshot, "Wrote a snapshot.") }
    }

    /// Creates an event about a znode or a client.
    pub fn about(kind: Kind, message: String, value: u64, subject: Subject) -> Event {
        Event { value: Some(value), subject: Some(Box::new(subject)), ..Event::new(kind, message) }
    }

    /// Returns `None` if this event always gets an entry of its own. That includes the reports about
    /// a znode without a client, whose source limits their rate.
    fn limit(&self) -> Option<Limit> {
        let is_report = self.subject.as_ref().is_some_and(|it| it.client.is_none());
        // A forwarded write has no client here either, but nothing limits the rate of its refusals.
        self.kind.limit().filter(|_| !is_report || self.kind == Kind::GuardRefused)
    }

    /// Adds an `earlier` event of the same kind. The details of the one with the larger value are
    /// kept, or else those of this one.
    fn absorb(&mut self, earlier: &Event) {
        let count = Some(self.count.unwrap_or(1) + earlier.count.unwrap_or(1));
        let duration_ms = self.duration_ms.max(earlier.duration_ms);
        if self.value < earlier.value {
            self.clone_from(earlier);
        }
        (self.count, self.duration_ms) = (count, duration_ms);
    }

    /// Returns the message for an event whose count is above 1.
    fn plural_message(&self) -> Option<String> {
        let count = self.count.filter(|count| *count > 1)?;
        Some(match self.kind {
            Kind::SessionsExpired => format!("{count} sessions expired."),
            Kind::ClientsDisconnected => format!("Disconnected {count} clients."),
            Kind::Snapshot => format!("Wrote {count} snapshots."),
            Kind::SlowFsync => format!(
                "{count} fsyncs of the transaction log were slow, and the longest took {} ms.",
                self.duration_ms?
            ),
            _ if self.value.is_some() => {
                format!("{} This was the largest of {count} such requests.", self.message)
            }
            _ => format!("{} ({count} times).", self.message.trim_end_matches('.')),
        })
    }
}

/// An event in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's number, from 1. Dropped entries leave gaps.
    pub seq: u64,
    /// The time of the event, or of the last of the combined events, in ms since 1970.
    pub time_ms: i64,
    /// The event.
    pub event: Event,
}

/// The result of [`EventLog::read`].
#[derive(Clone, Debug)]
pub struct Events {
    /// When the history began, in ms since 1970.
    pub started_ms: i64,
    /// The number of entries that were dropped to make room.
    pub dropped: u64,
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
}

/// The history of one server. Its lock is never held during other work.
#[derive(Debug)]
pub struct EventLog {
    started_ms: i64,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    entries: Vec<Entry>,
    last_seq: u64,
    /// The frequent kinds that have occurred lately.
    windows: BTreeMap<Key, Window>,
}

/// Events are combined only if they agree in all of this.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: Kind,
    peer: Option<ServerId>,
    path: Option<String>,
}

/// A period in which the repetitions of one kind are combined.
#[derive(Debug)]
struct Window {
    /// When the window ends, in monotonic ms.
    end_ms: u64,
    length_ms: u64,
    /// The number of further events that get an entry of their own.
    at_once: u32,
    /// Whether an event was held back in this window. A longer window then follows it.
    is_busy: bool,
    /// The combined events that have no entry yet, and the time of the last.
    held: Option<(Now, Event)>,
}

impl EventLog {
    /// Creates an empty history.
    pub fn new(now: Now) -> EventLog {
        EventLog { started_ms: now.wall_ms, inner: Mutex::default() }
    }

    /// Records an event. A repetition of a frequent kind may appear later, combined with others.
    ///
    /// Returns whether the event is worth a line in the log, which most repetitions are not.
    pub fn record(&self, now: Now, mut event: Event) -> bool {
        let mut inner = self.inner.lock();
        inner.end_windows(now.mono_ms);
        if let Some(Limit { window_ms, at_once }) = event.limit() {
            event.count.get_or_insert(1);
            let key = inner.key_of(&event);
            let window = inner.windows.entry(key).or_insert(Window {
                end_ms: now.mono_ms + window_ms,
                length_ms: window_ms,
                at_once,
                is_busy: false,
                held: None,
            });
            if window.at_once == 0 {
                if let Some((_, earlier)) = &window.held {
                    event.absorb(earlier);
                }
                window.held = Some((now, event));
                return !std::mem::replace(&mut window.is_busy, true);
            }
            window.at_once -= 1;
        }
        inner.release_held();
        inner.append(now, event);
        true
    }

    /// Returns the entries whose `seq` is above `after`.
    pub fn read(&self, now: Now, after: u64) -> Events {
        let mut inner = self.inner.lock();
        inner.end_windows(now.mono_ms);
        let is_over = |(at, event): &(Now, Event)| {
            Some(1) < event.count && at.mono_ms + BURST_PAUSE_MS <= now.mono_ms
        };
        if inner.windows.values().filter_map(|window| window.held.as_ref()).any(is_over) {
            inner.release_held();
        }
        Events {
            started_ms: self.started_ms,
            dropped: inner.last_seq - inner.entries.len() as u64,
            entries: inner.entries.iter().filter(|entry| after < entry.seq).cloned().collect(),
        }
    }
}

impl Inner {
    fn key_of(&self, event: &Event) -> Key {
        let path = event.subject.as_ref().and_then(|subject| subject.path.clone());
        let key = Key { kind: event.kind, peer: event.peer, path };
        let paths = self.windows.keys().filter(|it| it.kind == key.kind && it.path.is_some());
        let has_space = paths.count() < MAX_PATHS || self.windows.contains_key(&key);
        if has_space { key } else { Key { path: None, ..key } }
    }

    /// Releases the held events if a window has ended, and replaces busy windows by longer ones.
    fn end_windows(&mut self, now_ms: u64) {
        if self.windows.values().any(|window| window.end_ms <= now_ms && window.held.is_some()) {
            self.release_held();
        }
        self.windows.retain(|_, window| {
            if window.end_ms <= now_ms && std::mem::take(&mut window.is_busy) {
                window.length_ms = MAX_WINDOW_MS.min(2 * window.length_ms);
                window.end_ms += window.length_ms;
            }
            now_ms < window.end_ms
        });
    }

    /// Appends the held events of all kinds. Doing so before any other entry is appended keeps the
    /// history in the order of time, so that slow fsyncs precede the election that they caused.
    fn release_held(&mut self) {
        let mut held: Vec<_> = self.windows.values_mut().filter_map(|it| it.held.take()).collect();
        held.sort_by_key(|(at, _)| at.mono_us);
        for (at, event) in held {
            self.append(at, event);
        }
    }

    fn append(&mut self, at: Now, mut event: Event) {
        if let Some(message) = event.plural_message() {
            event.message = message;
        }
        self.last_seq += 1;
        self.entries.push(Entry { seq: self.last_seq, time_ms: at.wall_ms, event });
        keep_gravest(&mut self.entries, CAPACITY, |Entry { event, .. }| {
            (event.kind.name(), gravity(event.value, event.duration_ms, event.count))
        });
    }
}

#[cfg(test)]
mod tests;
