//! A distributed lock. Run it in several terminals to see the processes take turns:
//!
//!     cargo run --example lock
//!
//! Each client creates an ephemeral sequential znode. The one with the lowest number holds the
//! lock, and each of the others watches its predecessor.

use std::time::Duration;

use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Error, ErrorCode, Event, EventKind, Settings,
};

const LOCKS: &str = "/locks";

/// Waits for the lock, and returns the path of this client's znode. Deleting that znode, or ending
/// the session, releases the lock.
async fn lock(client: &Client) -> Result<String, Error> {
    let mut events = client.events();
    let name = format!("{LOCKS}/lock-");
    let mode = CreateMode::EphemeralSequential;
    let own = client.create(&name, None, &Acl::open_unsafe(), mode).await?;
    loop {
        let mut names = client.get_children(LOCKS, false).await?;
        names.sort_unstable();
        let paths = names.iter().map(|name| format!("{LOCKS}/{name}"));
        let Some(before) = paths.take_while(|path| *path != own).last() else { return Ok(own) };
        // The predecessor may have been deleted since the children were listed.
        while client.exists(&before, true).await?.is_some() {
            match events.recv().await {
                Some(Event::Changed { kind: EventKind::NodeDeleted, path, .. })
                    if path == before =>
                {
                    break;
                }
                Some(Event::State(state)) if state.is_final() => {
                    return Err(Error::Refused(ErrorCode::SessionExpired));
                }
                _ => {}
            }
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let settings = Settings::new("127.0.0.1:2181").expect("host:port,host:port");
    let client = Client::connect(settings).await?;
    match client.create(LOCKS, None, &Acl::open_unsafe(), CreateMode::Persistent).await {
        Ok(_) | Err(Error::Refused(ErrorCode::NodeExists)) => {}
        Err(error) => return Err(error),
    }
    let held = lock(&client).await?;
    println!("{held} holds the lock");
    tokio::time::sleep(Duration::from_secs(2)).await;
    client.delete(&held, ANY_VERSION).await?;
    client.close().await;
    Ok(())
}
