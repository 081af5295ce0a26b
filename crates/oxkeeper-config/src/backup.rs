//! The settings `oxkeeper.backup.*`, for the server and for the backup commands.
//!
//! Only their syntax is checked here. Files with credentials and keys are read when the store is
//! opened, because they may appear or change after the start.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use oxkeeper_common::bounded;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, Role};

mod location;

pub use self::location::{BackupLocation, Cloud, check_endpoint, check_region};
use crate::settings::{Setting, Settings, default};
use crate::surprises::PropertiesFile;
use crate::{
    DataConfig, LoadError, ServerConfig, Warning, catalog, clients, data, membership,
    parse_duration, parse_size,
};

const PREFIX: &str = "oxkeeper.backup.";
const MIN_INTERVAL: Duration = Duration::from_millis(10);
const MAX_INTERVAL: Duration = Duration::from_secs(3600);

/// Where a backup is stored, and how to reach and decrypt it. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupStoreConfig {
    /// An absolute path, or a `file://`, `s3://`, `gs://` or `az://` URL.
    pub url: String,
    /// The address of the object store, if it is not the cloud's own.
    pub endpoint: Option<String>,
    /// The region of an S3 bucket.
    pub region: Option<String>,
    /// The file with the credentials. Without it, they come from environment variables.
    pub credentials_file: Option<PathBuf>,
    /// Whether the instance metadata service may be asked for credentials.
    pub instance_credentials: bool,
    /// A PEM file with more certificate authorities.
    pub ca_file: Option<PathBuf>,
    /// Whether manifests are written with a conditional put.
    pub conditional_put: bool,
    /// The age public keys to which objects are encrypted.
    pub age_recipients: Vec<String>,
    /// The file with the age private keys.
    pub age_identity_file: Option<PathBuf>,
}

/// Continuous backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupConfig {
    /// Where the backup is stored.
    pub store: BackupStoreConfig,
    /// The time between two uploads of transactions.
    pub interval: Duration,
    /// The time between two snapshots.
    pub snapshot_interval: Duration,
    /// How far back a restore must be possible. Zero keeps everything.
    pub retention: Duration,
    /// The time between two verifications. Zero turns them off.
    pub verify_interval: Duration,
    /// Maximum size of the logs that a purge keeps only for the backup, in bytes.
    pub max_pending_bytes: u64,
}

/// The part of a `zoo.cfg` that the backup commands need.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupSettings {
    /// The backup settings, with their defaults. The URL is empty if the file has none.
    pub backup: BackupConfig,
    /// `dataDir` and `dataLogDir`, if the file has them. They need not exist.
    pub data: Option<DataConfig>,
    /// The plaintext client address, if it is known. Its host may be a wildcard.
    pub client: Option<HostPort>,
    /// Whether the file sets the retention, rather than leaving it at its default.
    pub sets_retention: bool,
    /// The quorum addresses of the members as `host:port`, if they are known.
    pub members: Vec<String>,
    /// The `server.N` lines, if they are known.
    pub ensemble: Option<EnsembleConfig>,
    /// The id in the file `myid`, if it is readable.
    pub my_id: Option<ServerId>,
    /// Warnings about unknown `oxkeeper.backup.*` keys.
    pub warnings: Vec<Warning>,
}

impl BackupStoreConfig {
    /// The store at `url` with default settings. [`BackupStoreConfig::check`] checks the URL.
    pub fn new(url: impl Into<String>) -> BackupStoreConfig {
        BackupStoreConfig {
            url: url.into(),
            endpoint: None,
            region: None,
            credentials_file: None,
            instance_credentials: default("oxkeeper.backup.instanceCredentials"),
            ca_file: None,
            conditional_put: default("oxkeeper.backup.conditionalPut"),
            age_recipients: Vec::new(),
            age_identity_file: None,
        }
    }

    /// Checks the syntax of all fields, and returns the place that the URL names.
    ///
    /// # Errors
    ///
    /// Returns a message with a hint. Do not print the fields then: they may contain a secret.
    pub fn check(&self) -> Result<BackupLocation, String> {
        self.endpoint.as_deref().map(check_endpoint).transpose()?;
        self.region.as_deref().map(check_region).transpose()?;
        check_recipients(&self.age_recipients)?;
        BackupLocation::parse(&self.url)
    }

