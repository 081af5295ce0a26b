//! The width of the terminal, and the wrapping of text to it.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// Minimum number of columns that a hanging indent leaves for the text.
const MIN_TEXT_WIDTH: usize = 24;

static IS_FITTING: AtomicBool = AtomicBool::new(false);

/// Makes [`width`] report the terminal. Only `main` calls this, so that the result of a unit test
/// does not depend on the window in which it runs.
pub fn enable_fitting() {
    IS_FITTING.store(true, Ordering::Relaxed);
}

/// Returns the current width of standard output, or `None` unless it is a terminal of a known size.
pub fn width() -> Option<usize> {
    let (width, _) = terminal_size::terminal_size_of(io::stdout())?;
    IS_FITTING.load(Ordering::Relaxed).then_some(width.0.into())
}

/// [Wraps](wrap) text for standard output. For a file or a pipe, it returns the text as it is.
pub fn fit(text: &str) -> String {
    width().map_or_else(|| text.to_owned(), |width| wrap(text, width))
}

/// Breaks the lines that exceed `width` at spaces. A line of a list, whose columns are at least two
/// spaces apart, continues in its last column. Words stay whole, so that paths can be copied.
pub fn wrap(text: &str, width: usize) -> String {
    text.split('\n').map(|line| wrap_line(line, width)).collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, width: usize) -> String {
    // A line break inside a quoted path would make the copied command name another znode.
    let has_quoted_path = line.contains('`') && (line.contains(" '/") || line.contains("$(printf"));
    if display_width(line) <= width || has_quoted_path {
        return line.to_owned();
    }
    let last_column = line.rfind("  ").map_or(0, |at| at + 2);
    let (before, text) = line.split_at(last_column);
    let bullet = ["! ", "- ", "-> "].into_iter().find(|bullet| text.starts_with(bullet));
    let needed = text.split(' ').map(display_width).fold(MIN_TEXT_WIDTH, usize::max);
    let indent = display_width(before) + bullet.map_or(0, str::len);
    let indent = " ".repeat(indent.min(width.saturating_sub(needed)));
    let options = Options::new(width)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(line, options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_continues_in_its_last_column() {
        assert_eq!(
            wrap("Codes:\n  3  No server was found with --auth-file\n", 38),
            "Codes:\n  3  No server was found with\n     --auth-file\n"
        );
    }

    #[test]
    fn a_command_with_a_quoted_path_stays_on_one_line() {
        let line = "Run `oxkeeper locks '/a name with many spaces in it'`.";
        assert_eq!(wrap(line, 30), line);
    }

    #[test]
    fn a_long_word_gets_less_indentation_and_stays_whole() {
        let path = "/long".repeat(7);
        assert_eq!(wrap(&format!("dataDir  is {path}"), 37), format!("dataDir  is\n  {path}"));
    }
}
