//! Checks the host names and ports of this server and of the other members.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::time::{Duration, SystemTime};

use oxkeeper_client::{Access, HostPort, Target};
use oxkeeper_config::{QuorumConfig, ServerConfig};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::ServerSpec;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::admin_server::Admin;
use crate::four_letter::{self, Refusal};
use crate::join_all;
use crate::{Finding, local_process};

/// Seconds that clocks may differ. The header `Date` has no fractions.
const CLOCKS_S: u64 = 3;

/// Looks at own ports, then at the other members, all at the same time.
pub async fn check(config: &ServerConfig, limit: Duration) -> Vec<Finding> {
    let quorum = config.quorum.as_ref().filter(|quorum| quorum.me != 0);
    let own = quorum.map(|quorum| &quorum.members.committed().servers[&quorum.me]);
    let mut found = own_ports(config, own, limit).await;
    if let (Some(quorum), Some(own)) = (quorum, own) {
        found.extend(own_name(quorum, own, limit).await);
        found.extend(others(config, quorum, limit).await);
    }
    found
}

/// Checks that each port of the server is free, or in use by that server itself.
async fn own_ports(
    config: &ServerConfig,
    own: Option<&ServerSpec>,
    limit: Duration,
) -> Vec<Finding> {
    // Members listen where the others look for them.
    let on_all = config.quorum.as_ref().is_some_and(|quorum| quorum.listen_on_all);
    let at = |host: &String, port| {
        let host = if on_all { "0.0.0.0" } else { host };
        HostPort { host: host.to_owned(), port }
    };
    let peers = own.into_iter().flat_map(|own| &own.addresses);
    let ports = [
        ("client", config.client.clone()),
        ("secure client", config.secure_client.clone()),
        ("AdminServer", config.admin.as_ref().map(|admin| admin.address.clone())),
        ("metrics", config.prometheus.as_ref().and_then(|metrics| metrics.address.clone())),
        ("secure metrics", config.prometheus.as_ref().and_then(|it| it.secure_address.clone())),
    ];
    let ports = ports.into_iter().filter_map(|(what, at)| Some((what, at?)));
    let ports = ports.chain(peers.flat_map(|peer| {
        [
            ("quorum", at(&peer.host, peer.quorum_port)),
            ("election", at(&peer.host, peer.election_port)),
        ]
    }));
    let (mut found, mut free, mut running) = (Vec::new(), Vec::new(), None);
    // The processes of other users are not visible, but a running server still answers.
    let answers = match &config.client {
        Some(client) => answers_as_server(client, limit).await,
        None => false,
    };
    for (name, at) in ports {
        let address = match taken(&at, limit).await {
            Ok(Some(address)) => address,
            Ok(None) => {
                free.push(at.port.to_string());
                continue;
            }
            Err(error) => {
                let remedy = match error.kind() {
                    io::ErrorKind::PermissionDenied => "use a port above 1023",
                    _ => "use an address or a host name of this machine",
                };
                let what = format!("cannot listen on the {name} port at {at}: {error}");
                found.push(Finding::problem("ports", what, remedy));
                continue;
            }
        };
        let in_use = format!("the {name} port {at} is in use by");
        match local_process::listener(address) {
            Some(owner) if local_process::runs_config(owner.pid, config) => {
                running = Some(format!("the server is running: {owner}"));
            }
            Some(owner) => found.push(Finding::problem(
                "ports",
                format!("{in_use} {owner}, which does not run this configuration"),
                "stop that process, or choose another port",
            )),
            None if answers => {
                let what = "a server is running, but this user cannot see its process";
                running.get_or_insert_with(|| what.to_owned());
            }
            None => found.push(Finding::problem(
                "ports",
                format!("{in_use} a process that this user cannot see"),
                "if that is this server, run the check as its user; otherwise choose another port",
            )),
        }
    }
    found.splice(..0, running.map(|what| Finding::ok("ports", what)));
    if !free.is_empty() {
        found.push(Finding::ok("ports", format!("these ports are free: {}", free.join(", "))));
    }
    found
}

/// Whether a ZooKeeper server answers at this machine's plaintext client port.
async fn answers_as_server(client: &HostPort, limit: Duration) -> bool {
    let host = match &*client.host {
        "0.0.0.0" | "::" => "127.0.0.1",
        host => host,
    };
    let here = HostPort { host: host.to_owned(), port: client.port };
    if !matches!(taken(&here, limit).await, Ok(Some(_))) {
        return false;
    }
    let asked = timeout(limit, four_letter::ask_any(&Access::default(), &here, "srvr")).await;
    let Ok(Ok(answer)) = asked else { return false };
    four_letter::mode(&answer).is_some() || Refusal::of(&answer) == Some(Refusal::NotServing)
}

