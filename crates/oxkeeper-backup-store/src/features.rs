//! Refuses the settings that need a Cargo feature which this build lacks.

use oxkeeper_config::{BackupLocation, BackupStoreConfig};

use crate::OpenError;

/// Checks that this build can use the store and the keys that `config` names.
///
/// # Errors
///
/// Names the missing feature. Every attempt to open the store fails in the same way, so a backup
/// that should be encrypted is never written as plaintext.
pub fn check_features(config: &BackupStoreConfig) -> Result<(), OpenError> {
    let is_bucket = matches!(config.check(), Ok(BackupLocation::Bucket { .. }));
    let (setting, feature) = if is_bucket && !cfg!(feature = "cloud-stores") {
        ("a cloud store in oxkeeper.backup.url", "cloud-stores")
    } else if !config.age_recipients.is_empty() && !cfg!(feature = "encryption") {
        ("oxkeeper.backup.ageRecipients", "encryption")
    } else if config.age_identity_file.is_some() && !cfg!(feature = "encryption") {
        ("oxkeeper.backup.ageIdentityFile", "encryption")
    } else {
        return Ok(());
    };
    Err(OpenError::Invalid(format!(
        "{setting} needs the Cargo feature `{feature}`, which this build lacks. Turn it on for \
         oxkeeper-testkit or oxkeeper-server in your Cargo.toml"
    )))
}
