//! The server's log: lines on stdout in the shape that operators of ZooKeeper search and parse.
//!
//! | module | what it does |
//! |---|---|
//! | `line` | one line: `<date> [myid:<n>] - <level> [<thread>:<component>@<line>] - <message>`, or JSON |
//! | [`level`] | how much is logged: `log4j.properties`, `logback.xml`, properties, `RUST_LOG` |
//! | [`output`] | stdout behind a bounded queue: a reader that stalls holds up nobody |
//!
//! Source: `docs/spec/operations.md` 7.1, 7.2.

use std::path::Path;
use std::time::Duration;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::config::{Form, Invocation, LogFormat};

mod level;
mod line;
mod output;

/// Everything logged so far gets this long to reach stdout when the process ends.
const FLUSH_LIMIT: Duration = Duration::from_millis(500);

/// Starts the log. The configuration file's directory and the properties say how much is logged;
/// without an invocation it is INFO.
pub(crate) fn start(format: LogFormat, invocation: Option<&Invocation>) {
    let rust_log = std::env::var("RUST_LOG").ok();
    let directory = invocation.and_then(|invocation| match &invocation.form {
        Form::File(file) => Some(file.parent().unwrap_or(Path::new(""))),
        Form::Standalone(_) => None,
    });
    let properties = invocation.map_or(&[][..], |invocation| &invocation.properties);
    let filter = level::filter(rust_log.as_deref(), directory, properties);
    let layer = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .event_format(line::Line(format))
        .with_writer(output::stdout());
    // An error means that a log is there already (a test's).
    let _ = tracing_subscriber::registry().with(filter).with(layer).try_init();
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

/// As [`print`], for who must lose nothing and may wait until somebody reads.
pub(crate) fn print_patiently(text: &str) {
    output::stdout().push_patiently(text.as_bytes());
}
