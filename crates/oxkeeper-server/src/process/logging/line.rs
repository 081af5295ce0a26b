//! Turns a `tracing` event into a line of the log.

use std::fmt::{self, Write};
use std::sync::atomic::{AtomicI64, Ordering};

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::base::log_line::Source;
use crate::config::LogFormat;

/// No id: a standalone server, or one that has not read its configuration yet.
const NO_ID: i64 = i64::MIN;
static MY_ID: AtomicI64 = AtomicI64::new(NO_ID);

pub(super) fn set_my_id(id: i64) {
    MY_ID.store(id, Ordering::Relaxed);
}

fn my_id() -> Option<i64> {
    Some(MY_ID.load(Ordering::Relaxed)).filter(|id| *id != NO_ID)
}

/// Writes an event as one line. Times are in the local zone (`TZ`, `/etc/localtime`; UTC where
/// neither is there, as in a container).
pub(super) struct Line(pub(super) LogFormat);

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let metadata = event.metadata();
        let source = Source {
            my_id: my_id(),
            level: *metadata.level(),
            target: metadata.target(),
            line: metadata.line().unwrap_or(0),
        };
        let text = match self.0 {
            LogFormat::Pattern => {
                let mut text = Text::default();
                event.record(&mut text);
                // Only lines of the audit log have tabs, so no message can imitate its fields.
                let message = format!("{}{}", text.message.trim_end(), text.fields);
                source.pattern(&message.replace('\t', "\\t"))
            }
            LogFormat::Json => {
                let mut fields = Json::default();
                event.record(&mut fields);
                source.json(&fields.message, fields.fields)
            }
        };
        writeln!(writer, "{text}")
    }
}

/// Message and fields as text: the fields follow as ` key=value`.
#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

/// Message and fields as JSON.
#[derive(Default)]
struct Json {
    message: String,
    fields: Map<String, Value>,
}

impl Json {
    fn put(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            (name, value) => {
                self.fields.insert(name.to_owned(), value);
            }
        }
    }
}

impl Visit for Json {
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value.into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value.into());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, format!("{value:?}").into());
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use oxkeeper_common::escape;
    use tracing_subscriber::fmt::MakeWriter;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[derive(Clone, Default)]
    struct Sink(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Sink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl MakeWriter<'_> for Sink {
        type Writer = Sink;
        fn make_writer(&self) -> Sink {
            self.clone()
        }
    }

    fn logged(format: LogFormat, log: impl FnOnce()) -> String {
        let sink = Sink::default();
        let layer =
            tracing_subscriber::fmt::layer().event_format(Line(format)).with_writer(sink.clone());
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), log);
        let bytes = sink.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap()
    }

    /// The server id is global to the process, so all checks that depend on it are in this test.
    #[test]
    fn the_pattern_is_the_one_of_zookeeper() {
        let text = logged(LogFormat::Pattern, || {
            tracing::info!(target: "oxkeeper_server::client::port", zxid = 7, "hello\nworld");
        });
        // 2026-11-28 21:50:00,123 [myid:] - INFO  [..:client@123] - hello world zxid=7
        let (time, rest) = text.split_at(23);
        assert!(jiff::civil::DateTime::strptime("%Y-%m-%d %H:%M:%S,%3f", time).is_ok());
        let thread = std::thread::current().name().unwrap().to_owned();
        let start = format!(" [myid:] - INFO  [{thread}:client@");
        let rest = rest.strip_prefix(start.as_str()).unwrap_or_else(|| panic!("{text}"));
        let (line, message) = rest.split_once("] - ").unwrap();
        assert!(line.parse::<u32>().is_ok(), "{text}");
        assert_eq!(message, "hello world zxid=7\n");

        set_my_id(1);
        let text = logged(LogFormat::Pattern, || tracing::error!("x"));
        assert!(text.contains(" [myid:1] - ERROR ["), "{text}");
        let text = logged(LogFormat::Json, || {
            tracing::warn!(peer = 3, reason = "a \"b\"", shown = %5, "lost");
        });
        let value: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(value["level"], "WARN");
        assert_eq!(value["myid"], "1");
        assert_eq!(value["message"], "lost");
        assert_eq!(value["fields"]["peer"], 3);
        assert_eq!(value["fields"]["reason"], "a \"b\"");
        assert_eq!(value["fields"]["shown"], "5");
        assert!(value["time"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok());
        assert_eq!(value["thread"], thread);
        MY_ID.store(NO_ID, Ordering::Relaxed);
    }

    #[test]
    fn a_message_has_no_control_characters() {
        let name = "a\n\tb\x1b[2J\u{9b}\u{2028}";
        for format in [LogFormat::Pattern, LogFormat::Json] {
            let text = logged(format, || tracing::warn!(user = name, "{name} is refused"));
            assert!(!text.strip_suffix('\n').unwrap().contains(escape::is_unsafe), "{text:?}");
        }
    }
}
