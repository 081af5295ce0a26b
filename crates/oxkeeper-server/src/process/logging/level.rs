//! How much is logged. Source: `docs/spec/operations.md` 7.1, `docs/spec/kubernetes.md` T17.

use std::path::Path;

use oxkeeper_config::java_logging::JavaLogging;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// Crates whose own events say nothing to an operator.
const QUIET: [&str; 2] = ["hickory_proto", "mio"];
/// The threshold of the stock appender, as a property.
const THRESHOLD: &str = "zookeeper.console.threshold";
/// The root logger of the stock log4j file, as a property.
const ROOT: &str = "zookeeper.root.logger";

/// Returns the log filter: `RUST_LOG` if it is set and valid, or else the level from `properties`
/// and the log4j or logback file in `directory`.
pub(super) fn filter(
    rust_log: Option<&str>,
    directory: Option<&Path>,
    properties: &[(String, String)],
) -> EnvFilter {
    let asked = rust_log.filter(|text| !text.trim().is_empty());
    if let Some(Ok(filter)) = asked.map(EnvFilter::try_new) {
        return filter;
    }
    at(&configured(directory, properties).to_string())
}

/// Returns the filter for the level with this name.
pub(super) fn at(level: &str) -> EnvFilter {
    let mut directives = level.to_owned();
    for name in QUIET {
        directives.push_str(&format!(",{name}=error"));
    }
    EnvFilter::try_new(directives).unwrap_or_else(|_| EnvFilter::new("info"))
}

/// Returns the level that the properties and the logging files configure, or else INFO. A property
/// overrides a file's value of the same name. A missing or malformed file sets nothing.
fn configured(directory: Option<&Path>, properties: &[(String, String)]) -> LevelFilter {
    let (mut logging, _) = directory.and_then(JavaLogging::read).unwrap_or_default();
    logging.variables.extend(properties.iter().cloned());
    let variable = |name: &str| logging.variables.get(name);
    let root = [logging.root_level.as_ref(), variable(ROOT)];
    let root = root.into_iter().flatten().find_map(|value| parse_level(&logging.expand(value)));
    let threshold = variable(THRESHOLD).or(variable("log4j.appender.CONSOLE.Threshold"));
    let threshold = threshold.and_then(|value| parse_level(&logging.expand(value)));
    // The less verbose of the two decides.
    root.into_iter().chain(threshold).min().unwrap_or(LevelFilter::INFO)
}

/// Parses the level at the start of `value`. A root logger's value may list appenders after the
/// level, or have only appenders.
fn parse_level(value: &str) -> Option<LevelFilter> {
    Some(match value.split(',').next()?.trim().to_ascii_uppercase().as_str() {
        "OFF" => LevelFilter::OFF,
        "FATAL" | "ERROR" => LevelFilter::ERROR,
        "WARN" => LevelFilter::WARN,
        "INFO" => LevelFilter::INFO,
        "DEBUG" => LevelFilter::DEBUG,
        "TRACE" | "ALL" => LevelFilter::TRACE,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn level(file: &str, text: &str, properties: &[(&str, &str)]) -> LevelFilter {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(file), text).unwrap();
        let properties: Vec<_> =
            properties.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
        configured(Some(dir.path()), &properties)
    }

    /// The file that the tutorial's image generates, whose root logger has no level.
    fn tutorial(threshold: &str) -> String {
        format!(
            "zookeeper.root.logger=CONSOLE\nzookeeper.console.threshold={threshold}\n\
             log4j.rootLogger=${{zookeeper.root.logger}}\n\
             log4j.appender.CONSOLE=org.apache.log4j.ConsoleAppender\n\
             log4j.appender.CONSOLE.Threshold=${{zookeeper.console.threshold}}\n"
        )
    }

    #[test]
    fn the_threshold_of_the_tutorials_file_decides() {
        for (text, expected) in [
            ("INFO", LevelFilter::INFO),
            ("DEBUG", LevelFilter::DEBUG),
            ("WARN", LevelFilter::WARN),
            ("FATAL", LevelFilter::ERROR),
            ("OFF", LevelFilter::OFF),
        ] {
            assert_eq!(level("log4j.properties", &tutorial(text), &[]), expected, "{text}");
        }
    }

    #[test]
    fn a_property_wins_over_the_file() {
        let found = level("log4j.properties", &tutorial("INFO"), &[(THRESHOLD, "ERROR")]);
        assert_eq!(found, LevelFilter::ERROR);
        let found = level("log4j.properties", &tutorial("DEBUG"), &[(ROOT, "WARN,CONSOLE")]);
        assert_eq!(found, LevelFilter::WARN);
    }

    #[test]
    fn the_root_level_limits_what_the_threshold_lets_through() {
        let text = "log4j.rootLogger=WARN, CONSOLE\nlog4j.appender.CONSOLE.Threshold=DEBUG\n";
        assert_eq!(level("log4j.properties", text, &[]), LevelFilter::WARN);
    }

    #[test]
    fn logback_is_read_for_root_and_threshold() {
        let text = "<configuration>\n  <!-- <property name=\"zookeeper.console.threshold\" \
                    value=\"ERROR\" /> -->\n  <property name=\"zookeeper.console.threshold\" \
                    value=\"DEBUG\" />\n  <root level='${x:-WARN}'><appender-ref ref=\"C\"/></root>\n\
                    </configuration>";
        assert_eq!(level("logback.xml", text, &[]), LevelFilter::WARN);
        assert_eq!(level("logback.xml", text, &[("x", "TRACE")]), LevelFilter::DEBUG);
        let properties = [("x", "TRACE"), (THRESHOLD, "ERROR")];
        assert_eq!(level("logback.xml", text, &properties), LevelFilter::ERROR);
    }

    #[test]
    fn logback_wins_over_a_leftover_log4j_file() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("log4j.properties"), tutorial("ERROR")).unwrap();
        std::fs::write(dir.path().join("logback.xml"), "<root level='DEBUG'/>").unwrap();
        assert_eq!(configured(Some(dir.path()), &[]), LevelFilter::DEBUG);
    }

    #[test]
    fn odd_files_and_missing_ones_mean_info() {
        for text in ["", "\u{0}\u{fffd}", "log4j.rootLogger=${a}\na=${a}", "log4j.rootLogger=${"] {
            assert_eq!(level("log4j.properties", text, &[]), LevelFilter::INFO, "{text:?}");
        }
        for text in ["<", "<root level>", "<root level=", "<property name=\"x\"", "<!-- "] {
            assert_eq!(level("logback.xml", text, &[]), LevelFilter::INFO, "{text:?}");
        }
        assert_eq!(configured(None, &[]), LevelFilter::INFO);
    }

    #[test]
    fn rust_log_wins_unless_it_is_empty() {
        let properties = [(THRESHOLD.to_owned(), "ERROR".to_owned())];
        assert_eq!(filter(Some("debug"), None, &properties).to_string(), "debug");
        assert!(filter(Some(""), None, &properties).to_string().contains("error"));
        assert_eq!(filter(None, None, &properties).max_level_hint(), Some(LevelFilter::ERROR));
    }
}
