//! Prints the data of a znode, and prints it again whenever it changes.
//!
//!     cargo run --example follow -- 127.0.0.1:2181 /setting

use oxkeeper_client::{Client, Error, ErrorCode, Event, Settings};

/// Follows the znode until the session ends. After a lost connection, the client restores the
/// watch, which then fires if the znode has changed in the meantime.
async fn follow(client: &Client, path: &str) -> Result<(), Error> {
    let mut events = client.events();
    loop {
        match client.get_data(path, true).await {
            Ok((data, stat)) => {
                let text = String::from_utf8_lossy(data.as_deref().unwrap_or_default());
                println!("version {}: {text}", stat.version);
            }
            Err(Error::Refused(ErrorCode::NoNode)) => {
                println!("{path} does not exist");
                if client.exists(path, true).await?.is_some() {
                    continue;
                }
            }
            Err(Error::ConnectionLoss(_)) => {
                client.connected().await?;
                continue;
            }
            Err(error) => return Err(error),
        }
        loop {
            match events.recv().await {
                Some(Event::Changed { path: changed, .. }) if changed == path => break,
                Some(Event::State(state)) if state.is_final() => return Ok(()),
                None => return Ok(()),
                _ => {}
            }
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut words = std::env::args().skip(1);
    let mut next = |default: &str| words.next().unwrap_or_else(|| default.to_owned());
    let settings = Settings::new(&next("127.0.0.1:2181")).expect("host:port,host:port/chroot");
    let client = Client::connect(settings).await?;
    follow(&client, &next("/setting")).await
}
