//! Names the jobs and scripts around a server that a migration can break.

use std::collections::BTreeMap;
use std::path::Path;

use oxkeeper_config::{ServerConfig, properties};
use quick_xml::events::{BytesStart, Event};

use crate::Finding;

/// The changes, each with what to do. `docs/migrate.md` has the same list.
const CHANGES: [&str; 6] = [
    "Snapshot downloads: /commands/snapshot ignores the ACL of / by default. Use the \
     super user, or set admin.snapshot.enabled=true. Run curl with --fail",
    "The audit file: no appender writes it. Set oxkeeper.audit.file",
    "Log rotation: the log goes to standard output. Use journald, or rotate the .out file with \
     logrotate's copytruncate",
    "Watchdogs and stop scripts: no process is named java or QuorumPeerMain. Use the PID file, \
     `zkServer.sh status` or `oxkeeper ready`",
    "File backups: version-2 has further small files, which must not be restored. Follow \
     \"Restoring the data files\" in backup.md",
    "Clean-up jobs: PurgeTxnLog needs Java, and a deletion by age can remove files that are still \
     needed. Use `oxkeeper purge` or autopurge.purgeInterval",
];

/// Returns the changes as notes, which do not affect the exit code.
pub fn changes() -> impl Iterator<Item = Finding> {
    CHANGES.into_iter().map(|change| Finding::ok("changes", change))
}

/// Warns about each file that Java's logging writes today, and that Oxkeeper will not write.
/// `file` is the zoo.cfg, next to which the logging configuration is. `root_logger` is the value
/// that the start scripts give the property `zookeeper.root.logger`.
pub fn abandoned_logs(
    file: &Path,
    config: &ServerConfig,
    root_logger: Option<String>,
) -> Vec<Finding> {
    let read = |name| {
        let path = file.with_file_name(name);
        Some((oxkeeper_files::text::read(&path).ok()?, path))
    };
    // Apache ZooKeeper reads the first from 3.8 on. Debian's package and Kafka use the second.
    let logback = || read("logback.xml").map(|(text, path)| (Logging::of_logback(&text), path));
    let log4j = || read("log4j.properties").map(|(text, path)| (Logging::of_log4j(&text), path));
    let Some((mut logging, path)) = logback().or_else(log4j) else { return Vec::new() };
    logging.variables.extend(config.properties.clone());
    logging.variables.extend(root_logger.map(|value| ("zookeeper.root.logger".to_owned(), value)));
    let warning = |log, appender: String, remedy| {
        let what = format!(
            "{} sends {log} to the file of the appender {appender}, which Oxkeeper does not write",
            path.display()
        );
        Finding::warning("logging", what, remedy)
    };
    let mut found = Vec::new();
    if config.audit.as_ref().is_some_and(|audit| audit.file.is_none()) {
        let is_audit = |logger: &str| logger.starts_with("org.apache.zookeeper.audit");
        let remedy = "set oxkeeper.audit.file to that file. Apache ZooKeeper ignores the setting";
        let appender = logging.file_appender(is_audit);
        found.extend(appender.map(|name| warning("the audit log", name, remedy)));
    }
    let remedy = "point log shippers to journald, or to the .out file of zkServer.sh, and rotate \
                  that file with logrotate's copytruncate";
    let appender = logging.file_appender(|logger| [ROOT, "org.apache.zookeeper"].contains(&logger));
    found.extend(appender.map(|name| warning("the server's log", name, remedy)));
    found
}

/// The name of the root logger.
const ROOT: &str = "root";

/// The parts of a Logback or Log4j configuration that decide where records go.
#[derive(Default)]
struct Logging {
    variables: BTreeMap<String, String>,
    /// The class of each appender.
    classes: BTreeMap<String, String>,
    /// Loggers, each with a list that has names of appenders between commas.
    references: Vec<(String, String)>,
}

