//! Each login reads znodes with its own ZooKeeper credentials.

use std::time::Duration;

use oxkeeper_client::{Acl, perms};
use tokio::time::sleep;

use crate::site::{World, only, server};

#[tokio::test]
async fn digest_credentials_belong_to_one_login_until_it_forgets_them() {
    let world = World::start(|_| ()).await;
    world.create_with("/closed", "hidden data", &only("owner:pass:word")).await;
    let (page, bob) = ("data?path=/closed", world.site.sign_in("bob").await);
    bob.get(page).await.expect(403).says("Enter ZooKeeper credentials");
    bob.enter("digest", "owner", "wrong").await.expect(303);
    bob.get(page).await.expect(403);
    bob.enter("digest", "", "pass:word").await.expect(400).lacks("pass:word");
    bob.enter("digest", "owner", "pass:word").await.expect(303);
    bob.get(page).await.expect(200).says("hidden data").lacks("skipACL");
    bob.get("account").await.says("digest:owner").lacks("pass:word");
    // Not even an admin of the user file gets the console's own credentials.
    for user in ["bob", "ann"] {
        world.site.sign_in(user).await.get(page).await.expect(403).lacks("hidden data");
    }
    bob.enter("none", "", "").await.expect(303);
    bob.get(page).await.expect(403);
    assert!(!world.site.log().contains("pass:word"));
}

#[tokio::test]
async fn sasl_credentials_are_checked_by_the_server() {
    let jaas = tempfile::NamedTempFile::new().unwrap();
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    std::fs::write(&jaas, format!("Server {{ {module} user_kafka=\"secret\"; }};")).unwrap();
    let server = server(&[
        ("java.security.auth.login.config", jaas.path().to_str().unwrap()),
        ("authProvider.1", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"),
    ]);
    let world = World::of(server, |_| ()).await;
    world.create_with("/closed", "hidden data", &[Acl::new(perms::READ, "sasl", "kafka")]).await;
    let (page, bob) = ("data?path=/closed", world.site.sign_in("bob").await);
    bob.enter("sasl", "kafka", "guess").await.expect(403).lacks("guess");
    bob.get(page).await.expect(403);
    bob.enter("sasl", "kafka", "secret").await.expect(303);
    bob.get(page).await.expect(200).says("hidden data").says("sasl:kafka").lacks("skipACL");
}

#[tokio::test]
async fn a_server_that_requires_credentials_leads_to_the_form_for_them() {
    let server = server(&[("enforce.auth.enabled", "true"), ("enforce.auth.schemes", "digest")]);
    let world = World::of(server, |_| ()).await;
    let bob = world.site.sign_in("bob").await;
    bob.get("data").await.expect(403).says("need credentials").says("Enter ZooKeeper credentials");
    bob.enter("digest", "owner", "secret").await.expect(303);
    bob.get("data").await.expect(200);
}

#[tokio::test]
async fn credentials_expire_although_a_page_refreshes_itself() {
    let timeout = Duration::from_secs(1);
    let world = World::start(|options| options.credentials_timeout = timeout).await;
    world.create_with("/closed", "hidden data", &only("owner:secret")).await;
    let (page, bob) = ("data?path=/closed", world.site.sign_in("bob").await);
    bob.enter("digest", "owner", "secret").await.expect(303);
    bob.get(page).await.expect(200);
    for _ in 0..4 {
        sleep(timeout / 4).await;
        bob.with("X-Oxkeeper-Refresh", "1").get(page).await;
    }
    bob.get(page).await.expect(403).says("have expired").lacks("hidden data");
    bob.get("account").await.says("credentials have expired");
}

#[tokio::test]
async fn a_server_that_skips_acls_is_pointed_out() {
    let world = World::of(server(&[("skipACL", "yes")]), |_| ()).await;
    world.create_with("/closed", "hidden data", &only("owner:secret")).await;
    let bob = world.site.sign_in("bob").await;
    bob.get("data?path=/closed").await.expect(200).says("skipACL");
    bob.get("data?path=/").await.expect(200).lacks("skipACL");
}

#[tokio::test]
async fn many_logins_leave_connections_for_the_polls() {
    let world = World::of(server(&[("maxClientCnxns", "40")]), |_| ()).await;
    let first = world.site.sign_in("bob").await;
    first.get("data").await.expect(200);
    for _ in 0..50 {
        world.site.sign_in("bob").await.get("data").await.expect(200);
    }
    first.get("data").await.expect(200);
}
