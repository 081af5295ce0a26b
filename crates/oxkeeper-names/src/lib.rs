//! Host names: resolved anew at every use, never cached, in bounded time.
//!
//! Members of an ensemble move (containers get new addresses under the same name), so nothing here
//! remembers an address. `/etc/hosts` comes first, then the DNS servers of `/etc/resolv.conf`, in the
//! order in which glibc asks them. Both files are read at each use. The C library is not asked: a
//! static binary has no NSS.
//!
//! Source: `docs/spec/quorum-protocol.md` 5.2, 9.2, `docs/spec/kubernetes.md` 7.3.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use oxkeeper_common::bounded;
use oxkeeper_proto::ensemble::HostPort;
use tokio::time::timeout;

use self::resolv_conf::ResolvConf;

mod dial;
mod dns;
mod exchange;
mod literal;
mod resolv_conf;

/// Returns the loopback address of `own`, if it has no other and one of `peers` is on another host.
/// A member that listens there cannot be reached. Debian's `/etc/hosts` causes this.
#[doc(hidden)]
pub async fn hidden_on_loopback(own: &HostPort, peers: &[HostPort]) -> Option<IpAddr> {
    let is_loopback = |address: &SocketAddr| address.ip().to_canonical().is_loopback();
    let own = resolve(own).await.ok().filter(|all| all.iter().all(is_loopback))?;
    for peer in peers.iter().filter(|peer| !is_wildcard(&peer.host)) {
        if resolve(peer).await.is_ok_and(|all| !all.iter().any(is_loopback)) {
            return Some(own.first()?.ip());
        }
    }
    None
}

#[cfg(test)]
mod tests;

pub use dial::{connect_any, connect_known, connect_socket};

/// Limit of resolving one name.
const LIMIT: Duration = Duration::from_secs(5);

/// Where names are looked up.
#[derive(Clone, Copy)]
struct Files<'a> {
    hosts: &'a Path,
    resolv_conf: &'a Path,
    /// The port of every DNS server. Only tests use another than 53.
    port: u16,
}

fn system() -> Files<'static> {
    Files { hosts: Path::new("/etc/hosts"), resolv_conf: Path::new("/etc/resolv.conf"), port: 53 }
}

/// The socket addresses of `address` right now, without repetitions, IPv4 first unless `/etc/hosts`
/// has another order. Takes 5 s at most.
pub async fn resolve(address: &HostPort) -> io::Result<Vec<SocketAddr>> {
    resolve_with(address, system(), LIMIT).await
}

/// As [`resolve`], on the caller's thread, which may belong to a runtime or not.
pub fn resolve_blocking(address: &HostPort) -> io::Result<Vec<SocketAddr>> {
    if let Some(found) = without_dns(address, system().hosts) {
        return found;
    }
    block_on(resolve(address))
}

/// Returns the hosts and ports in the SRV records of `name`. The list is sorted, and is not empty.
/// Blocks for 5 s at most, on a thread that may belong to a runtime or not.
///
/// # Errors
///
/// Fails if the name has no such record, or if no DNS server answers.
pub fn services_blocking(name: &str) -> io::Result<Vec<HostPort>> {
    block_on(services_with(name, system()))
}

async fn services_with(name: &str, files: Files<'_>) -> io::Result<Vec<HostPort>> {
    let conf = ResolvConf::read(files.resolv_conf, files.port);
    look_up(name, &conf, LIMIT, dns::services(name, &conf)).await
}

/// Limits the time of a lookup, and adds `name` to its error.
async fn look_up<T>(
    name: &str,
    conf: &ResolvConf,
    limit: Duration,
    lookup: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let found = timeout(limit, lookup).await.unwrap_or_else(|_| {
        let text = format!("no answer from {} in {limit:?}", conf.describe_servers());
        Err(io::Error::new(io::ErrorKind::TimedOut, text))
    });
    found.map_err(|error| because(&error, format!("the name {name} does not resolve")))
}

