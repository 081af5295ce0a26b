//! Checks that a certificate belongs to the host at the other end of a connection.
//!
//! The rules follow Apache ZooKeeper's `ZKTrustManager`: the certificate must name the address of
//! the connection or a name of that address. Source: `docs/spec/quorum-protocol.md` 16.4.

use std::net::IpAddr;
use std::time::Duration;

use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_security::certificate::Certificate;
use oxkeeper_security::tls::{ClientNames, ServerTls, TlsSettings};
use tokio::time::timeout;

use crate::config::{Outgoing, ServerConfig};
use oxkeeper_names as names;

/// Maximum time for a reverse lookup and its confirmation.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether `certificate` names `address` or, with `reverse_lookup`, a name of `address`.
pub async fn is_for_address(
    certificate: &Certificate<'_>,
    address: IpAddr,
    reverse_lookup: bool,
) -> bool {
    let address = address.to_canonical();
    if certificate.matches_host(&address.to_string()) {
        return true;
    }
    let by_name = async {
        for host in names::names_of(address).await {
            // The owner of an address can publish any name for it, so the name must lead back.
            if certificate.matches_host(&host) && addresses_of(&host).await.contains(&address) {
                return true;
            }
        }
        false
    };
    reverse_lookup && timeout(LOOKUP_TIMEOUT, by_name).await.unwrap_or(false)
}

/// Returns whether `certificate` fits a server that was dialed as `host` and reached at `address`.
pub async fn is_for_dialed_host(
    certificate: &Certificate<'_>,
    host: &str,
    address: IpAddr,
    reverse_lookup: bool,
) -> bool {
    // As in Java, only a host that is written as an address is looked up.
    let reverse_lookup = reverse_lookup && host.parse::<IpAddr>().is_ok();
    certificate.matches_host(host) || is_for_address(certificate, address, reverse_lookup).await
}

async fn addresses_of(host: &str) -> Vec<IpAddr> {
    let found = names::resolve(&HostPort { host: host.to_owned(), port: 0 }).await;
    found.unwrap_or_default().iter().map(|socket| socket.ip().to_canonical()).collect()
}

/// Predicts whether the other members refuse this server's certificate because of its host names.
///
/// Returns a description of the mismatch. Returns `None` if a certificate fits, if host names are
/// not checked, or if the key store cannot be read, which [`super::check`] reports.
pub fn own_certificate_mismatch(config: &ServerConfig) -> Option<String> {
    let settings = config.security.peers.as_ref()?;
    let checks_clients = settings.client_names != ClientNames::Any;
    if !settings.check_server_name && !checks_clients {
        return None;
    }
    mismatch(config, settings, "ssl.quorum.keyStore.location").or_else(|| {
        let dialing = Outgoing::of(config).ok()?.peers.filter(|_| checks_clients)?;
        mismatch(config, &dialing, "ssl.quorum.client.keyStore.location")
    })
}

/// Judges the certificate of `settings`, whose key store the setting `key` names.
fn mismatch(config: &ServerConfig, settings: &TlsSettings, key: &str) -> Option<String> {
    let quorum = config.quorum.as_ref()?;
    let me = quorum.members.committed().servers.get(&quorum.me)?;
    // A server that binds a wildcard does not know the name by which the others reach it.
    let hosts = me.quorum_addresses().map(|address| address.host.clone());
    let (wildcards, mut hosts): (Vec<_>, Vec<_>) = hosts.partition(|host| names::is_wildcard(host));
    if hosts.is_empty() && !wildcards.is_empty() {
        hosts.push(rustix::system::uname().nodename().to_string_lossy().into_owned());
    }
    let own = ServerTls::load(settings).ok()?.own_certificates();
    let own: Vec<_> = own.iter().filter_map(|der| Certificate::read(der).ok()).collect();
    let fits = async |host: &str| {
        if own.iter().any(|certificate| certificate.matches_host(host)) {
            return true;
        }
        for address in addresses_of(host).await {
            for certificate in &own {
                if is_for_dialed_host(certificate, host, address, settings.reverse_lookup).await {
                    return true;
                }
            }
        }
        false
    };
    let first_mismatch = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        hosts.iter().find(|host| !runtime.block_on(fits(host)))
    };
    // The caller may be a thread of a runtime, which must not start another one.
    let host = std::thread::scope(|scope| scope.spawn(first_mismatch).join()).ok()??;
    let certified: Vec<_> = own.iter().map(Certificate::describe_hosts).collect();
    Some(format!(
        "the certificate in {key} is for {}, not for {host}, the host of \
         server.{}. Servers that verify host names will reject it",
        certified.join(", "),
        quorum.me
    ))
}
