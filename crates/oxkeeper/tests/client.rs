//! The client library against a server's process: in the open, over TLS, with logins.
//! Source: `docs/spec/client-protocol.md` 10, 12, 13, 18.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

#[allow(dead_code, unused_macros)]
#[path = "../../oxkeeper-client/examples/greeting.rs"]
mod greeting;

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use oxkeeper_client::{
    ANY_VERSION, Access, Acl, Client, CreateMode, Error, ErrorCode, Event, EventKind, Found,
    HostPort, Operation, Outcome, Read, Scope, Session, Settings, State, Target, TlsSettings,
    WatchKind, words,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};
use tokio::io::copy_bidirectional;
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(30);

/// A standalone server's process; killed when the test ends.
struct Server {
    child: Child,
    port: u16,
    dir: tempfile::TempDir,
    words: Vec<String>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

impl Server {
    /// Starts it with lines in its zoo.cfg and words `-Dname=value`.
    fn start(settings: &str, words: &[&str]) -> Server {
        let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
        let data = dir.path().join("data");
        let text = format!(
            "tickTime=500\ndataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n{settings}",
            data.display()
        );
        fs::write(dir.path().join("zoo.cfg"), text).unwrap();
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        let child = run(dir.path(), &words);
        Server { child, port, dir, words }
    }

    fn stop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn start_again(&mut self) {
        self.child = run(self.dir.path(), &self.words);
    }

