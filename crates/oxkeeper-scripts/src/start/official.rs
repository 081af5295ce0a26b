//! The environment of the official image, `docker.io/zookeeper`: its variables, its directories, its user.

use std::fmt::Write;
use std::path::PathBuf;

use oxkeeper_config::properties::line;

use super::container::{Layout, Number};
use super::variables::Variables;

/// A variable, its key in zoo.cfg, and its default. An empty value gives no line.
const KEYS: &[(&str, &str, &str)] = &[
    ("ZOO_DATA_DIR", "dataDir", "/data"),
    ("ZOO_DATA_LOG_DIR", "dataLogDir", "/datalog"),
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "5"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "2"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", "0"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", "true"),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", ""),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist", ""),
];

/// Variables beyond the table.
const OTHERS: [&str; 4] = ["ZOO_MY_ID", "ZOO_SERVERS", "ZOO_CFG_EXTRA", "ZOO_CONF_DIR"];

/// The only server, if none is named.
const ALONE: &str = "server.1=localhost:2888:3888;2181";

/// Does the image read this variable?
pub fn reads(name: &str) -> bool {
    KEYS.iter().any(|(known, ..)| *known == name) || OTHERS.contains(&name)
}

/// Do the variables name servers in the syntax of this image?
pub fn names_members(variables: &Variables) -> bool {
    let lists =
        ["ZOO_SERVERS", "ZOO_CFG_EXTRA"].map(|name| variables.get(name).unwrap_or_default());
    lists.iter().flat_map(|list| list.split_whitespace()).any(|word| word.starts_with("server."))
}

/// Returns the directory of the configuration.
pub fn conf_dir(variables: &Variables) -> PathBuf {
    variables.get("ZOO_CONF_DIR").unwrap_or("/conf").into()
}

/// Returns the directories of snapshots and of transaction logs.
pub fn directories(variables: &Variables) -> (&str, &str) {
    let directory = |key: &str, name: &str, default: &'static str| {
        let extra = variables.get("ZOO_CFG_EXTRA").unwrap_or_default().split_whitespace();
        let last = extra.rev().find_map(|line| line.strip_prefix(key));
        last.or(variables.get(name)).unwrap_or(default)
    };
    (
        directory("dataDir=", "ZOO_DATA_DIR", "/data"),
        directory("dataLogDir=", "ZOO_DATA_LOG_DIR", "/datalog"),
    )
}

/// The server that these variables describe.
pub fn layout(variables: &Variables) -> Layout {
    let value = |name: &str, default: &str| variables.get(name).unwrap_or(default).to_owned();
    // There it is open unless it was closed. Here it was asked for by asking for that image.
    let mut zoo_cfg =
        match variables.names().any(reads) && !variables.has("ZOO_ADMINSERVER_ENABLED") {
            true => line("admin.enableServer", "true"),
            false => String::new(),
        };
    for (name, key, default) in KEYS {
        let value = value(name, default);
        if !value.is_empty() {
            zoo_cfg.push_str(&line(key, &value));
        }
    }
    // Whole lines with blanks between them.
    let lines = [value("ZOO_SERVERS", ALONE), value("ZOO_CFG_EXTRA", "")];
    for word in lines.iter().flat_map(|lines| lines.split_whitespace()) {
        // Writing to a String does not fail.
        let _ = writeln!(zoo_cfg, "{word}");
    }
    let (data_dir, data_log_dir) = directories(variables);
    Layout {
        user: 1000,
        group: 1000,
        conf_dir: conf_dir(variables),
        config: conf_dir(variables).join("zoo.cfg"),
        data_dir: data_dir.into(),
        data_log_dir: Some(data_log_dir.into()),
        myid: Number::of(variables, "ZOO_MY_ID"),
        zoo_cfg,
        ..Layout::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVERS: &str =
        "server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181";

    #[test]
    fn a_service_of_a_compose_file_gets_the_configuration_that_it_had() {
        let variables = Variables::of(&[("ZOO_MY_ID", "2"), ("ZOO_SERVERS", SERVERS)]);
        let found = layout(&variables);
        assert_eq!(
            found.zoo_cfg,
            "admin.enableServer=true\ndataDir=/data\ndataLogDir=/datalog\ntickTime=2000\ninitLimit=5\nsyncLimit=2\n\
             autopurge.snapRetainCount=3\nautopurge.purgeInterval=0\nmaxClientCnxns=60\n\
             standaloneEnabled=true\nserver.1=zoo1:2888:3888;2181\n\
             server.2=zoo2:2888:3888;2181\nserver.3=zoo3:2888:3888;2181\n"
        );
        assert_eq!((found.myid.asked.as_deref(), found.user), (Some("2"), 1000));
        assert_eq!(found.conf_dir.to_str(), Some("/conf"));
    }

    #[test]
    fn every_variable_of_the_table_reaches_its_key() {
        for (name, key, _) in KEYS {
            let text = layout(&Variables::of(&[(name, "7")])).zoo_cfg;
            assert!(text.contains(&format!("{key}=7\n")), "{name}: {text}");
        }
        let extra = "metricsProvider.httpPort=7000 snapCount=9";
        let text = layout(&Variables::of(&[("ZOO_CFG_EXTRA", extra)])).zoo_cfg;
        assert!(text.ends_with("\nmetricsProvider.httpPort=7000\nsnapCount=9\n"), "{text}");
    }

    #[test]
    fn without_servers_there_is_one() {
        let found = layout(&Variables::of(&[]));
        assert!(found.zoo_cfg.ends_with("\nserver.1=localhost:2888:3888;2181\n"));
        assert!(!found.zoo_cfg.contains("admin."), "nobody asked for a port");
    }
}
