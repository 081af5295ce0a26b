//! DNS servers on loopback addresses, and the files that name them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};

use crate::{Files, resolve_with};

pub const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
pub const REFUSED: u8 = 5;

type Names = &'static [(&'static str, [u8; 4])];

/// How a server responds.
#[derive(Clone, Copy)]
pub enum Reply {
    /// With these addresses, and with NXDOMAIN for other names.
    Names(Names),
    /// Likewise, after a delay.
    Slow(Names),
    /// Likewise over TCP, and with a truncated response over UDP.
    OverTcp(Names),
    /// Likewise, after garbage and after NXDOMAIN with a wrong id and with a wrong question.
    AfterStrays(Names),
    /// Likewise, but not at all to a query for IPv6 addresses.
    OnlyIpv4(Names),
    /// With SERVFAIL for this name, and with NXDOMAIN for other names.
    FailsFor(&'static str),
    /// With a PTR record for `zk.test`.
    Pointer,
    /// With SRV records for `zk.test:2181`, `.:1` and `a.test:2182`.
    Services,
    /// With this error code.
    Code(u8),
    /// As a server that does not recurse.
    Referral,
    /// Not at all.
    Silence,
}

/// A hosts file, a `resolv.conf`, and a port that all servers of one test share.
pub struct Dns {
    dir: tempfile::TempDir,
    pub port: u16,
    /// Keeps other tests from getting the same port while any of its servers runs.
    reserved: Arc<(std::net::UdpSocket, std::net::TcpListener)>,
}

/// The names for which a server was asked for IPv4 addresses.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    pub fn asked(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

impl Dns {
    pub fn new(hosts: &str, resolv_conf: &str) -> Dns {
        let reserve = |_| {
            let udp = std::net::UdpSocket::bind("127.0.0.250:0").unwrap();
            let tcp = std::net::TcpListener::bind(udp.local_addr().unwrap()).ok()?;
            Some((udp, tcp))
        };
        let reserved = (0..100).find_map(reserve).unwrap();
        let port = reserved.0.local_addr().unwrap().port();
        let dns = Dns { dir: tempfile::tempdir().unwrap(), port, reserved: Arc::new(reserved) };
        std::fs::write(dns.dir.path().join("hosts"), hosts).unwrap();
        std::fs::write(dns.resolv_conf(), resolv_conf).unwrap();
        dns
    }

    pub fn resolv_conf(&self) -> PathBuf {
        self.dir.path().join("resolv.conf")
    }

    pub async fn resolve(&self, host: &str, limit: Duration) -> io::Result<Vec<SocketAddr>> {
        let (hosts, resolv_conf) = (self.dir.path().join("hosts"), self.resolv_conf());
        let files = Files { hosts: &hosts, resolv_conf: &resolv_conf, port: self.port };
        resolve_with(&super::at(host, 9), files, limit).await
    }

    pub async fn names_of(&self, ip: &str) -> Vec<String> {
        let (hosts, resolv_conf) = (self.dir.path().join("hosts"), self.resolv_conf());
        let files = Files { hosts: &hosts, resolv_conf: &resolv_conf, port: self.port };
        crate::names_with(ip.parse().unwrap(), files).await
    }

    /// Starts a server on `127.0.0.<last>`. It ends with the test's runtime.
    pub fn serve(&self, last: u8, reply: Reply) -> Log {
        let address = (Ipv4Addr::new(127, 0, 0, last), self.port);
        let socket = std::net::UdpSocket::bind(address).unwrap();
        socket.set_nonblocking(true).unwrap();
        let log = Log::default();
        let server = serve_udp(UdpSocket::from_std(socket).unwrap(), reply, log.clone());
        let reserved = self.reserved.clone();
        tokio::spawn(async move {
            server.await;
            drop(reserved);
        });
        if let Reply::OverTcp(names) = reply {
            let listener = std::net::TcpListener::bind(address).unwrap();
            listener.set_nonblocking(true).unwrap();
            tokio::spawn(serve_tcp(TcpListener::from_std(listener).unwrap(), names));
        }
        log
    }
}

async fn serve_udp(socket: UdpSocket, reply: Reply, log: Log) {
    let mut buffer = [0; 512];
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        let query = &buffer[..length];
        if let (name, true) = question(query) {
            log.0.lock().unwrap().push(name);
        }
        // The response of a server without names, with one byte replaced.
        let changed = |at: usize, byte: u8| {
            let mut response = answer(query, &[]);
            response[at] = byte;
            response
        };
        let responses = match reply {
            Reply::Names(names) => vec![answer(query, names)],
            Reply::Slow(names) => {
                tokio::time::sleep(Duration::from_millis(20)).await;
                vec![answer(query, names)]
            }
            Reply::OverTcp(_) => vec![changed(2, 0x83)],
            Reply::AfterStrays(names) => {
                vec![vec![0], changed(0, !query[0]), changed(13, b'x'), answer(query, names)]
            }
            Reply::OnlyIpv4(names) if question(query).1 => vec![answer(query, names)],
            Reply::FailsFor(name) if question(query).0 == name => vec![changed(3, 0x80 | SERVFAIL)],
            Reply::FailsFor(_) => vec![answer(query, &[])],
            Reply::Pointer => {
                let mut response = changed(3, 0x80);
                response[7] = 1;
                response.extend(b"\xc0\x0c\0\x0c\0\x01\0\0\0\x1e\0\x09\x02zk\x04test\0");
                vec![response]
            }
            Reply::Services => {
                let mut response = changed(3, 0x80);
                response[7] = 3;
                let targets: [(u16, &[u8]); 3] =
                    [(2181, b"\x02zk\x04test\0"), (1, b"\0"), (2182, b"\x01a\x04test\0")];
                for (port, target) in targets {
                    response.extend(b"\xc0\x0c\0\x21\0\x01\0\0\0\x1e\0");
                    response.extend([6 + target.len() as u8, 0, 0, 0, 0]);
                    response.extend(port.to_be_bytes());
                    response.extend(target);
                }
                vec![response]
            }
            Reply::Code(code) => vec![changed(3, 0x80 | code)],
            Reply::Referral => vec![changed(3, 0)],
            Reply::OnlyIpv4(_) | Reply::Silence => vec![],
        };
        for response in responses {
            socket.send_to(&response, from).await.unwrap();
        }
    }
}

async fn serve_tcp(listener: TcpListener, names: Names) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut query = vec![0; stream.read_u16().await.unwrap().into()];
        stream.read_exact(&mut query).await.unwrap();
        let response = answer(&query, names);
        stream.write_u16(response.len() as u16).await.unwrap();
        stream.write_all(&response).await.unwrap();
    }
}

/// The name in a query, and whether the query is for IPv4 addresses.
fn question(query: &[u8]) -> (String, bool) {
    let (mut at, mut name) = (12, String::new());
    while query[at] != 0 {
        let label = &query[at + 1..=at + usize::from(query[at])];
        name.push_str(&String::from_utf8_lossy(label).to_ascii_lowercase());
        name.push('.');
        at += 1 + label.len();
    }
    (name, query[at + 2] == 1)
}

fn answer(query: &[u8], names: Names) -> Vec<u8> {
    let (name, is_ipv4) = question(query);
    let known = names.iter().find(|(known, _)| *known == name);
    let mut response = query.to_vec();
    // The flags of a response with recursion available.
    response[2] = 0x81;
    response[3] = if known.is_some() { 0x80 } else { 0x80 | NXDOMAIN };
    if let Some((_, ip)) = known.filter(|_| is_ipv4) {
        response[7] = 1;
        response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4]);
        response.extend(ip);
    }
    response
}
