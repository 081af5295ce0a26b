//! Opening listening ports, and saying in plain words why one cannot be opened.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use oxkeeper_proto::ensemble::HostPort;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use oxkeeper_host::port_owner::{self, PortOwner};
use oxkeeper_names as names;

mod ip_stack;
mod opening;

pub use ip_stack::IpStack;
pub use opening::{Opening, RetryPolicy};

/// The default accept backlog, which `net.core.somaxconn` caps. It is large because all clients of
/// a lost server connect at once, and a client that finds it full retries only after a second.
pub const DEFAULT_BACKLOG: i32 = 16_384;
/// `SO_RCVBUF` of a client's socket. Linux would grow it to 6 MiB, and some hundred clients that
/// are held back would then use up the kernel's TCP memory, which also stalls the links to the
/// peers.
const RECEIVE_BUFFER_BYTES: usize = 128 * 1024;
/// `SO_SNDBUF` of a client's socket, which Linux doubles. It would otherwise hold up to 4 MiB of
/// replies for a client that does not read, and cgroup v2 charges them to the server's limit.
const SEND_BUFFER_BYTES: usize = 128 * 1024;

/// A port that could not be opened.
#[derive(Debug, thiserror::Error)]
pub struct BindError {
    /// The port that was to be opened.
    pub purpose: Purpose,
    /// The address as configured.
    pub address: HostPort,
    /// The IP address that failed, if the host name has several.
    pub at: Option<IpAddr>,
    /// The system's reason.
    pub source: io::Error,
    /// The process that holds the port, if that could be found out.
    pub owner: Option<PortOwner>,
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BindError { purpose, address, at, source, owner } = self;
        write!(f, "cannot open the {purpose} port {address}")?;
        if let Some(at) = at {
            write!(f, " at {at}")?;
        }
        f.write_str(": ")?;
        match (source.kind(), owner) {
            (io::ErrorKind::AddrInUse, Some(owner)) => {
                write!(f, "it is in use by {owner}. Stop that process or choose another port")
            }
            (io::ErrorKind::AddrInUse, None) => write!(
                f,
                "another process uses it. Find it with `ss -ltnp 'sport = :{}'`, or choose another \
                 port",
                address.port
            ),
            (io::ErrorKind::AddrNotAvailable, _) => write!(
                f,
                "{} is not an address of this machine. Correct {}",
                address.host,
                purpose.host_setting()
            ),
            (io::ErrorKind::PermissionDenied, _) => write!(
                f,
                "permission denied. Ports below 1024 need root or CAP_NET_BIND_SERVICE; choose a \
                 higher port"
            ),
            _ => write!(f, "{source}"),
        }
    }
}

/// The ports of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// `clientPort`.
    Client,
    /// `secureClientPort`.
    SecureClient,
    /// The port for leader election.
    Election,
    /// The port on which a leader serves its learners.
    Quorum,
    /// The port on which a follower serves observers.
    ObserverMaster,
    /// The port of the AdminServer.
    Admin,
    /// A port for Prometheus metrics.
    Metrics,
}

impl Purpose {
    /// Names the setting to correct if the host of this port is wrong.
    fn host_setting(self) -> &'static str {
        match self {
            Purpose::Client => "clientPortAddress",
            Purpose::SecureClient => "secureClientPortAddress",
            Purpose::Admin => "admin.serverAddress",
            Purpose::Metrics => "metricsProvider.httpHost",
            Purpose::Election | Purpose::Quorum | Purpose::ObserverMaster => {
                "the host in this server's server.N line, or set quorumListenOnAllIPs=true"
            }
        }
    }
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Purpose::Client => "client",
            Purpose::SecureClient => "secure client",
            Purpose::Election => "election",
            Purpose::Quorum => "quorum",
            Purpose::ObserverMaster => "observer master",
            Purpose::Admin => "admin",
            Purpose::Metrics => "metrics",
        })
    }
}

/// Returns the addresses that `listeners` are bound to.
pub fn local_addresses(listeners: &[TcpListener]) -> Vec<SocketAddr> {
    listeners.iter().filter_map(|listener| listener.local_addr().ok()).collect()
}

/// Listens on all addresses of this machine, IPv6 and IPv4 in one socket if `stack` allows it.
pub fn bind_wildcard(
    port: u16,
    stack: IpStack,
    backlog: i32,
    purpose: Purpose,
) -> Result<TcpListener, BindError> {
    let wildcard = Some((Ipv4Addr::UNSPECIFIED, port).into());
    open_wildcard(port, stack, backlog, purpose).map_err(|source| {
        failed(purpose, HostPort { host: "0.0.0.0".to_owned(), port }, None, wildcard, source)
    })
}

fn open_wildcard(
    port: u16,
    stack: IpStack,
    backlog: i32,
    purpose: Purpose,
) -> io::Result<TcpListener> {
    let v6 = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port);
    let v4 = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port);
    if stack == IpStack::V4 {
        return open(v4, stack, backlog, purpose);
    }
    open(v6, stack, backlog, purpose).or_else(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Err(error),
        // No IPv6 here.
        _ => open(v4, stack, backlog, purpose),
    })
}

