//! The environment of Bitnami's image and of its chart: directories, user and logins.
//! [`oxkeeper_config::bitnami`] translates its variables into zoo.cfg.

use std::path::{Path, PathBuf};

use oxkeeper_config::bitnami::{ANYBODY, AUTH, CLIENT_TLS, DATA_DIR, QUORUM_AUTH, list, zoo_cfg};

use super::container::{Layout, Number};
use super::variables::Variables;

/// Protection that a zoo.cfg somebody else wrote must have as well: variable and key.
const DEMANDS: [(&str, &str); 3] = [
    (QUORUM_AUTH, "quorum.auth.enableSasl"),
    (CLIENT_TLS, "secureClientPort"),
    ("ZOO_TLS_QUORUM_ENABLE", "sslQuorum"),
];

/// The directory of the configuration.
pub const CONF_DIR: &str = "/opt/bitnami/zookeeper/conf";

/// Is a variable set that only this image knows, and that its containers usually have?
pub fn is_meant(variables: &Variables) -> bool {
    let is_set = |name: &&str| variables.has(name) || variables.has(&format!("{name}_FILE"));
    ANYBODY.iter().chain(&[AUTH, "ZOO_SERVER_ID"]).any(is_set)
}

/// Do the variables name several servers in the syntax of this image?
pub fn names_members(variables: &Variables) -> bool {
    let list = variables.get("ZOO_SERVERS").filter(|list| !list.contains('='));
    list.is_some_and(|list| self::list(list).count() > 1) || variables.has("ZOO_SERVERS_FILE")
}

/// Do the variables ask for TLS or for authentication?
pub fn asks_for_protection(variables: &Variables) -> bool {
    variables.is_on(AUTH) || DEMANDS.iter().any(|(name, _)| variables.is_on(name))
}

/// Returns the directory of snapshots, and that of transaction logs if it is another one.
pub fn directories(variables: &Variables) -> (&str, Option<&str>) {
    let log_dir = variables.get("ZOO_CFG_dataLogDir").or(variables.get("ZOO_DATA_LOG_DIR"));
    (variables.get("ZOO_CFG_dataDir").unwrap_or(DATA_DIR), log_dir)
}

/// The server that these variables describe.
pub fn layout(variables: &Variables) -> Result<Layout, String> {
    let variables = &variables.with_files()?;
    let is_on = |name: &str| variables.is_on(name);
    if !is_on(AUTH) && !ANYBODY.into_iter().any(is_on) {
        return Err(format!(
            "the variables for Bitnami's image do not say whether clients must authenticate. Set \
             {}=yes or {}=yes to accept all clients, or {AUTH}=yes to accept only the users in \
             ZOO_SERVER_USERS",
            ANYBODY[0], ANYBODY[1]
        ));
    }
    let zoo_cfg = zoo_cfg(&variables.0)?;
    let config = Path::new(CONF_DIR).join("zoo.cfg");
    let closes_port = is_on(CLIENT_TLS) && !variables.has("ZOO_CFG_clientPort") && !config.exists();
    let warning = closes_port.then(|| {
        format!(
            "the plaintext client port is closed, because {CLIENT_TLS} is set. To keep it open for \
             clients without TLS, set ZOO_CFG_clientPort=2181"
        )
    });
    let (data_dir, data_log_dir) = directories(variables);
    Ok(Layout {
        user: 1001,
        group: 0,
        conf_dir: CONF_DIR.into(),
        config,
        jvm_flags: variables.get("JVMFLAGS").map(str::to_owned),
        warnings: warning.into_iter().collect(),
        data_dir: data_dir.into(),
        data_log_dir: data_log_dir.map(PathBuf::from),
        myid: Number::of(variables, "ZOO_SERVER_ID"),
        zoo_cfg,
        properties: properties(variables),
        jaas: jaas(variables)?,
        demands: DEMANDS.into_iter().filter(|(name, _)| is_on(name)).collect(),
        ..Layout::default()
    })
}

/// What counts also if somebody else wrote zoo.cfg.
fn properties(variables: &Variables) -> Vec<String> {
    let level = variables.get("ZOO_LOG_LEVEL").unwrap_or("INFO");
    let mut words = vec![format!("-Dzookeeper.console.threshold={level}")];
    // The name of a new pod resolves late, so the image tries to open the election port for ever.
    let retries = "-Dzookeeper.electionPortBindRetry=";
    if !variables.get("JVMFLAGS").is_some_and(|flags| flags.contains(retries)) {
        words.push(format!("{retries}0"));
    }
    if variables.is_on(AUTH) {
        let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        words.push(format!("-Dzookeeper.authProvider.1={provider}"));
        words.push("-Dzookeeper.sessionRequireClientSASLAuth=true".to_owned());
    }
    words
}

