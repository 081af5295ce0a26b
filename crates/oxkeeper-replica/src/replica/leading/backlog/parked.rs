//! Keeps the writes that wait for the end of a session, so that other sessions can overtake them.
//!
//! Later work of the same session or connection is parked too, to keep its order. Once a learner's
//! sync is parked, so are its later syncs, because the learner matches SYNC replies by their order.
//! Source: `docs/spec/large-sessions.md` 3.

use std::collections::VecDeque;

use oxkeeper_proto::SessionId;
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::LinkId;

use super::{Class, Entry, classify, count_down};
use crate::Map;
use crate::replica::work::Work;

/// Backlog entries that are set aside until a session has closed, oldest first.
#[derive(Debug, Default)]
pub struct Parked {
    entries: VecDeque<Entry>,
    /// The number of parked entries per sequence. Sequences without entries are removed.
    sequences: Map<Sequence, usize>,
}

/// Pieces of work that must run in the order of their arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sequence {
    Session(SessionId),
    Connection(WatcherId),
    SyncsOf(LinkId),
}

impl Parked {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether some parked work must run before `work`.
    pub fn precedes(&self, work: &Work) -> bool {
        !self.is_empty() && sequences_of(work).any(|it| self.sequences.contains_key(&it))
    }

    pub(super) fn push(&mut self, entry: Entry) {
        sequences_of(&entry.work).for_each(|it| *self.sequences.entry(it).or_default() += 1);
        self.entries.push_back(entry);
    }

    pub fn oldest(&self) -> Option<&Work> {
        self.entries.front().map(|entry| &entry.work)
    }

    pub(super) fn pop(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front()?;
        sequences_of(&entry.work).for_each(|it| count_down(&mut self.sequences, it));
        Some(entry)
    }

    /// Removes all entries, and returns them oldest first.
    pub(super) fn take(&mut self) -> VecDeque<Entry> {
        std::mem::take(self).entries
    }
}

fn sequences_of(work: &Work) -> impl Iterator<Item = Sequence> {
    let (class, session, _) = classify(work);
    let other = match work {
        Work::Client(work) => Some(Sequence::Connection(work.client.id)),
        Work::Forwarded(it) => (class == Class::Ordered).then_some(Sequence::SyncsOf(it.link)),
        Work::Expire(session) => Some(Sequence::Session(*session)),
        Work::Revalidate { .. } | Work::Throttled { .. } => None,
    };
    session.map(Sequence::Session).into_iter().chain(other)
}
