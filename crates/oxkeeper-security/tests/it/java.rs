//! TLS with Java's own clients and servers: `cargo xtask test java`. Needs a JDK.
//!
//! The certificates are those of ZooKeeper's and Kafka's guides: every member signs its own, and all are in one trust
//! store. Each test runs keytool and `java/Peer.java` in a folder of its own.

mod chains;
mod generated;
mod patterns;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_security::certificate::Certificate;
use oxkeeper_security::tls::{ClientTls, Scope, ServerTls, TlsSettings};
use rustls::{ClientConnection, HandshakeKind, ServerConnection, Stream};
use tempfile::TempDir;

const PROTOCOLS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

/// Nothing here takes longer, however busy the machine is.
const LIMIT: Duration = Duration::from_secs(120);

fn keytool(folder: &Path, words: &str) {
    let mut command = Command::new("keytool");
    command.current_dir(folder).args(words.split(' ')).args([
        "-storepass",
        "changeit",
        "-noprompt",
    ]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "keytool {words}: {output:?}");
}

/// `ours.jks`, `theirs.jks` and `trust.jks` with both of their certificates.
fn stores() -> TempDir {
    let folder = TempDir::new().unwrap();
    for name in ["ours", "theirs"] {
        let subject = format!("-dname CN={name},O=ops -ext san=dns:localhost");
        keytool(
            folder.path(),
            &format!("-genkeypair -alias {name} -keyalg RSA {subject} -keystore {name}.jks"),
        );
        keytool(
            folder.path(),
            &format!("-exportcert -alias {name} -keystore {name}.jks -file {name}.crt"),
        );
        keytool(
            folder.path(),
            &format!("-importcert -alias {name} -keystore trust.jks -file {name}.crt"),
        );
    }
    folder
}

fn settings(folder: &Path, protocol: &str) -> TlsSettings {
    let lookup = |key: &str| match key {
        "ssl.keyStore.location" => Some(folder.join("ours.jks").display().to_string()),
        "ssl.trustStore.location" => Some(folder.join("trust.jks").display().to_string()),
        "ssl.keyStore.password" | "ssl.trustStore.password" => Some("changeit".into()),
        "ssl.enabledProtocols" => Some(protocol.to_owned()),
        _ => None,
    };
    TlsSettings::read(Scope::Client, lookup).unwrap()
}

fn peer(folder: &Path, role: &str, port: u16, protocol: &str) -> Child {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/java/Peer.java");
    let mut command = Command::new("timeout");
    command.current_dir(folder).args([&LIMIT.as_secs().to_string(), "java"]).arg(program);
    command.args([role, &port.to_string(), protocol, "theirs.jks", "trust.jks", "2"]);
    command.stdout(Stdio::piped()).spawn().unwrap()
}

fn accept(listener: &TcpListener) -> TcpStream {
    listener.set_nonblocking(true).unwrap();
    let start = Instant::now();
    loop {
        match listener.accept() {
            Ok((stream, _)) => return bounded(stream),
            Err(error) => assert!(start.elapsed() < LIMIT, "nobody connects: {error}"),
        }
        sleep(Duration::from_millis(10));
    }
}

fn bounded(stream: TcpStream) -> TcpStream {
    stream.set_nonblocking(false).unwrap();
    stream.set_read_timeout(Some(LIMIT)).unwrap();
    stream
}

#[test]
#[ignore = "needs a JDK"]
fn javas_clients_connect_and_resume_their_sessions() {
    let folder = stores();
    for protocol in PROTOCOLS {
        let server = ServerTls::load(&settings(folder.path(), protocol)).unwrap();
        let listener = TcpListener::bind("localhost:0").unwrap();
        let java = peer(folder.path(), "connect", listener.local_addr().unwrap().port(), protocol);
        for resumed in [false, true] {
            let mut tcp = accept(&listener);
            let mut tls = ServerConnection::new(server.config()).unwrap();
            let mut line = [0; 6];
            Stream::new(&mut tls, &mut tcp).read_exact(&mut line).unwrap();
            Stream::new(&mut tls, &mut tcp).write_all(&line).unwrap();
            assert_eq!(tls.handshake_kind() == Some(HandshakeKind::Resumed), resumed, "{protocol}");
            let client = &tls.peer_certificates().unwrap()[0];
            assert_eq!(Certificate::read(client).unwrap().subject(), "CN=theirs,O=ops");
        }
        let said = String::from_utf8(java.wait_with_output().unwrap().stdout).unwrap();
        assert_eq!(said, format!("{protocol} CN=ours,O=ops\n").repeat(2));
    }
}

#[test]
#[ignore = "needs a JDK"]
fn javas_servers_are_connected_to() {
    let folder = stores();
    for protocol in PROTOCOLS {
        let client = ClientTls::load(&settings(folder.path(), protocol)).unwrap();
        let mut java = peer(folder.path(), "accept", 0, protocol);
        let mut said = BufReader::new(java.stdout.take().unwrap()).lines().map(Result::unwrap);
        let port: u16 = said.next().unwrap().parse().unwrap();
        for _ in 0..2 {
            let mut tcp = bounded(TcpStream::connect(("localhost", port)).unwrap());
            let mut tls =
                ClientConnection::new(client.config(), "localhost".try_into().unwrap()).unwrap();
            let mut line = [0; 6];
            Stream::new(&mut tls, &mut tcp).write_all(b"hello\n").unwrap();
            Stream::new(&mut tls, &mut tcp).read_exact(&mut line).unwrap();
            assert_eq!(&line, b"hello\n");
            assert_eq!(said.next().unwrap(), format!("{protocol} CN=ours,O=ops"));
        }
        assert!(java.wait().unwrap().success());
    }
}
