//! The lock and the election on a working connection.

use std::time::Duration;

use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Election, Error, ErrorCode, Lock, LockError, LockGuard,
    LockState, Naming, perms,
};
use oxkeeper_testkit::TestServer;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{LIMIT, client, connect, lock_example, make, settings};

pub async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(LIMIT, future).await.expect("a result in time")
}

pub async fn acquire(client: &Client, path: &str) -> LockGuard {
    soon(Lock::new(client, path).acquire()).await.unwrap()
}

pub fn contend(lock: Lock) -> JoinHandle<Result<LockGuard, LockError>> {
    tokio::spawn(async move { soon(lock.acquire()).await })
}

pub async fn until(mut condition: impl AsyncFnMut() -> bool) {
    soon(async {
        while !condition().await {
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

async fn wait_for_children(client: &Client, count: usize) {
    until(async || client.get_children("/l", false).await.unwrap().len() == count).await;
}

fn refused(code: ErrorCode) -> LockError {
    Error::Refused(code).into()
}

#[tokio::test]
async fn the_example_runs() {
    let server = TestServer::start().unwrap();
    lock_example::take_turns(&connect(&server).await).await.unwrap();
}

#[tokio::test]
async fn contenders_of_all_namings_take_turns_and_leave_no_watch() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let mut guard = acquire(&client, "/l").await;
    let mut waiters = Vec::new();
    for naming in [Naming::Kazoo, Naming::CuratorLatch, Naming::Kazoo, Naming::CuratorMutex] {
        waiters.push(contend(Lock::new(&client, "/l").with_naming(naming)));
        wait_for_children(&client, 1 + waiters.len()).await;
    }
    let names = client.get_children("/l", false).await.unwrap();
    // The departure of a waiter does not let its successor in.
    waiters.remove(0).abort();
    wait_for_children(&client, 4).await;
    while !waiters.is_empty() {
        assert!(Lock::new(&client, "/l").try_acquire().await.unwrap().is_none());
        assert!(waiters.iter().all(|waiter| !waiter.is_finished()));
        let token = guard.token();
        guard.release().await.unwrap();
        guard = waiters.remove(0).await.unwrap().unwrap();
        assert!(guard.token() > token);
    }
    drop(guard);
    assert!(Lock::new(&client, "/l").try_acquire().await.unwrap().is_some());
    for name in names {
        assert_eq!(client.watches(&format!("/l/{name}"), None), []);
    }
}

#[tokio::test]
async fn an_election_shows_its_leader_and_ignores_other_children() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let election = Election::new(&client, "/l");
    assert_eq!(election.leader().await, Ok(None));
    for path in ["/l", "/l/config", "/l/job-0000000000"] {
        make(&client, path, None).await;
    }
    let leadership = soon(election.campaign("ann")).await.unwrap();
    assert_eq!(election.leader().await, Ok(Some(b"ann".to_vec())));
    leadership.release().await.unwrap();
    assert_eq!(election.leader().await, Ok(None));
}

#[tokio::test]
async fn a_deleted_holder_loses_and_tokens_grow_under_a_new_parent() {
    let server = TestServer::start().unwrap();
    let (client, other) = (connect(&server).await, connect(&server).await);
    let first = acquire(&client, "/a/l").await;
    // The holder does not depend on its watch.
    client.remove_watches(first.path(), None).await.unwrap();
    for path in [first.path(), "/a/l", "/a"] {
        other.delete(path, ANY_VERSION).await.unwrap();
    }
    until(async || first.interrupted().await == LockState::Lost).await;
    assert_eq!((first.resumed().await, first.valid_until()), (false, None));
    let second = acquire(&client, "/a/l").await;
    assert!(second.token() > first.token());
    first.release().await.unwrap();
    assert!(other.exists(second.path(), false).await.unwrap().is_some());
}

#[tokio::test]
async fn a_deleted_waiter_joins_again() {
    let server = TestServer::start().unwrap();
    let (client, other) = (connect(&server).await, connect(&server).await);
    let holder = acquire(&other, "/l").await;
    let waiter = contend(Lock::new(&client, "/l"));
    wait_for_children(&other, 2).await;
    other.delete(&client.get_ephemerals("/l").await.unwrap()[0], ANY_VERSION).await.unwrap();
    wait_for_children(&other, 2).await;
    assert!(!waiter.is_finished());
    drop(holder);
    assert!(waiter.await.unwrap().unwrap().path().ends_with("0000000002"));
}

#[tokio::test]
async fn an_expiry_ends_the_hold_and_the_wait() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let guard = acquire(&client, "/l").await;
    let waiter = contend(Lock::new(&client, "/l"));
    wait_for_children(&client, 2).await;
    server.expire_session(client.session().unwrap().id).unwrap();
    assert_eq!(waiter.await.unwrap().unwrap_err(), refused(ErrorCode::SessionExpired));
    assert_eq!(guard.state(), LockState::Lost);
    soon(guard.release()).await.unwrap();
}

#[tokio::test]
async fn paths_start_at_the_chroot_and_bad_arguments_fail() {
    let server = TestServer::start().unwrap();
    let outer = connect(&server).await;
    let inner = client(settings(&format!("{}/app", server.connect_string()))).await;
    let error = async |lock: Lock| soon(lock.acquire()).await.unwrap_err();
    assert_eq!(error(Lock::new(&inner, "/a/l")).await, refused(ErrorCode::NoNode));
    make(&outer, "/app", None).await;
    for (path, full) in [("/", "/app"), ("/a/l", "/app/a/l")] {
        let guard = acquire(&inner, path).await;
        assert!(Lock::new(&outer, full).try_acquire().await.unwrap().is_none());
        assert_eq!(inner.exists(guard.path(), false).await.unwrap().unwrap().czxid, guard.token());
    }
    for client in [&inner, &outer] {
        for path in ["", "l", "a/l", "//", "/l/", "/a//l", "/a/../l", "/l\0"] {
            assert!(matches!(error(Lock::new(client, path)).await, LockError::Request(_)));
        }
    }
    let large = Lock::new(&inner, "/l").with_data(vec![0; 2 << 20]);
    assert_eq!(error(large).await, LockError::TooLarge);
}

#[tokio::test]
async fn acls_neither_hide_a_holder_nor_leave_an_orphan() {
    let server = TestServer::start().unwrap();
    let (ann, bob) = (connect(&server).await, connect(&server).await);
    ann.add_auth("digest", "ann:secret").await.unwrap();
    let private = [Acl::new(perms::ALL, "auth", "")];
    let anyone = |perms| [Acl::new(perms, "world", "anyone")];
    make(&ann, "/l", None).await;
    ann.create("/keep", None, &anyone(perms::READ | perms::CREATE), CreateMode::Persistent)
        .await
        .unwrap();

    let _closed = Lock::new(&ann, "/closed").with_acl(&private).acquire().await.unwrap();
    for lock in [Lock::new(&bob, "/closed"), Lock::new(&bob, "/l").with_acl(&anyone(0))] {
        assert_eq!(soon(lock.acquire()).await.unwrap_err(), refused(ErrorCode::NoAuth));
        assert!(bob.get_ephemerals("/").await.unwrap().is_empty());
    }
    assert_eq!(acquire(&bob, "/keep").await.release().await, Err(refused(ErrorCode::NoAuth)));

    let holder = Lock::new(&ann, "/l").with_acl(&private).acquire().await.unwrap();
    let mut waiter = contend(Lock::new(&bob, "/l"));
    assert!(timeout(Duration::from_millis(700), &mut waiter).await.is_err());
    drop(holder);
    assert!(waiter.await.unwrap().is_ok());
}

const CURATOR: &str = "_c_0b4f6e0a-2c0f-4d0e-9d55-5f2c7d1a9e33-";

#[tokio::test]
async fn a_holder_of_any_known_recipe_is_waited_for() {
    let server = TestServer::start().unwrap();
    let (client, other) = (connect(&server).await, connect(&server).await);
    let acl = Acl::open_unsafe();
    for path in ["/l", "/l/leases", "/l-__lock__"] {
        other.create(path, None, &acl, CreateMode::Persistent).await.unwrap();
    }
    for (name, mode) in [
        (format!("{CURATOR}__WRIT__"), CreateMode::EphemeralSequential),
        (format!("{CURATOR}__READ__"), CreateMode::EphemeralSequential),
        (format!("leases/{CURATOR}lease-"), CreateMode::EphemeralSequential),
        ("LOCK-EXCLUSIVE-".to_owned(), CreateMode::EphemeralSequential),
        ("9f1c2b7e0d8a4c55b1e2a3f4c5d6e7f8".to_owned(), CreateMode::Ephemeral),
        ("ActiveStandbyElectorLock".to_owned(), CreateMode::Ephemeral),
    ] {
        let holder = other.create(&format!("/l/{name}"), None, &acl, mode).await.unwrap();
        assert!(Lock::new(&client, "/l").try_acquire().await.unwrap().is_none(), "{name}");
        let waiter = contend(Lock::new(&client, "/l"));
        sleep(Duration::from_millis(50)).await;
        assert!(!waiter.is_finished(), "{name}");
        other.delete(&holder, ANY_VERSION).await.unwrap();
        waiter.await.unwrap().unwrap().release().await.unwrap();
    }
}

#[tokio::test]
async fn a_waiter_queues_again_behind_a_writer_that_does_not_see_it() {
    let server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let first = acquire(&client, "/l").await;
    let waiter = contend(Lock::new(&client, "/l"));
    wait_for_children(&client, 2).await;
    let writer = contend(Lock::new(&client, "/l").with_naming(Naming::CuratorWrite));
    wait_for_children(&client, 3).await;
    first.release().await.unwrap();
    let writer = writer.await.unwrap().unwrap();
    assert!(!waiter.is_finished());
    writer.release().await.unwrap();
    assert_eq!(waiter.await.unwrap().unwrap().state(), LockState::Held);
}

#[tokio::test]
async fn the_path_of_a_container_lock_disappears_and_its_parent_stays() {
    let server = TestServer::start_with(&[("znode.container.checkIntervalMs", "50")]).unwrap();
    let client = connect(&server).await;
    for _ in 0..2 {
        let lock = Lock::new(&client, "/locks/order").with_container();
        soon(lock.acquire()).await.unwrap().release().await.unwrap();
        until(async || client.get_children("/locks", false).await.unwrap().is_empty()).await;
    }
}

#[tokio::test]
async fn the_locks_of_a_session_share_their_writes() {
    let server = TestServer::start_with(&[("maxSessionTimeout", "6000")]).unwrap();
    let client = connect(&server).await;
    let mut guards = Vec::new();
    for number in 0..200 {
        guards.push(acquire(&client, &format!("/l{number}")).await);
    }
    let (started, before) = (std::time::Instant::now(), acquire(&client, "/a").await.token());
    sleep(Duration::from_secs(2)).await;
    let transactions = acquire(&client, "/b").await.token() - before;
    let renewals = started.elapsed().as_millis() as i64 / 500;
    assert!((2..renewals + 6).contains(&transactions), "{transactions}");
    assert!(guards.iter().all(|guard| guard.state() == LockState::Held));
}