/// The JAAS file, with the users of clients and of the members.
fn jaas(variables: &Variables) -> Result<Option<String>, String> {
    let value = |name: &str| variables.get(name).unwrap_or_default();
    let mut text = String::new();
    if variables.is_on(AUTH) {
        text += &section("Server", &users(variables, "ZOO_SERVER_USERS", "ZOO_SERVER_PASSWORDS")?);
        if variables.has("ZOO_CLIENT_USER") {
            text += &login("Client", value("ZOO_CLIENT_USER"), value("ZOO_CLIENT_PASSWORD"));
        }
    }
    if variables.is_on(QUORUM_AUTH) {
        let [user, password] = ["ZOO_QUORUM_LEARNER_USER", "ZOO_QUORUM_LEARNER_PASSWORD"];
        if !variables.has(user) || !variables.has(password) {
            return Err(format!(
                "{QUORUM_AUTH}=yes needs a login for this server. Set {user} and {password}"
            ));
        }
        let users = users(variables, "ZOO_QUORUM_SERVER_USERS", "ZOO_QUORUM_SERVER_PASSWORDS")?;
        text += &login("QuorumLearner", value(user), value(password));
        text += &section("QuorumServer", &users);
    }
    Ok(Some(text).filter(|text| !text.is_empty()))
}

/// Users and their passwords from two lists; somebody must be in them.
fn users(
    variables: &Variables,
    names: &str,
    passwords: &str,
) -> Result<Vec<(String, String)>, String> {
    let [users, words] = [names, passwords]
        .map(|name| list(variables.get(name).unwrap_or_default()).collect::<Vec<_>>());
    if users.is_empty() || users.len() != words.len() {
        let (users, words) = (users.len(), words.len());
        return Err(format!(
            "authentication is enabled, but the number of users in {names} is {users} and the \
             number of passwords in {passwords} is {words}. List at least one user, and one \
             password for each user"
        ));
    }
    Ok(users
        .iter()
        .zip(words)
        .map(|(user, word)| (format!("user_{user}"), word.to_owned()))
        .collect())
}

fn login(name: &str, user: &str, password: &str) -> String {
    section(name, &[("username".into(), user.into()), ("password".into(), password.into())])
}

