//! The page Locks with many locks, many holders, and locks that it cannot see.

use oxkeeper_client::{Acl, CreateMode};

use crate::site::{World, client_as, only};

async fn contend(world: &World, prefix: &str, contenders: usize) {
    for _ in 0..contenders {
        let mode = CreateMode::EphemeralSequential;
        world.client.create(prefix, None, &Acl::open_unsafe(), mode).await.unwrap();
    }
}

#[tokio::test]
async fn a_contender_that_is_newer_than_the_shared_list_of_connections_has_its_address() {
    let world = World::start(|_| ()).await;
    world.create("/lock", "").await;
    let (ann, mut contenders) = (world.site.sign_in("ann").await, Vec::new());
    for name in ["first", "second", "third"] {
        let client = client_as(&world.server.connect_string(), &format!("{name}:secret")).await;
        let mode = CreateMode::EphemeralSequential;
        client.create("/lock/lock-", None, &Acl::open_unsafe(), mode).await.unwrap();
        contenders.push(client);
        ann.get("locks?path=/lock").await.expect(200).says(name).lacks("disconnected");
    }
}

#[tokio::test]
async fn a_stuck_lock_is_listed_among_many_longer_queues_and_older_elections() {
    let world = World::start(|_| ()).await;
    for (top, name, locks, contenders) in
        [("/election", "n_", 50, 2), ("/stuck", "lock-", 1, 2), ("/busy", "lock-", 210, 3)]
    {
        for number in 0..locks {
            world.create(&format!("{top}{number}"), "").await;
            contend(&world, &format!("{top}{number}/{name}"), contenders).await;
        }
    }
    let ann = world.site.sign_in("ann").await;
    ann.get("locks").await.says("/stuck0").says("1 to 200 of 261").lacks("/election0");
    ann.get("locks?page=2").await.says("/election0").lacks("/stuck0");
}

#[tokio::test]
async fn only_a_certain_holder_comes_with_the_advice_to_stop_it() {
    let world = World::start(|_| ()).await;
    let ann = world.site.sign_in("ann").await;
    for (name, is_lock) in [("member_", false), ("worker-", false), ("lock-", true)] {
        world.create(&format!("/{name}"), "").await;
        contend(&world, &format!("/{name}/{name}"), 2).await;
        let text = ann.get(&format!("locks?path=/{name}")).await.expect(200).words();
        assert_eq!([text.contains("holds"), text.contains("stop the")], [is_lock; 2], "{text}");
    }
}

#[tokio::test]
async fn readers_that_share_a_lock_do_not_count_as_waiting() {
    let world = World::start(|_| ()).await;
    world.create("/shared", "").await;
    contend(&world, "/shared/a__rlock__", 12).await;
    // The last two cells are the number of waiting contenders and the longest wait.
    world.site.sign_in("ann").await.get("locks").await.says("0none");
}

#[tokio::test]
async fn a_user_who_cannot_read_everything_is_not_told_that_no_lock_is_held() {
    let world = World::start(|_| ()).await;
    world.create_with("/closed", "", &only("owner:secret")).await;
    contend(&world, "/closed/lock-", 1).await;
    world.site.sign_in("bob").await.get("locks").await.says("No lock is visible");
}
