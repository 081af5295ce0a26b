//! Tells a session that an operator is closing from a session whose servers are unavailable.
//!
//! `oxkeeper sessions --close` disconnects the client, refuses its handshakes without an answer, and
//! ends the session over a second later. It expects the client to stop at the disconnect, which the
//! command does not. Unlike in an outage, the servers still accept a new session meanwhile.

use std::time::Duration;

use oxkeeper_client::{Client, Error, Settings};
use tokio::time::sleep;

/// A little more than the client's pause between two attempts to reach its servers.
const NEXT_ATTEMPT: Duration = Duration::from_millis(550);

/// Returns once the servers refuse the session of `client` while they serve another.
pub async fn detect(client: &Client, settings: &Settings) {
    let fails = async || matches!(client.ready().await, Err(Error::ConnectionLoss(_)));
    loop {
        let _ = client.states().wait_for(|state| !state.is_connected()).await;
        if fails().await
            && let Ok(other) = Client::connect(settings.clone()).await
        {
            let disconnects = other.events();
            // The attempt that fails here may have begun before the other session did.
            if fails().await {
                sleep(NEXT_ATTEMPT).await;
                if fails().await && other.sync("/").await.is_ok() && disconnects.is_empty() {
                    tokio::spawn(async move { other.close().await });
                    return;
                }
            }
            other.close().await;
        }
        sleep(NEXT_ATTEMPT).await;
    }
}
