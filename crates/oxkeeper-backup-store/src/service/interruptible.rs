//! The store as the threads of the service use it: they replace manifests one at a time, and their
//! requests fail as soon as the service stops.

use std::future::ready;
use std::sync::Arc;

use oxkeeper_backup::store::{Listing, ManifestLock, Pending};
use oxkeeper_backup::{Store, StoreError};
use tokio::sync::{Mutex, watch};

use crate::Remote;

/// The mutex behind a [`ManifestLock`].
pub(super) type ManifestMutex = Arc<Mutex<Option<(String, Vec<u8>)>>>;

/// Lets a shutdown end even code that blocks on the store, such as a verification.
pub(super) struct Interruptible {
    pub store: Remote,
    pub stop: watch::Receiver<bool>,
    pub manifests: ManifestMutex,
}

impl Interruptible {
    pub fn send<T: 'static>(&self, request: impl FnOnce(&Remote) -> Pending<T>) -> Pending<T> {
        let stopped = || Err(StoreError::Unavailable("the backup is stopping".to_owned()));
        let mut stop = self.stop.clone();
        if *stop.borrow() {
            return Box::pin(ready(stopped()));
        }
        let answer = request(&self.store);
        Box::pin(async move {
            tokio::select! {
                biased;
                answer = answer => answer,
                _ = stop.wait_for(|stop| *stop) => stopped(),
            }
        })
    }
}

impl Store for Interruptible {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.send(|store| store.put(name, bytes))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.send(|store| store.create(name, bytes))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.send(|store| store.get(name))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.send(|store| store.list(folder))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.send(|store| store.delete(names))
    }

    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        self.send(|store| store.list_after(folder, after))
    }

    fn lock_manifests(&self) -> Pending<ManifestLock> {
        let locked = self.manifests.clone().lock_owned();
        self.send(|_| Box::pin(async { Ok(Box::new(locked.await) as ManifestLock) }))
    }

    fn encrypt(&self, plaintext: &[u8]) -> Option<Result<Vec<u8>, StoreError>> {
        self.store.encrypt(plaintext)
    }

    fn decrypt(&self, name: &str, ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.store.decrypt(name, ciphertext)
    }
}
