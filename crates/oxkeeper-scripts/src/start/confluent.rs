//! The environment of Confluent's image, `confluentinc/cp-zookeeper` 7: its `ZOOKEEPER_…`
//! variables, its directories and its user.

use super::container::{Layout, MEMBERS, Number};
use super::variables::Variables;
use crate::flags::{Launcher, property};

pub const DATA_DIR: &str = "/var/lib/zookeeper/data";
pub const DATA_LOG_DIR: &str = "/var/lib/zookeeper/log";
/// The directory of the configuration.
pub const CONF_DIR: &str = "/etc/kafka";
/// The configuration file that a user may mount.
pub const CONFIG: &str = "/etc/kafka/zookeeper.properties";

const PREFIX: &str = "ZOOKEEPER_";
const SERVER_ID: &str = "ZOOKEEPER_SERVER_ID";
const SERVERS: &str = "ZOOKEEPER_SERVERS";
const LOG_LEVEL: &str = "ZOOKEEPER_LOG4J_ROOT_LOGLEVEL";

/// Variables, without [`PREFIX`], and their keys in the configuration.
const KEYS: &[(&str, &str)] = &[
    ("CLIENT_PORT", "clientPort"),
    ("CLIENT_PORT_ADDRESS", "clientPortAddress"),
    ("SECURE_CLIENT_PORT", "secureClientPort"),
    ("CLIENT_PORT_UNIFICATION", "client.portUnification"),
    ("MAX_CLIENT_CNXNS", "maxClientCnxns"),
    ("GLOBAL_OUTSTANDING_LIMIT", "globalOutstandingLimit"),
    ("JUTE_MAX_BUFFER", "jute.maxbuffer"),
    ("TICK_TIME", "tickTime"),
    ("MIN_SESSION_TIMEOUT", "minSessionTimeout"),
    ("MAX_SESSION_TIMEOUT", "maxSessionTimeout"),
    ("INIT_LIMIT", "initLimit"),
    ("SYNC_LIMIT", "syncLimit"),
    ("CNX_TIMEOUT", "cnxTimeout"),
    ("ELECTION_ALG", "electionAlg"),
    ("LEADER_SERVES", "leaderServes"),
    ("QUORUM_LISTEN_ON_ALL_IPS", "quorumListenOnAllIPs"),
    ("PRE_ALLOC_SIZE", "preAllocSize"),
    ("SNAP_COUNT", "snapCount"),
    ("FORCE_SYNC", "forceSync"),
    ("SYNC_ENABLED", "syncEnabled"),
    ("FSYNC_WARNING_THRESHOLDMS", "fsync.warningthresholdms"),
    ("AUTOPURGE_SNAP_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("AUTOPURGE_PURGE_INTERVAL", "autopurge.purgeInterval"),
    ("TRACE_FILE", "traceFile"),
    ("SKIP_ACL", "skipACL"),
    ("AUTH_PROVIDER_SASL", "authProvider.sasl"),
    ("AUTH_PROVIDER_X509", "authProvider.x509"),
    ("X509_AUTHENTICATION_PROVIDER_SUPER_USER", "X509AuthenticationProvider.superUser"),
    ("SSL_AUTH_PROVIDER", "ssl.authProvider"),
    ("SSL_QUORUM", "sslQuorum"),
    ("SERVER_CNXN_FACTORY", "serverCnxnFactory"),
    ("SERVER_CNXN_SOCKET", "serverCnxnSocket"),
    ("CLIENT_CNXN_SOCKET", "clientCnxnSocket"),
    ("ADMIN_ENABLE_SERVER", "admin.enableServer"),
    ("ADMIN_SERVER_ADDRESS", "admin.serverAddress"),
    ("ADMIN_SERVER_PORT", "admin.serverPort"),
    ("ADMIN_IDLE_TIMEOUT", "admin.idleTimeout"),
    ("ADMIN_COMMAND_URL", "admin.commandURL"),
];

/// The TLS variables, which exist after `SSL_` for clients and after `SSL_QUORUM_` for members.
const TLS_KEYS: &[(&str, &str)] = &[
    ("CLIENT_AUTH", "clientAuth"),
    ("KEYSTORE_LOCATION", "keyStore.location"),
    ("KEYSTORE_PASSWORD", "keyStore.password"),
    ("KEYSTORE_TYPE", "keyStore.type"),
    ("TRUSTSTORE_LOCATION", "trustStore.location"),
    ("TRUSTSTORE_PASSWORD", "trustStore.password"),
    ("TRUSTSTORE_TYPE", "trustStore.type"),
    ("ENABLED_PROTOCOLS", "enabledProtocols"),
    ("CIPHER_SUITES", "ciphersuites"),
    ("CONTEXT_SUPPLIER_CLASS", "context.supplier.class"),
    ("HOSTNAME_VERIFICATION", "hostnameVerification"),
    ("HANDSHAKE_DETECTION_TIMEOUT_MILLIS", "handshakeDetectionTimeoutMillis"),
    ("CRL", "crl"),
    // The image spells it this way.
    ("OCPS", "ocsp"),
];

/// Variables with a list, separated by semicolons, and the prefix of the numbered keys.
const LISTS: [(&str, &str); 3] =
    [(SERVERS, "server"), ("ZOOKEEPER_GROUPS", "group"), ("ZOOKEEPER_WEIGHTS", "weight")];

/// Variables that ask for protection, and the key that a mounted configuration must then have.
const DEMANDS: [(&str, &str); 2] =
    [("ZOOKEEPER_SECURE_CLIENT_PORT", "secureClientPort"), ("ZOOKEEPER_SSL_QUORUM", "sslQuorum")];

/// Returns every variable that stands for one key, with that key.
fn keys() -> impl Iterator<Item = (String, String)> {
    let plain = KEYS.iter().map(|(name, key)| (format!("{PREFIX}{name}"), (*key).to_owned()));
    let tls = [("SSL", "ssl"), ("SSL_QUORUM", "ssl.quorum")].into_iter().flat_map(|scope| {
        TLS_KEYS.iter().map(move |(name, key)| {
            (format!("{PREFIX}{}_{name}", scope.0), format!("{}.{key}", scope.1))
        })
    });
    plain.chain(tls)
}

/// Does the image read this variable?
pub fn reads(name: &str) -> bool {
    [SERVER_ID, LOG_LEVEL].contains(&name)
        || LISTS.iter().any(|(list, _)| *list == name)
        || name.starts_with(PREFIX) && keys().any(|(known, _)| known == name)
}

/// Do the variables name more than one server?
pub fn names_members(variables: &Variables) -> bool {
    items(variables, SERVERS).count() > 1
}

/// Do the variables ask for TLS or for authentication?
pub fn asks_for_protection(variables: &Variables) -> bool {
    let lists = ["KAFKA_OPTS", "EXTRA_ARGS"].into_iter().filter_map(|name| variables.get(name));
    let mut flags = lists.flat_map(str::split_whitespace).filter_map(property::split);
    // Kafka's variables alone do not show that this image is meant.
    variables.names().any(reads) && flags.any(|(name, value)| property::protects(name, value))
        || keys()
            .any(|(name, key)| variables.get(&name).is_some_and(|on| property::protects(&key, on)))
}

/// Returns the items of a list with their numbers, which start at 1.
fn items<'a>(variables: &'a Variables, name: &str) -> impl Iterator<Item = (&'a str, u32)> {
    let all = variables.get(name).unwrap_or_default().split(';').map(str::trim).zip(1..);
    all.filter(|(item, _)| !item.is_empty())
}

