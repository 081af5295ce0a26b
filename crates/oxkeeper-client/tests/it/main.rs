//! The client library against test servers: in plaintext, over TLS, with logins.
//! Source: `docs/spec/client-protocol.md` 10, 12, 13, 18.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

#[allow(dead_code, unused_macros)]
#[path = "../../examples/greeting.rs"]
mod greeting;
#[allow(dead_code)]
#[path = "../../examples/lock.rs"]
mod lock_example;

mod authority;
mod keeper;
mod keeper_detection;
mod lock_faults;
mod locks;
mod mock;
mod proxy;
mod required_authentication;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use authority::Authority;
use oxkeeper_client::{
    ANY_VERSION, Access, Acl, Client, CreateMode, Error, ErrorCode, Event, EventKind, Found,
    HostPort, Operation, Outcome, Read, Scope, Session, Settings, State, Target, TlsSettings,
    WatchKind, words,
};
use oxkeeper_testkit::{TestEnsemble, TestServer};
use tokio::io::copy_bidirectional;
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(30);

async fn connect(server: &TestServer) -> Client {
    client(settings(&server.connect_string())).await
}

fn settings(connect: &str) -> Settings {
    Settings { session_timeout: Duration::from_secs(10), ..Settings::new(connect).unwrap() }
}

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
    let server = TestServer::start().unwrap();
    greeting::greet(&server.connect_string()).await.unwrap();
}

#[tokio::test]
async fn a_client_and_its_lock_can_be_used_across_a_caught_panic() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let lock = oxkeeper_client::Lock::new(&client, "/job");
    let caught = std::panic::catch_unwind(|| panic!("{client:?} {lock:?}"));
    assert!(caught.is_err());
    client.sync("/").await.unwrap();
}

#[tokio::test]
async fn every_operation_is_answered() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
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
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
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
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    make(&client, "/n", None).await;
    let replies: Vec<_> =
        (0..2000).map(|version| client.set_data("/n", Some(b"x"), version)).collect();
    for (reply, version) in replies.into_iter().zip(1..) {
        assert_eq!(reply.await.unwrap().version, version);
    }
}

#[tokio::test]
async fn a_chroot_stands_before_every_path_and_nobody_sees_it() {
    let server = TestServer::start().unwrap();
    let outside = connect(&server).await;
    make(&outside, "/app", Some(b"top")).await;
    let inside = client(settings(&format!("{}/app", server.connect_string()))).await;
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
    let server = TestServer::start().unwrap();
    let other = connect(&server).await;
    for path in ["/data", "/children", "/gone", "/quiet"] {
        make(&other, path, None).await;
    }
    let line = Line::to(server.address().port()).await;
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
    let mut server = TestServer::start().unwrap();
    let client = connect(&server).await;
    client.create("/mine", None, &Acl::open_unsafe(), CreateMode::Ephemeral).await.unwrap();
    let mut states = client.states();
    server.stop().unwrap();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    assert!(matches!(client.sync("/").await, Err(Error::ConnectionLoss(_))));
    server.restart().unwrap();
    timeout(LIMIT, client.connected()).await.unwrap().unwrap();
    let stat = client.exists("/mine", false).await.unwrap().unwrap();
    assert_eq!(stat.ephemeral_owner, client.session().unwrap().id);
}

#[tokio::test]
async fn a_session_moves_to_another_member_with_its_watches() {
    let mut ensemble = TestEnsemble::start(3).unwrap();
    let watcher = client(settings(&ensemble.connect_string())).await;
    let (session, mut events) = (watcher.session(), watcher.events());
    assert_eq!(watcher.exists("/later", true).await.unwrap(), None);
    // One of these restarts takes the watcher's server away.
    (0..3).for_each(|index| ensemble.restart(index).unwrap());
    make(&connect(&ensemble.servers()[0]).await, "/later", None).await;
    loop {
        if let Event::Changed { kind, path, .. } =
            timeout(LIMIT, events.recv()).await.unwrap().unwrap()
        {
            assert_eq!((kind, path.as_str()), (EventKind::NodeCreated, "/later"));
            break;
        }
    }
    assert_eq!(watcher.session(), session);
}

