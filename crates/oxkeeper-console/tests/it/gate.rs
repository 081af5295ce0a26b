//! The protections that hold for every route: host, origin, token, login, role and headers.

use oxkeeper_console::Role;
use oxkeeper_console::routes::{Changes, ROUTES};

use crate::browser::{at, encoded};
use crate::site::{World, page_of, routes, writable};

#[tokio::test]
async fn every_route_refuses_a_foreign_host() {
    let world = World::start(writable).await;
    let ann = world.site.sign_in("ann").await;
    let hosts = ["other.example", "localhost.example", "127.0.0.1.example", "a@localhost", ""];
    let mut twice = ann.clone();
    twice.headers.push(("Host".to_owned(), "other.example".to_owned()));
    let browsers = hosts.map(|host| ann.with("Host", host));
    for browser in browsers.into_iter().chain([twice, ann.without("Host")]) {
        for route in ROUTES {
            browser.send(route.method, &format!("/{}", route.name), "").await.expect(421);
        }
    }
    for host in ["localhost:1", "LOCALHOST", "[::1]:8181", "127.0.0.2"] {
        ann.with("Host", host).get("healthz").await.expect(200);
    }
}

#[tokio::test]
async fn every_post_needs_the_consoles_origin_and_the_logins_token() {
    let world = World::start(writable).await;
    world.create("/a", "old").await;
    let before = world.client.exists("/a", false).await.unwrap();
    let (ann, bob) = (world.site.sign_in("ann").await, world.site.sign_in("bob").await);
    let https = format!("https://{}", ann.address);
    for route in routes("POST") {
        let form = world.write_form(&ann, route, "/a").await;
        for origin in ["http://other.example", "http://127.0.0.1:1", "null", &https] {
            ann.with("Origin", origin).submit(&form).await.expect(403).says("another site");
        }
        ann.without("Origin").submit(&form).await.expect(403).says("another site");
        let of_bob = world.write_form(&bob, route, "/a").await;
        for form in [form.clone().without("csrf"), form.set("csrf", "x"), of_bob] {
            ann.submit(&form).await.expect(403).says("no valid token");
        }
    }
    // The token of the sign-in form is known to every visitor.
    let public = world.site.visitor.form("login", "csrf").await;
    for route in routes("POST").filter(|route| route.role.is_some()) {
        let form = world.write_form(&ann, route, "/a").await;
        let form = form.set("csrf", public.get("csrf").unwrap());
        ann.submit(&form).await.expect(403).says("no valid token");
    }
    assert_eq!(world.client.exists("/a", false).await.unwrap(), before);
}

#[tokio::test]
async fn only_the_assets_and_the_sign_in_are_open_and_a_user_gets_no_page_of_an_admin() {
    let with_role = |role| ROUTES.iter().filter(move |route| route.role == role);
    for route in with_role(None) {
        let is_asset = route.name.contains('.');
        assert!(is_asset || ["healthz", "login"].contains(&route.name), "{route:?}");
    }
    for name in ["load", "sessions", "session", "ended", "watches", "backups", "changes", "history"]
    {
        assert!(with_role(Some(Role::Admin)).any(|route| route.name == name), "{name}");
    }
    let world = World::start(writable).await;
    let (visitor, bob) = (&world.site.visitor, world.site.sign_in("bob").await);
    for route in ROUTES.iter().filter(|route| route.role.is_some()) {
        let (target, form) =
            (format!("/{}", route.name), world.write_form(&bob, route, "/a").await);
        visitor.send(route.method, &target, &form.body()).await.expect(401).lacks("Healthy");
        if route.role == Some(Role::Admin) {
            bob.send(route.method, &target, &form.body()).await.expect(403).says("role admin");
        }
    }
    assert!(!world.has("/a").await);
}

