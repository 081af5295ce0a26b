//! The requests that a backup makes of a folder or an object store.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::ops::DerefMut;
use std::pin::Pin;
use std::rc::Rc;

/// The answer to a request. The request is sent when it is made, not when the answer is awaited,
/// so several can be in flight at once.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, StoreError>>>>;

/// Keeps the other threads of this process from replacing a manifest until it is dropped. It
/// guards the name and the contents of the last manifest whose put may still arrive at the store.
pub type ManifestLock = Box<dyn DerefMut<Target = Option<(String, Vec<u8>)>>>;

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// There is no object with this name.
    #[error("the object {0} does not exist")]
    NotFound(String),
    /// [`Store::create`] has found an object with this name.
    #[error("the object {0} exists already")]
    AlreadyExists(String),
    /// The store has not answered, is overloaded, or does not accept this client at all, which says
    /// nothing about the object. A write may have taken effect.
    #[error("{0}")]
    Unavailable(String),
    /// Any other failure, such as a definite refusal, as a whole message without secrets.
    #[error("{0}")]
    Failed(String),
}

/// The direct children of a folder, without the folder's name, in no particular order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The objects.
    pub objects: Vec<String>,
    /// The folders.
    pub folders: Vec<String>,
}

/// The place that one backup URL names, and the keys for it.
///
/// Names are relative to the URL and use `/` between folders. A write is atomic and durable when it
/// is answered, and later reads and listings show it.
pub trait Store {
    /// Writes an object, or replaces it.
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()>;
    /// Writes an object only if none has its name: a conditional put.
    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()>;
    /// Reads a whole object.
    fn get(&self, name: &str) -> Pending<Vec<u8>>;
    /// Lists a folder; `""` is the top. A folder that does not exist is empty.
    fn list(&self, folder: &str) -> Pending<Listing>;
    /// Deletes objects. Missing ones are no error.
    fn delete(&self, names: Vec<String>) -> Pending<()>;

    /// Lists the objects of a folder without subfolders whose names sort after `after`. A bucket
    /// answers this in one request, however many earlier objects or delete markers it has.
    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        let (listing, after) = (self.list(folder), after.to_owned());
        Box::pin(async move {
            Ok(listing.await?.objects.into_iter().filter(|name| after < *name).collect())
        })
    }

    /// Waits until no other thread of this process replaces a manifest. A process with several
    /// writers must implement this, because not every store has conditional puts.
    fn lock_manifests(&self) -> Pending<ManifestLock> {
        Box::pin(ready(Ok(Box::new(Box::new(None)) as ManifestLock)))
    }

    /// Encrypts the contents of an object. Returns `None` if this backup is not encrypted.
    fn encrypt(&self, _plaintext: &[u8]) -> Option<Result<Vec<u8>, StoreError>> {
        None
    }

    /// Decrypts the object `name`, whose checksum is right.
    fn decrypt(&self, name: &str, _ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        Err(StoreError::Failed(format!("the object {name} is encrypted, and no key was given")))
    }
}

/// A store in memory that answers at once. Clones share their objects.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    /// The objects by name, which tests may change.
    pub objects: Rc<RefCell<BTreeMap<String, Vec<u8>>>>,
}

impl Store for MemoryStore {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.objects.borrow_mut().insert(name.to_owned(), bytes);
        Box::pin(ready(Ok(())))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        if self.objects.borrow().contains_key(name) {
            return Box::pin(ready(Err(StoreError::AlreadyExists(name.to_owned()))));
        }
        self.put(name, bytes)
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        let found = self.objects.borrow().get(name).cloned();
        Box::pin(ready(found.ok_or_else(|| StoreError::NotFound(name.to_owned()))))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let (mut objects, mut folders) = (Vec::new(), BTreeSet::new());
        let all = self.objects.borrow();
        for name in all.range(prefix.clone()..).map_while(|(name, _)| name.strip_prefix(&prefix)) {
            match name.split_once('/') {
                Some((folder, _)) => drop(folders.insert(folder)),
                None => objects.push(name.to_owned()),
            }
        }
        let folders = folders.into_iter().map(str::to_owned).collect();
        Box::pin(ready(Ok(Listing { objects, folders })))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        let mut objects = self.objects.borrow_mut();
        names.iter().for_each(|name| drop(objects.remove(name)));
        Box::pin(ready(Ok(())))
    }
}
