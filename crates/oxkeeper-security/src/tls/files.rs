//! The files that settings name, read together, so that a change of any is noticed by its content. A name is not
//! enough: Kubernetes replaces a link above it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_common::bounded;

use super::TlsError;
use super::settings::{Password, StoreFile, TlsSettings};
use crate::store::{StoreError, StoreKind};

/// Contents by path.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Files(BTreeMap<PathBuf, Vec<u8>>);

impl Files {
    /// Reads all of them anew.
    pub(super) fn read(settings: &TlsSettings) -> Result<Files, TlsError> {
        let stores = [&settings.key_store, &settings.trust_store].into_iter().flatten();
        let passwords = stores.clone().filter_map(|store| match &store.password {
            Password::File(path) => Some(path),
            Password::Text(_) => None,
        });
        let private_keys = stores.clone().filter_map(|store| store.private_key.as_ref());
        let lists = settings.crl_files.iter().filter(|_| settings.check_revocation);
        let mut files = Files::default();
        let paths = stores.clone().map(|store| &store.path);
        for path in paths.chain(private_keys).chain(passwords).chain(lists) {
            let content = if path.is_dir() { read_secret(path) } else { read(path) };
            let content = content.map_err(|error| TlsError::File { path: path.clone(), error })?;
            files.0.insert(path.clone(), content);
        }
        Ok(files)
    }

    /// A file that the settings name.
    pub(super) fn content(&self, path: &Path) -> &[u8] {
        self.0.get(path).expect("all that the settings name were read")
    }

    /// What is in a store, if the settings name one.
    pub(super) fn open<T>(
        &self,
        store: Option<&StoreFile>,
        read: fn(&[u8], StoreKind, &str) -> Result<T, StoreError>,
    ) -> Result<Option<T>, TlsError> {
        let Some(store) = store else { return Ok(None) };
        let wrong =
            |error| TlsError::Store { key: store.key.clone(), path: store.path.clone(), error };
        let mut content = Cow::Borrowed(self.content(&store.path));
        if let Some(key) = &store.private_key {
            content = [&content, &b"\n"[..], self.content(key)].concat().into();
        }
        let read = |password: &str| read(&content, store.kind, password);
        let opened = match &store.password {
            Password::Text(secret) => read(secret.reveal()),
            Password::File(path) => with_password_file(self.content(path), read),
        };
        opened.map(Some).map_err(wrong)
    }
}

/// Opens a store with the content of a password file.
///
/// The first attempt reads the file as Apache ZooKeeper does: as UTF-8, without one final line feed.
/// If that fails, the second attempt decodes the file as editors save it.
fn with_password_file<T>(
    content: &[u8],
    open: impl Fn(&str) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let text = String::from_utf8_lossy(content);
    let literal = text.strip_suffix('\n').unwrap_or(&text);
    open(literal).or_else(|error| match oxkeeper_common::text::secret(content) {
        Ok(decoded) if decoded != literal => open(&decoded),
        Err(cause) if error == StoreError::Password => {
            Err(StoreError::PasswordFile(cause.to_string()))
        }
        _ => Err(error),
    })
}

/// A folder as Kubernetes mounts a Secret of the type `kubernetes.io/tls`: the key, and the certificates beside it.
fn read_secret(folder: &Path) -> io::Result<Vec<u8>> {
    // A link that Kubernetes replaces as a whole: behind it key and certificate belong together.
    let together = fs::canonicalize(folder.join("..data"));
    let folder = together.as_deref().unwrap_or(folder);
    let part = |name: &str| {
        read(&folder.join(name))
            .map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))
    };
    Ok([part("tls.key")?, part("tls.crt")?].join(&b'\n'))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    bounded::read_up_to(path, bounded::TABLE)
}
