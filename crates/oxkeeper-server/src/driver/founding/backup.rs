//! Keeps a server without data from serving an empty tree while its backup has the data.
//!
//! Source: `docs/spec/quorum-protocol.md` 4.2.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_api::report::BackupWait;
use oxkeeper_backup_store::newest_timeline;
use oxkeeper_zab::Input as ZabInput;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{ALLOW_NEW_ENSEMBLE, DECISION_INTERVAL, give, is_empty};
use crate::base::mailbox::Mailbox;
use crate::config::members_file::MembersFile;
use crate::config::{BackupStoreConfig, ServerConfig, is_consented};
use crate::driver::task::Event;

/// The pause before a store that could not be read is asked again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a store with a timeline is asked again, in case that timeline was deleted.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Reads the catalog of the backup until it is known to be empty, or the server has data.
pub struct BackupCheck {
    store: BackupStoreConfig,
    wait: Mutex<Option<BackupWait>>,
}

impl BackupCheck {
    /// Returns the check for a server without data, unless it has no backup or the user consents.
    pub fn of(config: &ServerConfig) -> Option<Arc<BackupCheck>> {
        let store = config.backup.as_ref()?.store.clone();
        // The operator reads the backup itself, and records its decision in the members file.
        let is_operated = config.quorum.is_some() && MembersFile::from_env().is_some();
        let wait = Mutex::new(Some(BackupWait::default()));
        (!is_operated && !is_consented(ALLOW_NEW_ENSEMBLE))
            .then(|| Arc::new(BackupCheck { store, wait }))
    }

    /// Why the server must not begin with an empty tree, or `None` once it may.
    pub fn wait(&self) -> Option<BackupWait> {
        *self.wait.lock()
    }

    /// Runs until the wait is over. With `decides`, no other rule applies, so it then lets the
    /// server found an ensemble.
    pub async fn run(self: Arc<Self>, mailbox: Arc<Mailbox<Event>>, decides: bool) {
        let gets_data = async {
            while is_empty(&mailbox).await {
                sleep(DECISION_INTERVAL).await;
            }
        };
        tokio::select! {
            () = gets_data => {}
            () = self.read_until_empty() => {}
        }
        *self.wait.lock() = None;
        if decides {
            give(&mailbox, ZabInput::MayFound(true));
        }
    }

    async fn read_until_empty(&self) {
        let mut logged = String::new();
        loop {
            let store = self.store.clone();
            let read = tokio::task::spawn_blocking(move || newest_timeline(&store)).await;
            let (timeline, error, pause) = match read.unwrap_or_else(|it| Err(it.to_string())) {
                Ok(None) => return,
                Ok(timeline) => (timeline, String::new(), RECHECK_INTERVAL),
                Err(error) => (None, format!(" The cause is: {error}."), RETRY_INTERVAL),
            };
            let wait = BackupWait { timeline };
            *self.wait.lock() = Some(wait);
            let text = format!("This server {}. {}.{error}", wait.reason(), wait.advice());
            if text != logged {
                tracing::warn!("{text}");
                logged = text;
            }
            sleep(pause).await;
        }
    }
}