    /// Checks that the backup is not a folder inside the server's own `version-2` directories.
    pub fn check_outside(&self, data: &DataConfig) -> Result<(), String> {
        let Ok(BackupLocation::Folder(folder)) = BackupLocation::parse(&self.url) else {
            return Ok(());
        };
        let mut own = [data.snapshot_dir(), data.txn_log_dir()].into_iter();
        match own.find(|directory| resolved(&folder).starts_with(resolved(directory))) {
            None => Ok(()),
            Some(directory) => Err(format!(
                "the backup folder is inside {}, which belongs to the server. Choose a folder on \
                 another disk",
                directory.display()
            )),
        }
    }
}

/// Makes `path` absolute, and follows the symbolic links in the part of it that exists.
fn resolved(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).components() {
        match component {
            Component::ParentDir => drop(result.pop()),
            component => result.push(component),
        }
        result = fs::canonicalize(&result).unwrap_or(result);
    }
    result
}

impl BackupConfig {
    /// A backup to `store` with default settings.
    pub fn new(store: BackupStoreConfig) -> BackupConfig {
        let unset = Settings::new(String::new(), Vec::new(), &[]);
        BackupConfig { store, ..read_all(&unset).expect("the defaults of the catalog are valid") }
    }
}

impl BackupSettings {
    /// Reads a `zoo.cfg` of Oxkeeper or Apache ZooKeeper, and ignores all other settings in it.
    /// Neither the data directory nor `myid` has to exist.
    pub fn load(path: &Path) -> Result<BackupSettings, LoadError> {
        let file = path.display().to_string();
        let bytes = bounded::read(path)
            .map_err(|source| LoadError::Unreadable { path: file.clone(), source })?;
        let parsed = PropertiesFile::parse(&file, &bytes)?;
        let entries = parsed.properties();
        let settings = Settings::new(file, entries.clone(), &[]);
        let backup = read_all(&settings).map_err(|error| parsed.explain(error))?;
        let data = data::read(&settings).ok();
        let fixed = clients::read_address(&settings).ok().flatten();
        let members = data.as_ref().and_then(|it| membership::read(&settings, &entries, it).ok());
        let my_id = data.as_ref().and_then(|data| membership::read_my_id(&data.data_dir).ok());
        let listed =
            members.as_ref().and_then(|it| it.client_address(my_id?, fixed.clone()).ok()?);
        let servers = members.iter().flat_map(|members| members.ensemble.servers.values());
        let addresses = servers.flat_map(|server| server.quorum_addresses());
        let is_unknown = |key: &str| key.starts_with(PREFIX) && catalog::find(key).is_none();
        let unknown = settings.entries.iter().filter(|(key, _)| is_unknown(key));
        let warnings = unknown.filter_map(|(key, setting)| crate::keys::comment(key, setting));
        Ok(BackupSettings {
            backup,
            data,
            client: listed.or(fixed),
            sets_retention: find(&settings, "retention").is_some(),
            members: addresses.map(|address| address.to_string()).collect(),
            ensemble: members.map(|members| members.ensemble),
            my_id: my_id.flatten(),
            warnings: warnings.collect(),
        })
    }
}

/// Looks up `oxkeeper.backup.<name>`. An empty value counts as unset, as templates produce it.
fn find<'a>(settings: &'a Settings, name: &str) -> Option<&'a Setting> {
    let key = format!("{PREFIX}{name}");
    let setting = settings.process(&key).or_else(|| settings.property(&key));
    setting.filter(|setting| !setting.text.is_empty())
}

/// An error about `oxkeeper.backup.<name>`, from a message whose second sentence is the hint.
fn invalid(setting: &Setting, name: &str, message: &str) -> LoadError {
    let (problem, hint) = message.split_once(". ").unwrap_or((message, "Correct the value"));
    setting.wrong(format!("{PREFIX}{name}: {problem}"), hint)
}

