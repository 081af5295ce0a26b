//! The lock with lost replies, cancellations, stalls and lagging servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use oxkeeper_client::{Client, ErrorCode, Lock, LockError, LockState, OpCode, Stat, State};
use oxkeeper_proto::Encode;
use oxkeeper_testkit::TestServer;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::locks::{acquire, contend, soon, until};
use super::mock::Mock;
use super::proxy::{self, Fate};
use super::{client, connect, settings};

/// More than the number of requests from the start of an acquisition to the end of its release.
const STEPS: usize = 13;

/// Returns a client whose request number `step` meets `fate`, and the notice of that moment.
async fn faulty(server: &TestServer, step: usize, fate: Fate) -> (Client, Arc<Notify>) {
    let reached = Arc::new(Notify::new());
    let (notify, mut steps) = (reached.clone(), 0..);
    let rule = move || {
        if steps.next() != Some(step) {
            return Fate::Pass;
        }
        notify.notify_one();
        fate
    };
    (client(settings(&proxy::start(server.address(), rule).await)).await, reached)
}

#[tokio::test]
async fn any_request_or_reply_may_be_lost() {
    let server = TestServer::start().unwrap();
    let observer = connect(&server).await;
    let mut runs = JoinSet::new();
    for fate in [Fate::LoseRequest, Fate::LoseReply] {
        for step in 0..STEPS {
            let ((client, _), observer) = (faulty(&server, step, fate).await, observer.clone());
            runs.spawn(async move {
                let path = format!("/{fate:?}-{step}");
                soon(acquire(&client, &path).await.release()).await.unwrap();
                let stat = observer.exists(&path, false).await.unwrap().unwrap();
                // Exactly one child was created and deleted.
                assert_eq!((stat.num_children, stat.cversion), (0, 2), "{path}");
            });
        }
    }
    runs.join_all().await;
}

#[tokio::test]
async fn a_contender_may_be_cancelled_during_any_request() {
    let server = TestServer::start().unwrap();
    let observer = connect(&server).await;
    for fate in [Fate::Pass, Fate::LoseRequest, Fate::LoseReply] {
        let mut runs = JoinSet::new();
        // A waiter sends five requests before it only waits.
        for (step, waits) in (0..STEPS).map(|it| (it, false)).chain((0..5).map(|it| (it, true))) {
            let path = format!("/{fate:?}-{step}-{waits}");
            let holder = if waits { Some(acquire(&observer, &path).await) } else { None };
            let (client, reached) = faulty(&server, step, fate).await;
            runs.spawn(async move {
                tokio::select! {
                    () = reached.notified() => {}
                    _ = async { acquire(&client, &path).await.release().await } => {}
                }
                drop(holder);
                // An orphan would block the next contender.
                soon(acquire(&client, &path).await.release()).await.unwrap();
                until(async move || client.get_children(&path, false).await == Ok(Vec::new()))
                    .await;
            });
        }
        runs.join_all().await;
    }
}

/// Lets the mock answer a list of the children of `/l`.
async fn list(mock: &mut Mock, paths: &[&str]) {
    mock.expect(OpCode::GetChildren, "/app/l").await;
    let names = Vec::from_iter(paths.iter().map(|path| path["/app/l/".len()..].to_owned()));
    mock.answer(ErrorCode::Ok, &names.to_bytes()).await;
}

#[tokio::test]
async fn a_lagging_member_is_synced_before_the_search_for_an_unanswered_create() {
    for is_cancelled in [false, true] {
        let (mut mock, client) = Mock::start().await;
        let waiter = contend(Lock::new(&client, "/l"));
        list(&mut mock, &[]).await;
        let own = mock.next_path(OpCode::Create).await + "0000000007";
        mock.close().await;
        until(async || client.state() == State::Connecting).await;
        if is_cancelled {
            waiter.abort();
        }
        mock.accept_next().await;
        mock.expect(OpCode::Sync, "/app").await;
        mock.answer(ErrorCode::Ok, &[]).await;
        list(&mut mock, &[&own]).await;
        mock.expect(if is_cancelled { OpCode::Delete } else { OpCode::GetData }, &own).await;
    }
}

#[tokio::test]
async fn a_number_from_the_end_of_the_counter_is_given_back() {
    for number in ["2147483647", "-2147483648", "-000000001"] {
        let (mut mock, client) = Mock::start().await;
        let waiter = contend(Lock::new(&client, "/l"));
        list(&mut mock, &[]).await;
        let own = mock.next_path(OpCode::Create).await + number;
        mock.answer(ErrorCode::Ok, &own.to_bytes()).await;
        list(&mut mock, &[&own]).await;
        mock.expect(OpCode::Delete, &own).await;
        mock.answer(ErrorCode::Ok, &[]).await;
        assert_eq!(waiter.await.unwrap().unwrap_err(), LockError::SequenceExhausted);
    }
}

