//! Opens a store on demand for a long-running reader, and refuses writes to it.

use std::fmt;
use std::future::ready;

use oxkeeper_backup::store::{Listing, Pending};
use oxkeeper_backup::{Store, StoreError};
use oxkeeper_config::BackupStoreConfig;

use crate::{OpenError, Remote};

/// The settings of a backup that may not exist yet, or be unreachable for a while.
#[derive(Clone)]
pub struct Opener {
    config: BackupStoreConfig,
    /// The timeline that the user has chosen.
    pub timeline: Option<u32>,
    /// The arguments with which a printed command names this backup, without `--timeline`.
    pub flags: Vec<String>,
}

impl Opener {
    /// Checks the settings. No file is read, and no request is made.
    pub fn new(mut config: BackupStoreConfig) -> Result<Opener, OpenError> {
        config.age_recipients.clear();
        config.check().map_err(OpenError::Invalid)?;
        let flags = vec!["--store".to_owned(), config.url.clone()];
        Ok(Opener { config, timeline: None, flags })
    }

    /// The URL or path of the backup. It contains no secret.
    pub fn url(&self) -> &str {
        &self.config.url
    }

    /// Opens the store, and reads its credentials and keys again. This blocks, and starts a thread
    /// that ends when the store is dropped. A missing folder is an error, and is not created.
    pub fn open(&self) -> Result<ReadOnly, OpenError> {
        crate::open(&self.config).map(ReadOnly)
    }
}

impl fmt::Debug for Opener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Opener").field("url", &self.url()).finish_non_exhaustive()
    }
}

/// A store that refuses every write. Clones share their connections.
#[derive(Clone, Debug)]
pub struct ReadOnly(Remote);

impl ReadOnly {
    /// Whether a private key was given, with which encrypted objects can be read.
    pub fn decrypts(&self) -> bool {
        self.0.decrypts()
    }

    fn refuse(&self) -> Pending<()> {
        let message = format!("the backup {} is open only for reading", self.0.url());
        Box::pin(ready(Err(StoreError::Failed(message))))
    }
}

impl Store for ReadOnly {
    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.0.get(name)
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.0.list(folder)
    }

    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        self.0.list_after(folder, after)
    }

    fn decrypt(&self, name: &str, ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.0.decrypt(name, ciphertext)
    }

    fn put(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        self.refuse()
    }

    fn create(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        self.refuse()
    }

    fn delete(&self, _: Vec<String>) -> Pending<()> {
        self.refuse()
    }
}