/// Returns the address of `at` that is in use already, if any.
async fn taken(at: &HostPort, limit: Duration) -> io::Result<Option<SocketAddr>> {
    for target in resolve(at, limit).await? {
        match TcpListener::bind(target.address) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                return Ok(Some(target.address));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

async fn resolve(at: &HostPort, limit: Duration) -> io::Result<Vec<Target>> {
    timeout(limit, Target::resolve(at)).await.unwrap_or_else(|_| {
        let what = format!("the DNS server did not answer within {limit:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, what))
    })
}

/// Checks that the host in this server's own `server.N` line is an address of this machine.
async fn own_name(quorum: &QuorumConfig, own: &ServerSpec, limit: Duration) -> Vec<Finding> {
    let mut found = Vec::new();
    for address in own.election_addresses() {
        let resolved = resolve(&address, limit).await;
        let host = &address.host;
        let Ok(targets) = resolved else {
            let what = format!("this server's host name {host} does not resolve");
            let remedy = "add it to DNS, or to /etc/hosts on every member";
            found.push(Finding::problem("names", what, remedy));
            continue;
        };
        let is_own = |target: &Target| UdpSocket::bind((target.address.ip(), 0)).is_ok();
        if !quorum.listen_on_all && !targets.iter().any(is_own) {
            let what = format!(
                "this server's host name {host} resolves to {}, which is not an address of this \
                 machine",
                targets[0].address.ip()
            );
            let remedy =
                "correct the name or the myid file. Behind NAT, set quorumListenOnAllIPs=true";
            found.push(Finding::problem("names", what, remedy));
        }
        let servers = quorum.members.committed().servers.values();
        let peers = Vec::from_iter(servers.flat_map(ServerSpec::election_addresses));
        if !quorum.listen_on_all
            && let Ok(Some(ip)) =
                timeout(limit, oxkeeper_names::hidden_on_loopback(&address, &peers)).await
        {
            let what = format!(
                "this server's host name {host} resolves to the loopback address {ip}, so the other \
                 members cannot connect to it"
            );
            let remedy =
                "remove the name from that line of /etc/hosts, or set quorumListenOnAllIPs=true";
            found.push(Finding::problem("names", what, remedy));
        }
    }
    found
}

async fn others(config: &ServerConfig, quorum: &QuorumConfig, limit: Duration) -> Vec<Finding> {
    let others = quorum.members.committed().servers.iter().filter(|(id, _)| **id != quorum.me);
    let looks = others.map(|(id, spec)| {
        // The other members are assumed to have the same AdminServer settings as this one.
        let admin = config.admin.as_ref().zip(spec.addresses.first()).map(|(admin, peer)| Admin {
            path: admin.url.trim_end_matches('/').to_owned(),
            ..Admin::new(&peer.host, admin.address.port)
        });
        let (id, spec) = (*id, spec.clone());
        async move { look(id, &spec, admin, limit).await }
    });
    join_all(looks).await.into_iter().flatten().collect()
}

/// Checks the name and the ports of another member, and its clock if it has an AdminServer.
async fn look(
    id: ServerId,
    spec: &ServerSpec,
    admin: Option<Admin>,
    limit: Duration,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for (election, quorum) in spec.election_addresses().zip(spec.quorum_addresses()) {
        let named = format!("server {id} ({})", election.host);
        let resolved = match resolve(&election, limit).await {
            Ok(targets) => targets[0].address,
            Err(error) => {
                let what = format!("the name of {named} does not resolve: {error}");
                let remedy = "correct the server.N line, or add the name to DNS or /etc/hosts";
                found.push(Finding::problem("members", what, remedy));
                continue;
            }
        };
        let (elections, following) = tokio::join!(
            reach(resolved, limit),
            reach(SocketAddr::new(resolved.ip(), quorum.port), limit)
        );
        found.push(reached(&named, (election.port, elections), (quorum.port, following)));
    }
    if let Some(admin) = admin {
        found.extend(clock(id, &admin, limit).await);
    }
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
            "{named} does not answer on port {port}: its host is down, or a firewall blocks the port"
        );
        Finding::problem(
            "members",
            what,
            format!("start the host, or open port {port} between all members"),
        )
    };
    match (elections.1, quorum.1) {
        (Reached::Silent, _) => behind_firewall(elections.0),
        (_, Reached::Silent) => behind_firewall(quorum.0),
        (Reached::Closed, _) => Finding::warning(
            "members",
            format!("{named} refuses connections on its election port {}", elections.0),
            "start that server. If it is running, check its server.N line and the firewall",
        ),
        (Reached::Open, _) => Finding::ok("members", format!("{named} is reachable")),
    }
}

/// Compares clocks with a member whose AdminServer answers.
async fn clock(id: ServerId, admin: &Admin, limit: Duration) -> Option<Finding> {
    let there = timeout(limit, admin.date()).await.ok()??;
    let here = SystemTime::now();
    let apart = here.duration_since(there).or_else(|_| there.duration_since(here)).ok()?.as_secs();
    (CLOCKS_S <= apart).then(|| {
        let what = format!("the clock differs by {apart} s from that of server {id}");
        Finding::warning("clock", what, "run chrony or systemd-timesyncd on both hosts")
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
        assert_eq!(judged(Open, Closed), (Level::Ok, "server 2 (zk-1) is reachable".to_owned()));
        assert_eq!(judged(Closed, Closed).0, Level::Warning);
        let (level, what) = judged(Open, Silent);
        assert!(level == Level::Problem && what.contains("port 2888"), "{what}");
        assert!(judged(Silent, Silent).1.contains("port 3888"));
    }
}
