//! Rules between settings that do not belong to the reader of a single topic.

use oxkeeper_state::OwnerRules;

use super::catalog::{self, Kind, Place, State};
use super::http::PROMETHEUS_PROVIDER;
use super::settings::{Setting, Settings};
use super::{SecurityConfig, ServerConfig, Warning};

/// Pairs of a setting and the switch without which it has no effect.
pub(super) const NEEDS_SWITCH: [(&str, &str); 3] = [
    ("emulate353TTLNodes", "extendedTypesEnabled"),
    ("enforce.auth.schemes", "enforce.auth.enabled"),
    ("localSessionsUpgradingEnabled", "localSessionsEnabled"),
];

/// Reports each setting that lacks another one.
pub(super) fn check(settings: &Settings, config: &ServerConfig) {
    let security = &config.security;
    for (key, switch) in NEEDS_SWITCH {
        if active(settings, switch).is_none() {
            report_unused(settings, &[key], &format!("{switch}=true"));
        }
    }
    check_authentication(settings, security);
    check_features(settings, config);
    if security.peer_logins.demanded && security.peer_logins.proves.is_none() {
        settings.warn(Warning::error(
            "quorum.auth.serverRequireSasl is true, but this server does not authenticate itself, \
             so members with the same settings refuse it. Set quorum.auth.learnerRequireSasl=true",
        ));
    }
    check_server_id(settings, config);
}

fn check_authentication(settings: &Settings, security: &SecurityConfig) {
    let auth = &security.auth;
    let rules = [
        (
            "ensembleAuthName",
            "an authProvider with EnsembleAuthenticationProvider",
            auth.ensemble_names.is_some(),
        ),
        (
            "DigestAuthenticationProvider.superDigest",
            "DigestAuthenticationProvider.enabled=true",
            auth.digest_enabled,
        ),
        ("X509AuthenticationProvider.superUser", "secureClientPort", auth.x509_enabled),
        (
            "superUser",
            "a JAAS file in java.security.auth.login.config that has a section Server",
            auth.sasl_logins,
        ),
        ("admin.needClientAuth", "admin.forceHttps=true", security.admin.is_some()),
    ];
    for (key, needed, is_met) in rules {
        if !is_met {
            report_unused(settings, &[key], needed);
        }
    }
}

/// Reports the settings of a feature that nothing turns on. A feature that is explicitly turned
/// off may keep its settings.
fn check_features(settings: &Settings, config: &ServerConfig) {
    let security = &config.security;
    let is_unset = |key| settings.property(key).is_none();
    let provider = settings.get("metricsProvider.className");
    if provider.is_none_or(|class| class.text != PROMETHEUS_PROVIDER) {
        let keys =
            ["metricsProvider.httpPort", "metricsProvider.httpsPort", "metricsProvider.httpHost"];
        report_unused(settings, &keys, &format!("metricsProvider.className={PROMETHEUS_PROVIDER}"));
    }
    if is_unset("admin.enableServer") && is_unset("admin.serverPort") {
        let keys = catalog::KEYS.iter().filter(|key| key.state == State::Used).map(|key| key.name);
        // This key has its own rule, and the setting that it needs is reported here.
        let keys = keys.filter(|key| *key != "admin.needClientAuth");
        let keys: Vec<_> = keys.filter(|key| key.starts_with("admin.")).collect();
        report_unused(settings, &keys, "admin.enableServer=true");
    }
    if is_unset("audit.enable") {
        let keys = ["oxkeeper.audit.file", "oxkeeper.audit.format"];
        report_unused(settings, &keys, "audit.enable=true");
    }
    if is_unset("sslQuorum") && security.peers.is_none() && security.admin.is_none() {
        report_unused(settings, &["ssl.quorum.keyStore.location"], "sslQuorum=true");
    }
    // As a flag, this key may be meant for clients that are started with the same variables.
    let key = "ssl.keyStore.location";
    if is_unset("secureClientPort") && security.clients.is_none() && settings.get(key).is_some() {
        report_unused(settings, &[key], "secureClientPort");
    }
}

/// Warns about those of `keys` that are set, because the setting `needed` is missing.
fn report_unused(settings: &Settings, keys: &[&str], needed: &str) {
    for key in keys {
        if let Some(Setting { place, .. }) = active(settings, key) {
            settings.warn(Warning::warn(format!(
                "{place}: {key} has no effect without {needed}. Add that setting, or remove {key}"
            )));
        }
    }
}

/// Returns a setting unless it is unset, empty or switched off.
fn active<'a>(settings: &'a Settings, key: &str) -> Option<&'a Setting> {
    let row = catalog::find(key)?;
    let setting = if row.place == Place::File { settings.get(key) } else { settings.property(key) };
    setting.filter(|setting| match row.kind {
        Kind::Switch => setting.is_true(),
        _ => !["", "0"].contains(&setting.text.as_str()),
    })
}

/// A session id begins with the server's id. With some ids, the owner field of an ephemeral znode
/// would therefore mark another type of znode. Oxkeeper avoids that, but a rollback would not.
fn check_server_id(settings: &Settings, config: &ServerConfig) {
    let (me, emulate_353_ttl) = (config.server_id(), config.rules.emulate_353_ttl);
    let rules = OwnerRules { extended_types: config.rules.extended_types, emulate_353_ttl };
    if !rules.reserves_ids_of(me) {
        return;
    }
    let (key, max) =
        if emulate_353_ttl { ("emulate353TTLNodes", 127) } else { ("extendedTypesEnabled", 254) };
    settings.warn(Warning::warn(format!(
        "Apache ZooKeeper does not support {key} with the server id {me}, because ephemeral \
         znodes would outlive their sessions. Oxkeeper avoids that with other session ids. Before \
         a rollback, give this server an id from 1 to {max}"
    )));
}
