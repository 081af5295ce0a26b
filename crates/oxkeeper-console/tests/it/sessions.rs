//! The page of a session with more ephemeral znodes than fit on it.

use oxkeeper_client::{Acl, CreateMode};

use crate::site::World;

#[tokio::test]
async fn a_large_session_is_counted_and_shown_in_pages() {
    let world = World::start(|_| ()).await;
    let (acl, mode) = (Acl::open_unsafe(), CreateMode::EphemeralSequential);
    let creates: Vec<_> = (0..250).map(|_| world.client.create("/e-", None, &acl, mode)).collect();
    for create in creates {
        create.await.unwrap();
    }
    let page = format!("session?id={:#x}", world.client.session().unwrap().id);
    let ann = world.site.sign_in("ann").await;
    let first = ann.get(&page).await.says("200 of 250");
    let next = first.html().split("ephemerals=").nth(1).unwrap().split('"').next().unwrap();
    ann.get(&format!("{page}&ephemerals={next}")).await.says("50 of 250").lacks("Next");
    ann.get(&format!("{page}&watches=x")).await.expect(400);
}