fn block_on<T: Send>(lookup: impl Future<Output = io::Result<T>> + Send) -> io::Result<T> {
    // A thread of a runtime must not run another one.
    let resolve = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(lookup);
        runtime.shutdown_background();
        result
    };
    std::thread::scope(|scope| match scope.spawn(resolve).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

async fn resolve_with(
    address: &HostPort,
    files: Files<'_>,
    limit: Duration,
) -> io::Result<Vec<SocketAddr>> {
    if let Some(found) = without_dns(address, files.hosts) {
        return found;
    }
    let conf = ResolvConf::read(files.resolv_conf, files.port);
    let found = look_up(&address.host, &conf, limit, dns::addresses(&address.host, &conf)).await?;
    Ok(unique(found.into_iter().map(|ip| SocketAddr::new(ip, address.port))))
}

/// Returns the host names of `ip`, without a trailing dot: its first name in `/etc/hosts`, or else
/// its PTR records. The list is empty after any failure. Takes 5 s at most.
///
/// The owner of an address chooses its PTR records, so confirm a name with [`resolve`] before
/// trusting it.
pub async fn names_of(ip: IpAddr) -> Vec<String> {
    names_with(ip, system()).await
}

async fn names_with(ip: IpAddr, files: Files<'_>) -> Vec<String> {
    let ip = ip.to_canonical();
    let hosts = bounded::read_up_to(files.hosts, bounded::TABLE).unwrap_or_default();
    let listed = String::from_utf8_lossy(&hosts).lines().find_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = literal::parse(words.next()?, 0)?.ok()?;
        words
            .next()
            .filter(|_| address.ip() == ip)
            .map(|name| name.trim_end_matches('.').to_owned())
    });
    let is_localhost = ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST;
    if let Some(name) = listed.or_else(|| is_localhost.then(|| "localhost".to_owned())) {
        return vec![name];
    }
    let conf = ResolvConf::read(files.resolv_conf, files.port);
    timeout(LIMIT, dns::names(ip, &conf)).await.unwrap_or_default()
}

fn because(error: &io::Error, what: String) -> io::Error {
    io::Error::new(error.kind(), format!("{what}: {error}"))
}

fn unique(all: impl IntoIterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut unique = Vec::new();
    for socket in all {
        if !unique.contains(&socket) {
            unique.push(socket);
        }
    }
    unique
}

/// Addresses that need no question: an address itself, a name in the hosts file, `localhost`.
fn without_dns(address: &HostPort, hosts: &Path) -> Option<io::Result<Vec<SocketAddr>>> {
    let HostPort { host, port } = address;
    if let Some(found) = literal::parse(host, *port) {
        let unusable = |error| because(&error, format!("the address {host} cannot be used"));
        return Some(found.map(|socket| vec![socket]).map_err(unusable));
    }
    let name = host.strip_suffix('.').unwrap_or(host);
    // Without the file there are no names in it.
    let listed =
        in_hosts(name, *port, &bounded::read_up_to(hosts, bounded::TABLE).unwrap_or_default());
    if !listed.is_empty() {
        return Some(Ok(unique(listed)));
    }
    let name = name.to_ascii_lowercase();
    (name == "localhost" || name.ends_with(".localhost")).then(|| {
        let both = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        Ok(both.map(|ip| SocketAddr::new(ip, *port)).to_vec())
    })
}

/// The addresses in front of `name` in the text of a hosts file.
fn in_hosts(name: &str, port: u16, text: &[u8]) -> Vec<SocketAddr> {
    let text = String::from_utf8_lossy(text);
    let mut found = Vec::new();
    for line in text.lines() {
        let line = line.split('#').next().unwrap_or_default();
        let mut words = line.split_whitespace();
        let Some(ip) = words.next() else { continue };
        if words.any(|word| word.eq_ignore_ascii_case(name))
            && let Some(Ok(socket)) = literal::parse(ip, port)
        {
            found.push(socket);
        }
    }
    found
}

/// Reads `host:port`; an IPv6 host, perhaps with a zone, stands in brackets.
pub fn parse_host_port(text: &str) -> Option<HostPort> {
    let (host, port) = text.trim().rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok()?;
    (!host.is_empty()).then(|| HostPort { host: host.to_owned(), port })
}

/// Is this host a wildcard, which nobody can connect to?
pub fn is_wildcard(host: &str) -> bool {
    literal::is_unspecified(host)
}
