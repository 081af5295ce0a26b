//! Reads the Logback or Log4j configuration that Apache ZooKeeper has next to `zoo.cfg`.
//!
//! The server takes its log level from it, and `migrate check` the files that Java writes.
//! Source: `docs/spec/operations.md` 7.1.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use oxkeeper_common::text;
use quick_xml::events::{BytesStart, Event};

use crate::properties;

/// The name of the root logger.
pub const ROOT: &str = "root";
/// Substitutions followed in one value: enough for any file, too few for a cycle to matter.
const MAX_SUBSTITUTIONS: usize = 16;

/// The parts of a logging configuration that decide which records go where.
#[derive(Debug, Default)]
pub struct JavaLogging {
    /// The values of `${name}`. For Log4j these are all entries of the file.
    pub variables: BTreeMap<String, String>,
    /// The root logger's level, before substitution. In Log4j, its appenders follow after commas.
    pub root_level: Option<String>,
    /// The class of each appender.
    classes: BTreeMap<String, String>,
    /// Loggers, each with a list that has names of appenders between commas.
    references: Vec<(String, String)>,
}

impl JavaLogging {
    /// Reads `logback.xml` in `directory`, as Apache ZooKeeper does from 3.8 on, or else
    /// `log4j.properties`, which Debian's package and Kafka use. Also returns the file's path.
    pub fn read(directory: &Path) -> Option<(JavaLogging, PathBuf)> {
        let (logback, log4j) = (directory.join("logback.xml"), directory.join("log4j.properties"));
        match text::read_lossy(&logback) {
            Ok(text) => Some((JavaLogging::of_logback(&text), logback)),
            Err(_) => Some((JavaLogging::of_log4j(&text::read_lossy(&log4j).ok()?), log4j)),
        }
    }

    /// Reads up to the first syntax error.
    fn of_logback(text: &str) -> JavaLogging {
        let (mut logging, mut owner) = (JavaLogging::default(), String::new());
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
                "root" => {
                    logging.root_level = Some(attribute(&tag, "level"));
                    owner = ROOT.to_owned();
                }
                "appender-ref" => logging.references.push((owner.clone(), attribute(&tag, "ref"))),
                _ => {}
            }
        }
    }

    fn of_log4j(text: &str) -> JavaLogging {
        let mut logging = JavaLogging::default();
        for entry in properties::parse(text.as_bytes()).unwrap_or_default() {
            let (key, value) = (entry.key.as_str(), &entry.value);
            if let Some(appender) = key.strip_prefix("log4j.appender.") {
                logging.classes.insert(appender.to_owned(), value.clone());
            } else if let Some(logger) = key.strip_prefix("log4j.logger.") {
                logging.references.push((logger.to_owned(), value.clone()));
            } else if matches!(key, "log4j.rootLogger" | "log4j.rootCategory") {
                logging.root_level = Some(value.clone());
                logging.references.push((ROOT.to_owned(), value.clone()));
            }
            logging.variables.insert(entry.key, entry.value);
        }
        logging
    }

    /// Replaces each `${name}` and `${name:-default}`, also in the values that it puts in.
    pub fn expand(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for _ in 0..MAX_SUBSTITUTIONS {
            let Some((before, rest)) = text.split_once("${") else { break };
            let Some((variable, after)) = rest.split_once('}') else { break };
            let (name, default) = variable.split_once(":-").unwrap_or((variable, ""));
            text =
                [before, self.variables.get(name).map_or(default, String::as_str), after].concat();
        }
        text
    }

    /// Returns an appender with a file that one of the `matching` loggers uses, directly or through
    /// an asynchronous appender.
    pub fn file_appender(&self, matching: impl Fn(&str) -> bool) -> Option<String> {
        let direct = self.appenders(matching);
        let wrapped = self.appenders(|owner| direct.iter().any(|name| name == owner));
        let has_file =
            |name: &String| self.classes.get(name).is_some_and(|it| it.ends_with("FileAppender"));
        direct.into_iter().chain(wrapped).find(has_file)
    }

    /// Returns the appenders that the `matching` loggers, or wrapping appenders, refer to.
    fn appenders(&self, matching: impl Fn(&str) -> bool) -> Vec<String> {
        let mut names = Vec::new();
        for (_, list) in self.references.iter().filter(|(owner, _)| matching(owner)) {
            names.extend(self.expand(list).split(',').map(|name| name.trim().to_owned()));
        }
        names
    }
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> String {
    match tag.try_get_attribute(name) {
        Ok(Some(found)) => found.value.trim().to_owned(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_appender_that_is_used_counts() {
        let root =
            |text: &str| JavaLogging::of_logback(text).file_appender(|logger| logger == ROOT);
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
        let mut logging = JavaLogging::of_log4j(
            "zookeeper.root.logger=INFO, CONSOLE\nlog4j.rootLogger=${zookeeper.root.logger}\n\
             log4j.appender.CONSOLE=org.apache.log4j.ConsoleAppender\n\
             log4j.appender.ROLL=org.apache.log4j.RollingFileAppender\n",
        );
        assert_eq!(logging.file_appender(|logger| logger == ROOT), None);
        logging.variables.insert("zookeeper.root.logger".into(), "INFO,ROLL".into());
        assert_eq!(logging.file_appender(|logger| logger == ROOT).as_deref(), Some("ROLL"));
    }
}
