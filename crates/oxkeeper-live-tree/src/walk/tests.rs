use oxkeeper_client::{Acl, Client, CreateMode, Settings};
use oxkeeper_testkit::TestServer;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::write::{Change, Writer};

async fn start() -> (TestServer, Client) {
    let server = TestServer::start().unwrap();
    let client = Client::connect(Settings::new(&server.connect_string()).unwrap()).await.unwrap();
    (server, client)
}

/// Creates znodes, each with the data that `data` gives for its path.
async fn create(client: &Client, paths: &[String], data: fn(&str) -> Vec<u8>) {
    let mut writer = Writer::in_multis(&Link::new(client), 512 << 10);
    for path in paths {
        let (data, acl, mode) = (Some(data(path)), Acl::open_unsafe(), CreateMode::Persistent);
        writer.push(path.clone(), Change::Create { data, acl, mode }).await.unwrap();
    }
    writer.flush().await.unwrap();
    assert_eq!((writer.applied, writer.refused), (paths.len(), Vec::new()));
}

async fn paths_of(mut walk: Walk<'_>) -> Vec<String> {
    let mut paths = Vec::new();
    while let Some(znode) = walk.next().await.unwrap() {
        assert!(znode.data.is_none_or(|data| data == znode.path.as_bytes()));
        paths.push(znode.path);
    }
    paths
}

#[tokio::test]
async fn every_order_visits_each_znode_of_a_random_tree_once() {
    let ((_server, client), mut rng) = (start().await, ChaCha8Rng::seed_from_u64(1));
    let mut paths = vec!["/t".to_owned()];
    for number in 0..2 * WINDOW {
        let parent = if rng.random_bool(0.3) { 0 } else { rng.random_range(0..paths.len()) };
        // In a sorted list of paths, `/7-1` would come between `/7` and its children.
        let name = format!("{}{}", number / 2, ["", "-1"][number % 2]);
        paths.push(join(&paths[parent], &name));
    }
    create(&client, &paths, |path| path.into()).await;
    paths.sort_by(|one, other| depth_first(one, other));
    for (extensions, options) in [(true, Options::DATA), (false, Options::PATHS)] {
        let link = Link { extensions, ..Link::new(&client) };
        let walk = |order| Walk::new(&link, "/t", Options { order, ..options.clone() });
        assert_eq!(paths_of(walk(Order::Sorted)).await, paths);
        let (mut unsorted, mut left) = (walk(Order::Unsorted), HashSet::<_>::from_iter(&paths));
        while let Some(Znode { path, .. }) = unsorted.next_child_first().await.unwrap() {
            assert!(path == "/t" || left.contains(&parent(&path).to_owned()), "{path}");
            assert!(left.remove(&path), "{path}");
        }
        assert!(left.is_empty());
    }
}

#[tokio::test]
async fn a_walk_keeps_only_a_window_of_large_values() {
    let (_server, client) = start().await;
    let children = (0..60).map(|number| format!("/t/{number}"));
    let paths = Vec::from_iter(["/t".to_owned()].into_iter().chain(children));
    create(&client, &paths, |_| vec![0; 500_000]).await;
    let (mut walk, mut count) = (Walk::new(&Link::new(&client), "/t", Options::CONTENT), 0);
    while walk.next().await.unwrap().is_some() {
        let requested = walk.window.iter().filter(|visit| visit.reply.is_some());
        let requested: u64 = requested.map(|visit| visit.znode.bytes()).sum();
        let ready: u64 = walk.ready.iter().map(Znode::bytes).sum();
        assert!(requested.max(ready) < WINDOW_BYTES + 500_000, "{requested} {ready}");
        count += 1;
    }
    assert_eq!(count, paths.len());
}

#[tokio::test]
async fn a_znode_that_is_deleted_during_the_walk_is_left_out_with_its_subtree() {
    let (_server, client) = start().await;
    let paths = ["/t", "/t/a", "/t/a/x", "/t/b"].map(str::to_owned);
    create(&client, &paths, |path| path.into()).await;
    let mut walk = Walk::new(&Link::new(&client), "/t", Options::DATA);
    walk.next().await.unwrap();
    for path in ["/t/a/x", "/t/a"] {
        client.delete(path, -1).await.unwrap();
    }
    assert_eq!(paths_of(walk).await, ["/t/b"]);
}

#[tokio::test]
async fn a_create_counts_as_applied_only_if_the_existing_znode_is_the_same() {
    let (_server, client) = start().await;
    create(&client, &["/same", "/other"].map(str::to_owned), |_| b"/same".into()).await;
    let mut writer = Writer::new(&Link::new(&client));
    for path in ["/same", "/other"] {
        let (data, acl, mode) = (Some(path.into()), Acl::open_unsafe(), CreateMode::Persistent);
        writer.push(path.to_owned(), Change::Create { data, acl, mode }).await.unwrap();
    }
    writer.flush().await.unwrap();
    let refused = vec![("/other".to_owned(), Error::Refused(ErrorCode::NodeExists))];
    assert_eq!((writer.applied, writer.refused), (1, refused));
}

#[tokio::test]
async fn repetitions_are_split_into_small_multis_and_lose_nothing() {
    let (_server, client) = start().await;
    create(&client, &["/p".to_owned()], |_| Vec::new()).await;
    let before = client.exists("/p", false).await.unwrap().unwrap();
    let mut writer = Writer::in_multis(&Link::new(&client), 2000);
    for change in [Change::RaiseCounter(1000), Change::RaiseVersion { version: 0, times: 100 }] {
        writer.push("/p".to_owned(), change).await.unwrap();
    }
    writer.flush().await.unwrap();
    let stat = client.exists("/p", false).await.unwrap().unwrap();
    assert_eq!((crate::counter::next_sequence(&stat), stat.version), (1000, 100));
    // Thirteen steps of the counter fit into each multi.
    assert_eq!(stat.pzxid - before.pzxid, 77);
}