#[tokio::test]
async fn a_session_goes_on_in_another_client_or_has_expired() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let session = client.session();
    drop(client);
    let resumed = Settings { resume: session, ..settings(&server.connect_string()) };
    let next = Client::connect(resumed.clone()).await.unwrap();
    assert_eq!(next.session(), session);
    next.close().await;
    let late = Client::connect(resumed.clone()).await.unwrap_err();
    assert_eq!(late, Error::Refused(ErrorCode::SessionExpired));
    let forged = Session { password: [1; 16], ..session.unwrap() };
    let forged = Client::connect(Settings { resume: Some(forged), ..resumed }).await;
    assert_eq!(forged.unwrap_err(), Error::Refused(ErrorCode::SessionExpired));
}

impl Authority {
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
    let (_server, reserved) = authority.server("localhost");
    let port = reserved.port();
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
    let (_server, reserved) = authority.server("elsewhere");
    let port = reserved.port();
    let refusal = |access| async move {
        let settings = Settings { access, ..settings(&format!("localhost:{port}")) };
        Client::connect(settings).await.unwrap_err().to_string()
    };
    let text = refusal(authority.access(Some("ann.pem"))).await;
    assert!(text.contains("the server's certificate is not accepted"), "{text}");
    let text = refusal(Access::default()).await;
    assert!(text.contains("connection lost: localhost"), "{text}");

    let (_server, reserved) = authority.server("localhost");
    let port = reserved.port();
    let settings =
        Settings { access: authority.access(None), ..settings(&format!("localhost:{port}")) };
    let text = Client::connect(settings).await.unwrap_err().to_string();
    assert!(text.contains("the server requires a client certificate"), "{text}");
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
    let mut server = TestServer::start_with(&[
        ("java.security.auth.login.config", file.to_str().unwrap()),
        ("authProvider.1", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"),
    ])
    .unwrap();

    let with_password = |password: &str| {
        let text = format!("Client {{ {MODULE} username=\"bob\" password=\"{password}\"; }};");
        let file = jaas(dir.path(), password, &text).display().to_string();
        let access = Access::read(|key| match key {
            "java.security.auth.login.config" => Some(file.clone()),
            "zookeeper.fips-mode" => Some("false".to_owned()),
            _ => None,
        });
        Settings { access: access.unwrap(), ..settings(&server.connect_string()) }
    };
    let wrong = Client::connect(with_password("guessed")).await.unwrap_err();
    assert_eq!(wrong.code(), ErrorCode::AuthFailed.code());

    let bob = client(with_password("secret")).await;
    let is_bob =
        |ids: Vec<oxkeeper_client::Id>| ids.iter().any(|id| id.scheme == "sasl" && id.id == "bob");
    assert!(is_bob(bob.who_am_i().await.unwrap()));
    let mut states = bob.states();
    server.stop().unwrap();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    server.restart().unwrap();
    timeout(LIMIT, bob.connected()).await.unwrap().unwrap();
    assert!(is_bob(bob.who_am_i().await.unwrap()));
}

#[tokio::test]
async fn identities_are_proven_again_on_every_connection() {
    let mut server = TestServer::start().unwrap();
    let client = connect(&server).await;
    client.add_auth("digest", "ben:passwd").await.unwrap();
    let mut states = client.states();
    server.stop().unwrap();
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    server.restart().unwrap();
    timeout(LIMIT, client.connected()).await.unwrap().unwrap();
    assert!(client.who_am_i().await.unwrap().iter().any(|id| id.scheme == "digest"));

    let refused = client.add_auth("nonsense", "x").await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::AuthFailed.code());
    assert_eq!(client.state(), State::AuthFailed);
    assert_eq!(client.sync("/").await.unwrap_err(), refused);
}
