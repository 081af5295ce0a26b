//! A store that fails the requests that a test chooses.

use std::future::ready;

use oxkeeper_backup::store::{Listing, MemoryStore, Pending};
use oxkeeper_backup::{Store, StoreError};

/// A store that asks a rule before each request. The rule gets the kind of request and the name.
pub struct Ruled<'a, F>(pub &'a MemoryStore, pub F);

impl<F: Fn(&str, &str) -> Result<(), StoreError>> Ruled<'_, F> {
    fn ask<T: 'static>(
        &self,
        kind: &str,
        name: &str,
        send: impl FnOnce() -> Pending<T>,
    ) -> Pending<T> {
        match self.1(kind, name) {
            Ok(()) => send(),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }
}

impl<F: Fn(&str, &str) -> Result<(), StoreError>> Store for Ruled<'_, F> {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.ask("put", name, || self.0.put(name, bytes))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.ask("create", name, || self.0.create(name, bytes))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.ask("get", name, || self.0.get(name))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.ask("list", folder, || self.0.list(folder))
    }

    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        self.ask("list after", after, || self.0.list_after(folder, after))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.ask("delete", "", || self.0.delete(names))
    }
}

pub fn refuse_if(condition: bool) -> Result<(), StoreError> {
    if condition { Err(StoreError::Failed("refused".to_owned())) } else { Ok(()) }
}
