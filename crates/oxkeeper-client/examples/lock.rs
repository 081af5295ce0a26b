//! A distributed lock and a leader election. Run it in several terminals to see the processes take
//! turns:
//!
//!     cargo run -p oxkeeper-client --example lock -- 127.0.0.1:2181

use std::error::Error;
use std::time::Duration;

use oxkeeper_client::{Client, Election, Lock, LockGuard, Settings};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:2181".to_owned());
    let client = Client::connect(Settings::new(&servers)?).await?;
    let result = take_turns(&client).await;
    client.close().await;
    result
}

/// Works once as the holder of a lock, and once as a leader.
pub async fn take_turns(client: &Client) -> Result<(), Box<dyn Error>> {
    let guard = Lock::new(client, "/example/lock").acquire().await?;
    work_under(guard).await?;

    let id = format!("process {}", std::process::id());
    let leadership = Election::new(client, "/example/leader").campaign(id).await?;
    work_under(leadership).await
}

/// Cancels the work as soon as another client might get the lock.
async fn work_under(guard: LockGuard) -> Result<(), Box<dyn Error>> {
    println!("Holding {}.", guard.path());
    tokio::select! {
        // The lock is checked first, each time before the work continues.
        biased;
        state = guard.interrupted() => return Err(format!("the lock is {state:?}").into()),
        () = work(guard.token()) => {}
    }
    Ok(guard.release().await?)
}

/// Real work sends `token` with each write, and the storage refuses a token below the highest that
/// it has seen. That also stops a process which was paused just before a write.
async fn work(token: i64) {
    println!("Working with the fencing token {token}.");
    tokio::time::sleep(Duration::from_secs(1)).await;
}
