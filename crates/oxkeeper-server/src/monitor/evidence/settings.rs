//! Lists the settings that should be equal on all members.
//!
//! `oxst` shows them to everybody, so no value is text from the configuration. Nothing is derived
//! from a secret either: even a short hash would let an attacker test passwords offline.

use std::collections::BTreeSet;
use std::time::Duration;

use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::config::ServerConfig;

/// Names and effective values.
pub type Settings = Vec<(&'static str, String)>;

/// Returns the settings that voters and observers share.
pub fn of_members(config: &ServerConfig) -> Settings {
    let (rules, auth) = (&config.rules, &config.security.auth);
    let presence = |is_set| if is_set { "set" } else { "unset" }.to_owned();
    let mut settings = vec![
        ("tickTime", config.tick_ms.to_string()),
        ("minSessionTimeout", config.min_session_timeout_ms.to_string()),
        ("maxSessionTimeout", config.max_session_timeout_ms.to_string()),
        ("jute.maxbuffer", config.clients.max_buffer.to_string()),
        ("extendedTypesEnabled", rules.extended_types.to_string()),
        ("emulate353TTLNodes", rules.emulate_353_ttl.to_string()),
        ("enforceQuota", rules.enforce_quota.to_string()),
        ("reconfigEnabled", rules.reconfig.to_string()),
        ("digest.enabled", config.storage.digests.to_string()),
        ("oxkeeper.keeperExtensions", config.keeper.enabled.to_string()),
        ("skipACL", if auth.skip_acl { "yes" } else { "no" }.to_owned()),
        ("enforce.auth.schemes", presence(!auth.enforced_schemes.is_empty())),
        (
            "DigestAuthenticationProvider.digestAlg",
            format!("{:?}", auth.digest_algorithm).to_uppercase(),
        ),
        ("DigestAuthenticationProvider.superDigest", presence(auth.super_digest.is_some())),
    ];
    if let Some(quorum) = &config.quorum {
        settings.push(("initLimit", quorum.init_limit.to_string()));
        settings.push(("syncLimit", quorum.sync_limit.to_string()));
    }
    settings
}

/// Returns the further settings that voters share. Observers often have their own on purpose.
pub fn of_voters(config: &ServerConfig) -> Settings {
    vec![
        ("maxClientCnxns", config.clients.max_per_address.to_string()),
        ("forceSync", if config.storage.force_sync { "yes" } else { "no" }.to_owned()),
        ("localSessionsEnabled", config.rules.local_sessions.to_string()),
    ]
}

/// Returns the quorum and election ports of each `server.N` line. The hosts are left out, because a
/// member's own line often has a wildcard address.
pub fn of_ports(members: &EnsembleConfig) -> impl Iterator<Item = (String, String)> {
    members.servers.iter().map(|(id, spec)| {
        let pairs = spec.quorum_addresses().zip(spec.election_addresses());
        let ports =
            BTreeSet::from_iter(pairs.map(|(quorum, election)| (quorum.port, election.port)));
        (format!("server.{id}"), format!("ports with {}", hidden(&format!("{ports:?}"))))
    })
}

/// Replaces a value by 16 bits, which tell two values apart. They can confirm a guess, so the value
/// must not be a secret.
fn hidden(text: &str) -> String {
    format!("checksum {:04x}", crc32fast::hash(text.as_bytes()) as u16)
}

/// Returns the backup's policy, or `None` if this server has no backup.
pub fn of_backup(config: &ServerConfig) -> Option<Settings> {
    let backup = config.backup.as_ref()?;
    let time = |time: Duration| format!("{}s", time.as_secs_f64());
    let mut recipients = backup.store.age_recipients.clone();
    recipients.sort_unstable();
    Some(vec![
        ("oxkeeper.backup.url", hidden(backup.store.url.trim_end_matches('/'))),
        ("oxkeeper.backup.ageRecipients", hidden(&recipients.join(","))),
        ("oxkeeper.backup.interval", time(backup.interval)),
        ("oxkeeper.backup.snapshotInterval", time(backup.snapshot_interval)),
        ("oxkeeper.backup.retention", time(backup.retention)),
    ])
}

/// Returns a number by which Prometheus can compare the settings of two servers.
pub fn checksum(settings: &Settings) -> i64 {
    let text: String = settings.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    // Some readers of `mntr` parse its values as 32-bit integers.
    (crc32fast::hash(text.as_bytes()) >> 1).into()
}
