//! Checks a configuration as a whole, after all its settings have been read.
//!
//! The server logs these findings at its start, and `oxkeeper check-config` prints the same ones.
//! They are warnings rather than errors, so that a server which cannot start still fails in the
//! step that has Apache ZooKeeper's exit code for the cause.

use oxkeeper_state::auth::{AuthSettings, is_digest_identity};

use super::settings::Settings;
use super::{
    SecurityConfig, ServerConfig, Warning, dependencies, keys, ports, secret_files, whitelist,
};

/// Records all findings in `settings`.
pub(super) fn check(settings: &Settings, config: &ServerConfig) {
    secret_files::check(settings);
    keys::check_families(settings, &config.security);
    ports::check(settings, config);
    whitelist::check(settings);
    check_tls(settings, &config.security);
    check_super_digest(settings, &config.security.auth);
    if config.quorum.as_ref().is_some_and(|it| !it.members.committed().is_quorum(|_| true)) {
        settings.warn(Warning::unusable(
            "even all servers together have no quorum. Correct the group.N and weight.N lines",
        ));
    }
    let audit_file = config.audit.as_ref().and_then(|audit| audit.file.as_ref());
    if audit_file.is_some_and(|file| file.file_name().is_none()) {
        settings.warn(Warning::unusable(
            "oxkeeper.audit.file names no file. Give it a path, or remove it to use the server's log",
        ));
    }
    dependencies::check(settings, config);
}

fn check_tls(settings: &Settings, security: &SecurityConfig) {
    let uses = [
        ("TLS for clients", security.clients.as_ref()),
        ("TLS between servers", security.peers.as_ref()),
        ("HTTPS for the AdminServer", security.admin.as_ref().map(|admin| &admin.settings)),
        // The reader of these settings reports a missing key store, with the prefix of its key.
        ("HTTPS for metrics", security.metrics.as_ref().filter(|tls| tls.key_store.is_some())),
    ];
    for (purpose, tls) in uses {
        if let Some(Err(error)) = tls.map(|tls| tls.check_for_server()) {
            settings.warn(Warning::unusable(format!("{purpose}: {error}")));
        }
    }
}

/// Reports a `superDigest` that no password matches. The value may be a password, so it is not
/// shown.
fn check_super_digest(settings: &Settings, auth: &AuthSettings) {
    const KEY: &str = "DigestAuthenticationProvider.superDigest";
    let setting = settings.property(KEY).filter(|setting| !setting.text.is_empty());
    let Some(setting) = setting else { return };
    if is_digest_identity(auth.digest_algorithm, &setting.text) {
        return;
    }
    let remedy = if setting.text.contains("->") {
        "It looks like the whole output of `oxkeeper digest`. Keep only the part after the arrow"
    } else if auth.digest_algorithm == Default::default() {
        "Compute the value with `oxkeeper digest`"
    } else {
        "Compute the hash with the algorithm in DigestAuthenticationProvider.digestAlg"
    };
    settings.warn(Warning::error(format!(
        "{}: {KEY} is not of the form USER:HASH, so nobody can log in as the super user. {remedy}",
        setting.place
    )));
}
