//! Replaces the module `encryption` in a build without that feature.

use oxkeeper_backup::StoreError;
use oxkeeper_common::escape;
use oxkeeper_config::BackupStoreConfig;

use crate::OpenError;

const MISSING: &str = "this build lacks the Cargo feature `encryption`";

/// An empty set of keys. It cannot be loaded from a configuration that names a key.
pub(crate) struct Keys(());

impl Keys {
    pub fn load(config: &BackupStoreConfig) -> Result<Keys, OpenError> {
        crate::check_features(config).map(Keys)
    }

    pub fn encrypts(&self) -> bool {
        false
    }

    pub fn decrypts(&self) -> bool {
        false
    }

    pub fn encrypt(&self, _plaintext: &[u8]) -> Result<Vec<u8>, StoreError> {
        Err(StoreError::Failed(MISSING.to_owned()))
    }

    pub fn decrypt(&self, name: &str, _ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        let name = escape::field(name);
        Err(StoreError::Failed(format!("the object {name} is encrypted, and {MISSING}")))
    }
}
