//! Finds the process behind a TCP address of this machine, through /proc.
//!
//! Servers that share a host may use the same port at different addresses, or compete for one
//! address, so neither a port nor the name of a program identifies a server.

use std::ffi::OsStr;
use std::fs;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use oxkeeper_config::ServerConfig;
use oxkeeper_host::port_owner::PortOwner;

/// Returns the process that listens at `address`, or at a wildcard address with the same port.
/// A wildcard `address` matches every listener on its port.
///
/// Returns `None` for an address of another machine, and if /proc does not show the process.
pub fn listener(address: SocketAddr) -> Option<PortOwner> {
    // Only an address of this machine can be bound.
    UdpSocket::bind((address.ip(), 0)).ok()?;
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let rows = tables.iter().flatten().flat_map(|table| table.lines());
    let sockets: Vec<_> = rows.filter_map(|row| listening_socket(row, address)).collect();
    if sockets.is_empty() {
        return None;
    }
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid = pids.find(|pid| open_files(*pid).any(|file| sockets.contains(&file)))?;
    let program = arguments(pid).first().and_then(|path| Some(path.file_name()?.to_owned()));
    let program = program.map_or("unknown program".into(), |name| name.to_string_lossy().into());
    Some(PortOwner { pid, program })
}

/// Whether the process is Oxkeeper or a JVM, and not a proxy that forwards the port to one.
pub fn may_be_server(pid: u32) -> bool {
    let program = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("oxkeeper") || name.starts_with("java")
}

/// Whether the process is the server of `config`: it has a file of its data directories open, or
/// it was started with its configuration file.
pub fn runs_config(pid: u32, config: &ServerConfig) -> bool {
    let directories = [config.data.snapshot_dir(), config.data.txn_log_dir()];
    let directories: Vec<_> = directories.iter().flat_map(fs::canonicalize).collect();
    if open_files(pid).any(|file| directories.iter().any(|dir| file.starts_with(dir))) {
        return true;
    }
    let Some(Ok(file)) = config.file.as_ref().map(fs::canonicalize) else { return false };
    let working_directory = PathBuf::from(format!("/proc/{pid}/cwd"));
    let paths = arguments(pid).into_iter().map(|argument| working_directory.join(argument));
    paths.flat_map(fs::canonicalize).any(|path| path == file)
}

/// Reads a row of /proc/net/tcp. If its socket listens at `address`, returns the name that the
/// socket has in /proc/PID/fd.
fn listening_socket(row: &str, address: SocketAddr) -> Option<PathBuf> {
    const LISTEN: &str = "0A";
    let fields: Vec<_> = row.split_whitespace().collect();
    let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let (ip, port) = local.split_once(':')?;
    let (ip, wanted) = (parse_ip(ip)?.to_canonical(), address.ip().to_canonical());
    let matches = ip == wanted || ip.is_unspecified() || wanted.is_unspecified();
    (matches && u16::from_str_radix(port, 16) == Ok(address.port()))
        .then(|| format!("socket:[{inode}]").into())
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

fn open_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    files.flat_map(|file| fs::read_link(file.path()))
}

fn arguments(pid: u32) -> Vec<PathBuf> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    line.split(|byte| *byte == 0).map(|word| Path::new(OsStr::from_bytes(word)).into()).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_listener_is_found_by_address_and_port() {
        let socket = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = socket.local_addr().unwrap().port();
        let is_ours = |ip: [u8; 4]| {
            listener((ip, port).into()).is_some_and(|owner| owner.pid == std::process::id())
        };
        assert!(is_ours([127, 0, 0, 2]));
        assert!(!is_ours([127, 0, 0, 3]));
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn the_ipv4_socket_of_a_jvm_is_found_in_the_ipv6_table() {
        let row = "0: 0000000000000000FFFF00000200007F:0885 0:0000 0A 0:0 00:0 0 0 0 4711 1";
        let found = |address: &str| listening_socket(row, address.parse().unwrap());
        assert_eq!(found("127.0.0.2:2181"), Some("socket:[4711]".into()));
        assert_eq!(found("0.0.0.0:2181"), Some("socket:[4711]".into()));
        assert_eq!((found("127.0.0.1:2181"), found("127.0.0.2:2182")), (None, None));
    }
}
