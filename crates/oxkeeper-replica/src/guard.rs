//! The guard, which refuses growth shortly before the memory or the disk ends.
//!
//! Memory and disk space differ between members, so they decide only whether a request is proposed.
//! They never affect a transaction. Source: `docs/spec/guard.md`.
//!
//! | module | job |
//! |---|---|
//! | `budget` | divides the memory into a budget and a reserve, and finds the level |
//! | `levels` | keeps the levels up to date |
//! | `decisions` | looks up the accounts of a write or a new session |
//! | `allowances` | limits what each session may log on a short disk |
//! | `hosts` | keeps an account of the new sessions of each host |
//! | `recovery` | times the disconnection of refused clients after a shortage |
//! | `members` | exchanges thresholds and levels with the other members |
//! | `reports` | describes levels and refusals, and lists the largest users |
//!
//! These modules take figures and return orders, and lock nothing. `replica/guarding.rs` reads the
//! figures and carries the orders out. The rules themselves are in
//! [`oxkeeper_state::memory::rules`], and the watch table applies those for watches and identities.

mod allowances;
mod budget;
pub(crate) mod decisions;
mod hosts;
pub(crate) mod levels;
pub(crate) mod members;
mod recovery;
pub(crate) mod reports;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use oxkeeper_api::settings::GuardMode;
use oxkeeper_proto::{ServerId, SessionId};
use parking_lot::Mutex;

pub use budget::{MemorySample, MemoryUse, Pressure};
pub use oxkeeper_state::memory::Level;

/// How short the memory or the disks are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    /// The level by which writes are treated, which depends on the voters.
    pub level: Level,
    /// The level of this server alone.
    pub own_level: Level,
    /// The member that causes `level`; `None` at the normal level and on a standalone server.
    pub member: Option<ServerId>,
}

/// The guard's view of the resources.
#[derive(Clone, Copy, Debug, Default)]
pub struct Status {
    /// How short the memory is.
    pub memory: Shortage,
    /// How short the disks are.
    pub disk: Shortage,
    /// Whether the allowances are used up, so that a write may close its connection.
    pub is_exhausted: bool,
    /// Whether the machines of a quorum leave less memory than the smallest own limit.
    pub machines_decide: bool,
    /// The last measurement with the lower of its limits; `None` if the memory is unknown.
    pub sample: Option<MemorySample>,
    /// The use of this server's budget.
    pub used: MemoryUse,
}

impl Status {
    /// Whether an enforced guard may refuse some requests.
    fn is_short(&self) -> bool {
        Level::Short <= self.memory.level.max(self.memory.own_level).max(self.disk.level)
    }
}

/// Something that the guard attributes growth to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum User {
    /// The deepest path that explains the growth of a top-level znode, or `/` for all new ones.
    Subtree(String),
    /// The znodes of a session, with its address if it is connected to this server.
    Writer(SessionId, Option<IpAddr>),
    /// The watches and identities of a session's connection.
    Watcher(SessionId, IpAddr),
    /// The new sessions of a host.
    Host(IpAddr),
}

/// The growth of one user since the memory became low.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserGrowth {
    /// The subtree, session or host.
    pub user: User,
    /// Its growth in bytes.
    pub bytes: i64,
    /// Whether its further growth is refused.
    pub is_refused: bool,
}

/// The part of the guard that all threads see.
#[derive(Debug, Default)]
pub struct Guard {
    mode: Mutex<GuardMode>,
    status: Mutex<Status>,
    is_refusing: AtomicBool,
    is_exhausted: AtomicBool,
    /// The sixteenths of the memory for buffers that the data has taken.
    taken: AtomicUsize,
    /// See [`Guard::memory_limit`]. It is 0 if the limit is unknown.
    limit: AtomicUsize,
}

impl Guard {
    /// The current mode.
    pub fn mode(&self) -> GuardMode {
        *self.mode.lock()
    }

    /// Changes the mode, and returns whether it was another one.
    pub fn set_mode(&self, mode: GuardMode) -> bool {
        std::mem::replace(&mut *self.mode.lock(), mode) != mode
    }

    /// The levels and the use of the memory.
    pub fn status(&self) -> Status {
        *self.status.lock()
    }

    /// Whether some requests may be refused now.
    pub fn is_refusing(&self) -> bool {
        self.is_refusing.load(Ordering::Relaxed)
    }

    /// See [`Status::is_exhausted`]. It is false unless the guard is enforced.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_exhausted.load(Ordering::Relaxed)
    }

    /// What its control groups leave of this server's own limit, in bytes, as last measured. It is
    /// `usize::MAX` if the limit is unknown.
    pub fn memory_limit(&self) -> usize {
        match self.limit.load(Ordering::Relaxed) {
            0 => usize::MAX,
            bytes => bytes,
        }
    }

    /// Sets the limit, which the next measurement replaces.
    pub fn set_memory_limit(&self, bytes: usize) {
        self.limit.store(bytes.max(1), Ordering::Relaxed);
    }

    /// Shrinks the `limit` of a buffer in proportion to the memory that the data has taken.
    pub fn fit(&self, limit: usize) -> usize {
        limit - limit / 16 * self.taken.load(Ordering::Relaxed)
    }

    /// The size of the largest reply that may be built as a whole. The program and its other buffers
    /// need the remaining two thirds of the memory beside the data.
    pub fn max_reply_bytes(&self) -> usize {
        let Status { sample, used, .. } = self.status();
        let sample = sample.filter(|_| self.mode() == GuardMode::Enforce);
        sample.map_or(usize::MAX, |it| ((it.limit - used.live()).max(it.limit / 16) / 3) as usize)
    }

    pub(crate) fn publish(&self, status: Status, taken: usize, is_enforced: bool) {
        *self.status.lock() = status;
        self.is_exhausted.store(is_enforced && status.is_exhausted, Ordering::Relaxed);
        self.is_refusing.store(is_enforced && status.is_short(), Ordering::Relaxed);
        self.taken.store(if is_enforced { taken } else { 0 }, Ordering::Relaxed);
    }
}
