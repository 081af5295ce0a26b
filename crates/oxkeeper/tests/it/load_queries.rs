//! The queries `hot_paths`, `watchers` and `subtree_sizes` of a running server.

use std::time::Duration;

use oxkeeper_client::{Access, Acl, Client, CreateMode, HostPort, Settings, diagnostics};
use oxkeeper_testkit::TestServer;
use serde_json::{Value, json};

use crate::process::LIMIT;

/// The digest of `super:test`.
const SUPER_DIGEST: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

fn start() -> TestServer {
    TestServer::start_with(&[("DigestAuthenticationProvider.superDigest", SUPER_DIGEST)]).unwrap()
}

async fn connect(server: &TestServer) -> (Client, String) {
    let client = Client::connect(Settings::new(&server.connect_string()).unwrap()).await.unwrap();
    let session = format!("{:#x}", client.session().unwrap().id);
    (client, session)
}

async fn query(server: &TestServer, text: &str) -> Value {
    let access = Access::default().with_auth("digest", "super:test");
    let address = HostPort { host: "127.0.0.1".to_owned(), port: server.address().port() };
    let answer = tokio::time::timeout(LIMIT, diagnostics::query(&access, &address, text)).await;
    serde_json::from_slice(&answer.unwrap().unwrap()).unwrap()
}

async fn create(client: &Client, path: &str, bytes: usize, mode: CreateMode) -> String {
    client.create(path, Some(&vec![0; bytes]), &Acl::open_unsafe(), mode).await.unwrap()
}

#[tokio::test]
async fn concurrent_callers_of_hot_paths_see_the_busy_paths_and_their_sessions() {
    let server = start();
    let ((poller, poller_id), (locker, locker_id)) =
        (connect(&server).await, connect(&server).await);
    create(&locker, "/locks", 0, CreateMode::Persistent).await;
    let load = async {
        for round in 0u64.. {
            let prefix = format!("/locks/{round:032x}__lock__");
            let lock = create(&locker, &prefix, 5, CreateMode::EphemeralSequential).await;
            locker.delete(&lock, -1).await.unwrap();
            for _ in 0..10 {
                assert_eq!(poller.exists("/deep/and/missing", false).await.unwrap(), None);
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let callers = async {
        let first = query(&server, "hot_paths?seconds=1");
        tokio::join!(first, query(&server, "hot_paths?seconds=1&limit=1"))
    };
    let (all, limited) = tokio::select! {
        answers = callers => answers,
        () = load => unreachable!("the load never ends"),
    };
    let (polled, locks) = (&all["paths"][0], &all["paths"][1]);
    assert_eq!(polled["path"], "/deep/and/missing", "{all}");
    assert_eq!(polled["clients"][0]["session"], poller_id);
    assert_eq!((&polled["reads"], &polled["overcount"]), (&polled["requests"], &json!(0)));
    assert_eq!(locks["path"], "/locks/*__lock__*");
    assert_eq!(locks["clients"][0]["session"], locker_id);
    assert_eq!(locks["writes"], locks["clients"][0]["requests"]);
    let requests = |of: &Value| of["requests"].as_u64().unwrap();
    assert_eq!(requests(&all), requests(polled) + requests(locks));
    assert_eq!(limited["paths"].as_array().unwrap().len(), 1);
    assert_eq!(limited["paths"][0]["path"], polled["path"]);
}

#[tokio::test]
async fn watchers_lists_all_kinds_by_path_and_by_session() {
    let server = start();
    let ((one, one_id), (other, other_id)) = (connect(&server).await, connect(&server).await);
    create(&one, "/a", 0, CreateMode::Persistent).await;
    one.get_children("/a", true).await.unwrap();
    one.exists("/a/missing", true).await.unwrap();
    other.add_watch("/a/b", true).await.unwrap();
    other.add_watch("/ab", false).await.unwrap();
    let watches = [
        json!({ "path": "/a", "session": one_id, "kind": "children" }),
        json!({ "path": "/a/b", "session": other_id, "kind": "persistent_recursive" }),
        json!({ "path": "/a/missing", "session": one_id, "kind": "data" }),
        json!({ "path": "/ab", "session": other_id, "kind": "persistent" }),
    ];
    assert_eq!(query(&server, "watchers").await["watches"], json!(watches));
    let below = query(&server, "watchers?path=%2Fa").await;
    assert_eq!((&below["watches"], &below["truncated"]), (&json!(watches[..3]), &json!(false)));
    let of_other = query(&server, &format!("watchers?session={other_id}")).await;
    assert_eq!(of_other["watches"], json!([watches[1], watches[3]]));
    let cut = query(&server, "watchers?limit=1").await;
    assert_eq!((&cut["total"], &cut["truncated"]), (&json!(4), &json!(true)));
    assert_eq!(cut["watches"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn subtree_sizes_names_the_largest_children_by_znodes_and_by_bytes() {
    let server = start();
    let (client, _) = connect(&server).await;
    for (path, bytes) in [("/t", 1), ("/t/big", 9000), ("/t/many", 0), ("/t/small", 2)] {
        create(&client, path, bytes, CreateMode::Persistent).await;
    }
    // This many znodes take more than one step.
    let (acl, mode) = (Acl::open_unsafe(), CreateMode::PersistentSequential);
    let creates = (0..5000).map(|_| client.create("/t/many/", Some(b"x"), &acl, mode));
    for reply in creates.collect::<Vec<_>>() {
        reply.await.unwrap();
    }
    let last_zxid = client.exists("/t/many", false).await.unwrap().unwrap().pzxid;
    let sizes = query(&server, "subtree_sizes?path=/t&limit=1").await;
    let expected = json!({
        "path": "/t",
        "zxid": format!("{last_zxid:#x}"),
        "znodes": 5004,
        "bytes": 14_003,
        "children": 3,
        "largest": [
            { "name": "many", "znodes": 5001, "bytes": 5000 },
            { "name": "big", "znodes": 1, "bytes": 9000 },
        ],
        "error": null,
    });
    for (key, value) in expected.as_object().unwrap() {
        assert_eq!(sizes[key], *value, "{key}");
    }
}

#[tokio::test]
async fn a_bad_parameter_or_a_missing_znode_is_named_in_the_error() {
    let server = start();
    for (text, named) in [
        ("hot_paths?seconds=0", "`seconds`"),
        ("hot_paths?seconds=61", "`seconds`"),
        ("hot_paths?limit=-1", "`limit`"),
        ("watchers?session=0xg", "`session`"),
        ("watchers?path=a", "`path`"),
        ("subtree_sizes?path=/a/", "`path`"),
        ("subtree_sizes?path=/missing", "/missing does not exist"),
    ] {
        let answer = query(&server, text).await;
        assert!(answer["error"].as_str().is_some_and(|it| it.contains(named)), "{text}: {answer}");
    }
}
