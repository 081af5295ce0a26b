//! Names and ports: own ones, and those of the other members.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::time::{Duration, SystemTime};

use oxkeeper_client::{Access, HostPort, Target};
use oxkeeper_config::{QuorumConfig, ServerConfig};
use oxkeeper_host::port_owner::{self, PortOwner};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, ServerSpec};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Finding;
use crate::admin_server::{Admin, DEFAULT_PORT};
use crate::four_letter::{self, Refusal};
use crate::tasks::join_all;

/// Seconds that clocks may differ. The header `Date` has no fractions.
const CLOCKS_S: u64 = 3;

/// Looks at own ports, then at the other members, all at the same time.
pub async fn check(config: &ServerConfig, limit: Duration) -> Vec<Finding> {
    let quorum = config.quorum.as_ref().filter(|quorum| quorum.me != 0);
    let own = quorum.map(|quorum| &quorum.members.committed().servers[&quorum.me]);
    let mut found = own_ports(config, own, limit).await;
    if let (Some(quorum), Some(own)) = (quorum, own) {
        found.extend(own_name(quorum, own, limit).await);
        found.extend(others(quorum.members.committed(), quorum.me, limit).await);
    }
    found
}

/// Each is free, or held by the server itself.
async fn own_ports(
    config: &ServerConfig,
    own: Option<&ServerSpec>,
    limit: Duration,
) -> Vec<Finding> {
    let running = match &config.client {
        Some(client) => running(client, limit).await,
        None => None,
    };
    // Members listen where the others look for them.
    let on_all = config.quorum.as_ref().is_some_and(|quorum| quorum.listen_on_all);
    let at = |host: &String, port| {
        let host = if on_all { "0.0.0.0" } else { host };
        HostPort { host: host.to_owned(), port }
    };
    let peers = own.into_iter().flat_map(|own| &own.addresses);
    let ports = [
        ("for clients", config.client.clone()),
        ("for clients with TLS", config.secure_client.clone()),
        ("of the AdminServer", config.admin.as_ref().map(|admin| admin.address.clone())),
        ("of the metrics", config.prometheus.as_ref().and_then(|metrics| metrics.address.clone())),
    ];
    let ports = ports.into_iter().filter_map(|(what, at)| Some((what, at?)));
    let ports = ports.chain(peers.flat_map(|peer| {
        [
            ("of the quorum", at(&peer.host, peer.quorum_port)),
            ("of elections", at(&peer.host, peer.election_port)),
        ]
    }));
    let mut found = Vec::new();
    if let Some(owner) = &running {
        found.push(Finding::ok("ports", format!("the server runs: {owner}")));
    }
    let mut free = Vec::new();
    for (what, at) in ports {
        match taken(&at).await {
            Ok(None) => free.push(at.port.to_string()),
            // Of several servers on one machine, at addresses of their own, any may be found.
            Ok(Some(owner))
                if program(&owner).is_some() && program(&owner) == program(&running) => {}
            Ok(Some(owner)) => {
                let by = owner.map_or("another process".to_owned(), |owner| owner.to_string());
                let what = format!("port {} {what} is held by {by}", at.port);
                found.push(Finding::problem(
                    "ports",
                    what,
                    "end that process, or choose another port",
                ));
            }
            Err(error) => {
                let what = format!("port {what} cannot be opened at {at}: {error}");
                found.push(Finding::problem(
                    "ports",
                    what,
                    "name an address that this machine has",
                ));
            }
        }
    }
    if !free.is_empty() {
        found.push(Finding::ok("ports", format!("free: {}", free.join(", "))));
    }
    found
}

fn program(owner: &Option<PortOwner>) -> Option<&str> {
    owner.as_ref().map(|owner| &*owner.program)
}

/// Who answers as a server at the client port of this machine.
async fn running(client: &HostPort, limit: Duration) -> Option<PortOwner> {
    let host = match &*client.host {
        "0.0.0.0" | "::" => "127.0.0.1",
        host => host,
    };
    let here = HostPort { host: host.to_owned(), port: client.port };
    let open = Access::default();
    let asked = timeout(limit, four_letter::ask_any(&open, &here, "srvr")).await;
    let answer = asked.ok()?.ok()?;
    let is_server =
        four_letter::mode(&answer).is_some() || Refusal::of(&answer) == Some(Refusal::NotServing);
    if is_server { port_owner::find(client.port) } else { None }
}

