//! The configuration of a server: command line, process properties, `zoo.cfg`, the dynamic
//! configuration file and `myid`.
//!
//! [`ServerConfig::load`] turns all of these into typed values. A [`LoadError`] says what is wrong,
//! in which file and line, and what to do, and it carries the exit code of Apache ZooKeeper. The
//! crate opens no port and starts no server, so tools can check a configuration with it.
//!
//! | module | job |
//! |---|---|
//! | [`catalog`] | declares every setting with its default and its help text |
//! | [`properties`] | parses and writes Java properties files |
//! | [`compat`] | lists the differences between the releases that `oxkeeper.compat` can name |
//! | [`report`] | defines the answer to `oxst`, which the server writes and the tools read |
//! | [`voters`] | reads the file that lists the servers that have had a vote |
//!
//! `docs/internals/recipes.md` lists the steps for a new setting.
//!
//! Source: `docs/spec/operations.md` 1, `docs/spec/quorum-protocol.md` 3.4.
//!
//! This crate is internal, but `oxkeeper-server` re-exports all of it, so its API must not break.

// A test in `tests/usage.rs` sets this, to make the compiler list the fields that the server uses.
#![cfg_attr(report_uses, deprecated)]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_files::text;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_replica::KeeperSettings;

mod audit;
mod backup;
pub mod catalog;
mod clients;
pub mod compat;
mod data;
mod dependencies;
mod http;
mod invocation;
mod keys;
mod log_format;
mod logins;
mod membership;
mod numbers;
mod ports;
mod problems;
pub mod properties;
mod quorum;
pub mod report;
mod rules;
mod secret_files;
mod security;
mod settings;
mod shown;
mod storage;
mod surprises;
#[cfg(test)]
mod tests;
mod units;
mod validation;
pub mod voters;
mod whitelist;

pub use audit::AuditConfig;
pub use backup::{
    BackupConfig, BackupLocation, BackupSettings, BackupStoreConfig, Cloud, check_endpoint,
    check_region, parse_backup_interval, parse_snapshot_interval,
};
pub use clients::ClientConfig;
pub use compat::Compat;
pub use data::DataConfig;
pub use http::{AdminConfig, Enabled, PROMETHEUS_PROVIDER, PrometheusConfig};
pub use invocation::{Form, Invocation};
pub use log_format::LogFormat;
pub use membership::read_my_id;
pub use numbers::decode_long;
pub use problems::{Level, LoadError, Warning, WarningKind};
pub use quorum::{ObserverConfig, QuorumConfig};
pub use rules::RuleConfig;
pub use security::{AdminTls, PeerLogins, SecurityConfig};
pub use settings::Place;
use settings::{Setting, Settings};
pub use storage::StorageConfig;
use surprises::PropertiesFile;
pub use surprises::encoding_warning;
pub use units::{parse_duration, parse_size};
pub use whitelist::Whitelist;

/// The version that the server reports unless `oxkeeper.compat` names another release.
pub const VERSION: &str = Compat::DEFAULT.version;

/// The beginning of every zoo.cfg that is generated for a pod of a StatefulSet. A member with such
/// a file and no data asks the other pods before it helps to found an ensemble.
pub const POD_CONFIG_HEADER: &str = "# Generated at each start";

/// Everything a server needs to know to run.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The configuration file; none for the short form.
    pub file: Option<PathBuf>,
    /// What it said, without its secrets.
    pub text: String,
    /// All properties by their names in the reference's process, without secrets.
    pub properties: BTreeMap<String, String>,
    /// Which release this server is like.
    pub compat: &'static Compat,
    /// `oxkeeper.activity`: is the use of the tree counted by namespace?
    pub activity: bool,
    /// ClickHouse Keeper's extensions.
    pub keeper: KeeperSettings,
    /// Directories.
    pub data: DataConfig,
    /// The plain client port; without it the server serves nobody.
    pub client: Option<HostPort>,
    /// The client port for TLS alone.
    pub secure_client: Option<HostPort>,
    /// Accept backlog of the client ports; -1: the platform's.
    pub client_backlog: i32,
    /// Unit of time, in ms.
    pub tick_ms: u64,
    /// Shortest session timeout granted, in ms.
    pub min_session_timeout_ms: i32,
    /// Longest session timeout granted, in ms.
    pub max_session_timeout_ms: i32,
    /// The ensemble this server belongs to; none: standalone.
    pub quorum: Option<QuorumConfig>,
    /// The transaction log and snapshots.
    pub storage: StorageConfig,
    /// Continuous backup; `None` if it is off.
    pub backup: Option<BackupConfig>,
    /// Client connections and requests.
    pub clients: ClientConfig,
    /// Rules of requests.
    pub rules: RuleConfig,
    /// Who may come in, and how connections are protected.
    pub security: SecurityConfig,
    /// The audit log; none: there is none.
    pub audit: Option<AuditConfig>,
    /// Which four-letter words are answered.
    pub words: Whitelist,
    /// Where health checks and the AdminServer's commands are answered; none: nowhere.
    pub admin: Option<AdminConfig>,
    /// The Prometheus metrics provider; none: the default one.
    pub prometheus: Option<PrometheusConfig>,
}

impl ServerConfig {
    /// Reads everything that `invocation` names. Opens no port and creates nothing.
    pub fn load(invocation: &Invocation) -> Result<(ServerConfig, Vec<Warning>), LoadError> {
        match &invocation.form {
            Form::File(path) => ServerConfig::load_file(path, &invocation.properties, None),
            Form::Standalone(words) => ServerConfig::load_words(words, &invocation.properties),
        }
    }