#[tokio::test]
async fn every_response_has_the_protective_headers() {
    let world = World::start(writable).await;
    let bob = world.site.sign_in("bob").await;
    for browser in [&bob, &world.site.visitor, &bob.with("Host", "other.example")] {
        for (method, name) in ROUTES.iter().map(|it| (it.method, it.name)).chain([("GET", "x")]) {
            let response = browser.send(method, &format!("/{name}"), "").await;
            let policy = response.header("content-security-policy").unwrap();
            for source in ["default-src", "base-uri", "frame-ancestors"] {
                assert!(policy.contains(&format!("{source} 'none'")), "{policy}");
            }
            assert!(policy.contains("form-action 'self'") && !policy.contains("unsafe"));
            assert_eq!(response.header("x-content-type-options"), Some("nosniff"));
            assert!(name.contains('.') || response.header("cache-control") == Some("no-store"));
        }
    }
}

#[tokio::test]
async fn unknown_addresses_and_methods_are_explained() {
    let world = World::start(|_| ()).await;
    let bob = world.site.sign_in("bob").await;
    bob.get("data/app").await.expect(404).says("no such page");
    bob.get("logout").await.expect(405).says("method GET");
    bob.send("DELETE", "/data", "").await.expect(405);
    assert!(bob.send("HEAD", "/data", "").await.expect(200).body.is_empty());
}

#[tokio::test]
async fn every_page_survives_bad_parameters() {
    const NAMES: [&str; 17] = [
        "page", "listed", "minutes", "at", "skip", "id", "name", "view", "filter", "order", "text",
        "next", "done", "kind", "zxid", "token", "all",
    ];
    let world = World::start(writable).await;
    world.create("/a", "data").await;
    world.create("/a/b", "").await;
    let ann = world.site.sign_in("ann").await;
    let numbers = [i64::MIN.to_string(), i64::MAX.to_string(), u64::MAX.to_string()];
    let values = ["0", "4294967295", "0xffffffffffffffff", "%00%ff%0a`*é"];
    // Load takes a sample of two seconds, whatever its parameters are.
    for route in routes("GET").filter(|route| route.role.is_some() && route.name != "load") {
        for value in numbers.iter().map(String::as_str).chain(values) {
            let value = value.replace('é', &encoded("é")).replace('`', "%60");
            let query: String = NAMES.iter().map(|name| format!("&{name}={value}")).collect();
            let response = ann.get(&(at(route.name, "/a") + &query)).await;
            assert!(response.status < 500, "{} with {value}: {}", route.name, response.words());
        }
    }
    ann.get("load?seconds=-1").await.expect(400).says("seconds is not a valid number");
    ann.get("data?page=x&path=/a").await.expect(400).says("page is not a valid number");
}

#[tokio::test]
async fn odd_paths_are_refused_or_not_found() {
    let world = World::start(writable).await;
    let bob = world.site.sign_in("bob").await;
    let takes_path = |name| ["data", "download", "sizes", "search", "locks"].contains(&name);
    for route in routes("GET").filter(|it| it.changes == Changes::Znode || takes_path(it.name)) {
        for path in ["a", "//", "/a//b", "/a/../b", "/.", "/a\0", "/a\n", "/\u{1f600}"] {
            bob.get(&page_of(route, path, "a")).await.expect(400).says("not the path of a znode");
        }
        for path in ["/a".repeat(4000), format!("/{}", "a".repeat(20_000)), "/%2F #?&".to_owned()] {
            let status = if route.name == "create" { 200 } else { 404 };
            bob.get(&page_of(route, &path, "a")).await.expect(status);
        }
    }
}

#[tokio::test]
async fn a_huge_path_is_neither_shown_nor_logged() {
    let world = World::start(|options| options.writable = vec!["/app".to_owned()]).await;
    let bob = world.site.sign_in("bob").await;
    let path = format!("/{}", "a".repeat(100_000));
    for route in routes("POST").filter(|route| route.changes == Changes::Znode) {
        let form = world.write_form(&bob, route, "/a").await.set("path", &path);
        let response = bob.submit(&form).await.expect(400).says("longer than");
        assert!(response.text().len() < 10_000);
    }
    assert!(world.site.log().len() < 10_000);
}

#[tokio::test]
async fn a_read_only_console_takes_no_large_form() {
    let world = World::start(|_| ()).await;
    let bob = world.site.sign_in("bob").await;
    for route in routes("POST").filter(|route| route.role <= Some(Role::User)) {
        let body = "a".repeat((64 << 10) + 1);
        bob.send("POST", &format!("/{}", route.name), &body).await.expect(413);
    }
}