    async fn client(&self) -> Client {
        client(settings(&format!("127.0.0.1:{}", self.port))).await
    }
}

fn run(dir: &Path, words: &[String]) -> Child {
    Command::new(env!("CARGO_BIN_EXE_oxkeeper"))
        .arg("server")
        .args(words)
        .arg(dir.join("zoo.cfg"))
        .env_remove("RUST_LOG")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

fn settings(connect: &str) -> Settings {
    Settings { session_timeout: Duration::from_secs(10), ..Settings::new(connect).unwrap() }
}

/// Connects to a server that may still be starting.
async fn client(settings: Settings) -> Client {
    let client = Client::open(settings, |_| ());
    timeout(LIMIT, client.connected()).await.expect("a session in time").unwrap();
    client
}

async fn make(client: &Client, path: &str, data: Option<&[u8]>) {
    client.create(path, data, &Acl::open_unsafe(), CreateMode::Persistent).await.unwrap();
}

#[tokio::test]
async fn the_example_of_the_documentation_runs() {
    let server = Server::start("", &[]);
    server.client().await;
    greeting::greet(&format!("127.0.0.1:{}", server.port)).await.unwrap();
}

#[tokio::test]
async fn every_operation_is_answered() {
    let server = Server::start("", &[]);
    let client = server.client().await;
    let open = Acl::open_unsafe();

    make(&client, "/null", None).await;
    make(&client, "/empty", Some(b"")).await;
    assert_eq!(client.get_data("/null", false).await.unwrap().0, None);
    assert_eq!(client.get_data("/empty", false).await.unwrap().0, Some(Vec::new()));

    let (path, stat) =
        client.create2("/empty/job-", None, &open, CreateMode::EphemeralSequential).await.unwrap();
    assert_eq!((path.as_str(), stat.version), ("/empty/job-0000000000", 0));
    assert_eq!(client.get_ephemerals("/empty").await.unwrap(), std::slice::from_ref(&path));
    client.create("/box", None, &open, CreateMode::Container).await.unwrap();
    assert_eq!(client.get_children("/empty", false).await.unwrap(), ["job-0000000000"]);
    assert_eq!(client.get_children2("/empty", false).await.unwrap().1.num_children, 1);
    assert_eq!(client.get_all_children_number("/empty").await.unwrap(), 1);

    let stat = client.set_data("/empty", Some(b"x"), 0).await.unwrap();
    assert_eq!((stat.version, stat.data_length), (1, 1));
    let wrong = client.set_data("/empty", Some(b"y"), 0).await.unwrap_err();
    assert_eq!(wrong, Error::Refused(ErrorCode::BadVersion));
    let acl = vec![Acl::new(31, "world", "anyone")];
    assert_eq!(client.set_acl("/empty", &acl, 0).await.unwrap().aversion, 1);
    assert_eq!(client.get_acl("/empty").await.unwrap().0, acl);

    assert_eq!(client.exists("/none", false).await.unwrap(), None);
    client.delete("/null", ANY_VERSION).await.unwrap();
    client.sync("/").await.unwrap();
    assert!(client.get_config(false).await.is_ok());
    assert_eq!(client.who_am_i().await.unwrap()[0].scheme, "ip");
    assert_eq!(client.get_data("no-path", false).await.unwrap_err().code(), -101);

    client.close().await;
    assert_eq!(client.state(), State::Closed);
    assert_eq!(client.sync("/").await.unwrap_err(), Error::Refused(ErrorCode::SessionExpired));
}

#[tokio::test]
async fn a_multi_does_all_or_nothing() {
    let server = Server::start("", &[]);
    let client = server.client().await;
    let open = Acl::open_unsafe();
    let create =
        |path| Operation::Create { path, data: None, acl: &open, mode: CreateMode::Persistent };
    let done = client
        .multi(&[create("/a"), create("/a/b"), Operation::Check { path: "/a", version: 0 }])
        .await;
    let created = |path: &str| Outcome::Created(path.to_owned());
    assert_eq!(done.unwrap(), [created("/a"), created("/a/b"), Outcome::Checked]);

    let delete = |path| Operation::Delete { path, version: ANY_VERSION };
    let failed = client.multi(&[delete("/a/b"), delete("/none"), delete("/a")]).await.unwrap_err();
    assert_eq!(failed, Error::Multi { at: 1, code: ErrorCode::NoNode });

    let read = client.multi_read(&[Read::Children("/a"), Read::Data("/none")]).await.unwrap();
    assert_eq!(read[0], Ok(Found::Children(vec!["b".to_owned()])));
    assert_eq!(read[1], Err(Error::Refused(ErrorCode::NoNode)));
}

#[tokio::test]
async fn requests_are_carried_out_in_the_order_of_the_calls() {
    let server = Server::start("", &[]);
    let client = server.client().await;
    make(&client, "/n", None).await;
    let replies: Vec<_> =
        (0..2000).map(|version| client.set_data("/n", Some(b"x"), version)).collect();
    for (reply, version) in replies.into_iter().zip(1..) {
        assert_eq!(reply.await.unwrap().version, version);
    }
}

#[tokio::test]
async fn a_chroot_stands_before_every_path_and_nobody_sees_it() {
    let server = Server::start("", &[]);
    let outside = server.client().await;
    make(&outside, "/app", Some(b"top")).await;
    let inside = client(settings(&format!("127.0.0.1:{}/app", server.port))).await;
    assert_eq!(inside.get_data("/", false).await.unwrap().0.unwrap(), b"top");
    let mut events = inside.events();
    inside.add_watch("/", true).await.unwrap();
    make(&outside, "/app/x", None).await;
    let Some(Event::Changed { kind, path, zxid }) = events.recv().await else { panic!("no event") };
    assert_eq!((kind, path.as_str()), (EventKind::NodeCreated, "/x"));
    assert_eq!(zxid, outside.exists("/app/x", false).await.unwrap().unwrap().czxid);
}

/// Carries connections to a server, until they are cut.
struct Line {
    port: u16,
    open: Arc<AtomicBool>,
}

impl Line {
    async fn to(server: u16) -> Line {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let open = Arc::new(AtomicBool::new(true));
        let is_open = open.clone();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let is_open = is_open.clone();
                tokio::spawn(async move {
                    if !is_open.load(Ordering::Relaxed) {
                        return;
                    }
                    let mut server =
                        tokio::net::TcpStream::connect(("127.0.0.1", server)).await.unwrap();
                    let cut = async {
                        while is_open.load(Ordering::Relaxed) {
                            tokio::time::sleep(Duration::from_millis(5)).await;
                        }
                    };
                    tokio::select! {
                        _ = copy_bidirectional(&mut client, &mut server) => {}
                        () = cut => {}
                    }
                });
            }
        });
        Line { port, open }
    }

    fn set(&self, open: bool) {
        self.open.store(open, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn what_happened_while_there_was_no_connection_is_told_by_the_watches() {
    let server = Server::start("", &[]);
    let other = server.client().await;
    for path in ["/data", "/children", "/gone", "/quiet"] {
        make(&other, path, None).await;
    }
    let line = Line::to(server.port).await;
    let watcher = client(settings(&format!("127.0.0.1:{}", line.port))).await;
    let session = watcher.session();
    watcher.get_data("/data", true).await.unwrap();
    watcher.get_children("/children", true).await.unwrap();
    watcher.get_data("/gone", true).await.unwrap();
    watcher.get_data("/quiet", true).await.unwrap();
    assert_eq!(watcher.exists("/new", true).await.unwrap(), None);
    watcher.add_watch("/quiet", true).await.unwrap();
    // Far more than one request can carry.
    let many: Vec<_> = (0..4000).map(|n| watcher.exists(&format!("/{n:0>100}"), true)).collect();
    for reply in many {
        assert_eq!(reply.await.unwrap(), None);
    }

    let mut states = watcher.states();
    let mut events = watcher.events();
    line.set(false);
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    other.set_data("/data", None, ANY_VERSION).await.unwrap();
    make(&other, "/children/x", None).await;
    other.delete("/gone", ANY_VERSION).await.unwrap();
    make(&other, "/new", None).await;
    line.set(true);
    timeout(LIMIT, watcher.connected()).await.unwrap().unwrap();
    watcher.sync("/").await.unwrap();

    let mut told = Vec::new();
    while let Ok(event) = events.try_recv() {
        match event {
            Event::Changed { kind, path, .. } => told.push((path, kind)),
            Event::State(_) | Event::LoggedIn => {}
        }
    }
    told.sort_by(|one, other| one.0.cmp(&other.0));
    let expected = [
        ("/children", EventKind::NodeChildrenChanged),
        ("/data", EventKind::NodeDataChanged),
        ("/gone", EventKind::NodeDeleted),
        ("/new", EventKind::NodeCreated),
    ];
    assert_eq!(told, expected.map(|(path, kind)| (path.to_owned(), kind)));
    assert_eq!(watcher.session(), session);
    assert_eq!(watcher.watches("/quiet", None), [WatchKind::Data, WatchKind::Recursive]);
    assert_eq!(watcher.watches("/data", None), []);

    make(&other, "/quiet/below", None).await;
    let event = timeout(LIMIT, events.recv()).await.unwrap().unwrap();
    assert!(matches!(event, Event::Changed { path, .. } if path == "/quiet/below"));
    watcher.remove_watches("/quiet", None).await.unwrap();
    other.delete("/quiet/below", ANY_VERSION).await.unwrap();
    watcher.sync("/").await.unwrap();
    assert!(events.try_recv().is_err());
}

#[tokio::test]
async fn a_session_outlives_its_server() {
    let mut server = Server::start("", &[]);
    let client = server.client().await;
    client.create("/mine", None, &Acl::open_unsafe(), CreateMode::Ephemeral).await.unwrap();
    let mut states = client.states();
    server.stop();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    assert!(matches!(client.sync("/").await, Err(Error::ConnectionLoss(_))));
    server.start_again();
    timeout(LIMIT, client.connected()).await.unwrap().unwrap();
    let stat = client.exists("/mine", false).await.unwrap().unwrap();
    assert_eq!(stat.ephemeral_owner, client.session().unwrap().id);
}

#[tokio::test]
async fn a_session_goes_on_in_another_client_or_has_expired() {
    let server = Server::start("", &[]);
    let client = server.client().await;
    let session = client.session();
    drop(client);
    let resumed = Settings { resume: session, ..settings(&format!("127.0.0.1:{}", server.port)) };
    let next = Client::connect(resumed.clone()).await.unwrap();
    assert_eq!(next.session(), session);
    next.close().await;
    let late = Client::connect(resumed.clone()).await.unwrap_err();
    assert_eq!(late, Error::Refused(ErrorCode::SessionExpired));
    let forged = Session { password: [1; 16], ..session.unwrap() };
    let forged = Client::connect(Settings { resume: Some(forged), ..resumed }).await;
    assert_eq!(forged.unwrap_err(), Error::Refused(ErrorCode::SessionExpired));
}

/// An authority and what it has signed, as PEM files.
struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    dir: tempfile::TempDir,
}

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let authority = Authority { issuer, dir: tempfile::tempdir().unwrap() };
        fs::write(authority.path("ca.crt"), authority.issuer.pem()).unwrap();
        authority
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes NAME.crt, NAME.key, and both together as NAME.pem; the certificate is for this host.
    fn issue(&self, name: &str, host: &str) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let certificate = params.signed_by(&key, &self.issuer).unwrap().pem();
        fs::write(self.path(&format!("{name}.crt")), &certificate).unwrap();
        fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
        fs::write(self.path(&format!("{name}.pem")), key.serialize_pem() + &certificate).unwrap();
    }

    /// A server whose certificate is for `host`; its port for TLS.
    fn server(&self, host: &str, more: &str) -> (Server, u16) {
        self.issue("server", host);
        self.issue("ann", "ann");
        let (port, ca) = (free_port(), self.path("ca.crt"));
        let server = Server::start(
            &format!(
                "secureClientPort={port}\nssl.keyStore.location={}\nssl.trustStore.location={}\n\
                 ssl.trustStore.type=PEM\n{more}",
                self.path("server.pem").display(),
                ca.display(),
            ),
            &[],
        );
        (server, port)
    }

    fn access(&self, own: Option<&str>) -> Access {
        let path = |name: &str| Some(self.path(name).display().to_string());
        let setting = |key: &str| match key {
            "ssl.trustStore.location" => path("ca.crt"),
            "ssl.trustStore.type" => Some("PEM".to_owned()),
            "ssl.keyStore.location" => own.and_then(path),
            _ => None,
        };
        Access::default().with_tls(&TlsSettings::read(Scope::Client, setting).unwrap()).unwrap()
    }
}