fn optional<T>(
    settings: &Settings,
    name: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, LoadError> {
    let parse = |it: &Setting| parse(&it.text).map_err(|message| invalid(it, name, &message));
    find(settings, name).map(parse).transpose()
}

fn or_default<T>(
    settings: &Settings,
    name: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, LoadError> {
    Ok(optional(settings, name, &parse)?.unwrap_or_else(|| {
        let text: String = default(&format!("{PREFIX}{name}"));
        parse(&text).expect("the defaults of the catalog are valid")
    }))
}

fn parse_switch(text: &str) -> Result<bool, String> {
    let wrong = |_| format!("{text:?} is neither true nor false. Set it to one of them");
    text.to_ascii_lowercase().parse().map_err(wrong)
}

fn check_recipients(keys: &[String]) -> Result<(), String> {
    keys.iter().try_for_each(|key| location::check_recipient(key))?;
    match keys.windows(2).all(|pair| pair[0].len() == pair[1].len()) {
        true => Ok(()),
        false => {
            Err("age cannot encrypt to post-quantum and X25519 keys together. Use recipients \
             of one kind"
                .to_owned())
        }
    }
}

fn parse_recipients(text: &str) -> Result<Vec<String>, String> {
    let keys = text.split([',', ' ']).filter(|key| !key.is_empty());
    let keys: Vec<_> = keys.map(str::to_owned).collect();
    // A list of separators alone must not turn encryption off.
    location::check_recipient(keys.first().map_or("", String::as_str))?;
    check_recipients(&keys).map(|()| keys)
}

/// Parses the time between two uploads of transactions, which is from 10 ms to one hour.
pub fn parse_backup_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    match (MIN_INTERVAL..=MAX_INTERVAL).contains(&interval) {
        true => Ok(interval),
        false => Err(format!("{text} is out of range. Use a duration from 10ms to 1h")),
    }
}

/// Parses the time between two snapshots of a backup, which is not zero.
pub fn parse_snapshot_interval(text: &str) -> Result<Duration, String> {
    let interval = Some(parse_duration(text)?).filter(|interval| !interval.is_zero());
    interval.ok_or_else(|| "the time must not be 0. Use a duration such as 6h".to_owned())
}

/// Reads all backup settings, whether the URL is set or not.
fn read_all(settings: &Settings) -> Result<BackupConfig, LoadError> {
    let checked = |name, check: fn(&str) -> Result<(), String>| {
        optional(settings, name, |text| check(text).map(|()| text.to_owned()))
    };
    let path = |name| find(settings, name).map(|setting| PathBuf::from(&setting.text));
    let store = BackupStoreConfig {
        url: checked("url", |url| BackupLocation::parse(url).map(drop))?.unwrap_or_default(),
        endpoint: checked("endpoint", check_endpoint)?,
        region: checked("region", check_region)?,
        credentials_file: path("credentialsFile"),
        instance_credentials: or_default(settings, "instanceCredentials", parse_switch)?,
        ca_file: path("caFile"),
        conditional_put: or_default(settings, "conditionalPut", parse_switch)?,
        age_recipients: optional(settings, "ageRecipients", parse_recipients)?.unwrap_or_default(),
        age_identity_file: path("ageIdentityFile"),
    };
    Ok(BackupConfig {
        store,
        interval: or_default(settings, "interval", parse_backup_interval)?,
        snapshot_interval: or_default(settings, "snapshotInterval", parse_snapshot_interval)?,
        retention: or_default(settings, "retention", parse_duration)?,
        verify_interval: or_default(settings, "verifyInterval", parse_duration)?,
        max_pending_bytes: or_default(settings, "maxPendingSize", parse_size)?,
    })
}

/// Reads the backup of a server whose other settings are in `config`. Returns `None` if it is off.
pub(super) fn read(
    settings: &Settings,
    config: &ServerConfig,
) -> Result<Option<BackupConfig>, LoadError> {
    let backup = read_all(settings)?;
    let Some(url) = find(settings, "url") else {
        let mut names = catalog::KEYS.iter().filter_map(|key| key.name.strip_prefix(PREFIX));
        if let Some(Setting { place, .. }) = names.find_map(|name| find(settings, name)) {
            settings.warn(Warning::warn(format!(
                "{place}: this server makes no backup, because {PREFIX}url is not set. Set it, or \
                 remove the other backup settings"
            )));
        }
        return Ok(None);
    };
    backup.store.check_outside(&config.data).map_err(|message| invalid(url, "url", &message))?;
    if let Some(quorum) = &config.quorum
        && quorum.role == Role::Observer
        && !quorum.observers.sync_enabled
    {
        let message = "an observer with syncEnabled=false has no transaction log to upload. Remove \
             the backup settings from this server, or set syncEnabled=true";
        return Err(invalid(url, "url", message));
    }
    Ok(Some(backup))
}
