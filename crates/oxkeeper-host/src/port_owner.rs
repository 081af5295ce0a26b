//! Who listens on a TCP port of this machine, as far as /proc shows it to us.
//!
//! Its program is named, not its command line: passwords may stand there.

use std::collections::HashSet;
use std::fmt;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use oxkeeper_files::bounded;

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
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|table| bounded::read_up_to(table, bounded::TABLE).and_then(bounded::utf8));
    let rows = tables.iter().flatten().flat_map(|table| table.lines());
    let inodes: HashSet<_> = rows.filter_map(|row| listening_socket(row, address)).collect();
    if inodes.is_empty() {
        return None;
    }
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid = pids.find(|pid| holds_one_of(*pid, &inodes))?;
    Some(PortOwner { pid, program: program(pid) })
}

/// Reads a row of /proc/net/tcp. If its socket listens at `address`, returns its inode.
fn listening_socket(row: &str, address: SocketAddr) -> Option<String> {
    const LISTEN: &str = "0A";
    let fields: Vec<_> = row.split_whitespace().collect();
    let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let (ip, port) = local.split_once(':')?;
    let (ip, wanted) = (parse_ip(ip)?.to_canonical(), address.ip().to_canonical());
    let matches = ip == wanted || ip.is_unspecified() || wanted.is_unspecified();
    (matches && u16::from_str_radix(port, 16) == Ok(address.port())).then(|| inode.to_owned())
}

/// The kernel prints an address as 32-bit numbers in the byte order of the machine.
fn parse_ip(hex: &str) -> Option<IpAddr> {
    let mut bytes = Vec::new();
    for start in (0..hex.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(hex.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()
}

fn holds_one_of(pid: u32, inodes: &HashSet<String>) -> bool {
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    files.flatten().any(|file| {
        let target = fs::read_link(file.path()).unwrap_or_default();
        let target = target.to_string_lossy();
        let inode = target.strip_prefix("socket:[").and_then(|rest| rest.strip_suffix(']'));
        inode.is_some_and(|inode| inodes.contains(inode))
    })
}

fn program(pid: u32) -> String {
    let words = bounded::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let first = words.split(|byte| *byte == 0).next().unwrap_or_default();
    match String::from_utf8_lossy(first).rsplit('/').next() {
        Some(name) if !name.is_empty() => name.to_owned(),
        _ => "its name is not known".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listening_socket_is_found_by_its_port() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:0885 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0\n\
             1: 0100007F:0885 0100007F:9999 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0\n\
             2: 0100007F:1885 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4713 1 0\n";
        let any = "0.0.0.0:2181".parse().unwrap();
        let inodes: Vec<_> = table.lines().filter_map(|row| listening_socket(row, any)).collect();
        assert_eq!(inodes, ["4711"]);
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn the_ipv4_socket_of_a_jvm_is_found_in_the_ipv6_table() {
        let row = "0: 0000000000000000FFFF00000200007F:0885 0:0000 0A 0:0 00:0 0 0 0 4711 1";
        let found = |address: &str| listening_socket(row, address.parse().unwrap());
        assert_eq!(found("127.0.0.2:2181"), Some("4711".into()));
        assert_eq!(found("0.0.0.0:2181"), Some("4711".into()));
        assert_eq!((found("127.0.0.1:2181"), found("127.0.0.2:2182")), (None, None));
    }

    #[test]
    fn our_own_listener_is_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let owner = find(listener.local_addr().unwrap().port()).unwrap();
        assert_eq!(owner.pid, std::process::id());
        assert!(owner.program.starts_with("oxkeeper") && !owner.program.contains(' '), "{owner:?}");
    }
}
