//! Finds the members of an ensemble and their client addresses. Every command uses this module.
//!
//! The configuration comes from the first named server that serves. It may state a member's client
//! address (`server.1=zk-0:2888:3888;2181`). If it does not, as in the classic zoo.cfg with one
//! `clientPort`, the member is assumed to take clients at its own host and at the port of the named
//! server.
//!
//! That fails for members that share a host, and for ports that Docker or `kubectl` forwards. The
//! named servers are then asked for their ids. A named address never replaces a configured one that
//! works, because it may belong to a load balancer, which leads to another member each time.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Client, ConnectString, HostPort, Settings};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, ServerSpec};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Ensemble, Inspector, Server};
use crate::answers::Mode;
use crate::join_all;
use crate::{answers, four_letter};

/// A member's client address, as far as the configuration shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Configured {
    pub address: HostPort,
    /// False if the port is only assumed to be that of the named server.
    is_stated: bool,
}

/// Returns the client addresses that follow from `config`, for TLS or for plaintext. `usual_port`
/// is assumed for a member that states no such port and has a host to itself.
pub(crate) fn configured_addresses(
    config: &EnsembleConfig,
    is_tls: bool,
    usual_port: u16,
) -> BTreeMap<ServerId, Configured> {
    let of = |spec: &ServerSpec| {
        let stated = if is_tls { &spec.secure_client } else { &spec.client };
        if let Some(HostPort { host, port }) = stated {
            let host = specific(host).or(peer_host(spec))?.to_owned();
            return Some(Configured { address: HostPort { host, port: *port }, is_stated: true });
        }
        let host = peer_host(spec)?;
        let on_host = config.servers.values().filter(|other| peer_host(other) == Some(host));
        let is_tls_only = spec.secure_client.is_some();
        let address = HostPort { host: host.to_owned(), port: usual_port };
        (on_host.count() == 1 && !is_tls_only).then_some(Configured { address, is_stated: false })
    };
    config.servers.iter().filter_map(|(id, spec)| Some((*id, of(spec)?))).collect()
}

/// The host at which the other members reach this one. A member's own line may have a wildcard.
fn peer_host(spec: &ServerSpec) -> Option<&str> {
    specific(&spec.addresses.first()?.host)
}

/// Returns `host` unless it is a wildcard address.
fn specific(host: &str) -> Option<&str> {
    Some(host).filter(|host| !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()))
}

impl Inspector {
    /// Finds the members and their client addresses. [`Inspector::look`] then asks for their state.
    ///
    /// Returns the named servers if they are standalone, or if none of them gives a configuration.
    pub async fn find(self: &Arc<Self>) -> Ensemble {
        let named = &self.connect.servers;
        let addresses = match self.first_serving(named.clone()).await {
            Some((_, Mode::Standalone)) => self.named_once().await,
            Some((first, _)) => match self.config(&first).await {
                Some(config) => return self.members(config, first).await,
                None => named.clone(),
            },
            None => named.clone(),
        };
        Ensemble { config: None, servers: addresses.into_iter().map(Server::at).collect() }
    }

    /// Returns the named servers without those that resolve to an address of an earlier one.
    /// A standalone server has no id, so two names of it would otherwise look like a split.
    async fn named_once(&self) -> Vec<HostPort> {
        let (named, limit) = (&self.connect.servers, self.limit);
        let resolve = |name: HostPort| async move {
            timeout(limit, oxkeeper_names::resolve(&name)).await.ok()?.ok()
        };
        let (mut seen, mut distinct) = (Vec::new(), Vec::new());
        for (name, found) in named.iter().zip(join_all(named.iter().cloned().map(resolve)).await) {
            let found = found.unwrap_or_default();
            if !found.iter().any(|address| seen.contains(address)) {
                distinct.push(name.clone());
                seen.extend(found);
            }
        }
        distinct
    }

    /// Finds the client addresses of the members of `config`. `first` is the address of one member.
    pub async fn members(self: &Arc<Self>, config: EnsembleConfig, first: HostPort) -> Ensemble {
        let (mut servers, unidentified) = self.locate(&config, &first).await;
        // A stopped server cannot give its id, but it can be inferred if it is the only one left.
        let mut missing: Vec<_> = servers.iter_mut().filter(|server| !server.is_known()).collect();
        if let ([member], [named]) = (&mut missing[..], &unidentified[..]) {
            member.address = Some(named.clone());
        }
        Ensemble { config: Some(config), servers }
    }

    /// Returns the members, and the named addresses that were assigned to none of them because no
    /// id was given there. Unlike [`Inspector::members`], it infers nothing from a silent address.
    pub(crate) async fn locate(
        self: &Arc<Self>,
        config: &EnsembleConfig,
        first: &HostPort,
    ) -> (Vec<Server>, Vec<HostPort>) {
        let configured = configured_addresses(config, self.access.is_tls(), first.port);
        let mut addresses: BTreeMap<ServerId, HostPort> =
            configured.iter().map(|(id, found)| (*id, found.address.clone())).collect();
        let unidentified = match self.is_sufficient(config, &configured).await {
            true => Vec::new(),
            false => self.match_named(config, &configured, &mut addresses).await,
        };
        let member = |id: &ServerId| Server {
            id: Some(*id),
            address: addresses.get(id).cloned(),
            ..Server::default()
        };
        (config.servers.keys().map(member).collect(), unidentified)
    }

