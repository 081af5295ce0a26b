//! Recognizes the sessions of `oxkeeper lock`. Its command keeps running after a disconnect, and is
//! only certain to be dead when the session expires, so such a session must not be ended sooner.

use std::collections::BTreeSet;

use oxkeeper_client::{Client, ConnectString, Error, ErrorCode, Settings};
use oxkeeper_proto::SessionId;
use oxkeeper_state::locks::names;
use tokio::time::timeout;

use super::Controls;
use crate::sessions::ephemerals_of;

/// The start of the data in a znode of `oxkeeper lock`. Other releases rely on this text.
pub const LOCK_COMMAND_MARK: &str = "oxkeeper lock on ";

impl Controls {
    /// Returns those of `sessions` that belong to `oxkeeper lock`, or all if that cannot be read.
    pub(super) async fn lock_commands(&self, sessions: BTreeSet<SessionId>) -> BTreeSet<SessionId> {
        if sessions.is_empty() {
            return sessions;
        }
        let Some(mut znodes) = ephemerals_of(&self.inspector, &self.servers, &sessions).await
        else {
            return sessions;
        };
        znodes.retain(|(_, path)| names::split(path).is_some());
        if znodes.is_empty() {
            return BTreeSet::new();
        }
        let settings = Settings {
            connect: ConnectString { chroot: String::new(), ..self.inspector.connect.clone() },
            session_timeout: self.inspector.limit,
            read_only: false,
            access: self.inspector.access.clone(),
            resume: None,
        };
        let client = Client::open(settings, |_| ());
        let found = timeout(self.inspector.limit, marked(&client, &znodes)).await;
        client.close().await;
        found.ok().and_then(Result::ok).unwrap_or(sessions)
    }
}

async fn marked(
    client: &Client,
    znodes: &[(SessionId, String)],
) -> Result<BTreeSet<SessionId>, Error> {
    let mut found = BTreeSet::new();
    client.sync("/").await?;
    for (session, path) in znodes {
        match client.get_data(path, false).await {
            Ok((Some(data), _)) if data.starts_with(LOCK_COMMAND_MARK.as_bytes()) => {
                found.insert(*session);
            }
            Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
