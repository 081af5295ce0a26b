//! The commands `events`, `zabstate` and `ended_sessions`, on the AdminServer and through `oxsu`.

use std::io::{Read, Write};
use std::net::TcpStream;

use oxkeeper_client::diagnostics::{self, Error};
use oxkeeper_client::{Access, Acl, Client, CreateMode, HostPort, Settings};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::process::{Process, ask, connect, free_port, until, wait_until_it_serves};
use crate::test_dir::TestDir;

const SUPER: &str = "super:secret";

struct Server {
    process: Process,
    client: u16,
    admin: u16,
}

impl Server {
    fn start(id: usize, more: &str) -> Server {
        let (client, admin, dir) = (free_port(), free_port(), TestDir::new());
        std::fs::write(dir.path().join("myid"), id.to_string()).unwrap();
        let config = format!(
            "dataDir=DIR\nclientPort={client}\nclientPortAddress=127.0.0.1\n\
             admin.serverPort={admin}\nadmin.serverAddress=127.0.0.1\ntickTime=100\n\
             initLimit=200\nsyncLimit=200\nmaxSessionTimeout=60000\nforceSync=no\n\
             preAllocSize=64\nDigestAuthenticationProvider.superDigest={}\n{more}\n",
            oxkeeper_server::digest(SUPER)
        );
        Server { process: Process::server_in(dir, &config, &[], &[]), client, admin }
    }

    fn standalone(more: &str) -> Server {
        let server = Server::start(1, more);
        wait_until_it_serves(server.client);
        server
    }

    /// Returns the status and the answer of an AdminServer command.
    fn get_as(&self, user: Option<&str>, command: &str) -> (u16, Value) {
        let header = user.map(|it| format!("Authorization: digest {it}\r\n")).unwrap_or_default();
        let request = format!(
            "GET /commands/{command} HTTP/1.1\r\nHost: x\r\n{header}Connection: close\r\n\r\n"
        );
        let text = ask(self.admin, request).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
    }

    fn get(&self, command: &str) -> Value {
        self.get_as(Some(SUPER), command).1
    }

    async fn query(&self, user: Option<&str>, name: &str) -> Result<Value, Error> {
        let access = user.iter().fold(Access::default(), |it, user| it.with_auth("digest", *user));
        let server = HostPort { host: "127.0.0.1".to_owned(), port: self.client };
        Ok(serde_json::from_slice(&diagnostics::query(&access, &server, name).await?).unwrap())
    }

    /// Waits for an element of the array `list` in a command's answer that has all `fields`.
    fn wait_for(&self, command: &str, list: &str, fields: Value) -> Value {
        let matches = |item: &&Value| {
            fields.as_object().unwrap().iter().all(|(key, value)| item[key] == *value)
        };
        let mut found = None;
        until(&format!("{command} has {fields}"), || {
            found = self.get(command)[list].as_array().unwrap().iter().find(matches).cloned();
            found.is_some()
        });
        found.unwrap()
    }

    fn event(&self, fields: Value) -> Value {
        self.wait_for("events", "events", fields)
    }

    fn ended(&self, session: i64) -> Value {
        self.wait_for("ended_sessions", "sessions", json!({ "session": format!("{session:#x}") }))
    }

    fn wait_until_it_reaches(&self, ids: &[usize]) {
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        until(&format!("{ids:?} are reachable"), || {
            self.get("zabstate")["reachable"] == json!(ids)
        });
    }

    /// Opens a session that sends no heartbeats, and returns its connection and id.
    fn silent_session(&self, timeout_ms: i32) -> (TcpStream, i64) {
        let mut stream = connect(self.client).unwrap();
        let fields: [&[u8]; 6] = [
            &[0, 0, 0, 44],
            &[0; 12],
            &timeout_ms.to_be_bytes(),
            &[0; 8],
            &[0, 0, 0, 16],
            &[0; 16],
        ];
        stream.write_all(&fields.concat()).unwrap();
        let mut reply = [0; 40];
        stream.read_exact(&mut reply).unwrap();
        (stream, i64::from_be_bytes(reply[12..20].try_into().unwrap()))
    }
}

/// Three servers, whose ids are 1 to 3.
struct Ensemble {
    servers: Vec<Server>,
    leader: usize,
    followers: [usize; 2],
}

impl Ensemble {
    fn start(more: &str) -> Ensemble {
        let line = |id| format!("server.{id}=127.0.0.1:{}:{}\n", free_port(), free_port());
        let members: String = (1..=3).map(line).collect();
        let config = format!("{members}oxkeeper.leaderTimeout=20000\n{more}");
        let servers: Vec<_> = (1..=3).map(|id| Server::start(id, &config)).collect();
        servers.iter().for_each(|server| wait_until_it_serves(server.client));
        let leader = servers[0].get("leader")["leader_id"].as_u64().unwrap() as usize;
        Ensemble { servers, leader, followers: [leader % 3 + 1, (leader + 1) % 3 + 1] }
    }

