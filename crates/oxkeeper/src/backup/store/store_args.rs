//! The flags that name a backup and give access to it.

use std::path::PathBuf;

use clap::Args;
use clap::builder::BoolishValueParser;
use oxkeeper_backup_store::{OpenError, Remote};
use oxkeeper_cli_common::{Failure, errln};
use oxkeeper_config::{BackupSettings, BackupStoreConfig};

use super::Backup;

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
    #[arg(env = "OXKEEPER_BACKUP_ENDPOINT", hide_env_values = true)]
    pub endpoint: Option<String>,
    /// The region of the S3 bucket
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_REGION", hide_env_values = true)]
    pub region: Option<String>,
    /// A file with the credentials: NAME=value lines, an AWS shared credentials file, or the JSON
    /// key of a GCS service account [default: the usual environment variables]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_CREDENTIALS_FILE", hide_env_values = true)]
    pub credentials_file: Option<PathBuf>,
    /// Ask the cloud's instance metadata service for credentials
    #[arg(long, help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_INSTANCE_CREDENTIALS", hide_env_values = true)]
    #[arg(value_parser = BoolishValueParser::new())]
    pub instance_credentials: bool,
    /// A PEM file with the certificate authorities that the store's certificate is checked against
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_CA_FILE", hide_env_values = true)]
    pub ca_file: Option<PathBuf>,
    /// Whether to use conditional writes; false is for a store that refuses them [default: true]
    #[arg(long, value_name = "BOOL", help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_CONDITIONAL_PUT", hide_env_values = true)]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub conditional_put: Option<bool>,
    /// A file with the private age key that decrypts the backup
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_AGE_IDENTITY", hide_env_values = true)]
    pub age_identity: Option<PathBuf>,
    /// The public age keys to encrypt new objects for, separated by commas
    #[arg(long, value_name = "KEYS", value_delimiter = ',', help_heading = HEADING)]
    #[arg(env = "OXKEEPER_BACKUP_AGE_RECIPIENTS", hide_env_values = true)]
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
        self.open_with(oxkeeper_backup_store::open)
    }

    /// Like [`StoreArgs::open`], for a command that uploads: a missing folder is created.
    pub fn open_or_create(&self) -> Result<Backup, Failure> {
        self.open_with(oxkeeper_backup_store::open_or_create)
    }

    fn open_with(
        &self,
        open: fn(&BackupStoreConfig) -> Result<Remote, OpenError>,
    ) -> Result<Backup, Failure> {
        let settings = self.settings()?;
        let store = open(&self.store_config(settings.as_ref())?).map_err(|error| match error {
            OpenError::Invalid(message) => Failure::usage(message),
            OpenError::NoFolder(message) => Failure::no_backup_location(message),
            OpenError::Unavailable(message) => Failure::new(message),
        })?;
        store.retry_reads();
        Ok(Backup {
            name: store.url().to_owned(),
            store: Box::new(store.clone()),
            remote: store,
            settings,
            timeline: self.timeline,
        })
    }

    /// The flags with which a printed command reads the same backup, without `--timeline`. Call it
    /// only after [`StoreArgs::store_config`] has succeeded, which refuses URLs with credentials.
    pub(crate) fn words(&self) -> Vec<String> {
        let file = |path: &Option<PathBuf>| {
            let path = path.as_ref()?;
            Some(std::path::absolute(path).as_ref().unwrap_or(path).display().to_string())
        };
        let flags = [
            ("--config", file(&self.config)),
            ("--store", self.store.clone().map(absolute)),
            ("--endpoint", self.endpoint.clone()),
            ("--region", self.region.clone()),
            ("--credentials-file", file(&self.credentials_file)),
            ("--ca-file", file(&self.ca_file)),
            ("--age-identity", file(&self.age_identity)),
        ];
        let mut words = Vec::new();
        for (flag, value) in flags {
            // A key may have been given instead of the name of its file.
            if let Some(value) =
                value.filter(|it| !it.is_empty() && !it.contains("AGE-SECRET-KEY-"))
            {
                words.extend([flag.to_owned(), value]);
            }
        }
        words.extend(self.instance_credentials.then(|| "--instance-credentials".to_owned()));
        words
    }

    /// Reads the file of `--config`, and prints its warnings on standard error.
    pub fn settings(&self) -> Result<Option<BackupSettings>, Failure> {
        let settings = self.config.as_deref().map(BackupSettings::load).transpose();
        let settings = settings.map_err(|error| Failure::usage(error.to_string()))?;
        for warning in settings.iter().flat_map(|settings| &settings.warnings) {
            errln!("warning: {}", warning.text);
        }
        Ok(settings)
    }

    /// Combines the flags with the [`settings`](StoreArgs::settings) of `--config`.
    pub fn store_config(
        &self,
        settings: Option<&BackupSettings>,
    ) -> Result<BackupStoreConfig, Failure> {
        let mut config =
            settings.map_or_else(|| BackupStoreConfig::new(""), |it| it.backup.store.clone());
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        config.url = given(&self.store).map_or(config.url, absolute);
        if config.url.is_empty() {
            return Err(match &self.config {
                Some(file) => {
                    Failure::usage(format!("{} does not set oxkeeper.backup.url", file.display()))
                        .hint("Name the backup with --store URL.")
                }
                None => Failure::usage("no backup was named").hint(
                    "Pass --store with its folder or URL, or --config with the zoo.cfg of a server.",
                ),
            });
        }
        config.endpoint = given(&self.endpoint).or(config.endpoint);
        config.region = given(&self.region).or(config.region);
        config.credentials_file = self.credentials_file.clone().or(config.credentials_file);
        config.instance_credentials |= self.instance_credentials;
        config.conditional_put = self.conditional_put.unwrap_or(config.conditional_put);
        config.ca_file = self.ca_file.clone().or(config.ca_file);
        config.age_identity_file = self.age_identity.clone().or(config.age_identity_file);
        if !self.age_recipients.is_empty() {
            config.age_recipients = self.age_recipients.iter().map(|it| it.trim().into()).collect();
        }
        config.check().map_err(Failure::usage)?;
        Ok(config)
    }
}

/// Makes the path of a folder absolute. Text with a colon before any slash is a URL, or a mistyped
/// one that must not become the name of a folder.
fn absolute(store: String) -> String {
    let is_url = store.split('/').next().is_some_and(|first| first.contains(':'));
    let path = std::path::absolute(&store).ok().filter(|_| !is_url);
    path.and_then(|path| path.into_os_string().into_string().ok()).unwrap_or(store)
}
