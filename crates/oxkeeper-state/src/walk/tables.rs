//! The session table and the ACL table of a snapshot, which precede its nodes.

use std::sync::Arc;

use oxkeeper_proto::Acl;
use oxkeeper_proto::jute::{put_int, put_long, put_vec};
use oxkeeper_proto::snapshot::put_tables;

use crate::cow_map::CowMap;
use crate::state::State;

/// Copy-on-write copies of both tables at one moment.
#[derive(Debug)]
pub(super) struct Tables {
    sessions: Table<i32>,
    acls: Table<Arc<[Acl]>>,
}

#[derive(Debug)]
struct Table<V> {
    entries: CowMap<V>,
    /// The id of the next entry to write; `None` before the first step.
    next: Option<i64>,
    done: bool,
}

impl Tables {
    pub(super) fn of(state: &State) -> Tables {
        Tables {
            sessions: Table::new(state.sessions.clone()),
            acls: Table::new(state.acls.freeze()),
        }
    }

    /// Appends both tables at once.
    pub(super) fn put_all(&self, out: &mut Vec<u8>) {
        assert!(!self.sessions.done && self.sessions.next.is_none(), "the tables are unwritten");
        let sessions = self.sessions.entries.iter().map(|(id, timeout_ms)| (*id, *timeout_ms));
        put_tables(out, sessions, self.acls.entries.iter().map(|(id, list)| (*id, &**list)));
    }

    /// Appends the next part of the same bytes. Returns true when both tables are complete.
    pub(super) fn put_some(
        &mut self,
        max_entries: u32,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let full = out.len().saturating_add(max_bytes);
        let mut left = max_entries;
        let mut goes_on = |out: &[u8]| {
            left = left.saturating_sub(1);
            left > 0 && out.len() < full
        };
        self.sessions.put_some(out, |out, timeout_ms| {
            put_int(out, *timeout_ms);
            goes_on(out)
        }) && self.acls.put_some(out, |out, list| {
            put_vec(out, list);
            goes_on(out)
        })
    }
}

impl<V: Clone> Table<V> {
    fn new(entries: CowMap<V>) -> Self {
        Table { entries, next: None, done: false }
    }

    /// Appends entries until `put_value` returns false. Returns true if the table is complete and
    /// the step may go on.
    fn put_some(
        &mut self,
        out: &mut Vec<u8>,
        mut put_value: impl FnMut(&mut Vec<u8>, &V) -> bool,
    ) -> bool {
        if self.done {
            return true;
        }
        if self.next.is_none() {
            put_int(out, self.entries.len() as i32);
        }
        let mut goes_on = true;
        for (id, value) in self.entries.range(self.next.unwrap_or(i64::MIN)..) {
            if !goes_on {
                self.next = Some(*id);
                return false;
            }
            put_long(out, *id);
            goes_on = put_value(out, value);
        }
        // From now on, the writer need not copy a chunk before it changes it.
        self.entries = CowMap::default();
        self.done = true;
        goes_on
    }
}
