//! Tells a session that an operator is closing from a session whose servers are unavailable.
//!
//! `oxkeeper sessions --close` disconnects the client, refuses its handshakes without an answer, and
//! ends the session over a second later. It expects the client to stop at the disconnect, which the
//! command does not. Unlike in an outage, the servers still accept a new session meanwhile.

use std::time::Duration;

use oxkeeper_client::{Client, Error, Settings};
use tokio::time::{sleep, timeout};

/// A little more than the client's pause between two attempts to reach its servers.
const NEXT_ATTEMPT: Duration = Duration::from_millis(550);
/// The number of further sessions that must open before a refusal counts as deliberate.
const PROBES: usize = 16;

/// Returns once the servers refuse the session of `client` while they serve another.
pub async fn detect(client: &Client, settings: &Settings) {
    let fails = async || matches!(client.ready().await, Err(Error::ConnectionLoss(_)));
    loop {
        let _ = client.states().wait_for(|state| !state.is_connected()).await;
        if fails().await
            && let Ok(other) = Client::connect(settings.clone()).await
        {
            let disconnects = other.events();
            // The first of these attempts may have begun before the other session did.
            let is_banned = fails().await
                && tokio::join!(sleep(NEXT_ATTEMPT), always_connects(settings)).1
                && fails().await
                && other.sync("/").await.is_ok()
                && disconnects.is_empty();
            tokio::spawn(async move { other.close().await });
            if is_banned {
                return;
            }
        }
        sleep(NEXT_ATTEMPT).await;
    }
}

/// Returns `false` if one of a few new sessions is refused before the client's next attempt. That
/// happens behind a load balancer with a dead backend, where attempts fail by chance.
async fn always_connects(settings: &Settings) -> bool {
    let all = async {
        for _ in 0..PROBES {
            Client::connect(settings.clone()).await?.close().await;
        }
        Ok::<(), Error>(())
    };
    !matches!(timeout(NEXT_ATTEMPT, all).await, Ok(Err(_)))
}
