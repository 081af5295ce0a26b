use oxkeeper_client::{Acl, CreateMode, Id, Settings, perms};
use oxkeeper_testkit::TestServer;

use super::*;

/// Starts a server with `/t/big` (100 bytes), `/t/many` (30 children) and `/t/deep/a/needle`.
async fn tree() -> (TestServer, Client) {
    let server = TestServer::start().unwrap();
    let client = Client::connect(Settings::new(&server.connect_string()).unwrap()).await.unwrap();
    let fixed = [
        ("/t", "1"),
        ("/t/big", &"x".repeat(100)),
        ("/t/many", ""),
        ("/t/deep", ""),
        ("/t/deep/a", "a needle"),
        ("/t/deep/a/needle", ""),
    ];
    let fixed = fixed.map(|(path, data)| (path.to_owned(), data));
    for (path, data) in fixed.into_iter().chain((0..30).map(|n| (format!("/t/many/{n}"), "1"))) {
        let acl = Acl::open_unsafe();
        client.create(&path, Some(data.as_bytes()), &acl, CreateMode::Persistent).await.unwrap();
    }
    (server, client)
}

fn rows(sizes: &Sizes) -> Vec<(&str, u64, u64, bool)> {
    sizes.largest.iter().map(|it| (&*it.name, it.znodes, it.bytes, it.is_complete)).collect()
}

#[tokio::test]
async fn sizes_list_the_largest_children_by_bytes_and_by_znodes() {
    let (_server, client) = tree().await;
    // A spawned task proves that the future is `Send`.
    let measure = async move { sizes(&client, "/t", 1, &Limits::default()).await };
    let found = tokio::spawn(measure).await.unwrap().unwrap();
    assert_eq!((found.znodes, found.bytes, found.children), (36, 139, 3));
    assert_eq!(rows(&found), [("big", 1, 100, true), ("many", 31, 30, true)]);
    assert!(found.is_complete && found.problems.is_empty(), "{found:?}");
}

#[tokio::test]
async fn the_largest_of_many_children_are_kept() {
    let (_server, client) = tree().await;
    client.set_data("/t/many/11", Some(b"long"), -1).await.unwrap();
    client.create("/t/many/2/x", None, &Acl::open_unsafe(), CreateMode::Persistent).await.unwrap();
    let found = sizes(&client, "/t/many", 1, &Limits::default()).await.unwrap();
    assert_eq!(rows(&found), [("11", 1, 4, true), ("2", 2, 1, true)]);
}

#[tokio::test]
async fn too_many_children_are_counted_without_being_listed() {
    let (_server, client) = tree().await;
    let limits = Limits { children: 10, ..Limits::default() };
    let found = sizes(&client, "/t", 5, &limits).await.unwrap();
    assert_eq!(rows(&found)[1..], [("deep", 3, 8, true), ("many", 31, 0, false)]);
    assert!(found.problems[0].starts_with("The 30 children of /t/many were not visited"));
    let coverage = found.coverage.unwrap();
    assert_eq!((found.is_complete, coverage.visited, coverage.unvisited), (false, 6, 30));
}

#[tokio::test]
async fn a_walk_stops_at_its_limits_and_says_so() {
    let (_server, client) = tree().await;
    let few = Limits { znodes: 10, ..Limits::default() };
    let found = sizes(&client, "/t", 5, &few).await.unwrap();
    let coverage = found.coverage.unwrap();
    assert_eq!((coverage.visited, coverage.stop), (10, Some(Stop::Znodes)));
    assert!(found.problems[0].contains("limit of 10 znodes"), "{:?}", found.problems);

    let brief = Limits { time: Duration::from_millis(500), ..Limits::default() };
    let mut dawdle = |_: &Znode| {
        std::thread::sleep(brief.time);
        ControlFlow::Continue(())
    };
    let coverage = walk(&client, "/t", &brief, false, &mut dawdle).await.unwrap();
    assert!(coverage.visited < 36 && coverage.stop == Some(Stop::Time), "{coverage:?}");
    let missing = sizes(&client, "/none", 5, &few).await;
    assert_eq!(missing, Err(Error::Refused(ErrorCode::NoNode)));
}

#[tokio::test]
async fn an_unreadable_subtree_is_reported() {
    let (_server, client) = tree().await;
    let acl = [Acl { perms: perms::ALL, id: Id::new("digest", "alice:hash") }];
    client.set_acl("/t/deep", &acl, -1).await.unwrap();
    let found = sizes(&client, "/t", 5, &Limits::default()).await.unwrap();
    assert!(!found.is_complete && !found.largest[2].is_complete, "{found:?}");
    assert_eq!(found.coverage.unwrap().unreadable_paths, ["/t/deep"]);
}

#[tokio::test]
async fn a_search_finds_names_and_data_up_to_its_limit() {
    let (_server, client) = tree().await;
    let find = async |text: &str, in_data, max_matches| {
        let wanted = Search { text: text.to_owned(), in_data, max_matches };
        let found = search(&client, "/", &wanted, &Limits::default()).await.unwrap();
        (found.matches.into_iter().map(|it| it.path).collect::<Vec<_>>(), found.problems)
    };
    assert_eq!(find("eed", false, 9).await, (vec!["/t/deep/a/needle".to_owned()], vec![]));
    assert_eq!(find("eed", true, 9).await.0, ["/t/deep/a", "/t/deep/a/needle"]);
    let (paths, problems) = find("2?", false, 2).await;
    assert_eq!(paths, ["/t/many/20", "/t/many/21"]);
    assert!(problems[0].contains("limit of matches"), "{problems:?}");
}
