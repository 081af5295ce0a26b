//! The public methods of `TestServer` and `TestEnsemble`.

use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};

use oxkeeper_client::{CreateMode, State};
use oxkeeper_testkit::{Error, Mode, ReservedPort, TestEnsemble, TestServer};

use crate::{connect, create, wait_for_state};

#[test]
fn a_server_needs_no_runtime_and_removes_its_data() {
    let server = TestServer::start().unwrap();
    assert!(server.address().ip().is_loopback());
    assert_eq!(server.mode(), Some(Mode::Standalone));
    let directory = server.directory().to_owned();
    assert!(directory.join("version-2").is_dir());
    drop(server);
    assert!(!directory.exists());
}

#[test]
fn wrong_settings_are_refused_by_name() {
    let misspelled = TestServer::start_with(&[("snapcount", "5")]).unwrap_err();
    assert_eq!(misspelled.to_string(), "there is no setting snapcount. Did you mean snapCount?");
    for key in ["dataDir", "clientPort", "server.4"] {
        let reserved = TestServer::start_with(&[(key, "1")]);
        assert!(matches!(reserved, Err(Error::ReservedSetting(name)) if name == key));
    }
    assert!(matches!(TestServer::start_with(&[("tickTime", "x")]), Err(Error::Start(_))));
    assert!(matches!(TestEnsemble::start(0), Err(Error::EnsembleSize(0))));
}

#[test]
#[cfg(target_os = "linux")]
fn the_system_gives_a_reserved_port_to_no_other_socket() {
    let reserved: Vec<_> = (0..200).map(|_| ReservedPort::new().unwrap()).collect();
    // Without the reservations, about a hundred of these would collide.
    for _ in 0..5000 {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        assert!(reserved.iter().all(|reserved| reserved.port() != port));
    }
    let refused = TcpStream::connect(reserved[0].address()).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn a_restart_keeps_the_port_the_data_and_the_sessions() {
    let mut server = TestServer::start().unwrap();
    let client = connect(&server.connect_string()).await;
    create(&client, "/mine", CreateMode::Ephemeral).await.unwrap();
    server.stop().unwrap();
    wait_for_state(&client, State::Connecting).await;
    assert!(matches!(server.expire_session(1), Err(Error::NotRunning)));
    server.restart().unwrap();
    wait_for_state(&client, State::Connected).await;
    let stat = client.exists("/mine", false).await.unwrap().unwrap();
    assert_eq!(stat.ephemeral_owner, client.session().unwrap().id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_session_loses_its_ephemerals_and_its_client_is_told() {
    let server = TestServer::start().unwrap();
    let other = connect(&server.connect_string()).await;
    let client = connect(&server.connect_string()).await;
    create(&client, "/mine", CreateMode::Ephemeral).await.unwrap();
    let session = client.session().unwrap().id;
    server.expire_session(session).unwrap();
    assert_eq!(other.exists("/mine", false).await.unwrap(), None);
    wait_for_state(&client, State::Expired).await;
    assert!(matches!(server.expire_session(session), Err(Error::NoSuchSession(_))));
    assert!(matches!(server.expire_session(0), Err(Error::NoSuchSession(0))));
}

#[tokio::test]
async fn sessions_on_every_member_can_be_expired() {
    for local_sessions in ["false", "true"] {
        let settings = [("localSessionsEnabled", local_sessions)];
        let ensemble = TestEnsemble::start_with(3, &settings).unwrap();
        for server in ensemble.servers() {
            let client = connect(&server.connect_string()).await;
            ensemble.expire_session(client.session().unwrap().id).unwrap();
            wait_for_state(&client, State::Expired).await;
        }
    }
}

#[tokio::test]
async fn an_ensemble_keeps_its_data_when_all_servers_restart() {
    let mut ensemble = TestEnsemble::start(3).unwrap();
    let client = connect(&ensemble.connect_string()).await;
    create(&client, "/kept", CreateMode::Persistent).await.unwrap();
    let leader = ensemble.leader().unwrap();
    ensemble.stop(leader).unwrap();
    assert_ne!(ensemble.leader().unwrap(), leader);
    (0..3).for_each(|index| ensemble.stop(index).unwrap());
    assert!(matches!(ensemble.leader(), Err(Error::NotRunning)));
    (0..3).for_each(|index| ensemble.restart(index).unwrap());
    for server in ensemble.servers() {
        let client = connect(&server.connect_string()).await;
        assert!(client.exists("/kept", false).await.unwrap().is_some());
    }
}

#[test]
fn an_ensemble_of_one_has_a_leader() {
    assert_eq!(TestEnsemble::start(1).unwrap().leader().unwrap(), 0);
}