fn section(name: &str, options: &[(String, String)]) -> String {
    let options = options.iter().map(|(key, value)| {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"");
        format!("\n    {key}=\"{value}\"")
    });
    let options: String = options.collect();
    format!(
        "{name} {{\n    org.apache.zookeeper.server.auth.DigestLoginModule required{options};\n}};\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As the chart sets them for three replicas.
    const SERVERS: &str = "zk-0.zk-headless.ns.svc.cluster.local:2888:3888::5 \
                           zk-1.zk-headless.ns.svc.cluster.local:2888:3888::6 \
                           zk-2.zk-headless.ns.svc.cluster.local:2888:3888::7 ";

    const POD: &[(&str, &str)] = &[
        ("BITNAMI_DEBUG", "false"),
        ("ZOO_PORT_NUMBER", "2181"),
        ("ZOO_TICK_TIME", "2000"),
        ("ZOO_4LW_COMMANDS_WHITELIST", "srvr, mntr, ruok"),
        ("ZOO_LISTEN_ALLIPS_ENABLED", "no"),
        ("ZOO_AUTOPURGE_INTERVAL", "1"),
        ("ZOO_AUTOPURGE_RETAIN_COUNT", "10"),
        ("ZOO_SERVERS", SERVERS),
        ("ZOO_ENABLE_AUTH", "no"),
        ("ZOO_ENABLE_QUORUM_AUTH", "no"),
        ("ZOO_HEAP_SIZE", "1024"),
        ("ZOO_LOG_LEVEL", "ERROR"),
        ("ALLOW_ANONYMOUS_LOGIN", "yes"),
        ("POD_NAME", "zk-1"),
        ("ZOO_ADMIN_SERVER_PORT_NUMBER", "8080"),
    ];

    fn with(more: &[(&str, &str)]) -> Result<Layout, String> {
        let all: Vec<_> = POD.iter().chain(more).copied().collect();
        layout(&Variables::of(&all))
    }

    #[test]
    fn a_pod_of_the_chart_gets_the_configuration_that_it_had() {
        let found = with(&[]).unwrap();
        assert_eq!(
            found.zoo_cfg,
            "dataDir=/bitnami/zookeeper/data\nclientPort=2181\ntickTime=2000\ninitLimit=10\nsyncLimit=5\n\
             preAllocSize=65536\nsnapCount=100000\nmaxCnxns=0\nmaxClientCnxns=60\nmaxSessionTimeout=40000\n\
             autopurge.purgeInterval=1\nautopurge.snapRetainCount=10\n4lw.commands.whitelist=srvr, mntr, ruok\n\
             reconfigEnabled=false\nquorumListenOnAllIPs=false\nadmin.enableServer=false\n\
             server.5=zk-0.zk-headless.ns.svc.cluster.local:2888:3888;2181\n\
             server.6=zk-1.zk-headless.ns.svc.cluster.local:2888:3888;2181\n\
             server.7=zk-2.zk-headless.ns.svc.cluster.local:2888:3888;2181\n"
        );
        assert_eq!((found.myid.asked, found.user), (None, 1001), "minServerId is in ZOO_SERVERS");
        assert_eq!(
            found.properties,
            ["-Dzookeeper.console.threshold=ERROR", "-Dzookeeper.electionPortBindRetry=0"]
        );
        assert!(found.jaas.is_none() && found.demands.is_empty());
    }

    #[test]
    fn a_start_without_a_word_on_who_may_connect_is_refused_as_there() {
        let found = layout(&Variables::of(&[("ZOO_SERVER_ID", "1")]));
        assert!(found.unwrap_err().contains("ALLOW_ANONYMOUS_LOGIN=yes"));
    }

    #[test]
    fn authentication_that_is_asked_for_is_there_or_the_start_is_refused() {
        let auth =
            [(AUTH, "yes"), ("ZOO_SERVER_USERS", "ann,bob"), ("ZOO_SERVER_PASSWORDS", "a\"b;c\\d")];
        let found = with(&auth).unwrap();
        let jaas = found.jaas.unwrap();
        assert!(jaas.contains("user_ann=\"a\\\"b\"\n    user_bob=\"c\\\\d\";"), "{jaas}");
        assert!(found.properties.iter().any(|word| word.ends_with("RequireClientSASLAuth=true")));
        for wrong in [
            &auth[..1],
            &auth[..2],
            &[(AUTH, "yes"), (QUORUM_AUTH, "yes")],
            &[(QUORUM_AUTH, "yes")],
        ] {
            assert!(with(wrong).is_err(), "{wrong:?}");
        }
        let quorum = [
            (QUORUM_AUTH, "true"),
            ("ZOO_QUORUM_LEARNER_USER", "m"),
            ("ZOO_QUORUM_LEARNER_PASSWORD", "p"),
            ("ZOO_QUORUM_SERVER_USERS", "m"),
            ("ZOO_QUORUM_SERVER_PASSWORDS", "p"),
        ];
        let found = with(&quorum).unwrap();
        assert!(found.zoo_cfg.contains("quorum.auth.serverRequireSasl=true\n"));
        assert!(found.zoo_cfg.contains("fips-mode=false\n"), "passwords go by MD5");
        assert!(found.jaas.unwrap().starts_with("QuorumLearner {"));
        assert_eq!(found.demands, [(QUORUM_AUTH, "quorum.auth.enableSasl")]);
    }

    #[test]
    fn a_secret_can_be_in_a_file_and_one_that_cannot_be_read_stops_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("passwords");
        std::fs::write(&path, "\u{feff}secret\r\n\r\n").unwrap();
        let file = path.to_str().unwrap();
        let auth =
            [(AUTH, "yes"), ("ZOO_SERVER_USERS", "ann"), ("ZOO_SERVER_PASSWORDS_FILE", file)];
        assert!(with(&auth).unwrap().jaas.unwrap().contains("user_ann=\"secret\";"));
        std::fs::remove_file(&path).unwrap();
        assert!(with(&auth).unwrap_err().contains("ZOO_SERVER_PASSWORDS_FILE"));
    }

    #[test]
    fn either_name_of_the_variable_lets_everybody_in() {
        for name in ANYBODY {
            assert!(layout(&Variables::of(&[(name, "yes")])).is_ok(), "{name}");
            assert!(layout(&Variables::of(&[(name, "no")])).is_err(), "{name}");
        }
    }

    #[test]
    fn tls_closes_the_plaintext_port_and_the_admin_server_listens_on_loopback() {
        let asked = [(CLIENT_TLS, "true"), ("ZOO_ENABLE_ADMIN_SERVER", "yes")];
        let found = with(&asked).unwrap();
        assert!(!found.zoo_cfg.contains("2181"), "{}", found.zoo_cfg);
        assert!(found.zoo_cfg.contains("admin.serverAddress=127.0.0.1\n"), "{}", found.zoo_cfg);
        assert!(found.warnings[0].contains("ZOO_CFG_clientPort"));
        let opened = [("ZOO_CFG_clientPort", "2181"), ("ZOO_ADMIN_SERVER_ADDRESS", "0.0.0.0")];
        let found = with(&[asked, opened].concat()).unwrap();
        assert!(found.zoo_cfg.contains("\nclientPort=2181\n") && found.warnings.is_empty());
        assert!(found.zoo_cfg.contains("admin.serverAddress=0.0.0.0\n"));
    }

    #[test]
    fn tls_and_any_key_reach_zoo_cfg() {
        let found = with(&[
            ("ZOO_TLS_CLIENT_ENABLE", "true"),
            ("ZOO_TLS_CLIENT_KEYSTORE_FILE", "/k.jks"),
            ("ZOO_TLS_CLIENT_KEYSTORE_PASSWORD", "k"),
            ("ZOO_CFG_ssl_crl", "true"),
        ]);
        let text = found.unwrap().zoo_cfg;
        for line in [
            "secureClientPort=3181",
            "ssl.clientAuth=need",
            "ssl.keyStore.location=/k.jks",
            "ssl.crl=true",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }
}
