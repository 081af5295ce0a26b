//! Lets a restore pass over objects that the store refuses, but not over an outage of the store.
//!
//! An archived object, a missing permission or a lost key is the same for every member that is
//! restored. An outage is not, so it must fail the restore instead of changing its result.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::ready;

use pollster::block_on;

use crate::store::{Listing, Pending};
use crate::{Catalog, Error, Store, StoreError};

/// Reads the manifests like [`Catalog::read`], but treats one that the store refuses as damaged:
/// its copy replaces it, or else its timeline is listed as unreadable. The result is only for
/// reading.
///
/// # Errors
///
/// Fails if the store cannot be listed, or is unavailable for any request.
pub fn readable_catalog(store: &dyn Store) -> Result<Catalog, Error> {
    let store = Tolerant { inner: store, refused: RefCell::default() };
    let mut catalog = Catalog::read(&store)?;
    let refused = store.refused.take();
    for error in
        catalog.warnings.iter_mut().chain(catalog.unreadable.iter_mut().map(|it| &mut it.1))
    {
        if let Error::Object { name, .. } = error
            && let Some(cause) = refused.get(name)
        {
            *error = unreadable(name, cause);
        }
    }
    for (name, cause) in refused.iter().filter(|(name, _)| !name.ends_with(".json")) {
        // Without the listing of its generations, nothing shows that a timeline's copy is current.
        let folder = name.split('/').next().and_then(|it| it.strip_prefix("timeline-"));
        let Some(number) = folder.and_then(|it| it.parse::<u32>().ok()) else { continue };
        let inside = format!("{}/", crate::catalog::folder(number));
        let is_inside =
            |it: &Error| matches!(it, Error::Object { name, .. } if name.starts_with(&inside));
        catalog.warnings.retain(|warning| !is_inside(warning));
        catalog.timelines.retain(|manifest| manifest.timeline != number);
        catalog.unreadable.retain(|(other, _)| *other != number);
        catalog.unreadable.push((number, Error::Store(cause.clone())));
    }
    Ok(catalog)
}

fn unreadable(name: &str, cause: &StoreError) -> Error {
    let cause = cause.to_string();
    match cause.strip_prefix(&format!("the object {name} ")) {
        Some(problem) => Error::object(name, problem),
        None => Error::object(name, format!("is unreadable: {cause}")),
    }
}

/// Returns the `error` of the object `name` as damage, or fails if the store is unavailable.
pub(crate) fn as_damage(name: &str, error: Error) -> Result<Error, Error> {
    match error {
        Error::Store(StoreError::Unavailable(_)) => Err(error),
        Error::Store(cause) => Ok(unreadable(name, &cause)),
        damage => Ok(damage),
    }
}

/// A store in which refused objects and subfolders appear to be missing.
struct Tolerant<'a> {
    inner: &'a dyn Store,
    refused: RefCell<BTreeMap<String, StoreError>>,
}

impl Tolerant<'_> {
    fn request<T: 'static>(
        &self,
        name: &str,
        answer: Pending<T>,
        missing: Result<T, StoreError>,
    ) -> Pending<T> {
        let mut answer = block_on(answer);
        if let Err(cause @ StoreError::Failed(_)) = &answer {
            self.refused.borrow_mut().insert(name.to_owned(), cause.clone());
            answer = missing;
        }
        Box::pin(ready(answer))
    }
}

impl Store for Tolerant<'_> {
    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.request(name, self.inner.get(name), Err(StoreError::NotFound(name.to_owned())))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        match folder {
            "" => self.inner.list(folder),
            _ => self.request(folder, self.inner.list(folder), Ok(Listing::default())),
        }
    }

    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        self.request(folder, self.inner.list_after(folder, after), Ok(Vec::new()))
    }

    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.inner.put(name, bytes)
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.inner.create(name, bytes)
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.inner.delete(names)
    }
}