/// Returns the server that these variables describe. `has_config` says that [`CONFIG`] is mounted.
pub fn layout(variables: &Variables, has_config: bool) -> Result<Layout, String> {
    let ports = ["ZOOKEEPER_CLIENT_PORT", "ZOOKEEPER_SECURE_CLIENT_PORT"];
    if !has_config && !ports.iter().any(|name| variables.has(name)) {
        return Err(format!(
            "the variables for Confluent's image do not set a client port. Set {} or {}",
            ports[0], ports[1]
        ));
    }
    let mut zoo_cfg = format!("dataDir={DATA_DIR}\ndataLogDir={DATA_LOG_DIR}\n");
    for (name, key) in keys() {
        let default = match key.as_str() {
            "initLimit" if variables.has(SERVERS) => Some("10"),
            "syncLimit" if variables.has(SERVERS) => Some("5"),
            _ => None,
        };
        // The image does not escape values, so a backslash or a line break keeps its meaning.
        zoo_cfg.extend(variables.get(&name).or(default).map(|value| format!("{key}={value}\n")));
    }
    for (name, key) in LISTS {
        zoo_cfg.extend(items(variables, name).map(|(item, id)| format!("{key}.{id}={item}\n")));
    }
    let is_demanded = |(name, _): &(&str, &str)| {
        variables.get(name).is_some_and(|value| !value.eq_ignore_ascii_case("false"))
    };
    // The image overwrites a mounted file, so with these variables the container was a member.
    let members = names_members(variables).then_some((SERVERS, MEMBERS));
    let level = variables.get(LOG_LEVEL).map(|level| format!("-Dzookeeper.root.logger={level}"));
    Ok(Layout {
        user: 1000,
        group: 1000,
        conf_dir: CONF_DIR.into(),
        config: CONFIG.into(),
        launcher: Launcher::Kafka,
        data_dir: DATA_DIR.into(),
        data_log_dir: Some(DATA_LOG_DIR.into()),
        myid: Number { must_agree: names_members(variables), ..Number::of(variables, SERVER_ID) },
        zoo_cfg,
        properties: level.into_iter().collect(),
        demands: DEMANDS.into_iter().filter(is_demanded).chain(members).collect(),
        warnings: unknown(variables).into_iter().collect(),
        ..Layout::default()
    })
}

