//! Applies a changed configuration to a running server.
//!
//! Every step that can fail comes before the first change, so a reload applies all that it can or
//! nothing. No step waits for the replica, so a server without a quorum reloads too.

use std::sync::Arc;

use oxkeeper_api::control::Control;
use oxkeeper_api::reload::{Answer, Outcome};
use oxkeeper_backup_store::Credentials;
use oxkeeper_proto::client::Id;
use oxkeeper_state::auth::is_digest_identity;

use super::resources::Resources;
use super::running::Running;
use crate::auth::peer_access::Logins;
use crate::auth::security;
use crate::client::audit::AuditLog;
use crate::client::port::ClientPort;
use crate::config::{
    BackupLocation, BackupStoreConfig, Level, Loaded, SecurityConfig, ServerConfig, Warning,
    WarningKind, rate_limits,
};
use crate::driver::settings::guard_mode;
use crate::monitor::view::Inspector;

const GUARD: &str = "oxkeeper.guard";
const WHITELIST: &str = "4lw.commands.whitelist";
const JAAS_FILE: &str = "java.security.auth.login.config";
const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest";
/// The key of the SASL super user. Further ones have keys such as `superUser.1`.
const SUPER_USER: &str = "superUser";
const CREDENTIALS_FILE: &str = "oxkeeper.backup.credentialsFile";

/// The keys whose change needs no restart. The log level belongs to the process, which applies it.
const RELOADABLE: [&str; 14] = [
    SUPER_DIGEST,
    SUPER_USER,
    GUARD,
    "oxkeeper.logLevel",
    WHITELIST,
    "maxClientCnxns",
    "maxCnxns",
    "enforceQuota",
    rate_limits::KEY,
    JAAS_FILE,
    "sasl.serverconfig",
    "SASLAuthenticationProvider.superPassword",
    "quorum.auth.server.saslLoginContext",
    "quorum.auth.learner.saslLoginContext",
];

/// The parts of a running server that a reload changes.
pub struct Reloader {
    at_start: Loaded,
    /// The result of [`controls`] for the configuration that was loaded last.
    controls: [(&'static str, Control); 2],
    inspector: Arc<Inspector>,
    port: Arc<ClientPort>,
    peer_logins: Logins,
    backup: Option<Credentials>,
    audit: Option<Arc<AuditLog>>,
}

impl Reloader {
    /// Creates the reloader of `server`, which was started with the configuration `at_start`.
    pub fn new(server: &Running, resources: &Resources, at_start: Loaded) -> Reloader {
        Reloader {
            controls: controls(&at_start.config),
            at_start,
            inspector: server.inspector.clone(),
            port: server.port.clone(),
            peer_logins: server.transports.peers.logins.clone(),
            backup: server.backup.as_ref().map(|service| service.credentials()),
            audit: resources.audit.clone(),
        }
    }

    /// Reopens the audit file, if there is one. Blocks.
    pub fn reopen_audit_file(&self) -> Answer {
        let mut outcome = Outcome::default();
        let file = self.at_start.config.audit.as_ref().and_then(|audit| audit.file.as_ref());
        if let Some((audit, file)) = self.audit.as_ref().zip(file) {
            let failed = |error| format!("cannot reopen the audit log {}: {error}", file.display());
            audit.reopen().map_err(failed)?;
            outcome.reopened.push("audit log".to_owned());
        }
        Ok(outcome)
    }

    /// Applies the settings of `new` that need no restart, and reopens the audit file. Blocks.
    pub fn apply(&mut self, new: &Loaded) -> Answer {
        let faults =
            [WarningKind::Unusable, WarningKind::UnknownLogLevel, WarningKind::InvalidRateLimits];
        if let Some(fault) = new.warnings.iter().find(|it| faults.contains(&it.kind)) {
            return Err(fault.text.clone());
        }
        check_super_digest(&new.config.security, &self.inspector.current_config().security)?;
        security::check(&new.config.security).map_err(|error| error.to_string())?;
        security::check_outgoing(&new.outgoing).map_err(|error| error.to_string())?;
        let backup = self.backup.as_ref().zip(self.same_bucket(&new.config));
        if let Some((credentials, store)) = backup {
            credentials.check(store.credentials_file.clone()).map_err(|error| error.to_string())?;
        }
        let mut outcome = self.reopen_audit_file()?;

        outcome.needs_restart = new.changes_since(&self.at_start);
        outcome
            .needs_restart
            .retain(|key| !RELOADABLE.contains(&key.as_str()) && !key.starts_with("superUser."));
        let is_new =
            |it: &&Warning| it.level != Level::Info && !self.at_start.warnings.contains(it);
        outcome.warnings = new.warnings.iter().filter(is_new).map(|it| it.text.clone()).collect();

        let mut config = ServerConfig::clone(&self.inspector.current_config());
        copy_settings(&new.config, &mut config, &mut outcome);
        copy_logins(&new.config.security, &mut config.security, &mut outcome);
        copy_super_user(&new.config.security, &mut config.security, &mut outcome);
        outcome.closed_connections = self.port.reload(&config);
        if self.port.shared.guard.set_mode(guard_mode(&new.config)) {
            outcome.applied.insert(GUARD.to_owned());
        }
        self.peer_logins.replace(config.security.peer_logins.clone());
        self.inspector.set_current_config(config);
        for ((key, last), (_, control)) in self.controls.iter_mut().zip(controls(&new.config)) {
            if set(last, control.clone()) {
                outcome.applied.insert((*key).to_owned());
                drop(self.inspector.control(control, None));
            }
        }
        if let Some((credentials, store)) = backup {
            if credentials.replace(store.credentials_file.clone()) {
                outcome.applied.insert(CREDENTIALS_FILE.to_owned());
            }
            outcome.needs_restart.remove(CREDENTIALS_FILE);
            outcome.reopened.push("backup store".to_owned());
        }
        Ok(outcome)
    }

    /// Returns the backup store of `new` if it is the bucket that the server uses. Credentials that
    /// are meant for another store must not be sent to this one, and a folder has none.
    fn same_bucket<'a>(&self, new: &'a ServerConfig) -> Option<&'a BackupStoreConfig> {
        let (old, new) =
            (&self.at_start.config.backup.as_ref()?.store, &new.backup.as_ref()?.store);
        let is_bucket = matches!(old.check(), Ok(BackupLocation::Bucket { .. }));
        (is_bucket && old.url == new.url && old.endpoint == new.endpoint).then_some(new)
    }
}