impl Logging {
    /// Reads up to the first syntax error.
    fn of_logback(text: &str) -> Logging {
        let attribute = |tag: &BytesStart<'_>, name| match tag.try_get_attribute(name) {
            Ok(Some(found)) => found.value.into_owned(),
            _ => String::new(),
        };
        let (mut logging, mut owner) = (Logging::default(), String::new());
        let mut reader = quick_xml::Reader::from_str(text);
        loop {
            let tag = match reader.read_event() {
                Ok(Event::Start(tag) | Event::Empty(tag)) => tag,
                Ok(Event::Eof) | Err(_) => return logging,
                Ok(_) => continue,
            };
            let name = attribute(&tag, "name");
            match tag.name().as_ref() {
                "property" | "variable" => {
                    logging.variables.insert(name, attribute(&tag, "value"));
                }
                "appender" => {
                    logging.classes.insert(name.clone(), attribute(&tag, "class"));
                    owner = name;
                }
                "logger" => owner = name,
                "root" => owner = ROOT.to_owned(),
                "appender-ref" => logging.references.push((owner.clone(), attribute(&tag, "ref"))),
                _ => {}
            }
        }
    }

    fn of_log4j(text: &str) -> Logging {
        let mut logging = Logging::default();
        for entry in properties::parse(text.as_bytes()).unwrap_or_default() {
            let (key, value) = (entry.key.as_str(), entry.value.trim().to_owned());
            if let Some(appender) = key.strip_prefix("log4j.appender.") {
                logging.classes.insert(appender.to_owned(), value);
            } else if let Some(logger) = key.strip_prefix("log4j.logger.") {
                logging.references.push((logger.to_owned(), value));
            } else if matches!(key, "log4j.rootLogger" | "log4j.rootCategory") {
                logging.references.push((ROOT.to_owned(), value));
            } else {
                logging.variables.insert(entry.key, value);
            }
        }
        logging
    }

    /// Returns the appenders that the matching loggers, or wrapping appenders, refer to.
    fn appenders(&self, matches: impl Fn(&str) -> bool) -> Vec<String> {
        let lists = self.references.iter().filter(|(owner, _)| matches(owner));
        let names = |list: String| Vec::from_iter(list.split(',').map(|it| it.trim().to_owned()));
        lists.map(|(_, list)| self.expand(list)).flat_map(names).collect()
    }

    /// Replaces each `${name}` and `${name:-default}`.
    fn expand(&self, text: &str) -> String {
        let mut parts = text.split("${");
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for (variable, rest) in parts.filter_map(|part| part.split_once('}')) {
            let (name, default) = variable.split_once(":-").unwrap_or((variable, ""));
            expanded += self.variables.get(name).map_or(default, String::as_str);
            expanded += rest;
        }
        expanded
    }

    /// Returns an appender with a file that a matching logger uses, directly or asynchronously.
    fn file_appender(&self, matches: impl Fn(&str) -> bool) -> Option<String> {
        let direct = self.appenders(matches);
        let wrapped = self.appenders(|owner| direct.iter().any(|name| name == owner));
        let has_file =
            |name: &String| self.classes.get(name).is_some_and(|it| it.ends_with("FileAppender"));
        direct.iter().cloned().chain(wrapped).find(has_file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_appender_that_is_used_counts() {
        let root = |text: &str| Logging::of_logback(text).file_appender(|logger| logger == ROOT);
        let appenders = r#"<configuration>
            <appender name="OUT" class="ch.qos.logback.core.ConsoleAppender"/>
            <appender name="ROLL" class="ch.qos.logback.core.rolling.RollingFileAppender"/>
            <appender name="ASYNC" class="AsyncAppender"><appender-ref ref="ROLL"/></appender>"#;
        let with = |reference: &str| root(&format!("{appenders}<root>{reference}</root>"));
        assert_eq!(with("<appender-ref ref='OUT'/><!-- <appender-ref ref='ROLL'/> -->"), None);
        assert_eq!(with("<appender-ref ref='ROLL'/>").as_deref(), Some("ROLL"));
        assert_eq!(with("<appender-ref ref='ASYNC'/>").as_deref(), Some("ROLL"));
        assert_eq!(with("<appender-ref ref='${unset:-ROLL}'/>").as_deref(), Some("ROLL"));
        assert_eq!(root("<root><appender-ref ref="), None);
    }

    #[test]
    fn a_variable_chooses_the_appender_of_log4j() {
        let mut logging = Logging::of_log4j(
            "zookeeper.root.logger=INFO, CONSOLE\nlog4j.rootLogger=${zookeeper.root.logger}\n\
             log4j.appender.CONSOLE=org.apache.log4j.ConsoleAppender\n\
             log4j.appender.ROLL=org.apache.log4j.RollingFileAppender\n",
        );
        assert_eq!(logging.file_appender(|logger| logger == ROOT), None);
        logging.variables.insert("zookeeper.root.logger".into(), "INFO,ROLL".into());
        assert_eq!(logging.file_appender(|logger| logger == ROOT).as_deref(), Some("ROLL"));
    }
}
