//! Who listens on a TCP port of this machine, as far as /proc shows it to us.
//!
//! Its program is named, not its command line: passwords may stand there.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::{FDTarget, all_processes};

use crate::process;

/// A process that listens on a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortOwner {
    /// Its id.
    pub pid: u32,
    /// Its program, without the path.
    pub program: String,
}

impl fmt::Display for PortOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({})", self.pid, self.program)
    }
}

/// Finds the process that listens on `port`; `None` if /proc does not tell (another user's process,
/// another container, no Linux).
///
/// Several processes may listen on one port at different addresses. Use [`find_at`] if the address
/// is known.
pub fn find(port: u16) -> Option<PortOwner> {
    find_at((Ipv4Addr::UNSPECIFIED, port).into())
}

/// Finds the process that listens at `address`, or at a wildcard address with the same port. A
/// wildcard `address` matches every listener on its port. Returns `None` if /proc does not show it.
pub fn find_at(address: SocketAddr) -> Option<PortOwner> {
    // The second table is absent if IPv6 is disabled.
    let mut sockets = tcp().unwrap_or_default();
    sockets.extend(tcp6().unwrap_or_default());
    sockets.retain(|it| it.state == TcpState::Listen && overlap(it.local_address, address));
    if sockets.is_empty() {
        return None;
    }
    let is_wanted = |target| match target {
        FDTarget::Socket(inode) => sockets.iter().any(|socket| socket.inode == inode),
        _ => false,
    };
    for candidate in all_processes().ok()?.flatten() {
        let pid = candidate.pid.cast_unsigned();
        if process::descriptors(candidate).any(is_wanted) {
            let words = process::arguments(pid);
            let name = words.first().and_then(|path| path.rsplit('/').next());
            return Some(PortOwner {
                pid,
                program: name.unwrap_or("its name is not known").into(),
            });
        }
    }
    None
}

/// Whether the two have the same port, and the same IP address or a wildcard.
fn overlap(first: SocketAddr, second: SocketAddr) -> bool {
    let (one, other) = (first.ip().to_canonical(), second.ip().to_canonical());
    first.port() == second.port()
        && (one == other || one.is_unspecified() || other.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ipv4_socket_of_a_jvm_is_found_in_the_ipv6_table() {
        let jvm = "[::ffff:127.0.0.2]:2181".parse().unwrap();
        let found = |address: &str| overlap(jvm, address.parse().unwrap());
        assert!(found("127.0.0.2:2181") && found("0.0.0.0:2181"));
        assert!(!found("127.0.0.1:2181") && !found("127.0.0.2:2182"));
    }

    #[test]
    fn a_connection_is_not_taken_for_a_listener() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert_eq!(find_at(client.local_addr().unwrap()), None);
    }

    #[test]
    fn our_own_listener_is_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let owner = find(listener.local_addr().unwrap().port()).unwrap();
        assert_eq!(owner.pid, std::process::id());
        assert!(owner.program.starts_with("oxkeeper") && !owner.program.contains(' '), "{owner:?}");
    }
}
