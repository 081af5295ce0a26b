//! Classifies JVM system properties by what they mean for the server.

use oxkeeper_config::catalog::{self, Place, State};

/// Parts of the lower-case names of properties that concern access control or encryption.
const PROTECTION: [&str; 10] =
    ["acl", "auth", "fips", "kerberos", "krb5", "sasl", "secur", "ssl", "super", "whitelist"];

/// Beginnings, after `zookeeper.`, of the properties that configure Java's logging and JMX.
const OF_JAVA: [&str; 5] = ["log.", "root.logger", "console.threshold", "tracelog.", "jmx."];

/// Java's default trust store, which the server uses between members if it has no other.
const JVM_TRUST_STORE: [&str; 2] = ["javax.net.ssl.trustStore", "javax.net.ssl.trustStorePassword"];

/// Properties, in lower case, that open the server further when they are switched on.
const OPENING_SWITCHES: [&str; 7] = [
    "skipacl",
    "allowsaslfailedclients",
    "maintain_connection_despite_sasl_failure",
    "portunification",
    "usexforwardedfor",
    "admin.enableserver",
    "allowreversednslookup",
];

/// Splits `-Dname=value`. Returns `None` for any other word.
pub fn split(word: &str) -> Option<(&str, &str)> {
    let property = word.strip_prefix("-D").filter(|property| !property.is_empty())?;
    Some(property.split_once('=').unwrap_or((property, "")))
}

/// Returns the key under which zoo.cfg holds the same setting.
pub fn key(name: &str) -> &str {
    name.strip_prefix("zookeeper.").unwrap_or(name)
}

/// Is this property a setting of the server, as opposed to one of Java, its logger or a client?
pub fn is_setting(name: &str) -> bool {
    match name.strip_prefix("zookeeper.") {
        Some(key) => {
            !OF_JAVA.iter().any(|begin| key.starts_with(begin))
                && catalog::find(key).is_none_or(|found| found.state != State::OfClients)
        }
        None => {
            name.starts_with("oxkeeper.")
                || JVM_TRUST_STORE.contains(&name)
                || catalog::find(name).is_some_and(|found| found.place == Place::Process)
        }
    }
}

/// Does this setting concern access control or encryption?
fn concerns_protection(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    PROTECTION.iter().any(|part| name.contains(part))
}

/// Does the server allow more with this setting than without it?
pub fn weakens(name: &str, value: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    let is = |values: &[&str]| values.iter().any(|one| value.trim().eq_ignore_ascii_case(one));
    if OPENING_SWITCHES.iter().any(|switch| lower.contains(switch)) {
        return is(&["true", "yes"]);
    }
    lower.contains("super")
        || lower.contains("whitelist")
        || concerns_protection(name) && is(&["false", "no", "none", "want"])
}

/// Does the server allow less with this setting than without it?
pub fn protects(name: &str, value: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    // Many machines set Java's trust store for all programs. ACLs are checked by default.
    let is_default = JVM_TRUST_STORE.contains(&name) || lower.contains("skipacl");
    let is_switch = OPENING_SWITCHES.iter().any(|switch| lower.contains(switch));
    (concerns_protection(name) || is_switch) && !is_default && !weakens(name, value)
}
