//! Formats tables and JSON, and prints them safely to standard output.

use std::io::{self, ErrorKind, Write};
use std::sync::OnceLock;

use oxkeeper_common::escape;

use crate::Table;

/// The first error in writing to standard output, other than a closed pipe.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Like `print!`, but escapes control characters and never panics. See [`output::print`].
///
/// [`output::print`]: crate::output::print
#[macro_export]
macro_rules! out {
    ($($arg:tt)*) => {{ $crate::output::print(&::std::format!($($arg)*)); }};
}

/// Like `println!`, but escapes control characters and never panics.
#[macro_export]
macro_rules! outln {
    () => { $crate::out!("\n") };
    ($($arg:tt)*) => {{ $crate::output::print(&(::std::format!($($arg)*) + "\n")); }};
}

/// Like `eprintln!`, but escapes control characters and never panics.
#[macro_export]
macro_rules! errln {
    ($($arg:tt)*) => { $crate::output::print_to_stderr(&(::std::format!($($arg)*) + "\n")) };
}

/// Formats a size for a table: `68.5 MiB` on a terminal, and otherwise `69M`, because scripts split
/// the lines at spaces.
pub fn size(bytes: u64) -> String {
    match crate::terminal::width() {
        Some(_) => oxkeeper_host::units::size(bytes),
        None => oxkeeper_host::units::short_size(bytes),
    }
}

/// A value, or `-` for what is not known.
pub fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats a [`Table`] for standard output, if none of its columns needs special treatment.
pub fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    Table::new(header, rows).text()
}

/// Writes to standard output, and escapes control characters other than tabs and line ends.
///
/// Returns false if the text could not be written. The process goes on, so that a closed pipe does
/// not interrupt a change halfway. A command that prints in a loop must stop by itself.
pub fn print(text: &str) -> bool {
    print_verbatim(&escape::lines(text))
}

/// Writes to standard error like [`print()`], and ignores a failure.
pub fn print_to_stderr(text: &str) {
    let _ = io::stderr().write_all(escape::lines(text).as_bytes());
}

/// Returns the first error in writing to standard output, such as a full disk. A closed pipe is not
/// an error. The program checks this before it exits, so that lost output is not a success.
pub fn write_error() -> Option<&'static io::Error> {
    WRITE_ERROR.get()
}

/// Clears the terminal and moves the cursor to its first line.
pub fn clear_screen() {
    print_verbatim("\x1b[H\x1b[J");
}

/// Like [`print()`], but without escaping. The text must not come from clients or servers.
pub fn print_verbatim(text: &str) -> bool {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => true,
        Err(error) => {
            if error.kind() != ErrorKind::BrokenPipe {
                let _ = WRITE_ERROR.set(error);
            }
            false
        }
    }
}

/// A value as JSON, in lines.
pub fn json(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_string_pretty(value).expect("it is made of text and numbers");
    format!("{}\n", escape::json(&text))
}

/// Formats `value` as JSON on one line, with a line end.
pub fn json_line(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_string(value).expect("it is made of text and numbers");
    format!("{}\n", escape::json(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_they_must_be() {
        let rows = vec![
            vec!["a".to_owned(), "5".to_owned()],
            vec!["longer\x1b".to_owned(), "70".to_owned()],
        ];
        assert_eq!(
            table(&["NAME", ">COUNT"], rows),
            "NAME     COUNT\na            5\nlonger?     70\n"
        );
    }
}