    /// Reads a file that is meant for the member `id` on another host, without the files `myid` and
    /// `voters` in `dataDir`. The result is for checks, and not for starting a server.
    pub fn load_as_member(
        path: &Path,
        properties: &[(String, String)],
        id: ServerId,
    ) -> Result<(ServerConfig, Vec<Warning>), LoadError> {
        ServerConfig::load_file(path, properties, Some(id))
    }

    fn load_file(
        path: &Path,
        properties: &[(String, String)],
        assumed_id: Option<ServerId>,
    ) -> Result<(ServerConfig, Vec<Warning>), LoadError> {
        let file = path.display().to_string();
        let bytes = fs::read(path)
            .map_err(|source| LoadError::Unreadable { path: file.clone(), source })?;
        let parsed = PropertiesFile::parse(&file, &bytes)?;
        let (mut config, warnings) =
            ServerConfig::load_parsed(file, &parsed, properties, assumed_id)
                .map_err(|error| parsed.explain(error))?;
        config.file = Some(path.to_owned());
        // Secrets are recognized only in decoded text.
        config.text =
            text::normalize(&bytes).map(|(text, _)| shown::text(&text)).unwrap_or_default();
        Ok((config, warnings))
    }

    fn load_parsed(
        file: String,
        parsed: &PropertiesFile,
        properties: &[(String, String)],
        assumed_id: Option<ServerId>,
    ) -> Result<(ServerConfig, Vec<Warning>), LoadError> {
        parsed.check_data_directories()?;
        let entries = parsed.properties();
        let mut settings = Settings::new(file, entries.clone(), properties);
        parsed.warnings().into_iter().for_each(|warning| settings.warn(warning));
        warn_if_relative(&settings, &settings.file);
        keys::check(&settings)?;
        compat::apply_defaults(&mut settings)?;
        let mut config = read_single(&settings)?;
        quorum::read(&settings, &entries, assumed_id, &mut config)?;
        config.backup = backup::read(&settings, &config)?;
        config.security = security::read(&settings, config.secure_client.is_some())?;
        validation::check(&settings, &config)?;
        if config.client.is_none() && config.secure_client.is_none() {
            let text = "clientPort is not set, so no client can connect to this server. Set clientPort \
                 or secureClientPort, or add a client port to its server.N line";
            settings.warn(Warning::warn(text));
        }
        Ok((config, settings.take_warnings()))
    }

    fn load_words(
        words: &[String],
        properties: &[(String, String)],
    ) -> Result<(ServerConfig, Vec<Warning>), LoadError> {
        let names = ["clientPort", "dataDir", "tickTime", "maxClientCnxns"];
        let mut settings = Settings::new("command line".to_owned(), Vec::new(), properties);
        for (name, word) in names.into_iter().zip(words) {
            let setting = Setting { text: word.clone(), place: Place::Argument(name) };
            settings.entries.insert(name.to_owned(), setting);
        }
        keys::check(&settings)?;
        compat::apply_defaults(&mut settings)?;
        let mut config = read_single(&settings)?;
        config.backup = backup::read(&settings, &config)?;
        config.security = security::read(&settings, false)?;
        validation::check(&settings, &config)?;
        Ok((config, settings.take_warnings()))
    }

    /// Id in session ids, `conf` and logs: 0 for a standalone server.
    pub fn server_id(&self) -> ServerId {
        self.quorum.as_ref().map_or(0, |quorum| quorum.me)
    }

    /// Longest string or buffer accepted from a peer or the disk, in bytes.
    pub fn max_record(&self) -> usize {
        self.clients.max_buffer.saturating_add(self.clients.extra_size)
    }
}

fn warn_if_relative(settings: &Settings, path: &str) {
    if !path.starts_with('/') && !path.starts_with("./") {
        settings.warn(Warning::warn(format!(
            "{path} is relative, so it depends on the working directory. Use an absolute path, or \
             prepend ./ if that is intended"
        )));
    }
}

/// All but the ensemble.
fn read_single(settings: &Settings) -> Result<ServerConfig, LoadError> {
    let tick_ms = read_tick(settings)?;
    let compat = compat::read(settings)?;
    let (min_session_timeout_ms, max_session_timeout_ms) =
        clients::read_session_limits(settings, tick_ms)?;
    Ok(ServerConfig {
        file: None,
        text: String::new(),
        properties: settings.shown(),
        compat,
        activity: settings.process("oxkeeper.activity").is_none_or(Setting::is_true),
        keeper: clients::read_keeper(settings),
        data: data::read(settings)?,
        client: clients::read_address(settings)?,
        secure_client: security::read_secure_client(settings)?,
        security: SecurityConfig::default(),
        client_backlog: settings.number("clientPortListenBacklog")?,
        tick_ms,
        min_session_timeout_ms,
        max_session_timeout_ms,
        quorum: None,
        storage: storage::read(settings)?,
        backup: None,
        clients: clients::read(settings)?,
        rules: rules::read(settings, compat),
        audit: audit::read(settings)?,
        words: Whitelist::parse(
            settings.property("4lw.commands.whitelist").map(|setting| setting.text.as_str()),
        ),
        admin: http::read_admin(settings)?,
        prometheus: http::read_prometheus(settings)?,
    })
}

fn read_tick(settings: &Settings) -> Result<u64, LoadError> {
    let hint = "Set tickTime to a positive number of milliseconds, for example tickTime=2000";
    match settings.number::<i32>("tickTime")? {
        tick @ 1.. => Ok(u64::from(tick.unsigned_abs())),
        0 => Err(settings.about("tickTime", "tickTime is not set", hint)),
        _ => Err(settings.about("tickTime", "tickTime is negative", hint)),
    }
}