    fn server(&self, id: usize) -> &Server {
        &self.servers[id - 1]
    }
}

#[test]
fn the_history_explains_elections_also_without_a_quorum() {
    let ensemble = Ensemble::start("");
    let (old, [one, other]) = (ensemble.leader, ensemble.followers);
    let first = ensemble.server(old).get("events");
    assert_eq!((&first["server_id"], &first["dropped"]), (&json!(old), &json!(0)));
    assert_eq!(first["events"][0]["kind"], "started");
    assert_eq!(first["events"][1]["cause"], "The server has started.");
    let leading = ensemble.server(old).event(json!({ "kind": "leading", "leader": old }));
    let joined = ensemble.server(old).event(json!({ "kind": "member_joined", "peer": one }));
    assert!(leading["seq"].as_u64() < joined["seq"].as_u64());

    ensemble.server(old).process.signal(Signal::KILL);
    let epoch = leading["epoch"].as_u64().unwrap();
    let cause = format!("The connection to the leader, server {old}, was closed.");
    let expected = json!({ "kind": "election_started", "cause": cause, "epoch": epoch });
    let started = ensemble.server(one).event(expected);
    let mut new = 0;
    until("a new leader serves", || {
        let has_joined = |id: &usize| {
            let events = ensemble.server(*id).get("events")["events"].take();
            let is_new = |it: &Value| it["kind"] == "leading" && it["epoch"].as_u64() > Some(epoch);
            events.as_array().unwrap().iter().any(is_new)
        };
        new = [one, other].into_iter().find(has_joined).unwrap_or(0);
        new != 0
    });
    let (follower, leader) = (ensemble.server(one + other - new), ensemble.server(new));
    let following = follower.event(json!({ "kind": "following", "leader": new }));
    assert!(following["duration_ms"].is_u64());
    let later = ensemble.server(one).get(&format!("events?after={}", started["seq"]));
    assert_eq!(later["events"][0]["seq"], started["seq"].as_u64().unwrap() + 1);

    follower.process.signal(Signal::KILL);
    let lost = leader.event(json!({ "kind": "member_lost", "peer": one + other - new }));
    let cause = "The leader lost its quorum, because too few voting members were connected.";
    let started = leader.event(json!({ "kind": "election_started", "cause": cause }));
    assert!(lost["seq"].as_u64() < started["seq"].as_u64());
    leader.wait_until_it_reaches(&[]);
    until("it votes for itself", || leader.get("zabstate")["vote"]["leader"] == new);
    let state = leader.get("zabstate");
    assert_eq!(state["zabstate"], "election");
    assert_eq!(
        (&state["members"][2]["id"], &state["members"][2]["role"]),
        (&json!(3), &json!("participant"))
    );
    assert!(leader.get("ended_sessions")["sessions"].is_array());
    assert!(leader.get("watchers")["error"].as_str().unwrap().contains("not currently serving"));
}

#[test]
fn a_leader_that_shuts_down_is_recorded_as_a_transfer() {
    let ensemble = Ensemble::start("");
    ensemble.server(ensemble.leader).process.signal(Signal::TERM);
    for id in ensemble.followers {
        let expected = json!({ "kind": "election_started", "leader": ensemble.leader });
        let started = ensemble.server(id).event(expected);
        let cause = started["cause"].as_str().unwrap();
        assert!(cause.starts_with("Leadership was transferred to server "), "{started}");
    }
}

#[test]
fn a_frozen_member_is_unreachable_until_it_runs_again() {
    let ensemble = Ensemble::start("");
    let (leader, [one, frozen]) = (ensemble.leader, ensemble.followers);
    ensemble.server(one).wait_until_it_reaches(&[leader, frozen]);
    ensemble.server(frozen).process.signal(Signal::STOP);
    ensemble.server(one).wait_until_it_reaches(&[leader]);
    ensemble.server(leader).wait_until_it_reaches(&[one]);
    ensemble.server(frozen).process.signal(Signal::CONT);
    ensemble.server(one).wait_until_it_reaches(&[leader, frozen]);
    ensemble.server(leader).wait_until_it_reaches(&[one, frozen]);
    let log = ensemble.server(frozen).process.output();
    assert!(!log.contains("Closed the election connection"), "{log}");
}

