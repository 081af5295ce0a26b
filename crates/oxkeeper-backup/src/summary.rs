//! Facts about logs that spare a restore the download of logs after its point.
//!
//! Manifests and indexes are not encrypted, so a summary holds no path and no data. Source:
//! `docs/spec/backup-format.md` 2.

use std::collections::{BTreeMap, VecDeque};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::Payload;
use oxkeeper_storage::log_file::HEADER;
use serde::{Deserialize, Serialize};

use crate::manifest::hex;
use crate::object::Object;
use crate::read::split_record;
use crate::sequences;

/// Maximum number of objects whose counters are remembered. Fewer than this wait for an index.
const MAX_OBJECTS: usize = 96;
/// Maximum memory for the counters of one object, in bytes.
const MAX_COUNTER_BYTES: usize = 64 << 10;
/// The approximate memory of a counter in addition to its path, in bytes.
const ENTRY_BYTES: usize = 64;

/// Describes the transactions of a log, or of all logs below an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Summary {
    /// The first transaction.
    #[serde(with = "hex")]
    pub first: Zxid,
    /// Its time, in ms since 1970.
    pub first_ms: i64,
    /// False if they issue no sequence numbers, or if later entries of the same index issue at
    /// least as high ones under each of their parents.
    pub sequences: bool,
}

/// The next unused sequence number under each parent.
#[derive(Debug, Default)]
struct Counters {
    next: BTreeMap<String, i32>,
    bytes: usize,
    /// Whether parents may be missing.
    is_partial: bool,
}

impl Counters {
    /// Returns false if the counter is known to have been that high already.
    fn raise(&mut self, parent: &str, next: i32) -> bool {
        match self.next.get_mut(parent) {
            Some(known) if next <= *known => return false,
            Some(known) => *known = next,
            None if self.bytes + parent.len() > MAX_COUNTER_BYTES => self.is_partial = true,
            None => {
                self.bytes += parent.len() + ENTRY_BYTES;
                self.next.insert(parent.to_owned(), next);
            }
        }
        true
    }
}

/// Summarizes the objects of one uploader, and remembers their counters until an index lists them.
#[derive(Debug, Default)]
pub(crate) struct Summarizer {
    recent: VecDeque<(String, Counters)>,
}

impl Summarizer {
    /// Summarizes the contents of the object `name`. Returns `None` unless they are a valid log.
    pub fn log(&mut self, name: &str, contents: &[u8]) -> Option<Summary> {
        let mut rest = contents.strip_prefix(&HEADER)?;
        let (mut first, mut counters) = (None, Counters::default());
        while !rest.is_empty() {
            let (record, later) = split_record(rest)?;
            let payload = Payload::decode(record).ok()?;
            first.get_or_insert(payload.header);
            for (parent, next) in sequences::issued_by(&payload.txn) {
                counters.raise(parent, next);
            }
            rest = later;
        }
        let (first, sequences) = (first?, self.remember(name, counters));
        Some(Summary { first: Zxid(first.zxid), first_ms: first.time_ms, sequences })
    }

    /// Summarizes the index `name`, and marks the `entries` that later ones supersede.
    pub fn index(&mut self, name: &str, entries: &mut [impl AsMut<Object>]) -> Option<Summary> {
        let first = entries.first_mut()?.as_mut().summary?;
        let mut later = Counters::default();
        for object in entries.iter_mut().rev().map(AsMut::as_mut) {
            let at = self.recent.iter().position(|(name, _)| *name == object.name);
            match (at.and_then(|at| self.recent.remove(at)), &mut object.summary) {
                (Some((_, own)), Some(summary)) => {
                    later.is_partial |= own.is_partial;
                    summary.sequences = own.is_partial;
                    for (parent, next) in &own.next {
                        summary.sequences |= later.raise(parent, *next);
                    }
                }
                // The object has no counters, or another process has uploaded it.
                (_, summary) => later.is_partial |= summary.is_none_or(|it| it.sequences),
            }
        }
        Some(Summary { sequences: self.remember(name, later), ..first })
    }

    /// Returns whether the object may issue sequence numbers.
    fn remember(&mut self, name: &str, counters: Counters) -> bool {
        if counters.next.is_empty() {
            return counters.is_partial;
        }
        if self.recent.len() == MAX_OBJECTS {
            self.recent.pop_front();
        }
        self.recent.push_back((name.to_owned(), counters));
        true
    }
}