    /// Whether the named servers can add nothing to the configured addresses.
    async fn is_sufficient(
        self: &Arc<Self>,
        config: &EnsembleConfig,
        configured: &BTreeMap<ServerId, Configured>,
    ) -> bool {
        if configured.len() < config.servers.len() {
            return false;
        }
        let addresses: Vec<_> = configured.values().map(|found| found.address.clone()).collect();
        self.connect.servers.iter().all(|named| addresses.contains(named))
            || (configured.values().all(|found| found.is_stated)
                && self.first_serving(addresses).await.is_some())
    }

    /// Corrects and completes `addresses` with those of the named servers, and returns the named
    /// addresses that remain unidentified.
    async fn match_named(
        self: &Arc<Self>,
        config: &EnsembleConfig,
        configured: &BTreeMap<ServerId, Configured>,
        addresses: &mut BTreeMap<ServerId, HostPort>,
    ) -> Vec<HostPort> {
        let named = &self.connect.servers;
        let ids: Vec<_> = config.servers.keys().copied().collect();
        let asked = named.iter().cloned().map(|named| {
            let (inspector, ids, configured) = (self.clone(), ids.clone(), configured.clone());
            async move {
                let id = inspector.server_id(&named, &ids).await?;
                let keeps_configured = match configured.get(&id) {
                    Some(found) => inspector.is_preferred(id, found, &named).await,
                    None => false,
                };
                Some((id, keeps_configured))
            }
        });
        let mut unidentified = Vec::new();
        for (named, answer) in named.iter().zip(join_all(asked).await) {
            let Some((id, keeps_configured)) = answer else {
                unidentified.push(named.clone());
                continue;
            };
            addresses.retain(|other, address| *other == id || address != named);
            if !keeps_configured {
                addresses.insert(id, named.clone());
            }
        }
        unidentified.retain(|named| addresses.values().all(|address| address != named));
        unidentified
    }

    /// Whether member `id`, which answers at `named`, should be asked at its configured address.
    async fn is_preferred(
        self: &Arc<Self>,
        id: ServerId,
        configured: &Configured,
        named: &HostPort,
    ) -> bool {
        let Configured { address, is_stated } = configured;
        if address == named || (!is_stated && address.port != named.port) {
            return false;
        }
        let member = Server { id: Some(id), ..Server::at(address.clone()) };
        self.clone().introduce_member(member).await.unreachable.is_none()
    }

    /// Asks a server which of `members` it is.
    async fn server_id(self: &Arc<Self>, at: &HostPort, members: &[ServerId]) -> Option<ServerId> {
        let server = self.clone().introduce(Server::at(at.clone())).await;
        if server.id.is_some() || server.unreachable.is_some() {
            return server.id;
        }
        if let Some(id) = self.configured_id(at).await {
            return Some(id);
        }
        // Apache ZooKeeper with the default whitelist reveals its id only in the session ids that
        // it gives out: their highest byte is the lowest byte of the server id.
        server.mode()?;
        let client = self.open_session(at);
        let _ = client.ready().within(self.limit).await;
        let session = client.session();
        let _ = timeout(self.limit, client.close()).await;
        let byte = session?.id.to_be_bytes()[0];
        let mut matching = members.iter().copied().filter(|id| id.to_le_bytes()[0] == byte);
        matching.next().filter(|_| matching.next().is_none())
    }

    /// Returns the first of `addresses` to report that it serves, and its mode.
    async fn first_serving(self: &Arc<Self>, addresses: Vec<HostPort>) -> Option<(HostPort, Mode)> {
        let mut asked = JoinSet::new();
        for address in addresses {
            let inspector = self.clone();
            asked.spawn(async move {
                let summary = inspector.srvr(&address).await.ok()?;
                summary.mode.map(|mode| (address, mode))
            });
        }
        while let Some(answer) = asked.join_next().await {
            if let Ok(Some(serving)) = answer {
                return Some(serving);
            }
        }
        None
    }

    /// Reads the configuration from `server`. `conf` is tried first, because a session costs two
    /// transactions. A session needs no whitelist, though.
    pub(crate) async fn config(&self, server: &HostPort) -> Option<EnsembleConfig> {
        if let Some(conf) = self.conf(server).await.filter(|conf| conf.contains("serverId=")) {
            return EnsembleConfig::parse(answers::membership(&conf)?).ok();
        }
        let client = self.open_session(server);
        let read = client.get_config(false).within(self.limit).await;
        let _ = timeout(self.limit, client.close()).await;
        let (data, _) = read.ok()?;
        let config = EnsembleConfig::parse(&String::from_utf8_lossy(&data?)).ok()?;
        (!config.servers.is_empty()).then_some(config)
    }

    /// Returns the id in a server's answer to `conf`.
    pub(crate) async fn configured_id(&self, server: &HostPort) -> Option<ServerId> {
        let conf = self.conf(server).await?;
        conf.lines().find_map(|line| line.strip_prefix("serverId="))?.parse().ok()
    }

    async fn conf(&self, server: &HostPort) -> Option<String> {
        timeout(self.limit, four_letter::ask_any(&self.access, server, "conf")).await.ok()?.ok()
    }

    fn open_session(&self, server: &HostPort) -> Client {
        let settings = Settings {
            connect: ConnectString { servers: vec![server.clone()], chroot: String::new() },
            session_timeout: Duration::from_secs(10),
            read_only: true,
            access: self.access.clone(),
            resume: None,
        };
        Client::open(settings, |_| ())
    }
}

#[cfg(test)]
mod tests;