#[tokio::test]
async fn a_client_with_a_certificate_is_who_it_says_over_tls() {
    let authority = Authority::new();
    let (server, port) = authority.server("localhost", "");
    server.client().await;
    let access = authority.access(Some("ann.pem"));
    let secured = Settings { access: access.clone(), ..settings(&format!("localhost:{port}")) };
    let client = client(secured).await;
    let ids = client.who_am_i().await.unwrap();
    assert!(ids.iter().any(|id| id.scheme == "x509" && id.id == "CN=ann"), "{ids:?}");
    let large = vec![7; 900_000];
    make(&client, "/large", Some(&large)).await;
    assert_eq!(client.get_data("/large", false).await.unwrap().0.unwrap(), large);

    let localhost = HostPort { host: "localhost".to_owned(), port };
    let target = Target::resolve(&localhost).await.unwrap().remove(0);
    let answer = words::ask(&access, &target, "srvr").await.unwrap();
    assert_eq!(words::mode(&answer), Some("standalone"));
}

#[tokio::test]
async fn tls_refuses_a_server_of_another_name_and_a_client_without_a_certificate() {
    let authority = Authority::new();
    let (server, port) = authority.server("elsewhere", "");
    server.client().await;
    let refusal = |access| async move {
        let settings = Settings { access, ..settings(&format!("localhost:{port}")) };
        Client::connect(settings).await.unwrap_err().to_string()
    };
    let text = refusal(authority.access(Some("ann.pem"))).await;
    assert!(text.contains("the server's certificate is refused"), "{text}");
    let text = refusal(Access::default()).await;
    assert!(text.contains("connection lost: localhost"), "{text}");

    let (server, port) = authority.server("localhost", "");
    server.client().await;
    let settings =
        Settings { access: authority.access(None), ..settings(&format!("localhost:{port}")) };
    let text = Client::connect(settings).await.unwrap_err().to_string();
    assert!(text.contains("the server wants a certificate from its clients"), "{text}");
}

