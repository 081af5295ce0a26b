//! ClickHouse Keeper's operations against test servers.
//! Source: `docs/spec/keeper-extensions.md` 2, 3.

use oxkeeper_client::keeper::{
    ANY_STAT, ChildFilter, Features, Found, ListOptions, Operation, Outcome, Read,
};
use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Error, ErrorCode, Event, Stat, State, WatchKind, perms,
};
use oxkeeper_testkit::TestServer;
use tokio::time::timeout;

use super::{LIMIT, Line, client, connect, make, settings};

const EVERYTHING: ListOptions =
    ListOptions { filter: ChildFilter::All, stats: true, data: true, watch: false };

/// Returns a client with the chroot `/app`, below which are `/a`, `/a/b`, `/null` and the ephemeral
/// znode `/mine`.
async fn in_chroot(server: &TestServer) -> Client {
    let client = client(settings(&format!("{}/app", server.connect_string()))).await;
    make(&client, "/", None).await;
    make(&client, "/a", Some(b"one")).await;
    make(&client, "/a/b", Some(b"two")).await;
    make(&client, "/null", None).await;
    client.create("/mine", Some(b""), &Acl::open_unsafe(), CreateMode::Ephemeral).await.unwrap();
    client
}

fn sorted(mut items: Vec<String>) -> Vec<String> {
    items.sort();
    items
}

fn refused<T>(code: ErrorCode) -> Result<T, Error> {
    Err(Error::Refused(code))
}

#[tokio::test]
async fn lists_agree_with_standard_reads_and_hide_the_chroot() {
    let server = TestServer::start().unwrap();
    let client = in_chroot(&server).await;
    assert_eq!(client.features().await, Ok(Features::ALL));

    let (names, stat) = client.list_filtered("/", ChildFilter::Persistent, true).await.unwrap();
    assert_eq!(sorted(names), ["a", "null"]);
    assert_eq!(client.watches("/", None), [WatchKind::Children]);

    let children = client.list_with_data("/", EVERYTHING).await.unwrap();
    assert_eq!((children.len(), children.iter().count(), children.parent_stat()), (3, 3, stat));
    for child in children.iter() {
        let (data, stat) = client.get_data(&format!("/{}", child.name), false).await.unwrap();
        assert_eq!((child.data, child.stat), (data.as_deref(), Some(stat)));
    }
    let options = ListOptions { filter: ChildFilter::Ephemeral, ..ListOptions::default() };
    let ephemerals = client.list_with_data("/", options).await.unwrap();
    let found: Vec<_> = ephemerals.iter().map(|it| (it.name, it.stat, it.data)).collect();
    assert_eq!(found, [("mine".into(), None, None)]);

    let paths = client.list_recursive("/", u32::MAX).await.unwrap();
    assert_eq!(sorted(paths), ["/a", "/a/b", "/mine", "/null"]);
    assert_eq!(client.list_recursive("/", 2).await.unwrap().len(), 2);
    assert_eq!(client.list_recursive("/none", 2).await, refused(ErrorCode::NoNode));

    client.set_acl("/a", &[Acl::new(perms::ADMIN, "world", "anyone")], -1).await.unwrap();
    assert_eq!(client.list_with_data("/", EVERYTHING).await, refused(ErrorCode::NoAuth));
    assert_eq!(sorted(client.list_recursive("/", 9).await.unwrap()), ["/mine", "/null"]);
}

#[tokio::test]
async fn each_read_of_a_multi_read_has_its_own_result() {
    let server = TestServer::start().unwrap();
    let client = in_chroot(&server).await;
    let (path, watch) = ("/a", false);
    let (data, stat) = client.get_data(path, watch).await.unwrap();
    let results = client.keeper_multi_read(&[
        Read::Exists { path: "/none", watch },
        Read::Data { path: "/none", watch },
        Read::Exists { path, watch },
        Read::Data { path, watch },
        Read::Children { path, watch },
        Read::ListFiltered { path, filter: ChildFilter::Ephemeral, watch },
        Read::ListWithData { path, options: EVERYTHING },
        Read::ListRecursive { path, limit: 10 },
    ]);
    let expected = [
        Ok(Found::Stat(None)),
        refused(ErrorCode::NoNode),
        Ok(Found::Stat(Some(stat))),
        Ok(Found::Data(data, stat)),
        Ok(Found::Names(vec!["b".to_owned()], stat)),
        Ok(Found::Names(Vec::new(), stat)),
        client.list_with_data(path, EVERYTHING).await.map(Found::Children),
        Ok(Found::Paths(vec!["/a/b".to_owned()])),
    ];
    assert_eq!(results.await.unwrap(), expected);
}

#[tokio::test]
async fn the_standard_multi_read_gives_the_same_results_after_the_flags_are_read() {
    use oxkeeper_client::Read::{Children, Data};
    let server = TestServer::start().unwrap();
    let client = in_chroot(&server).await;
    let reads = [Data("/none"), Children("/a"), Children("/none"), Data("/a")];
    let before = client.multi_read(&reads).await.unwrap();
    assert_eq!(before[0], refused(ErrorCode::NoNode));
    assert_eq!(client.features().await, Ok(Features::ALL));
    assert_eq!(client.multi_read(&reads).await.unwrap(), before);
}

