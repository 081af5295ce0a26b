//! The timers of a member whose files are damaged.
//!
//! Such a member has lost its whole history, and behaves like one with a lost tail. Unlike that
//! one, it writes nothing until it has received a leader's snapshot.
//! Source: `docs/spec/quorum-protocol.md` 4.1.

use crate::{Config, Damage};

/// The pause after the first snapshot that did not fit on the disk. It doubles with each further
/// one, because every attempt makes the leader send its whole tree.
const FIRST_PAUSE_MS: u64 = 1_000;
/// The longest pause after a snapshot that did not fit on the disk.
const MAX_PAUSE_MS: u64 = 30_000;

/// The state of a member whose files have not been replaced yet.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Damaged {
    /// Until this time, a prospective leader may still count a promise that this member has lost.
    /// That leader waits at most `initLimit` for the rest of its quorum. 0 if no promise is lost.
    pub promise_ends_ms: u64,
    /// The last pause for lack of room, or 0.
    pause_ms: u64,
    /// The next election must not begin before this time.
    pub retry_at_ms: u64,
}

impl Damaged {
    /// Returns the state at a start at `now_ms`.
    pub fn new(damage: Damage, config: &Config, now_ms: u64) -> Damaged {
        let promise_ends_ms = match damage {
            Damage::HistoryAndPromise if config.members.is_voter(config.me) => {
                now_ms + config.init_limit * config.tick_ms
            }
            Damage::HistoryAndPromise | Damage::History => 0,
        };
        Damaged { promise_ends_ms, pause_ms: 0, retry_at_ms: 0 }
    }

    /// Records that the disk cannot hold both the damaged files and the leader's snapshot.
    pub fn lack_room(&mut self, now_ms: u64) {
        self.pause_ms = (2 * self.pause_ms).clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
        self.retry_at_ms = now_ms + self.pause_ms;
    }
}