fn jaas(dir: &Path, name: &str, text: &str) -> PathBuf {
    let path = dir.join(name);
    fs::write(&path, text).unwrap();
    path
}

#[tokio::test]
async fn a_client_logs_in_with_its_password_on_every_connection() {
    const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let dir = tempfile::tempdir().unwrap();
    let file = jaas(dir.path(), "server", &format!("Server {{ {MODULE} user_bob=\"secret\"; }};"));
    let word = format!("-Djava.security.auth.login.config={}", file.display());
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
    let mut server = Server::start(provider, &[&word]);
    server.client().await;

    let with_password = |password: &str| {
        let text = format!("Client {{ {MODULE} username=\"bob\" password=\"{password}\"; }};");
        let file = jaas(dir.path(), password, &text).display().to_string();
        let access = Access::read(|key| match key {
            "java.security.auth.login.config" => Some(file.clone()),
            "zookeeper.fips-mode" => Some("false".to_owned()),
            _ => None,
        });
        Settings { access: access.unwrap(), ..settings(&format!("127.0.0.1:{}", server.port)) }
    };
    let wrong = Client::connect(with_password("guessed")).await.unwrap_err();
    assert_eq!(wrong.code(), ErrorCode::AuthFailed.code());

    let bob = client(with_password("secret")).await;
    let is_bob =
        |ids: Vec<oxkeeper_client::Id>| ids.iter().any(|id| id.scheme == "sasl" && id.id == "bob");
    assert!(is_bob(bob.who_am_i().await.unwrap()));
    let mut states = bob.states();
    server.stop();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    server.start_again();
    timeout(LIMIT, bob.connected()).await.unwrap().unwrap();
    assert!(is_bob(bob.who_am_i().await.unwrap()));
}

