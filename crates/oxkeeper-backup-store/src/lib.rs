//! Folders and cloud object stores for backups, encryption, and the threads that upload.
//!
//! `oxkeeper-backup` decides what is stored. This crate connects it to real stores, clocks and
//! threads. [`open`] gives a [`Remote`], which implements [`oxkeeper_backup::Store`].
//!
//! | module | job |
//! |---|---|
//! | `remote` | runs the requests on a runtime of its own |
//! | `read_only` | opens a store on demand, and refuses writes to it |
//! | `folder` | reads and writes a folder, and keeps it private |
//! | `bucket` | sends requests to a bucket, and interprets refusals |
//! | `request` | defines the limits and failures that folders and buckets share |
//! | `sovereign` | knows the host names of national clouds |
//! | `cloud` | builds the clients for S3, GCS and Azure |
//! | `credentials` | reads credentials from a file or the environment |
//! | `explain` | turns a failed request into one line without secrets |
//! | `encryption` | encrypts and decrypts objects with age |
//! | `features` | refuses cloud stores and keys in a build without their Cargo features |
//! | `service` | runs the uploader, pruning and verification as a [`Service`] |
//! | `earlier` | tells a server without data whether there is something to restore |
//! | `site` | tells a data directory from its copy, and a mounted folder from its mount point |
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

#![cfg_attr(
    not(feature = "cloud-stores"),
    allow(dead_code, reason = "only buckets need credentials and HTTP answers")
)]

#[cfg(feature = "cloud-stores")]
mod bucket;
#[cfg(feature = "cloud-stores")]
mod cloud;
mod credentials;
mod earlier;
#[cfg_attr(not(feature = "encryption"), path = "no_encryption.rs")]
mod encryption;
mod explain;
mod features;
mod folder;
mod read_only;
mod remote;
mod request;
mod service;
mod site;
#[cfg(feature = "cloud-stores")]
mod sovereign;
#[cfg(test)]
#[cfg(all(feature = "cloud-stores", feature = "encryption"))]
mod tests;

pub use earlier::newest_timeline;
pub use features::check_features;
pub use folder::is_backup_folder;
pub use read_only::{Opener, ReadOnly};
pub use remote::{Remote, open, open_or_create};
pub use service::{Credentials, Monitor, Service, wall_ms};
pub use site::{directory_id, mount_point};

/// Why a store cannot be opened. The message has a hint, and no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// A setting or flag has an invalid value, so another attempt fails too.
    #[error("{0}")]
    Invalid(String),
    /// The backup's folder does not exist.
    #[error("{0}")]
    NoFolder(String),
    /// A folder, credentials, certificates or keys cannot be read.
    #[error("{0}")]
    Unavailable(String),
}

/// Reads a text file that a setting names. `what` names the file in errors.
fn read_text(what: &str, path: &std::path::Path) -> Result<String, OpenError> {
    let failed = |reason: &dyn std::fmt::Display| {
        // A key may have been given instead of the name of its file.
        let name = path.display().to_string();
        let name = if name.contains("AGE-SECRET-KEY-") { "(a key, not a path)" } else { &name };
        OpenError::Unavailable(format!(
            "cannot read the {what} {name}: {reason}. Check the path and its permissions"
        ))
    };
    oxkeeper_common::text::read(path).map_err(|error| failed(&error))
}