#[tokio::test]
async fn the_watches_of_a_multi_read_survive_a_reconnection() {
    let server = TestServer::start().unwrap();
    let other = in_chroot(&server).await;
    let line = Line::to(server.address().port()).await;
    let watcher = client(settings(&format!("127.0.0.1:{}/app", line.port))).await;
    let reads = [
        Read::Data { path: "/failed", watch: true },
        Read::Exists { path: "/new", watch: true },
        Read::Data { path: "/null", watch: true },
        Read::Data { path: "/mine", watch: false },
        Read::ListWithData { path: "/a", options: ListOptions { watch: true, ..EVERYTHING } },
    ];
    watcher.keeper_multi_read(&reads).await.unwrap();

    let (mut states, mut events) = (watcher.states(), watcher.events());
    line.set(false);
    timeout(LIMIT, states.wait_for(|state| *state == State::Connecting)).await.unwrap().unwrap();
    for path in ["/failed", "/new", "/a/c"] {
        make(&other, path, None).await;
    }
    for path in ["/null", "/mine"] {
        other.set_data(path, None, ANY_VERSION).await.unwrap();
    }
    line.set(true);
    timeout(LIMIT, watcher.connected()).await.unwrap().unwrap();
    assert_eq!(watcher.list_recursive("/a", 10).await.unwrap().len(), 2);

    let mut changed = Vec::new();
    while let Ok(event) = events.try_recv() {
        if let Event::Changed { path, .. } = event {
            changed.push(path);
        }
    }
    assert_eq!(sorted(changed), ["/a", "/new", "/null"]);
}

#[tokio::test]
async fn each_write_works_alone() {
    let server = TestServer::start().unwrap();
    let client = in_chroot(&server).await;
    let open = Acl::open_unsafe();

    assert_eq!(client.check_not_exists("/none", ANY_VERSION).await, Ok(()));
    assert_eq!(client.check_not_exists("/a", 7).await, Ok(()));
    assert_eq!(client.check_not_exists("/a", ANY_VERSION).await, refused(ErrorCode::NodeExists));

    let stat = client.exists("/a", false).await.unwrap().unwrap();
    assert_eq!(client.check_stat("/a", &stat).await, Ok(()));
    assert_eq!(client.check_stat("/a", &ANY_STAT).await, Ok(()));
    let leaf = Stat { num_children: 0, ..ANY_STAT };
    assert_eq!(client.check_stat("/a", &leaf).await, refused(ErrorCode::BadVersion));

    client.create_if_not_exists("/new", Some(b"first"), &open, true).await.unwrap();
    client.create_if_not_exists("/new", Some(b"second"), &open, false).await.unwrap();
    let (data, stat) = client.get_data("/new", false).await.unwrap();
    assert_eq!(data.unwrap(), b"first");
    assert_eq!(stat.ephemeral_owner, client.session().unwrap().id);

    for (path, version) in [("/none", ANY_VERSION), ("/a", ANY_VERSION), ("/null", 7), ("/new", 0)]
    {
        client.try_remove(path, version).await.unwrap();
    }
    assert_eq!(client.remove_recursive("/a", 1).await, refused(ErrorCode::NotEmpty));
    assert_eq!(sorted(client.get_children("/", false).await.unwrap()), ["a", "mine", "null"]);
    client.remove_recursive("/a", 2).await.unwrap();
    assert_eq!(sorted(client.get_children("/", false).await.unwrap()), ["mine", "null"]);
}

#[tokio::test]
async fn a_multi_mixes_standard_operations_and_extensions() {
    let server = TestServer::start().unwrap();
    let client = in_chroot(&server).await;
    let (acl, mode) = (&Acl::open_unsafe(), CreateMode::Persistent);
    let operations = [
        Operation::CheckStat { path: "/a/b", stat: &ANY_STAT },
        Operation::RemoveRecursive { path: "/a", limit: 10 },
        Operation::CheckNotExists { path: "/a", version: ANY_VERSION },
        Operation::CreateIfNotExists { path: "/a", data: None, acl, ephemeral: false },
        oxkeeper_client::Operation::Create { path: "/a/c", data: None, acl, mode }.into(),
        Operation::TryRemove { path: "/null", version: ANY_VERSION },
    ];
    let mut expected = vec![Outcome::Done; 6];
    expected[4] = Outcome::Standard(oxkeeper_client::Outcome::Created("/a/c".to_owned()));
    assert_eq!(client.keeper_multi(&operations).await, Ok(expected));

    let exists = Operation::CheckNotExists { path: "/mine", version: ANY_VERSION };
    let failed = client.keeper_multi(&[operations[1], exists]).await;
    assert_eq!(failed, Err(Error::Multi { at: 1, code: ErrorCode::NodeExists }));
    let left = connect(&server).await.list_recursive("/app", 10).await.unwrap();
    assert_eq!(sorted(left), ["/app/a", "/app/a/c", "/app/mine"]);
}

#[tokio::test]
async fn calls_keep_their_order_while_the_flags_are_read() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let open = Acl::open_unsafe();
    let parent = client.create_if_not_exists("/parent", None, &open, false);
    let child = client.create("/parent/child", None, &open, CreateMode::Ephemeral);
    client.close().await;
    assert_eq!((parent.await, child.await), (Ok(()), Ok("/parent/child".to_owned())));
    assert_eq!(client.state(), State::Closed);
}

#[tokio::test]
async fn a_real_znode_with_the_name_of_the_flags_is_not_believed() {
    for enabled in ["true", "false"] {
        let server = TestServer::start_with(&[("oxkeeper.keeperExtensions", enabled)]).unwrap();
        let client = connect(&server).await;
        make(&client, "/keeper", None).await;
        make(&client, "/keeper/feature_flags", Some(&Features::ALL.data())).await;
        assert_eq!(client.features().await, Ok(Features::NONE));
        assert_eq!(client.list_recursive("/", 1).await, refused(ErrorCode::Unimplemented));
    }
}
