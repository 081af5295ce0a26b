//! The usual shapes of ensembles, against mock servers on the loopback interface.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Access, ConnectString, HostPort};
use oxkeeper_proto::client::{ConnectResponse, put_frame};
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::{Encode, ServerId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::configured_addresses;
use crate::admin_server::AdminAddress;
use crate::diagnosis::diagnose;
use crate::ensemble::Inspector;
use crate::membership::View;

/// The mock of a server.
#[derive(Clone, Copy)]
enum Mock {
    /// Apache ZooKeeper with the default whitelist: only a session reveals its id.
    Apache(ServerId),
    /// Oxkeeper, which gives its id in `oxst`.
    Oxkeeper(ServerId),
    /// A TLS port, which answers plaintext with an alert.
    Tls,
}

impl Mock {
    fn answer(self, request: &[u8]) -> Vec<u8> {
        let srvr = |version| format!("Zookeeper version: {version}\nMode: follower\n").into_bytes();
        match (self, request) {
            (Mock::Tls, _) => vec![0x15, 3, 3, 0, 2, 2, 50],
            (Mock::Apache(_), b"srvr") => srvr("3.9.5"),
            (Mock::Oxkeeper(_), b"srvr") => srvr("3.9.5-oxkeeper-0.1.0"),
            (Mock::Oxkeeper(id), b"oxst") => format!(r#"{{"format":1,"server_id":{id}}}"#).into(),
            (Mock::Apache(id), [0, ..]) => {
                let response = ConnectResponse {
                    timeout_ms: 600_000,
                    session: (id << 56) + 7,
                    password: [0; 16],
                    read_only: Some(false),
                };
                let mut frame = Vec::new();
                put_frame(&mut frame, |out| response.encode(out));
                frame
            }
            _ => b"conf is not executed because it is not in the whitelist.\n".to_vec(),
        }
    }

    fn serve(self, listener: TcpListener) -> HostPort {
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let length = socket.read(&mut request).await.unwrap_or(0);
                let _ = socket.write_all(&self.answer(&request[..length])).await;
            }
        });
        HostPort { host: address.ip().to_string(), port: address.port() }
    }

    async fn start(self) -> HostPort {
        self.serve(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }
}

/// Starts the mocks at one port of 127.0.0.1, 127.0.0.2 and so on.
async fn on_separate_hosts<const N: usize>(mocks: [Mock; N]) -> [HostPort; N] {
    for _ in 0..100 {
        let (mut listeners, mut port) = (Vec::new(), 0);
        for host in 1..=N {
            let Ok(listener) = TcpListener::bind(format!("127.0.0.{host}:{port}")).await else {
                break;
            };
            port = listener.local_addr().unwrap().port();
            listeners.push(listener);
        }
        if listeners.len() == N {
            let mut listeners = listeners.into_iter();
            return mocks.map(|mock| mock.serve(listeners.next().unwrap()));
        }
    }
    panic!("no port is free at {N} loopback addresses");
}

/// Returns an address that refuses connections for as long as the socket lives.
fn stopped_server() -> (tokio::net::TcpSocket, HostPort) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    (socket, HostPort { host: "127.0.0.1".to_owned(), port })
}

fn inspector(named: &[HostPort]) -> Arc<Inspector> {
    Arc::new(Inspector {
        connect: ConnectString { servers: named.to_vec(), chroot: String::new() },
        access: Access::default(),
        // The mock is no AdminServer, but this keeps the default port from being tried.
        admins: vec![AdminAddress::Port(named[0].port)],
        limit: Duration::from_secs(60),
    })
}

/// A configuration with a line `server.N=HOST:…SUFFIX` for each `(HOST, SUFFIX)`.
fn config(members: &[(&str, &str)]) -> EnsembleConfig {
    let line = |(id, (host, suffix)): (usize, &(&str, &str))| {
        format!("server.{id}={host}:288{id}:388{id}:participant{suffix}\n")
    };
    EnsembleConfig::parse(&(1..).zip(members).map(line).collect::<String>()).unwrap()
}

async fn addresses(config: EnsembleConfig, named: &[HostPort]) -> Vec<Option<HostPort>> {
    let found = inspector(named).members(config, named[0].clone()).await;
    found.servers.into_iter().map(|server| server.address).collect()
}

