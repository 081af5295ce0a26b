//! Chooses the IP versions on which the ports listen.

use std::net::SocketAddr;

use crate::config::ServerConfig;

/// The IP versions on which a server listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpStack {
    /// IPv4 and IPv6.
    Dual,
    /// IPv4, as `java.net.preferIPv4Stack` demands.
    V4,
}

impl IpStack {
    /// Returns the stack that `config` asks for.
    pub fn of(config: &ServerConfig) -> IpStack {
        if config.prefers_ipv4_stack { IpStack::V4 } else { IpStack::Dual }
    }

    /// Returns the addresses of a configured host on which its port listens. A host without an IPv4
    /// address keeps its others, because a member that cannot start could cost the quorum.
    pub(super) fn select(self, mut sockets: Vec<SocketAddr>) -> Vec<SocketAddr> {
        if self == IpStack::V4 && sockets.iter().any(SocketAddr::is_ipv4) {
            sockets.retain(SocketAddr::is_ipv4);
        }
        sockets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_both_kinds_of_address_stays_on_ipv4() {
        let [v6, v4] = ["[::1]:1", "127.0.0.1:1"].map(|text| text.parse().unwrap());
        assert_eq!(IpStack::V4.select(vec![v6, v4]), [v4]);
        assert_eq!(IpStack::Dual.select(vec![v6, v4]), [v6, v4]);
    }
}