#[tokio::test]
async fn identities_are_proven_again_on_every_connection() {
    let mut server = Server::start("", &[]);
    let client = server.client().await;
    client.add_auth("digest", "ben:passwd").await.unwrap();
    let mut states = client.states();
    server.stop();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    server.start_again();
    timeout(LIMIT, client.connected()).await.unwrap().unwrap();
    assert!(client.who_am_i().await.unwrap().iter().any(|id| id.scheme == "digest"));

    let refused = client.add_auth("nonsense", "x").await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::AuthFailed.code());
    assert_eq!(client.state(), State::AuthFailed);
    assert_eq!(client.sync("/").await.unwrap_err(), refused);
}

/// Runs a command of the binary; its exit code and all that it says.
fn command(words: &[&str], variables: &[(&str, &Path)]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_oxkeeper"))
        .args(words)
        .envs(variables.iter().copied())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8(text).unwrap())
}

/// Repeats a command until it succeeds.
fn succeeds(words: &[&str], variables: &[(&str, &Path)]) -> String {
    let start = Instant::now();
    loop {
        match command(words, variables) {
            (0, text) => return text,
            (code, text) => assert!(start.elapsed() < LIMIT, "{words:?}: {code} {text}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn every_command_speaks_tls() {
    let authority = Authority::new();
    let (server, port) = authority.server("localhost", "4lw.commands.whitelist=*\n");
    let (port, at) = (port.to_string(), format!("localhost:{port}"));
    let [ca, cert, key] =
        ["ca.crt", "ann.crt", "ann.key"].map(|name| authority.path(name).display().to_string());
    let keys = ["--ca", &ca, "--cert", &cert, "--key", &key];
    let with = |words: &[&str]| succeeds(&[words, &keys].concat(), &[]);

    assert!(with(&["ready", &port, "--host", "localhost"]).contains("is serving (standalone)"));
    assert!(
        with(&["bench", "-c", &at, "--duration", "100ms", "--warmup", "0s", "--json"])
            .contains("errors")
    );
    assert!(with(&["journal", "write", "--connect", &at, "--count", "2"]).contains("ack 1 "));
    let shell =
        |words: &[&str]| succeeds(&[&["shell", "-server", &at], &keys[..], words].concat(), &[]);
    assert_eq!(shell(&["create", "/hello", "world"]), "Created /hello\n");
    assert_eq!(shell(&["get", "/hello"]), "world\n");

    // On the server's machine its own keys do.
    let conf = [("ZOOCFGDIR", server.dir.path())];
    assert!(succeeds(&["ready", &port, "--tls"], &conf).contains("is serving (standalone)"));
    assert!(succeeds(&["metrics", &port, "--tls"], &conf).contains("zk_version"));
    let (code, text) = command(&["ready", &port], &conf);
    assert_eq!(code, 1, "{text}");
}

/// Source: `docs/spec/operations.md` 3.6.
#[test]
fn what_clients_asked_for_is_sent_again() {
    let admin = free_port();
    let server = Server::start(
        &format!(
            "admin.serverPort={admin}\nadmin.serverAddress=127.0.0.1\nadmin.record.enabled=true\n"
        ),
        &[],
    );
    let at = format!("127.0.0.1:{}", server.port);
    let began = Instant::now();
    while command(&["ready", &server.port.to_string()], &[]).0 != 0 {
        assert!(began.elapsed() < LIMIT, "no server");
    }
    let file = server.dir.path().join("clients.rec");
    let (file, place) = (file.to_str().unwrap(), format!("127.0.0.1:{admin}"));
    let load = ["bench", "-c", &at, "--workload", "lock", "-n", "4", "--duration", "3s", "--json"];
    let load = std::thread::scope(|scope| {
        let load = scope.spawn(|| succeeds(&load, &[]));
        std::thread::sleep(Duration::from_millis(1000));
        let words = ["bench", "-c", &at, "--record", file, "--admin", &place, "--duration", "1s"];
        let told = succeeds(&words, &[]);
        assert!(told.contains(" requests of 4 connections"), "{told}");
        // What is there is not overwritten.
        assert_eq!(command(&words, &[]).0, 1);
        load.join().unwrap()
    });
    let report = |text: &str| -> serde_json::Value { serde_json::from_str(text).unwrap() };
    assert_eq!(report(&load)["errors"], serde_json::json!({}));

    let replayed =
        succeeds(&["bench", "-c", &at, "--replay", file, "--speed", "0.5", "--json"], &[]);
    let replayed = report(&replayed);
    assert_eq!((&replayed["workload"], &replayed["connections"]), (&"replay".into(), &4.into()));
    let count = |kind: &str| replayed["latency"][kind]["count"].as_u64().unwrap();
    assert!(count("create") > 0 && count("list") > 0, "{replayed}");
    // A lock that was held when the recording began cannot be given back.
    assert!(count("create").abs_diff(count("delete")) <= 8, "{replayed}");
    let clean = succeeds(&["shell", "-server", &at, "ls", "/"], &[]);
    assert_eq!(clean.trim(), "zookeeper");
}

#[test]
fn bench_lists_and_watches_on_what_answers_at_once() {
    for load in ["list", "watch", "watch --persistent --idle-watches 3"] {
        let words = format!("bench --bare --json -n 4 -d 1s --warmup 200ms -w {load}");
        let report = succeeds(&words.split(' ').collect::<Vec<_>>(), &[]);
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert!(report["operations"].as_u64().unwrap() > 8, "{report}");
        assert_eq!(report["errors"], serde_json::json!({}));
    }
}