const ONE_HOST: [(&str, &str); 2] = [("127.0.0.1", ""), ("127.0.0.1", "")];
const TWO_HOSTS: [(&str, &str); 2] = [("127.0.0.1", ""), ("127.0.0.2", "")];

#[tokio::test]
async fn members_sees_a_quorum_if_the_server_lines_have_no_client_address() {
    let [one, _] = on_separate_hosts([Mock::Apache(1), Mock::Apache(2)]).await;
    let view = View::of(&inspector(&[one]), config(&TWO_HOSTS)).await;
    assert!(view.notes().contains("2 of 2 participants serve"), "{view:?}");
}

#[tokio::test]
async fn apache_servers_on_one_host_are_told_apart_by_their_session_ids() {
    let (one, two) = (Mock::Apache(1).start().await, Mock::Apache(2).start().await);
    let found = addresses(config(&ONE_HOST), &[two.clone(), one.clone()]).await;
    assert_eq!(found, [Some(one), Some(two)]);
}

#[tokio::test]
async fn a_stopped_member_on_one_host_gets_the_named_address_that_is_left() {
    let (one, (_socket, two)) = (Mock::Oxkeeper(1).start().await, stopped_server());
    let named = [one, two];
    assert_eq!(addresses(config(&ONE_HOST), &named).await, named.map(Some));
}

#[tokio::test]
async fn members_behind_forwarded_ports_are_reached_at_the_named_addresses() {
    let named = [Mock::Apache(1).start().await, Mock::Oxkeeper(2).start().await];
    let (_socket, inside) = stopped_server();
    let suffix = format!(";{}", inside.port);
    let config = config(&[("127.0.0.1", &suffix), ("127.0.0.1", &suffix)]);
    assert_eq!(addresses(config, &named).await, named.map(Some));
}

#[tokio::test]
async fn a_load_balancer_does_not_replace_the_address_of_a_member() {
    let mocks = [Mock::Oxkeeper(1), Mock::Oxkeeper(2), Mock::Oxkeeper(2)];
    let [one, two, balancer] = on_separate_hosts(mocks).await;
    assert_eq!(addresses(config(&TWO_HOSTS), &[balancer]).await, [Some(one), Some(two)]);
}

#[tokio::test]
async fn a_member_that_calls_itself_by_the_wildcard_address_is_the_named_server() {
    let [one, two] = on_separate_hosts([Mock::Apache(1), Mock::Apache(2)]).await;
    let suffix = format!(";{}", one.port);
    let config = config(&[("127.0.0.1", &suffix), ("0.0.0.0", &suffix)]);
    assert_eq!(addresses(config, std::slice::from_ref(&two)).await, [Some(one), Some(two)]);
}

#[tokio::test]
async fn a_member_is_not_counted_if_another_one_answers_at_its_address() {
    let [one, _] = on_separate_hosts([Mock::Oxkeeper(1), Mock::Oxkeeper(1)]).await;
    let inspector = inspector(std::slice::from_ref(&one));
    let ensemble = inspector.look(&inspector.members(config(&TWO_HOSTS), one).await).await;
    assert!(ensemble.servers[0].serves() && !ensemble.servers[1].serves());
}

#[tokio::test]
async fn a_tls_port_that_is_asked_in_plaintext_is_not_blamed_on_the_quorum() {
    let inspector = inspector(&[Mock::Tls.start().await]);
    let problems = diagnose(&inspector.look(&inspector.find().await).await);
    assert!(problems[0].text().contains("--tls") && problems.len() == 1, "{problems:?}");
}

#[test]
fn the_configuration_gives_the_addresses_that_it_states_or_implies() {
    let of = |members: &[(&str, &str)], is_tls| {
        let found = configured_addresses(&config(members), is_tls, 7);
        found.iter().map(|(id, found)| format!("{id}={}", found.address)).collect::<Vec<_>>()
    };
    let mixed = [("zk-0", ""), ("zk-1", ";5"), ("zk-2", ";10.0.0.4:6"), ("zk-3", ";[::]:8")];
    assert_eq!(of(&mixed, false), ["1=zk-0:7", "2=zk-1:5", "3=10.0.0.4:6", "4=zk-3:8"]);
    // The stated ports are for plaintext.
    assert_eq!(of(&mixed, true), ["1=zk-0:7", "2=zk-1:7", "3=zk-2:7", "4=zk-3:7"]);
    assert_eq!(of(&ONE_HOST, false), [""; 0]);
}
