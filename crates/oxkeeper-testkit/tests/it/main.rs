//! Tests of the test servers, and through them of servers that are embedded in a process.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod api;
#[cfg(target_os = "linux")]
mod embedded;
mod features;

use std::time::Duration;

use oxkeeper_client::{Acl, Client, CreateMode, Error, Settings, State};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);

async fn connect(connect_string: &str) -> Client {
    let settings = Settings { session_timeout: LIMIT, ..Settings::new(connect_string).unwrap() };
    let client = Client::open(settings, |_| ());
    timeout(LIMIT, client.connected()).await.unwrap().unwrap();
    client
}

async fn create(client: &Client, path: &str, mode: CreateMode) -> Result<String, Error> {
    client.create(path, None, &Acl::open_unsafe(), mode).await
}

async fn wait_for_state(client: &Client, wanted: State) {
    timeout(LIMIT, client.states().wait_for(|state| *state == wanted)).await.unwrap().unwrap();
}
