//! The flags that name a backup and give access to it.

use std::path::PathBuf;

use clap::Args;

use super::Backup;
use crate::Failure;

/// The flags that find a backup. Each overrides the setting of the same name in `--config`.
#[derive(Args, Clone, Default)]
#[command(about = None, long_about = None)]
pub struct StoreArgs {
    /// The backup: a folder, or a URL that begins with file://, s3://, gs:// or az://
    #[arg(long, value_name = "URL", env = "OXKEEPER_BACKUP_URL", hide_env_values = true)]
    #[arg(help_heading = HEADING)]
    pub store: Option<String>,
    /// A server's zoo.cfg, whose oxkeeper.backup.* settings are the defaults of these options
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub config: Option<PathBuf>,
    /// The number of the timeline, if the backup has several
    #[arg(long, value_name = "N", help_heading = HEADING)]
    pub timeline: Option<u32>,
    /// The address of the store, for S3-compatible stores and emulators
    #[arg(long, value_name = "URL", help_heading = HEADING)]
    pub endpoint: Option<String>,
    /// The region of the S3 bucket
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub region: Option<String>,
    /// A file with the credentials: NAME=value lines, an AWS shared credentials file, or the JSON
    /// key of a GCS service account [default: the usual environment variables]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub credentials_file: Option<PathBuf>,
    /// Ask the cloud's instance metadata service for credentials
    #[arg(long, help_heading = HEADING)]
    pub instance_credentials: bool,
    /// A PEM file with the certificate authorities that the store's certificate is checked against
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub ca_file: Option<PathBuf>,
    /// A file with the private age key that decrypts the backup
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub age_identity: Option<PathBuf>,
    /// The public age keys to encrypt new objects for, separated by commas
    #[arg(long, value_name = "KEYS", value_delimiter = ',', help_heading = HEADING)]
    pub age_recipients: Vec<String>,
}

const HEADING: &str = "Backup options";

/// Leaves out the URLs, which may contain credentials.
impl std::fmt::Debug for StoreArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("StoreArgs");
        fields.field("config", &self.config).field("timeline", &self.timeline);
        fields.finish_non_exhaustive()
    }
}

impl StoreArgs {
    /// Opens the backup that the flags name. No request is made yet.
    pub fn open(&self) -> Result<Backup, Failure> {
        Err(Failure::usage("no backup was named"))
    }
}