/// Listens on every IP address that `address` resolves to. Resolves names on the caller's thread.
///
/// Addresses of other machines are skipped, as long as one is local. A local address that is in use
/// is an error, because clients would reach the other process there.
pub fn bind(
    address: &HostPort,
    stack: IpStack,
    backlog: i32,
    purpose: Purpose,
) -> Result<Vec<TcpListener>, BindError> {
    if names::is_wildcard(&address.host) {
        return Ok(vec![bind_wildcard(address.port, stack, backlog, purpose)?]);
    }
    let fail = |at, socket, source| failed(purpose, address.clone(), at, socket, source);
    let sockets = names::resolve_blocking(address).map_err(|error| fail(None, None, error))?;
    let sockets = stack.select(sockets);
    let several = sockets.len() > 1;
    let (mut listeners, mut last) = (Vec::new(), None);
    for socket in sockets {
        let at = several.then_some(socket.ip());
        match open(socket, stack, backlog, purpose) {
            Ok(listener) => listeners.push(listener),
            Err(error) if is_not_ours(&error) => last = Some((at, error)),
            Err(error) => return Err(fail(at, Some(socket), error)),
        }
    }
    match last {
        Some((at, error)) if listeners.is_empty() => Err(fail(at, None, error)),
        _ => Ok(listeners),
    }
}

/// Whether a bind has failed because this machine lacks the address or its address family.
fn is_not_ours(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable
        || error.raw_os_error() == Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error())
}

/// Builds the error. If `socket` is in use, the error names the process that listens there.
fn failed(
    purpose: Purpose,
    address: HostPort,
    at: Option<IpAddr>,
    socket: Option<SocketAddr>,
    source: io::Error,
) -> BindError {
    let owner = match source.kind() {
        io::ErrorKind::AddrInUse => socket.and_then(port_owner::find_at),
        _ => None,
    };
    BindError { purpose, address, at, source, owner }
}

fn open(
    address: SocketAddr,
    stack: IpStack,
    backlog: i32,
    purpose: Purpose,
) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // A restart must not have to wait for the previous process's connections in `TIME_WAIT`.
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(!address.ip().is_unspecified())?;
    }
    // Accepted sockets inherit these options, which saves system calls for each connection.
    socket.set_tcp_nodelay(true)?;
    if matches!(purpose, Purpose::Client | Purpose::SecureClient) {
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(if backlog > 0 { backlog } else { DEFAULT_BACKLOG })?;
    if stack == IpStack::V4 && address.is_ipv6() {
        tracing::warn!(
            "Listening on {address} although java.net.preferIPv4Stack is true, because the \
             configured host has no IPv4 address. Configure an IPv4 address, or remove the flag"
        );
    }
    TcpListener::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_socket_inherits_its_options_from_the_listener() {
        let address = HostPort { host: "127.0.0.1".to_owned(), port: 0 };
        let listener = bind(&address, IpStack::Dual, 8, Purpose::Client).unwrap().remove(0);
        let _client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let socket = socket2::SockRef::from(&accepted);
        assert!(socket.tcp_nodelay().unwrap());
        assert_eq!(socket.recv_buffer_size().unwrap(), 2 * RECEIVE_BUFFER_BYTES);
        assert_eq!(socket.send_buffer_size().unwrap(), 2 * SEND_BUFFER_BYTES);
    }

    #[tokio::test]
    async fn a_busy_port_is_named_with_its_owner() {
        let address = HostPort { host: "127.0.0.1".to_owned(), port: 21001 };
        let _held = bind(&address, IpStack::Dual, 8, Purpose::Election).unwrap();
        let error = bind(&address, IpStack::Dual, 8, Purpose::Election).unwrap_err();
        assert_eq!(error.owner.as_ref().unwrap().pid, std::process::id());
        let text = error.to_string();
        assert!(text.contains("election port 127.0.0.1:21001"), "{text}");
        assert!(text.contains("in use by process"), "{text}");
    }

    #[tokio::test]
    async fn an_address_of_another_machine_is_named() {
        let address = HostPort { host: "192.0.2.1".to_owned(), port: 21002 };
        let text = bind(&address, IpStack::Dual, 8, Purpose::Quorum).unwrap_err().to_string();
        assert!(text.contains("not an address of this machine"), "{text}");
        let text = bind(&address, IpStack::Dual, 8, Purpose::SecureClient).unwrap_err().to_string();
        assert!(text.ends_with("Correct secureClientPortAddress"), "{text}");
        let text = bind(&address, IpStack::Dual, 8, Purpose::Client).unwrap_err().to_string();
        assert_eq!(
            text,
            "cannot open the client port 192.0.2.1:21002: 192.0.2.1 is not an address of this \
             machine. Correct clientPortAddress"
        );
    }

    #[tokio::test]
    async fn the_wildcard_takes_both_families() {
        let _listener = bind_wildcard(21003, IpStack::Dual, 8, Purpose::Client).unwrap();
        tokio::net::TcpStream::connect("127.0.0.1:21003").await.unwrap();
    }
}
