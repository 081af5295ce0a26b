//! Buffered standard output for commands that may print millions of lines.

use std::fmt::Display;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, StdoutLock, Write};
use std::process;

use oxkeeper_common::escape;
use serde::Serialize;

/// Buffered standard output. A failed write ends the process: quietly after a closed pipe
/// (`… | head`), and otherwise with a message and exit code 2. Commands that change something must
/// not use it, because they could stop halfway.
pub struct Out {
    writer: BufWriter<StdoutLock<'static>>,
    /// Whether control characters in text are escaped.
    escapes: bool,
}

impl Out {
    /// Takes standard output. Control characters other than tabs and line ends are escaped.
    pub fn new() -> Out {
        Out { writer: BufWriter::with_capacity(64 << 10, io::stdout().lock()), escapes: true }
    }

    /// For tools whose output equals that of Apache ZooKeeper's tools: a file or a pipe gets the
    /// text as it is, and only for a terminal is it escaped.
    pub fn verbatim() -> Out {
        let mut out = Out::new();
        out.escapes = io::stdout().is_terminal();
        out
    }

    /// A line.
    pub fn line(&mut self, text: impl Display) {
        self.text(format_args!("{text}\n"));
    }

    /// Text without an end of line.
    pub fn text(&mut self, text: impl Display) {
        end_on_error(match self.escapes {
            true => self.writer.write_all(escape::lines(&text.to_string()).as_bytes()),
            false => write!(self.writer, "{text}"),
        });
    }

    /// Writes `value` as JSON on one line.
    pub fn json(&mut self, value: &impl Serialize) {
        match serde_json::to_string(value) {
            Ok(text) => self.json_text(&text),
            Err(error) => end_on_error(Err(error.into())),
        }
    }

    /// Writes one line that is JSON already, with its control characters escaped.
    pub fn json_text(&mut self, text: &str) {
        end_on_error(writeln!(self.writer, "{}", escape::json(text)));
    }

    /// Makes visible what was written.
    pub fn flush(&mut self) {
        end_on_error(self.writer.flush());
    }
}

impl Default for Out {
    fn default() -> Out {
        Out::new()
    }
}

impl Drop for Out {
    fn drop(&mut self) {
        self.flush();
    }
}

fn end_on_error(result: io::Result<()>) {
    match result {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => process::exit(0),
        Err(error) => {
            crate::errln!("error: cannot write the output: {error}");
            process::exit(2);
        }
    }
}
