//! Replaces the credentials of a running service.

use std::path::PathBuf;
use std::sync::Arc;

use super::Shared;
use crate::OpenError;

/// Makes a [`Service`](super::Service) read its credentials again.
pub struct Credentials(pub(super) Arc<Shared>);

impl Credentials {
    /// Checks that the store can be opened with the credentials in `file`, or else with those in
    /// the environment. It sends no request, so the store may still refuse them.
    pub fn check(&self, file: Option<PathBuf>) -> Result<(), OpenError> {
        crate::open(&self.0.store_with(file)).map(drop)
    }

    /// Makes the service reopen its store with `file` before its next step. Returns whether the
    /// path differs from the previous one.
    pub fn replace(&self, file: Option<PathBuf>) -> bool {
        let mut state = self.0.state.lock();
        let has_changed = state.credentials_file != file;
        state.credentials_file = file;
        state.must_reopen = true;
        has_changed
    }
}