/// Returns a warning about the `ZOOKEEPER_…` variables that the image does not read.
fn unknown(variables: &Variables) -> Option<String> {
    // Kubernetes sets such variables for a Service whose name begins with `zookeeper`.
    let is_of_service =
        |name: &str| ["_SERVICE_", "_TCP", "_UDP"].iter().any(|part| name.contains(part));
    let names = variables.names().filter(|name| name.starts_with(PREFIX));
    let names: Vec<_> = names.filter(|name| !reads(name) && !is_of_service(name)).collect();
    (!names.is_empty()).then(|| {
        format!(
            "these variables are ignored, as they are by Confluent's image: {}. Put such settings \
             into KAFKA_OPTS as -Dzookeeper.key=value",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: &[(&str, &str)] = &[
        ("ZOOKEEPER_SERVER_ID", "2"),
        ("ZOOKEEPER_CLIENT_PORT", "22181"),
        ("ZOOKEEPER_SERVERS", "zk1:2888:3888; zk2:2888:3888;zk3:2888:3888;"),
    ];

    fn with(more: &[(&str, &str)]) -> Layout {
        layout(&Variables::of(&[MEMBER, more].concat()), false).unwrap()
    }

    #[test]
    fn flags_in_kafkas_variables_ask_for_protection() {
        let flags = ("KAFKA_OPTS", "-Xmx1g -Dzookeeper.enforce.auth.enabled=true");
        assert!(asks_for_protection(&Variables::of(&[MEMBER[1], flags])));
        assert!(!asks_for_protection(&Variables::of(&[flags])));
        assert!(!asks_for_protection(&Variables::of(MEMBER)));
    }

    #[test]
    fn a_member_gets_the_configuration_that_it_had() {
        let found = with(&[("ZOOKEEPER_GROUPS", "1:2:3"), ("ZOOKEEPER_WEIGHTS", "1;1;0")]);
        assert_eq!(
            found.zoo_cfg,
            "dataDir=/var/lib/zookeeper/data\ndataLogDir=/var/lib/zookeeper/log\nclientPort=22181\n\
             initLimit=10\nsyncLimit=5\nserver.1=zk1:2888:3888\nserver.2=zk2:2888:3888\n\
             server.3=zk3:2888:3888\ngroup.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=0\n"
        );
        assert_eq!(found.myid.asked.as_deref(), Some("2"));
        assert!(found.warnings.is_empty());
        assert_eq!(found.demands, [(SERVERS, MEMBERS)]);
    }

    #[test]
    fn tls_alone_opens_no_plaintext_port() {
        let variables = Variables::of(&[
            ("ZOOKEEPER_SECURE_CLIENT_PORT", "2182"),
            ("ZOOKEEPER_SSL_KEYSTORE_LOCATION", "/k.jks"),
            ("ZOOKEEPER_SSL_QUORUM", "true"),
            ("ZOOKEEPER_SSL_QUORUM_TRUSTSTORE_PASSWORD", "p"),
        ]);
        let found = layout(&variables, false).unwrap();
        let expected = "secureClientPort=2182\nsslQuorum=true\nssl.keyStore.location=/k.jks\n\
                        ssl.quorum.trustStore.password=p\n";
        assert!(found.zoo_cfg.ends_with(&format!("/log\n{expected}")), "{}", found.zoo_cfg);
        assert_eq!(found.demands, DEMANDS);
        assert!(asks_for_protection(&variables) && !asks_for_protection(&Variables::of(MEMBER)));
    }

    #[test]
    fn a_start_without_a_client_port_is_refused_as_by_the_image() {
        let error = layout(&Variables::of(&MEMBER[..1]), false).unwrap_err();
        assert!(error.contains("ZOOKEEPER_CLIENT_PORT"), "{error}");
    }

    #[test]
    fn a_variable_that_the_image_ignores_is_named() {
        let found =
            with(&[("ZOOKEEPER_4LW_COMMANDS_WHITELIST", "*"), ("ZOOKEEPER_SERVICE_HOST", "zk")]);
        assert!(!found.zoo_cfg.contains("4lw"));
        assert!(found.warnings[0].contains(": ZOOKEEPER_4LW_COMMANDS_WHITELIST. "), "{found:?}");
    }
}
