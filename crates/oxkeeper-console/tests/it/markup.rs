//! Whatever clients have chosen stays text on every page, and in downloads.

use oxkeeper_client::{Acl, CreateMode, perms};
use oxkeeper_common::escape::is_unsafe;

use crate::browser::{Response, at, encoded};
use crate::site::{World, client_as, page_of, routes, writable};

/// Markup and a bidirectional override, which a path may contain.
const NAME: &str = "\"'><xss a=\"&amp;\">\u{202e}";
/// How a page shows [`NAME`].
const SHOWN: &str = r#""'><xss a="&amp;">\u{202e}"#;
/// Control characters, which everything but a path may contain.
const CONTROLS: &str = "\u{1b}\u{7}\u{85}\u{2066}";

#[track_caller]
fn assert_is_text(page: Response) -> Response {
    let page = page.lacks("<xss").lacks("\"'>");
    let is_layout = |c: char| matches!(c, '\n' | '\t');
    let found = page.text().chars().find(|c| is_unsafe(*c) && !is_layout(*c));
    assert_eq!(found, None, "{}", page.words());
    page
}

#[tokio::test]
async fn names_data_acls_identities_locks_and_watches_stay_text() {
    let world = World::start(writable).await;
    let (top, connect) = (format!("/name{NAME}"), world.server.connect_string());
    let mut acl = Acl::open_unsafe();
    acl.push(Acl::new(perms::READ, "digest", &format!("acl{NAME}{CONTROLS}:hash")));
    world.create_with(&top, &format!("data{NAME}{CONTROLS}</pre></textarea>"), &acl).await;
    let json = format!("{top}/json");
    world.create(&json, &serde_json::json!({ NAME: CONTROLS }).to_string()).await;
    let credentials = format!("identity{NAME}{CONTROLS}:secret");
    client_as(&connect, &credentials).await.close().await;
    let client = client_as(&connect, &credentials).await;
    let (holder, mode) = (format!("holder{NAME}"), CreateMode::EphemeralSequential);
    world.create("/plain", "").await;
    for lock in [format!("{top}/{NAME}-lock-"), "/plain/lock-".to_owned()] {
        client.create(&lock, Some(holder.as_bytes()), &acl, mode).await.unwrap();
    }
    client.exists(&format!("/watch{NAME}{CONTROLS}"), true).await.unwrap();
    let session = format!("session?id={:#x}", client.session().unwrap().id);

    let ann = world.site.sign_in("ann").await;
    ann.enter("digest", &format!("entered{NAME}"), "secret").await.expect(303);
    let is_page = |name| !["download", "load"].contains(&name);
    for route in routes("GET").filter(|route| route.role.is_some() && is_page(route.name)) {
        for path in ["", "/", &top, &json, &format!("{top}/missing"), NAME] {
            assert_is_text(ann.get(&page_of(route, path, "xss")).await);
        }
        let names =
            ["text", "filter", "next", "name", "id", "order", "view", "done", "all", "kind"];
        let query: String = names.map(|name| format!("&{name}={}", encoded(NAME))).concat();
        assert_is_text(ann.get(&(at(route.name, &top) + &query)).await);
    }
    for (page, labels) in [
        ("data".to_owned(), &["name"][..]),
        (at("data", &top), &["name", "data", "acl", "entered"]),
        ("sizes".to_owned(), &["name"]),
        ("search?text=xss".to_owned(), &["name"]),
        ("locks".to_owned(), &["name", "holder", "identity"]),
        (at("locks", &top), &["holder", "identity"]),
        ("sessions".to_owned(), &["identity"]),
        ("ended".to_owned(), &["identity"]),
        ("watches".to_owned(), &["watch"]),
        (session, &["name", "identity", "watch"]),
    ] {
        let page = assert_is_text(ann.get(&page).await.expect(200));
        labels.iter().fold(page, |page, label| page.says(&format!("{label}{SHOWN}")));
    }
    ann.get("locks").await.lacks("does not exist");
    for (route, field) in [("edit", "data"), ("acl", "acl")] {
        let form = ann.form(&at(route, &top), field).await;
        let changed = if route == "edit" { "AA==" } else { "world:anyone:r" };
        assert_is_text(ann.submit(&form.clone().set(field, changed)).await.expect(200));
        let typed = form.set("format", "text").set(field, "</textarea><xss>");
        assert_is_text(ann.submit(&typed).await).says("</textarea><xss>");
    }
    assert_is_text(world.site.try_password(&format!("{NAME}\nuser=ann"), "x").await.expect(401));
    let log = world.site.log();
    assert!(log.lines().count() == 2 && !log.contains('\u{202e}'), "{log}");
}

#[tokio::test]
async fn hot_paths_and_their_clients_stay_text() {
    let world = World::start(|_| ()).await;
    let credentials = format!("identity{NAME}{CONTROLS}:secret");
    let client = client_as(&world.server.connect_string(), &credentials).await;
    let load = async {
        loop {
            client.exists(&format!("/hot{NAME}{CONTROLS}"), false).await.unwrap();
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
    };
    let ann = world.site.sign_in("ann").await;
    let page = tokio::select! {
        page = ann.get("load") => page,
        page = load => page,
    };
    assert_is_text(page).says(&format!("hot{SHOWN}")).says(&format!("identity{SHOWN}"));
}

#[tokio::test]
async fn a_download_is_an_attachment_with_the_exact_bytes() {
    let world = World::start(|_| ()).await;
    let (path, data) = ("/a\";\u{202e}.html", b"<script>\r\n\0\xff");
    let (acl, mode) = (Acl::open_unsafe(), CreateMode::Persistent);
    world.client.create(path, Some(data), &acl, mode).await.unwrap();
    let bob = world.site.sign_in("bob").await;
    let file = bob.get(&at("download", path)).await.expect(200);
    assert_eq!(file.body, data);
    assert_eq!(file.header("content-type"), Some("application/octet-stream"));
    assert_eq!(file.header("content-disposition"), Some("attachment; filename=\"a___.html.bin\""));
}