/// Returns the settings that a command can change too. A reload applies one only if the file has
/// changed it, so that an unrelated reload does not undo the command.
fn controls(config: &ServerConfig) -> [(&'static str, Control); 2] {
    [
        ("enforceQuota", Control::EnforceQuota(config.rules.enforce_quota)),
        (rate_limits::KEY, Control::ConfigureLimits(config.rate_limits.clone())),
    ]
}

/// Copies the whitelist, the connection limits and the properties that the AdminServer shows.
fn copy_settings(new: &ServerConfig, config: &mut ServerConfig, outcome: &mut Outcome) {
    let words = new.words.clone().with_read_only_mode(config.rules.read_only_mode);
    let changes = [
        (WHITELIST, set(&mut config.words, words)),
        ("maxClientCnxns", set(&mut config.clients.max_per_address, new.clients.max_per_address)),
        ("maxCnxns", set(&mut config.clients.max_total, new.clients.max_total)),
    ];
    let changed = changes.into_iter().filter(|(_, has_changed)| *has_changed);
    outcome.applied.extend(changed.map(|(key, _)| key.to_owned()));
    for name in RELOADABLE.map(|key| format!("zookeeper.{key}")) {
        match new.properties.get(&name) {
            Some(value) => config.properties.insert(name, value.clone()),
            None => config.properties.remove(&name),
        };
    }
}

/// Refuses a new hash that no password can match. To apply it would lock the operator out, and to
/// ignore it would leave the old password valid.
fn check_super_digest(new: &SecurityConfig, config: &SecurityConfig) -> Result<(), String> {
    let (digest, algorithm) = (&new.auth.super_digest, config.auth.digest_algorithm);
    let is_meant = |id: &Id| id.id.is_empty() || is_digest_identity(algorithm, &id.id);
    if *digest == config.auth.super_digest || digest.as_ref().is_none_or(is_meant) {
        return Ok(());
    }
    Err(format!(
        "no password can match the new {SUPER_DIGEST}, so the old one is still valid. Use the \
         output of `oxkeeper digest`. A change of digestAlg needs a restart"
    ))
}

/// Copies the super users that log in with a password or with SASL.
fn copy_super_user(new: &SecurityConfig, config: &mut SecurityConfig, outcome: &mut Outcome) {
    if set(&mut config.auth.super_digest, new.auth.super_digest.clone()) {
        outcome.applied.insert(SUPER_DIGEST.to_owned());
    }
    if set(&mut config.super_logins, new.super_logins.clone()) {
        outcome.applied.insert(SUPER_USER.to_owned());
    }
}

/// Assigns `value` to `field`, and returns whether that has changed it.
fn set<T: PartialEq>(field: &mut T, value: T) -> bool {
    std::mem::replace(field, value) != *field
}

/// Copies the credentials of the JAAS file. SASL itself is turned on or off only by a restart.
fn copy_logins(new: &SecurityConfig, config: &mut SecurityConfig, outcome: &mut Outcome) {
    if config.logins.is_some() != new.logins.is_some() {
        outcome.needs_restart.insert(JAAS_FILE.to_owned());
    }
    if config.logins.is_some() && new.logins.is_none() {
        // That warning describes the server after its next start.
        outcome.warnings.retain(|text| !text.contains("clients cannot authenticate"));
        outcome.warnings.push(
            "The JAAS section for clients is gone, but its users can log in until a restart. To \
             end their access now, keep the section and remove the users from it"
                .to_owned(),
        );
    }
    let (peers, new_peers) = (&mut config.peer_logins, &new.peer_logins);
    let clients = config.logins.as_mut().map(Arc::make_mut).zip(new.logins.as_deref());
    let accepts = peers.accepts.as_mut().zip(new_peers.accepts.as_ref());
    let proves = peers.proves.as_mut().zip(new_peers.proves.as_ref());
    let changes = [
        clients.is_some_and(|(own, new)| own.copy_credentials(new)),
        accepts.is_some_and(|(own, new)| own.copy_credentials(new)),
        proves.is_some_and(|(own, new)| own.copy_credentials(new)),
    ];
    if changes.contains(&true) {
        outcome.applied.insert("JAAS credentials".to_owned());
    }
}
