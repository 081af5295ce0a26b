//! Creates a znode on a local server, watches it, changes it, and prints the event.

use oxkeeper_client::{ANY_VERSION, Acl, Client, CreateMode, Error, Event, Settings};

/// Runs the example against the servers of a connect string.
pub async fn greet(servers: &str) -> Result<(), Error> {
    let settings = Settings::new(servers).expect("host:port,host:port");
    let client = Client::connect(settings).await?;
    let mut events = client.events();

    client.create("/greeting", Some(b"hello"), &Acl::open_unsafe(), CreateMode::Ephemeral).await?;
    let (data, stat) = client.get_data("/greeting", true).await?;
    assert_eq!((data.as_deref(), stat.version), (Some(&b"hello"[..]), 0));

    client.set_data("/greeting", Some(b"good bye"), ANY_VERSION).await?;
    if let Some(Event::Changed { path, zxid, .. }) = events.recv().await {
        println!("{path} was changed by transaction {zxid:#x}");
    }
    client.close().await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    greet("127.0.0.1:2181").await
}
