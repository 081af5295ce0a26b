//! Keeps the writes that wait for the end of a session, so that other sessions can overtake them.
//!
//! Work that must follow a parked write is parked too: that of the same session or connection, and
//! a learner's syncs after a parked one, because the learner matches SYNC replies by their order.
//! Source: `docs/spec/large-sessions.md` 3.

use std::collections::VecDeque;

use oxkeeper_proto::SessionId;
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::LinkId;

use super::{Class, Entry, classify};
use crate::Map;
use crate::replica::Input;
use crate::replica::work::Work;

/// Entries that were taken from the front of the backlog, oldest first.
#[derive(Debug, Default)]
pub(super) struct Parked {
    entries: VecDeque<Entry>,
    /// The number of entries in each sequence that has any.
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

    pub fn push(&mut self, entry: Entry) {
        sequences_of(&entry.work).for_each(|it| *self.sequences.entry(it).or_default() += 1);
        self.entries.push_back(entry);
    }

    pub fn oldest(&self) -> Option<&Work> {
        self.entries.front().map(|entry| &entry.work)
    }

    pub fn pop(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front()?;
        for sequence in sequences_of(&entry.work) {
            let count = self.sequences.get_mut(&sequence).expect("every entry is counted");
            *count -= 1;
            if *count == 0 {
                self.sequences.remove(&sequence);
            }
        }
        Some(entry)
    }

    /// Removes all entries, and returns them oldest first.
    pub fn take(&mut self) -> VecDeque<Entry> {
        std::mem::take(self).entries
    }
}

fn sequences_of(work: &Work) -> impl Iterator<Item = Sequence> {
    let (class, session) = classify(work).map(|(class, session, _)| (class, session)).unzip();
    let other = match work {
        Work::Expire(session) => Some(Sequence::Session(*session)),
        Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(link, _))) => {
            (class == Some(Class::Ordered)).then_some(Sequence::SyncsOf(*link))
        }
        _ => work.client().map(|client| Sequence::Connection(client.id)),
    };
    session.filter(|session| *session != 0).map(Sequence::Session).into_iter().chain(other)
}
