//! Formats a line of the log or of the audit log, in Apache ZooKeeper's pattern or as JSON.

use std::fmt::Display;
use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use oxkeeper_common::escape;
use serde_json::{Map, Value};
use tracing::Level;

use super::logging::as_in_3_4;

/// The local time zone. It is read once, because jiff would look for a missing `/etc/localtime`
/// again for each line.
static ZONE: LazyLock<TimeZone> = LazyLock::new(TimeZone::system);

/// Returns the local time in ISO 8601, as Java's loggers write it.
pub(crate) fn local_time() -> impl Display {
    ZONE.to_datetime(Timestamp::now()).strftime("%F %T,%3f")
}

/// Returns the local time in RFC 3339, with `Z` for UTC.
fn time_with_offset() -> String {
    let now = Timestamp::now();
    match ZONE.to_offset(now) {
        offset if offset.is_zero() => format!("{now:.3}"),
        offset => format!("{:.3}", now.display_with_offset(offset)),
    }
}

/// The origin of a line that the current thread writes now.
pub(crate) struct Source<'a> {
    /// The server's id, or `None` for a standalone server.
    pub(crate) my_id: Option<i64>,
    pub(crate) level: Level,
    /// Module or logger.
    pub(crate) target: &'a str,
    /// The line number in the source code, or 0 if it would be meaningless.
    pub(crate) line: u32,
}

impl Source<'_> {
    fn my_id(&self) -> String {
        self.my_id.map(|id| id.to_string()).unwrap_or_default()
    }

    /// Formats a line in the pattern of Apache ZooKeeper's log.
    pub(crate) fn pattern(&self, message: &str) -> String {
        format!(
            "{} [myid:{}] - {:<5} [{}:{}@{}] - {}",
            local_time(),
            self.my_id(),
            level_name(self.level),
            std::thread::current().name().unwrap_or("thread"),
            component(self.target, as_in_3_4()),
            self.line,
            one_line(message),
        )
    }

    /// Formats a line as one JSON object.
    pub(crate) fn json(&self, message: &str, fields: Map<String, Value>) -> String {
        let mut line = Map::new();
        let mut put = |name: &str, value: Value| line.insert(name.to_owned(), value);
        put("time", time_with_offset().into());
        put("level", level_name(self.level).into());
        put("myid", self.my_id().into());
        put("thread", std::thread::current().name().unwrap_or("thread").into());
        put("target", self.target.into());
        put("message", message.into());
        put("fields", Value::Object(fields));
        escape::json(&Value::Object(line).to_string()).into_owned()
    }
}

pub(crate) fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "ERROR",
        Level::WARN => "WARN",
        Level::INFO => "INFO",
        Level::DEBUG => "DEBUG",
        Level::TRACE => "TRACE",
    }
}

/// Messages quote text that clients have chosen. It must not begin a line or control a terminal.
fn one_line(text: &str) -> String {
    escape::lines(&text.replace(['\n', '\r'], " ")).into_owned()
}

/// Returns the part of the server that the module `target` belongs to, or else the module's own
/// name.
///
/// With `as_in_3_4`, lines about client connections name the Java class `NIOServerCnxn`, because
/// the Kubernetes tutorial shows it (`docs/kubernetes/tutorial.md`).
fn component(target: &str, as_in_3_4: bool) -> &str {
    let mut parts = target.strip_prefix("oxkeeper_").unwrap_or(target).split("::");
    let mut next = || parts.next().unwrap_or_default();
    let last = target.rsplit("::").next().unwrap_or(target);
    match (next(), next(), next()) {
        ("server", "client", "port" | "connection" | "close_reason" | "oversized")
        | ("server", "monitor", "view") => match as_in_3_4 {
            true => "NIOServerCnxn",
            false => "client",
        },
        ("server", "client", "listeners") | ("replica", "client", _) => "client",
        ("server", "auth", _) => "security",
        ("server", "net", _) => "network",
        ("server", "monitor", "http") => "http",
        ("server", "quorum", "election_links" | "election_log") | ("zab", "election", _) => {
            "election"
        }
        ("server", "quorum", _) if last == "learner_listener" => "leader",
        ("server", "quorum", "quorum_links") | ("zab", "learner", _) => "learner",
        ("zab", "leader", _) => "leader",
        ("server", "quorum", _) | ("zab", _, _) => "quorum",
        ("server", "driver", "disk") | ("node" | "storage", _, _) => "storage",
        ("server", "server" | "process" | "driver", _) | ("replica" | "state", _, _) => "server",
        _ => last,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_the_part_of_the_server_that_wrote_it() {
        for (target, expected) in [
            ("oxkeeper_server::client::port", "client"),
            ("oxkeeper_server::quorum::election_links::link", "election"),
            ("oxkeeper_server::quorum::quorum_links::learner_listener", "leader"),
            ("oxkeeper_server::quorum::quorum_links::leader_link", "learner"),
            ("oxkeeper_zab::zab", "quorum"),
            ("oxkeeper_zab::election::round", "election"),
            ("oxkeeper_node::store", "storage"),
            ("oxkeeper_server::base::mailbox", "mailbox"),
            ("elsewhere", "elsewhere"),
        ] {
            assert_eq!(component(target, false), expected);
        }
    }

    #[test]
    fn only_the_lines_of_the_kubernetes_tutorial_name_a_java_class() {
        assert_eq!(component("oxkeeper_server::client::port", true), "NIOServerCnxn");
        assert_eq!(component("oxkeeper_server::monitor::view", true), "NIOServerCnxn");
        assert_eq!(component("oxkeeper_zab::election", true), "election");
    }
}