/// Whether somebody listens there already, and who.
async fn taken(at: &HostPort) -> io::Result<Option<Option<PortOwner>>> {
    let targets = Target::resolve(at).await?;
    for target in targets {
        match TcpListener::bind(target.address) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                return Ok(Some(port_owner::find(at.port)));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The others look for this server where its own line says.
async fn own_name(quorum: &QuorumConfig, own: &ServerSpec, limit: Duration) -> Vec<Finding> {
    let mut found = Vec::new();
    for address in own.election_addresses() {
        let resolved = timeout(limit, Target::resolve(&address)).await;
        let host = &address.host;
        let Ok(Ok(targets)) = resolved else {
            let what = format!("{host}, this server's own name, does not resolve");
            let remedy = "add it to the DNS or to /etc/hosts, on every member";
            found.push(Finding::problem("names", what, remedy));
            continue;
        };
        let is_own = |target: &Target| UdpSocket::bind((target.address.ip(), 0)).is_ok();
        if !quorum.listen_on_all && !targets.iter().any(is_own) {
            let what = format!(
                "{host}, this server's own name, is {}: no address of this machine",
                targets[0].address.ip()
            );
            let remedy = "correct the name or myid; behind an address translation: quorumListenOnAllIPs=true";
            found.push(Finding::problem("names", what, remedy));
        }
    }
    found
}

async fn others(members: &EnsembleConfig, me: ServerId, limit: Duration) -> Vec<Finding> {
    let others = members.servers.iter().filter(|(id, _)| **id != me);
    let looks = others.map(|(id, spec)| {
        let (id, spec) = (*id, spec.clone());
        async move { look(id, &spec, limit).await }
    });
    join_all(looks).await.into_iter().flatten().collect()
}

/// Another member: its name, its ports, its clock.
async fn look(id: ServerId, spec: &ServerSpec, limit: Duration) -> Vec<Finding> {
    let mut found = Vec::new();
    for (election, quorum) in spec.election_addresses().zip(spec.quorum_addresses()) {
        let named = format!("server {id} ({})", election.host);
        let resolved = match timeout(limit, Target::resolve(&election)).await {
            Ok(Ok(targets)) => targets[0].address,
            failed => {
                let why =
                    failed.map_or("the DNS does not answer".to_owned(), |error| match error {
                        Err(error) => error.to_string(),
                        Ok(_) => String::new(),
                    });
                let what = format!("the name of {named} does not resolve: {why}");
                found.push(Finding::problem("members", what, "correct it, or add it to the DNS"));
                continue;
            }
        };
        let (elections, following) = tokio::join!(
            reach(resolved, limit),
            reach(SocketAddr::new(resolved.ip(), quorum.port), limit)
        );
        found.push(reached(&named, (election.port, elections), (quorum.port, following)));
    }
    let host = spec.addresses.first().map(|address| address.host.clone());
    found.extend(match host {
        Some(host) => clock(id, &Admin::new(&host, DEFAULT_PORT), limit).await,
        None => None,
    });
    found
}

/// What became of an attempt to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reached {
    Open,
    /// The machine says that nobody listens.
    Closed,
    Silent,
}

async fn reach(address: SocketAddr, limit: Duration) -> Reached {
    match timeout(limit, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Reached::Open,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => Reached::Closed,
        _ => Reached::Silent,
    }
}

/// The quorum port is open at the leader alone, but a firewall there would be noticed when that server leads.
fn reached(named: &str, elections: (u16, Reached), quorum: (u16, Reached)) -> Finding {
    let behind_firewall = |port: u16| {
        let what = format!(
            "{named} does not answer at port {port}: its machine is down, or a firewall is between"
        );
        Finding::problem("members", what, format!("let members reach each other at port {port}"))
    };
    match (elections.1, quorum.1) {
        (Reached::Silent, _) => behind_firewall(elections.0),
        (_, Reached::Silent) => behind_firewall(quorum.0),
        (Reached::Closed, _) => Finding::warning(
            "members",
            format!("{named} does not run: nobody listens at port {}", elections.0),
            "start it; a majority must run before anybody is served",
        ),
        (Reached::Open, _) => Finding::ok("members", format!("{named} can be reached")),
    }
}

/// Compares clocks with a member whose AdminServer answers.
async fn clock(id: ServerId, admin: &Admin, limit: Duration) -> Option<Finding> {
    let there = timeout(limit, admin.date()).await.ok()??;
    let here = SystemTime::now();
    let apart = here.duration_since(there).or_else(|_| there.duration_since(here)).ok()?.as_secs();
    (CLOCKS_S <= apart).then(|| {
        let what = format!("it is {apart} s apart from that of server {id}");
        Finding::warning("clock", what, "synchronize both: chrony or systemd-timesyncd")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn a_firewall_is_told_from_a_server_that_does_not_run() {
        use Reached::{Closed, Open, Silent};
        let judged = |elections, quorum| {
            let found = reached("server 2 (zk-1)", (3888, elections), (2888, quorum));
            (found.level, found.what)
        };
        assert_eq!(judged(Open, Closed), (Level::Ok, "server 2 (zk-1) can be reached".to_owned()));
        assert_eq!(judged(Closed, Closed).0, Level::Warning);
        let (level, what) = judged(Open, Silent);
        assert!(level == Level::Problem && what.contains("port 2888"), "{what}");
        assert!(judged(Silent, Silent).1.contains("port 3888"));
    }
}
