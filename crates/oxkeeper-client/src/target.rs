//! Resolves the host names of servers.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use oxkeeper_names as names;
use oxkeeper_proto::ensemble::HostPort;

/// One IP address of a server, with the host name that was resolved to it. It is displayed as
/// `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The host name or IP address, without a port or brackets. TLS checks the server's certificate
    /// against it, and Kerberos derives the server's principal from it.
    pub host: String,
    /// The address to connect to.
    pub address: SocketAddr,
}

impl Target {
    /// Resolves a server's host name. Returns at least one address, with IPv4 before IPv6.
    ///
    /// # Errors
    ///
    /// Fails if the name has no address, or if the lookup takes more than 5 seconds.
    pub async fn resolve(server: &HostPort) -> io::Result<Vec<Target>> {
        let mut addresses = names::resolve(server).await?;
        // Servers listen on IPv4 more often than not, and localhost names both.
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let host = &server.host;
        Ok(addresses.into_iter().map(|address| Target { host: host.clone(), address }).collect())
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HostPort { host: self.host.clone(), port: self.address.port() }.fmt(f)
    }
}
