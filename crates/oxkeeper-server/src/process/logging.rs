//! The server's log: lines on stdout in the shape that operators of ZooKeeper search and parse.
//!
//! | module | what it does |
//! |---|---|
//! | `line` | one line: `<date> [myid:<n>] - <level> [<thread>:<component>@<line>] - <message>`, or JSON |
//! | [`level`] | how much is logged: `log4j.properties`, `logback.xml`, properties, `RUST_LOG` |
//! | [`output`] | stdout behind a bounded queue: a stalled reader does not block the server |
//!
//! Source: `docs/spec/operations.md` 7.1, 7.2.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use crate::config::{Form, Invocation, LogFormat, ServerConfig};

mod level;
mod line;
mod output;

/// Everything logged so far gets this long to reach stdout when the process ends.
const FLUSH_LIMIT: Duration = Duration::from_millis(500);

/// Replaces the filter of the global logger.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts the log. The configuration file's directory and the properties say how much is logged;
/// without an invocation it is INFO.
pub(crate) fn start(format: LogFormat, invocation: Option<&Invocation>) {
    let (filter, handle) = reload::Layer::new(default_filter(invocation));
    let _ = FILTER.set(handle);
    let layer = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .event_format(line::Line(format))
        .with_writer(output::stdout());
    // An error means that a log is there already (a test's).
    let _ = tracing_subscriber::registry().with(filter).with(layer).try_init();
}

/// Applies `oxkeeper.logLevel`, or else the level that the other sources ask for now. Returns
/// whether the level has changed.
pub(crate) fn set_level(invocation: &Invocation, config: &ServerConfig) -> bool {
    let new = config.log_level.map_or_else(|| default_filter(Some(invocation)), level::at);
    FILTER.get().is_some_and(|filter| {
        filter.with_current(|old| old.to_string() != new.to_string()).unwrap_or(false)
            && filter.reload(new).is_ok()
    })
}

/// Returns the filter that applies without `oxkeeper.logLevel`.
fn default_filter(invocation: Option<&Invocation>) -> EnvFilter {
    let rust_log = std::env::var("RUST_LOG").ok();
    let directory = invocation.and_then(|invocation| match &invocation.form {
        Form::File(file) => Some(file.parent().unwrap_or(Path::new(""))),
        Form::Standalone(_) => None,
    });
    let properties = invocation.map_or(&[][..], |invocation| &invocation.properties);
    level::filter(rust_log.as_deref(), directory, properties)
}

/// Lines from now on carry this id.
pub(crate) fn set_my_id(id: i64) {
    line::set_my_id(id);
}

/// Waits, within a bound, until everything logged so far has reached stdout.
pub(crate) fn flush() {
    output::stdout().flush_within(FLUSH_LIMIT);
}

/// Text for operators that is no log line (a state dump), in order with the lines.
pub(crate) fn print(text: &str) {
    output::stdout().push(text.as_bytes());
}

/// Like [`print`], for text that must not be lost. It blocks while the queue is full.
pub(crate) fn print_patiently(text: &str) {
    output::stdout().push_patiently(text.as_bytes());
}
