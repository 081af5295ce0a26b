//! Translates the variables of Bitnami's image into zoo.cfg, for a container that replaces that
//! image and for the operator, which adopts releases of its chart.

use std::collections::BTreeMap;

use crate::is_yes;
use crate::properties::line;

/// A variable, its key in zoo.cfg, and its default. An empty value gives no line.
type Entry = (&'static str, &'static str, &'static str);

const KEYS: &[Entry] = &[
    ("ZOO_DATA_LOG_DIR", "dataLogDir", ""),
    ("ZOO_PORT_NUMBER", "clientPort", "2181"),
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "10"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "5"),
    ("ZOO_PRE_ALLOC_SIZE", "preAllocSize", "65536"),
    ("ZOO_SNAPCOUNT", "snapCount", "100000"),
    ("ZOO_MAX_CNXNS", "maxCnxns", "0"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_MAX_SESSION_TIMEOUT", "maxSessionTimeout", "40000"),
    ("ZOO_AUTOPURGE_INTERVAL", "autopurge.purgeInterval", "0"),
    ("ZOO_AUTOPURGE_RETAIN_COUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist", "srvr, mntr"),
    ("ZOO_PEER_TYPE", "peerType", ""),
];

/// Variables that say yes or no, and their keys.
const SWITCHES: &[(&str, &str)] = &[
    ("ZOO_RECONFIG_ENABLED", "reconfigEnabled"),
    ("ZOO_LISTEN_ALLIPS_ENABLED", "quorumListenOnAllIPs"),
    ("ZOO_ENABLE_ADMIN_SERVER", "admin.enableServer"),
];

/// What belongs to a variable that says yes. What is always so has no variable.
const PARTS: &[(&str, &[Entry])] = &[
    (
        "ZOO_ENABLE_ADMIN_SERVER",
        &[
            ("ZOO_ADMIN_SERVER_PORT_NUMBER", "admin.serverPort", "8080"),
            ("ZOO_ADMIN_SERVER_ADDRESS", "admin.serverAddress", "127.0.0.1"),
        ],
    ),
    (
        "ZOO_ENABLE_PROMETHEUS_METRICS",
        &[
            (
                "",
                "metricsProvider.className",
                "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            ),
            ("ZOO_PROMETHEUS_METRICS_PORT_NUMBER", "metricsProvider.httpPort", "7000"),
        ],
    ),
    (
        CLIENT_TLS,
        &[
            ("ZOO_TLS_PORT_NUMBER", "secureClientPort", "3181"),
            ("ZOO_TLS_CLIENT_AUTH", "ssl.clientAuth", "need"),
            ("ZOO_TLS_CLIENT_KEYSTORE_FILE", "ssl.keyStore.location", ""),
            ("ZOO_TLS_CLIENT_KEYSTORE_TYPE", "ssl.keyStore.type", ""),
            ("ZOO_TLS_CLIENT_KEYSTORE_PASSWORD", "ssl.keyStore.password", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_FILE", "ssl.trustStore.location", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_TYPE", "ssl.trustStore.type", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD", "ssl.trustStore.password", ""),
        ],
    ),
    (
        "ZOO_TLS_QUORUM_ENABLE",
        &[
            ("", "sslQuorum", "true"),
            ("ZOO_TLS_QUORUM_CLIENT_AUTH", "ssl.quorum.clientAuth", "need"),
            ("ZOO_TLS_QUORUM_KEYSTORE_FILE", "ssl.quorum.keyStore.location", ""),
            ("ZOO_TLS_QUORUM_KEYSTORE_TYPE", "ssl.quorum.keyStore.type", ""),
            ("ZOO_TLS_QUORUM_KEYSTORE_PASSWORD", "ssl.quorum.keyStore.password", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_FILE", "ssl.quorum.trustStore.location", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_TYPE", "ssl.quorum.trustStore.type", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_PASSWORD", "ssl.quorum.trustStore.password", ""),
        ],
    ),
    (
        QUORUM_AUTH,
        &[
            ("", "quorum.auth.enableSasl", "true"),
            ("", "quorum.auth.learnerRequireSasl", "true"),
            ("", "quorum.auth.serverRequireSasl", "true"),
        ],
    ),
];

/// The variable that makes clients authenticate.
pub const AUTH: &str = "ZOO_ENABLE_AUTH";
/// The variable that makes members authenticate.
pub const QUORUM_AUTH: &str = "ZOO_ENABLE_QUORUM_AUTH";
/// The variable that replaces the plaintext client port by one with TLS.
pub const CLIENT_TLS: &str = "ZOO_TLS_CLIENT_ENABLE";
/// The variable that permits a start without authentication, in the current image and in older ones.
pub const ANYBODY: [&str; 2] = ["ALLOW_EMPTY_PASSWORD", "ALLOW_ANONYMOUS_LOGIN"];

/// Variables that no table above names.
const OTHERS: [&str; 5] = [AUTH, "ZOO_SERVER_ID", "ZOO_SERVERS", "ZOO_FIPS_MODE", "ZOO_LOG_LEVEL"];

/// Begin of the variables that name a key of zoo.cfg, with `_` for each dot.
const ANY_KEY: &str = "ZOO_CFG_";

/// The image's `dataDir`.
pub const DATA_DIR: &str = "/bitnami/zookeeper/data";

/// Does the image read this variable?
pub fn reads(name: &str) -> bool {
    let name = name.strip_suffix("_FILE").filter(|name| !name.ends_with("STORE")).unwrap_or(name);
    let in_table = |keys: &[Entry]| keys.iter().any(|(known, ..)| *known == name);
    in_table(KEYS)
        || PARTS.iter().any(|(switch, keys)| *switch == name || in_table(keys))
        || SWITCHES.iter().any(|(switch, _)| *switch == name)
        || ANYBODY.contains(&name)
        || OTHERS.contains(&name)
        || name.starts_with(ANY_KEY) && name != "ZOO_CFG_EXTRA"
}

/// Returns the zoo.cfg that the image generates. The caller resolves variables `NAME_FILE` first.
///
/// # Errors
///
/// Fails with a message if `ZOO_SERVERS` is malformed.
pub fn zoo_cfg(variables: &BTreeMap<String, String>) -> Result<String, String> {
    let get = |name: &str| variables.get(name).map(String::as_str);
    let is_on = |name: &str| get(name).is_some_and(is_yes);
    // With TLS for clients, the image closes the plaintext port.
    let is_closed = |key: &str| key == "clientPort" && is_on(CLIENT_TLS);
    let mut zoo_cfg = line("dataDir", DATA_DIR);
    let mut add = |keys: &[Entry]| {
        for (name, key, default) in keys {
            let value = get(name).unwrap_or(default);
            if !value.is_empty() && !is_closed(key) {
                zoo_cfg.push_str(&line(key, value));
            }
        }
    };
    add(KEYS);
    for (_, keys) in PARTS.iter().filter(|(name, _)| is_on(name)) {
        add(keys);
    }
    for (name, key) in SWITCHES {
        zoo_cfg.push_str(&line(key, if is_on(name) { "true" } else { "false" }));
    }
    // Members log in with DIGEST-MD5, which FIPS mode forbids, so their logins turn its default off.
    if get("ZOO_FIPS_MODE").is_some() || is_on(QUORUM_AUTH) {
        zoo_cfg.push_str(&line("fips-mode", &is_on("ZOO_FIPS_MODE").to_string()));
    }
    let servers = servers(get("ZOO_SERVERS").unwrap_or_default())?;
    if let [_, _, ..] = &servers[..] {
        let port = get("ZOO_PORT_NUMBER").unwrap_or("2181");
        let clients = if is_on(CLIENT_TLS) { String::new() } else { format!(";{port}") };
        for Server { id, address } in &servers {
            zoo_cfg.push_str(&line(&format!("server.{id}"), &format!("{address}{clients}")));
        }
    }
    // The last one of a key counts.
    for (name, value) in variables {
        if let Some(key) = name.strip_prefix(ANY_KEY) {
            zoo_cfg.push_str(&line(&key.replace('_', "."), value));
        }
    }
    Ok(zoo_cfg)
}

struct Server {
    id: u32,
    /// As zoo.cfg has it, without the port for clients.
    address: String,
}

/// Servers `host:2888:3888`, each with `::id` behind it or numbered from 1.
fn servers(text: &str) -> Result<Vec<Server>, String> {
    let words = list(text).enumerate();
    let server = |(index, word): (usize, &str)| {
        let (address, id) = match word.rsplit_once("::") {
            Some((address, id)) => (address, id.parse().ok()),
            None => (word, u32::try_from(index + 1).ok()),
        };
        let ports = address.split(':').skip(1).filter(|part| part.parse::<u16>().is_ok()).count();
        id.filter(|_| ports == 2).map(|id| Server { id, address: address.to_owned() }).ok_or_else(
            || {
                format!(
                    "ZOO_SERVERS: '{word}' is not a valid server. Use host:port:port or \
                     host:port:port::id, as in zk-0:2888:3888::1"
                )
            },
        )
    };
    words.map(server).collect()
}

/// The words of a list, whichever of the separators is between them.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([';', ',', ' ', '\t', '\n']).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_separated_and_numbered_in_each_way_of_that_image() {
        let lines = |text| {
            let found = servers(text).unwrap();
            found.iter().map(|s| format!("{}={}", s.id, s.address)).collect::<Vec<_>>().join(" ")
        };
        let plain = "1=a:2888:3888 2=b:2888:3888:observer";
        for text in ["a:2888:3888,b:2888:3888:observer", "a:2888:3888; b:2888:3888:observer"] {
            assert_eq!(lines(text), plain);
        }
        assert_eq!(
            lines("a:2888:3888::9,b:2888:3888:observer::4"),
            "9=a:2888:3888 4=b:2888:3888:observer"
        );
        for text in ["a", "a:2888", "a:2888:3888::x", "a:x:3888::1"] {
            assert!(servers(text).is_err_and(|error| error.contains(text)), "{text}");
        }
    }
}
