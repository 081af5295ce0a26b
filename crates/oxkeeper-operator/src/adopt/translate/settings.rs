//! Translates the zoo.cfg and the JVM flags of Apache ZooKeeper.

use oxkeeper_config::catalog::{self, Kind, State};
use oxkeeper_config::{PROMETHEUS_PROVIDER, properties};
use oxkeeper_operator_core::api::StringMap;
use serde_json::json;

use super::Draft;

pub const UNSUPPORTED: &str = "The operator cannot adopt servers that use this. Turn it off first.";

/// The keys that have a field in the spec: the key, the section and the field.
const NUMBERS: [(&str, &str, &str); 11] = [
    ("clientPort", "ports", "client"),
    ("admin.serverPort", "ports", "admin"),
    ("metricsProvider.httpPort", "ports", "metrics"),
    ("tickTime", "server", "tickTime"),
    ("initLimit", "server", "initLimit"),
    ("syncLimit", "server", "syncLimit"),
    ("maxClientCnxns", "server", "maxClientCnxns"),
    ("minSessionTimeout", "server", "minSessionTimeout"),
    ("maxSessionTimeout", "server", "maxSessionTimeout"),
    ("autopurge.snapRetainCount", "server", "snapRetainCount"),
    ("autopurge.purgeInterval", "server", "purgeInterval"),
];

/// The prefixes of the keys for TLS, for logins between members, and for other kinds of members.
/// Without such a key, a new member could not join the old ones or serve their clients.
const UNSUPPORTED_KEYS: [&str; 11] = [
    "ssl",
    "secureClientPort",
    "portUnification",
    "client.portUnification",
    "admin.forceHttps",
    "quorum.auth.",
    "server.",
    "group.",
    "weight.",
    "peerType",
    "dynamicConfigFile",
];

/// The variables that matter only to the JVM or to the scripts of the old images.
const UNUSED_VARIABLES: [&str; 6] = [
    "BITNAMI_DEBUG",
    "ENVOY_SIDECAR_STATUS",
    "POD_NAME",
    "POD_NAMESPACE",
    "ZK_SERVER_HEAP",
    "ZOO_HEAP_SIZE",
];

pub fn parse(draft: &mut Draft<'_>, text: &str) -> StringMap {
    let entries = properties::parse(text.as_bytes()).unwrap_or_else(|error| {
        draft.refuse(format!("Line {} of its configuration has a malformed escape.", error.line));
        Vec::new()
    });
    entries.into_iter().map(|entry| (entry.key, entry.value.trim().to_owned())).collect()
}

pub fn translate(draft: &mut Draft<'_>, mut config: StringMap) {
    // Apache ZooKeeper derives these defaults from the tick, and a spec does not.
    let tick = config.get("tickTime").and_then(|tick| tick.parse::<u32>().ok()).unwrap_or(2000);
    for (key, ticks) in [("minSessionTimeout", 2), ("maxSessionTimeout", 20)] {
        if config.get(key).is_none_or(|timeout| timeout == "-1") {
            config.insert(key.to_owned(), tick.saturating_mul(ticks).to_string());
        }
    }
    for (key, section, field) in NUMBERS {
        match config.remove(key).map(|number| number.parse::<u32>()) {
            Some(Ok(number)) => draft.set(json!({section: {field: number}})),
            Some(Err(_)) => draft.refuse(format!("{key}: It must be a number from 0 up.")),
            None => {}
        }
    }
    let data_dir = config.remove("dataDir");
    let log_dir = config.remove("dataLogDir").or(data_dir.clone());
    draft.set(json!({"layout": {"dataDir": data_dir, "dataLogDir": log_dir}}));

    for (key, value) in config {
        let is_default = catalog::find(&key).is_some_and(|known| known.default == value);
        if !is_default && is_carried_over(draft, &key, &value) {
            draft.set(json!({"server": {"config": {key: value}}}));
        }
    }
}

/// Translates a variable that is no part of zoo.cfg. `value` is `None` unless it is literal.
pub fn variable(draft: &mut Draft<'_>, name: &str, value: Option<&str>) {
    match (name, value) {
        _ if UNUSED_VARIABLES.contains(&name) => {}
        ("JVMFLAGS" | "SERVER_JVMFLAGS" | "JAVA_TOOL_OPTIONS", Some(flags)) => {
            flags.split_whitespace().for_each(|flag| jvm_flag(draft, flag));
        }
        (_, Some(_)) => draft.leave_out(name, "This variable has no translation."),
        (_, None) => draft.leave_out(name, "The value of this variable is known only in the pod."),
    }
}

fn jvm_flag(draft: &mut Draft<'_>, flag: &str) {
    if flag.starts_with("-javaagent") {
        draft.leave_out("javaagent", "Oxkeeper runs no Java agent. It has its own metrics port.");
    } else if let Some(property) = flag.strip_prefix("-D") {
        let (name, value) = property.split_once('=').unwrap_or((property, ""));
        if is_carried_over(draft, name.strip_prefix("zookeeper.").unwrap_or(name), value) {
            draft.set(json!({"server": {"properties": {name: value}}}));
        }
    }
}

/// Returns whether a setting goes into the spec as it is. Otherwise this function handles it.
fn is_carried_over(draft: &mut Draft<'_>, key: &str, value: &str) -> bool {
    match (key, catalog::find(key).map(|known| (known.state, known.kind))) {
        // The probes need the AdminServer at the pod's address.
        ("admin.enableServer" | "admin.serverAddress" | "standaloneEnabled", _) => {}
        ("metricsProvider.className", _) if value == PROMETHEUS_PROVIDER => {}
        ("4lw.commands.whitelist", _) => {
            // The entry point allows all other commands by default.
            if ["*", "wchc", "wchp"].iter().any(|command| value.contains(command)) {
                draft.set(json!({"server": {"extraFlags": ["--whitelist=*"]}}));
            }
        }
        ("skipACL", _) if value == "yes" => {
            draft.warn(
                "skipACL=yes is kept, so every client may read and change every znode and the \
                 member list. Check the stored ACLs before you remove it, because they then apply.",
            );
            return true;
        }
        _ if UNSUPPORTED_KEYS.iter().any(|prefix| key.starts_with(prefix)) => {
            draft.refuse(format!("{key}: {UNSUPPORTED}"));
        }
        (_, Some((State::Idle | State::OfClients | State::OfGuides, _))) => {}
        (_, Some((State::Used, Kind::Path))) => {
            draft.leave_out(key, "It names a file that the new pods do not have.");
        }
        (_, Some((State::Used, Kind::Class)))
            if !value.starts_with("org.apache.zookeeper.server.") =>
        {
            draft.leave_out(key, "Oxkeeper cannot load Java classes.");
        }
        (_, Some((State::Used, _))) => return true,
        _ => draft.leave_out(key, "Oxkeeper does not have this setting."),
    }
    false
}
