//! Finds ports that a server could not open on any host.
//!
//! Names are not resolved, so a conflict between two names of one address shows only at the start.

use std::net::Ipv6Addr;

use oxkeeper_names::is_wildcard;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, Role};

use super::settings::Settings;
use super::{QuorumConfig, ServerConfig, Warning};

/// The name of a port in messages, and the address on which the server listens.
type Listener = (String, HostPort);

/// Reports malformed addresses, and ports that have two uses.
pub(super) fn check(settings: &Settings, config: &ServerConfig) {
    let mut listeners = service_listeners(config);
    let Some(quorum) = &config.quorum else { return check_listeners(settings, &listeners) };
    let members = quorum.members.committed();
    let own = &members.servers[&quorum.me];
    listeners.extend(peer_listeners(quorum, "election", own.election_addresses()));
    check_listeners(settings, &listeners);
    if quorum.role == Role::Participant {
        // Only a leader opens the first of these ports, and only a follower the second.
        let leading = peer_listeners(quorum, "quorum", own.quorum_addresses());
        let for_observers = own.quorum_addresses().take(1).filter_map(|address| {
            Some(HostPort { port: quorum.observers.master_port?, ..address })
        });
        let following = peer_listeners(quorum, "observer master", for_observers);
        for of_role in [leading, following] {
            check_listeners(settings, &[listeners.clone(), of_role].concat());
        }
    }
    check_shared_hosts(settings, members);
}

fn service_listeners(config: &ServerConfig) -> Vec<Listener> {
    let metrics = config.prometheus.as_ref();
    let all = [
        ("clientPort", config.client.clone()),
        ("secureClientPort", config.secure_client.clone()),
        ("admin.serverPort", config.admin.as_ref().map(|admin| admin.address.clone())),
        ("metricsProvider.httpPort", metrics.and_then(|it| it.address.clone())),
        ("metricsProvider.httpsPort", metrics.and_then(|it| it.secure_address.clone())),
    ];
    all.into_iter().filter_map(|(key, address)| Some((key.to_owned(), address?))).collect()
}

fn peer_listeners(
    quorum: &QuorumConfig,
    purpose: &str,
    addresses: impl Iterator<Item = HostPort>,
) -> Vec<Listener> {
    let listener = |HostPort { host, port }| {
        let host = if quorum.listen_on_all { "0.0.0.0".to_owned() } else { host };
        (format!("the {purpose} port of server.{}", quorum.me), HostPort { host, port })
    };
    addresses.map(listener).collect()
}

/// Checks listeners that are open at the same time.
fn check_listeners(settings: &Settings, listeners: &[Listener]) {
    for (index, (name, address)) in listeners.iter().enumerate() {
        if is_malformed(&address.host) {
            settings.warn(Warning::unusable(format!(
                "{:?}, the address for {name}, is not a host name or an IP address. Write one \
                 host, without a port or a scheme",
                address.host
            )));
        }
        for (other_name, other) in &listeners[..index] {
            if name != other_name && overlap(address, other) {
                settings.warn(Warning::unusable(format!(
                    "{other_name} and {name} are both {}, so one of them cannot be opened. Give \
                     each its own port",
                    address.port
                )));
            }
        }
    }
}

/// Reports members on one host whose `server.N` lines have the same client port.
fn check_shared_hosts(settings: &Settings, members: &EnsembleConfig) {
    let with_client = members.servers.iter().filter_map(|(id, server)| {
        Some((id, &server.addresses.first()?.host, server.client.as_ref()?))
    });
    let with_client: Vec<_> = with_client.collect();
    for (index, (id, host, client)) in with_client.iter().enumerate() {
        let mut earlier = with_client[..index].iter();
        if let Some((other, ..)) = earlier.find(|(_, at, port)| at == host && overlap(client, port))
        {
            settings.warn(Warning::warn(format!(
                "server.{other} and server.{id} are on the same host, and both have the client \
                 port {}. Give each its own port",
                client.port
            )));
        }
    }
}

fn overlap(one: &HostPort, other: &HostPort) -> bool {
    let same_host = one.canonical().host.eq_ignore_ascii_case(&other.canonical().host);
    one.port != 0
        && one.port == other.port
        && (same_host || is_wildcard(&one.host) || is_wildcard(&other.host))
}

fn is_malformed(host: &str) -> bool {
    let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
    host.trim().contains([':', '/', ',', ' ', '"', '*', '$'])
        && without_zone.parse::<Ipv6Addr>().is_err()
}