#[tokio::test]
async fn ended_sessions_have_their_reason_and_last_connection() {
    let ensemble = Ensemble::start("");
    let (leader, server) =
        (ensemble.server(ensemble.leader), ensemble.server(ensemble.followers[0]));
    let (broken, session) = server.silent_session(500);
    let address = broken.local_addr().unwrap().to_string();
    drop(broken);

    let mut settings = Settings::new(&format!("127.0.0.1:{}", server.client)).unwrap();
    settings.access = Access::default().with_auth("digest", "alice:password");
    let client = Client::connect(settings).await.unwrap();
    client.create("/lock", None, &Acl::open_unsafe(), CreateMode::Ephemeral).await.unwrap();
    let clients = |user| server.get_as(user, "activity").1["clients"].take();
    assert_eq!(clients(Some(SUPER))[0]["identities"], json!(["digest:alice"]));
    assert!(
        [None, Some("super:wrong")].iter().all(|it| clients(*it)[0].get("identities").is_none())
    );
    let id = client.session().unwrap().id;
    client.close().await;
    let closed = server.ended(id);
    assert_eq!((&closed["reason"], &closed["ephemerals"]), (&json!("closed"), &json!(1)));
    assert_eq!(closed["identities"], json!(["digest:alice"]));

    let expired = server.ended(session);
    assert_eq!((&expired["reason"], &expired["address"]), (&json!("expired"), &json!(address)));
    assert!(expired["message"].as_str().unwrap().ends_with("the client closed the connection."));
    let silence_ms =
        expired["ended_ms"].as_i64().unwrap() - expired["last_contact_ms"].as_i64().unwrap();
    assert!(silence_ms >= 490, "{expired}");
    let elsewhere = leader.ended(session);
    assert_eq!((&elsewhere["timeout_ms"], &elsewhere["address"]), (&json!(500), &Value::Null));
    leader.event(json!({ "kind": "sessions_expired", "count": 1 }));
}

#[test]
fn local_sessions_expire_or_end_with_the_quorum() {
    let ensemble = Ensemble::start("localSessionsEnabled=true\noxkeeper.electionHoldTime=0");
    let server = ensemble.server(ensemble.followers[0]);
    let ((_open, short), (_also_open, long)) =
        (server.silent_session(200), server.silent_session(60_000));
    assert_eq!(server.ended(short)["reason"], "expired");
    ensemble.server(ensemble.leader).process.signal(Signal::KILL);
    let dropped = server.ended(long);
    assert!(dropped["reason"] == "dropped" && dropped["address"].is_string(), "{dropped}");
}

#[tokio::test]
async fn private_commands_need_the_super_user_and_open_ones_follow_mntr() {
    let server = Server::standalone("4lw.commands.whitelist=mntr\nskipACL=yes");
    let is_denied = |result| matches!(result, Err(Error::Denied(_)));
    for name in ["ended_sessions", "hot_paths", "watchers", "subtree_sizes"] {
        assert_eq!(server.get_as(None, name).0, 401, "{name}");
        assert_eq!(server.get_as(Some("alice:password"), name).0, 403, "{name}");
        assert!(is_denied(server.query(Some("alice:password"), name).await), "{name}");
    }
    assert!(is_denied(server.query(None, "configuration").await));
    for name in [
        "activity",
        "connections",
        "session_page",
        "ephemeral_page",
        "watch_count_page",
        "watch_page",
    ] {
        assert!(is_denied(server.query(None, name).await), "{name}");
        let last = format!("{name}?from={}", u128::MAX);
        assert_eq!(server.get_as(None, &last).0, 200, "{name}");
    }
    assert_eq!(server.query(Some(SUPER), "configuration").await.unwrap()["tick_time"], 100);
    assert_eq!(server.query(None, "events?after=0").await.unwrap()["events"][0]["seq"], 1);
    assert_eq!(server.query(None, "zabstate").await.unwrap()["members"], json!([]));

    let closed = Server::standalone("");
    for name in ["events", "zabstate"] {
        assert!(is_denied(closed.query(None, name).await), "{name}");
        assert!(closed.query(Some(SUPER), name).await.is_ok(), "{name}");
        assert_eq!(closed.get_as(None, name).0, 200, "{name}");
    }
}

#[tokio::test]
async fn a_query_takes_parameters_and_may_outlast_the_limit_of_idle_connections() {
    let server = Server::standalone("nio.sessionlessCnxnTimeout=400");
    assert_eq!(server.query(Some(SUPER), "hot_paths?seconds=1").await.unwrap()["seconds"], 1);
    let sizes = server.query(Some(SUPER), "subtree_sizes?path=%2Fzookeeper").await.unwrap();
    assert_eq!(sizes["path"], "/zookeeper");
    let refused = server.query(Some(SUPER), "events?after=-1").await.unwrap();
    assert!(refused["error"].as_str().unwrap().contains("`after`"));
    assert_eq!(server.get_as(None, "events?after=x").0, 400);
    assert!(matches!(server.query(Some(SUPER), "stat_reset?a=b").await, Err(Error::Unknown)));
}