#[tokio::test]
async fn a_disconnect_suspends_and_a_guard_dropped_meanwhile_is_released_later() {
    let mut server = TestServer::start().unwrap();
    let client = connect(&server).await;
    let (kept, dropped) = (acquire(&client, "/kept").await, acquire(&client, "/dropped").await);
    server.stop().unwrap();
    assert_eq!(soon(kept.interrupted()).await, LockState::Suspended);
    drop(dropped);
    assert!(client.sync("/").await.is_err());
    server.restart().unwrap();
    assert!(soon(kept.resumed()).await);
    let _next = acquire(&client, "/dropped").await;
}

#[tokio::test]
async fn a_long_outage_loses_the_lock_and_frees_it_in_a_session_that_has_survived() {
    let mut server = TestServer::start_with(&[("maxSessionTimeout", "4000")]).unwrap();
    let client = connect(&server).await;
    let guard = acquire(&client, "/l").await;
    server.stop().unwrap();
    assert_eq!(soon(guard.interrupted()).await, LockState::Suspended);
    assert!(!soon(guard.resumed()).await);
    server.restart().unwrap();
    let _next = acquire(&client, "/l").await;
    assert_eq!(guard.state(), LockState::Lost);
    soon(guard.release()).await.unwrap();
}

#[tokio::test]
async fn a_blocked_runtime_is_suspended_by_the_negotiated_timeout() {
    let server = TestServer::start_with(&[("maxSessionTimeout", "4000")]).unwrap();
    let client = connect(&server).await;
    let guard = acquire(&client, "/l").await;
    let left = guard.valid_until().unwrap() - Instant::now();
    assert_eq!(client.session_timeout(), Some(Duration::from_secs(4)));
    assert!(left < Duration::from_secs(4));
    std::thread::sleep(left);
    assert_eq!((client.state(), guard.state()), (State::Connected, LockState::Suspended));
}

#[tokio::test]
async fn pings_renew_nothing_and_the_holder_leaves_a_server_that_answers_only_them() {
    let server = TestServer::start().unwrap();
    let stalls = Arc::new(AtomicBool::new(false));
    let once = stalls.clone();
    let rule = move || if once.swap(false, Ordering::SeqCst) { Fate::Stall } else { Fate::Pass };
    let client = client(settings(&proxy::start(server.address(), rule).await)).await;
    let guard = acquire(&client, "/l").await;
    stalls.store(true, Ordering::SeqCst);
    until(async || !stalls.load(Ordering::SeqCst)).await;
    let before = guard.valid_until();
    assert_eq!(soon(guard.interrupted()).await, LockState::Suspended);
    assert_eq!(guard.valid_until(), before);
    assert!(soon(guard.resumed()).await);
    assert!(guard.valid_until() > before);
}

#[tokio::test]
async fn a_read_only_server_confirms_and_grants_nothing() {
    let (mut mock, client) = Mock::start().await;
    let holder = contend(Lock::new(&client, "/l"));
    list(&mut mock, &[]).await;
    let own = mock.next_path(OpCode::Create).await + "0000000000";
    mock.answer(ErrorCode::Ok, &own.to_bytes()).await;
    list(&mut mock, &[&own]).await;
    let znode = [None::<&[u8]>.to_bytes(), Stat::default().to_bytes()].concat();
    let end_of_multi = vec![255, 255, 255, 255, 1, 255, 255, 255, 255];
    let read = (OpCode::GetData, &znode);
    for (op, body) in [read, (OpCode::Multi, &end_of_multi), read] {
        mock.next_path(op).await;
        mock.answer(ErrorCode::Ok, body).await;
    }
    let guard = holder.await.unwrap().unwrap();
    let before = guard.valid_until();
    client.forget_watches(guard.path(), None);

    mock.is_read_only = true;
    mock.reconnect().await;
    until(async || client.state() == State::ConnectedReadOnly).await;
    let other = Lock::new(&client, "/free");
    assert!(timeout(Duration::from_millis(300), other.try_acquire()).await.is_err());
    mock.expect_nothing(&client).await;
    assert_eq!((guard.state(), guard.valid_until()), (LockState::Suspended, before));
}
