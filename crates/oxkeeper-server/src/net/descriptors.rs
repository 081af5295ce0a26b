//! Keeps a reserve of file descriptors, so that connections cannot starve the disk or the peers.
//!
//! The kernel gives every new file the lowest free number. An accepted socket whose number lies in
//! a reserved range is closed at once, so these numbers stay free whatever the accepted sockets do
//! later: TLS handshakes, four-letter commands or waiting to be closed. Nothing has to be counted.
//!
//! | numbers | may be held by |
//! |---|---|
//! | below the reserve | everything |
//! | the lower 5/8 of the reserve | everything but connections to the client ports |
//! | the upper 3/8 of the reserve | files and outgoing connections |
//!
//! The limit is read at each use, because `prlimit` can change it while the server runs.

use std::fmt;
use std::io;
use std::os::fd::{AsFd, AsRawFd};

use rustix::process::{Resource, getrlimit};

/// Descriptors that are reserved in addition to a sixteenth of the limit.
const BASE_RESERVE: u64 = 64;
/// The largest reserve.
const MAX_RESERVE: u64 = 2048;
/// Unidentified connections that a port may keep however low the limit is.
const MIN_UNIDENTIFIED: u64 = 2;

/// The kind of port that a connection was accepted on.
#[derive(Clone, Copy, Debug)]
pub enum PortKind {
    /// `clientPort` or `secureClientPort`.
    Client,
    /// The election, quorum, observer master and HTTP ports, which must work when clients have
    /// taken all that they may.
    Internal,
}

/// The process's limit of open files (`RLIMIT_NOFILE`). It displays as the reason for a refusal.
#[derive(Clone, Copy, Debug)]
pub struct FileLimit(u64);

impl FileLimit {
    /// The limit that is in force now.
    pub fn current() -> FileLimit {
        FileLimit(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    fn reserve(self) -> u64 {
        (BASE_RESERVE + self.0 / 16).min(MAX_RESERVE).min(self.0 / 2)
    }

    /// The lowest descriptor number that a connection to such a port may not hold.
    fn ceiling(self, port: PortKind) -> u64 {
        match port {
            PortKind::Client => self.0 - self.reserve(),
            PortKind::Internal => self.0 - self.reserve() * 3 / 8,
        }
    }

    /// Whether a socket that was just accepted on such a port may stay open.
    pub fn admits(self, port: PortKind, socket: &impl AsFd) -> bool {
        u64::from(socket.as_fd().as_raw_fd().unsigned_abs()) < self.ceiling(port)
    }

    /// How many connections that have not identified themselves one internal port may keep now.
    ///
    /// While clients hold all that they may, the ports share the reserve. Each then gets so little
    /// of it that silent connections to all of them leave descriptors for the real peers.
    pub fn max_unidentified(self) -> usize {
        let lowest_free = rustix::io::fcntl_dupfd_cloexec(io::stderr(), 0);
        let plenty = lowest_free.is_ok_and(|free| self.admits(PortKind::Client, &free));
        let share = if plenty { self.0 / 16 } else { self.reserve() / 12 };
        usize::try_from(share.max(MIN_UNIDENTIFIED)).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for FileLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "too many open files. The limit is {} (RLIMIT_NOFILE), and {} file descriptors are \
             reserved for the disk, other servers and monitoring. Raise the limit with `ulimit -n` \
             or LimitNOFILE=, or limit the clients with maxClientCnxns or maxCnxns",
            self.0,
            self.reserve()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_holds_silent_connections_on_five_ports_and_the_peers() {
        for limit in [128, 300, 1024, 65_536, 1 << 20, u64::MAX].map(FileLimit) {
            let [client, internal] =
                [PortKind::Client, PortKind::Internal].map(|port| limit.ceiling(port));
            assert!(client >= limit.0 / 2, "{limit:?}");
            assert!(limit.0 - internal >= 24, "{limit:?}");
            assert!(internal - client >= 5 * (limit.reserve() / 12) + 12, "{limit:?}");
        }
    }
}
