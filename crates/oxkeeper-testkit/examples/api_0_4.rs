//! A program that uses the locks and elections of release 0.4.0, and must keep compiling.
//!
//! If a change breaks it, it breaks other people's programs too. Repair the API, and leave this
//! file as it is. The types are written out, because cargo-semver-checks does not compare them.

use std::error::Error;
use std::time::{Duration, Instant};

use oxkeeper_client::{
    Acl, Client, Election, Lock, LockError, LockGuard, LockState, Naming, Settings,
};
use oxkeeper_testkit::TestServer;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let server = TestServer::start()?;
    let client = Client::connect(Settings::new(&server.connect_string())?).await?;
    let timeout: Option<Duration> = client.session_timeout();
    println!("The session timeout is {timeout:?}.");
    // Spawning requires that the futures are `Send`.
    tokio::spawn(hold_a_lock(client.clone())).await??;
    tokio::spawn(win_an_election(client)).await??;
    Ok(())
}

async fn hold_a_lock(client: Client) -> Result<(), LockError> {
    let lock = Lock::new(&client, "/lock").with_data("worker 1").with_acl(&Acl::open_unsafe());
    let lock: Lock = lock.with_naming(Naming::Kazoo);
    let guard: LockGuard = lock.acquire().await?;
    let rival: Option<LockGuard> = lock.try_acquire().await?;
    assert!(rival.is_none());

    let (path, token): (&str, i64) = (guard.path(), guard.token());
    let deadline: Option<Instant> = guard.valid_until();
    println!("{path} has the token {token}, and is valid until {deadline:?}.");
    if guard.state() != LockState::Held {
        let (state, resumed): (LockState, bool) =
            (guard.interrupted().await, guard.resumed().await);
        println!("The lock was {state:?}. Held again: {resumed}.");
    }
    guard.release().await
}

async fn win_an_election(client: Client) -> Result<(), LockError> {
    let election = Election::new(&client, "/election").with_acl(&Acl::open_unsafe());
    let election: Election = election.with_naming(Naming::CuratorLatch);
    let guard: LockGuard = election.campaign("worker 1").await?;
    let leader: Option<Vec<u8>> = election.leader().await?;
    assert_eq!(leader, Some(b"worker 1".to_vec()));
    guard.release().await
}
