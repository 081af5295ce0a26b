//! Escapes text that clients have chosen before it reaches a terminal, a log or a listing.
//!
//! Watch paths, user names, ACL ids and znode data may hold any character. Printed as they are, they
//! could send commands to a terminal, or add lines and fields to output that a program parses.
//! A backslash is not escaped, so ordinary text stays as it is. Use JSON output for exact values.

use std::borrow::Cow;

/// Whether `c` is a control character, a Unicode line or paragraph separator, or a character that
/// reverses the direction of the text after it.
pub fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes every [unsafe](is_unsafe) character, as in `\n`, `\t` or `\u{1b}`. The result is one
/// field of one line.
pub fn field(text: &str) -> Cow<'_, str> {
    replace(text, |_, _| false, |c, out| out.extend(c.escape_default()))
}

/// Like [`field`], for text with a layout of its own: tabs, LF and CRLF stay.
pub fn lines(text: &str) -> Cow<'_, str> {
    let keep = |c, after: &str| matches!(c, '\n' | '\t') || c == '\r' && after.starts_with('\n');
    replace(text, keep, |c, out| out.extend(c.escape_default()))
}

/// Replaces the [unsafe](is_unsafe) characters that JSON allows in a string by `\uXXXX`. `text` must
/// be serialized JSON; the result parses to the same value.
pub fn json(text: &str) -> Cow<'_, str> {
    // In serialized JSON, a character below the space can only be white space between tokens.
    let write = |c, out: &mut String| out.push_str(&format!("\\u{:04x}", u32::from(c)));
    replace(text, |c, _| c < ' ', write)
}

/// Calls `write` in place of each unsafe character, unless `keep` is true for the character and the
/// text after it.
fn replace(
    text: &str,
    keep: impl Fn(char, &str) -> bool,
    write: impl Fn(char, &mut String),
) -> Cow<'_, str> {
    let (mut out, mut copied) = (String::new(), 0);
    for (at, c) in text.char_indices().filter(|(_, c)| is_unsafe(*c)) {
        let end = at + c.len_utf8();
        if !keep(c, &text[end..]) {
            out.push_str(&text[copied..at]);
            write(c, &mut out);
            copied = end;
        }
    }
    if copied == 0 { Cow::Borrowed(text) } else { Cow::Owned(out + &text[copied..]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = r#"/app/grüße/日本語 a\b "c""#;
        for escaped in [field(text), lines(text), json(text)] {
            assert!(matches!(escaped, Cow::Borrowed(same) if same == text));
        }
    }

    #[test]
    fn a_field_has_no_separator_and_no_terminal_command() {
        assert_eq!(
            field("a\tb\r\n\x1b[2J\0\x7f\u{85}\u{9b}\u{2028}\u{202e}z"),
            r"a\tb\r\n\u{1b}[2J\u{0}\u{7f}\u{85}\u{9b}\u{2028}\u{202e}z"
        );
    }

    #[test]
    fn lines_keep_their_layout_but_cannot_be_overwritten() {
        assert_eq!(lines("a\tb\r\nc\n"), "a\tb\r\nc\n");
        assert_eq!(lines("a\rb\x08\x1b]0;\x07\n"), "a\\rb\\u{8}\\u{1b}]0;\\u{7}\n");
    }

    #[test]
    fn json_gets_escapes_of_json() {
        assert_eq!(json("[\n\"\x7f\u{9b}\u{2028}\"\n]"), "[\n\"\\u007f\\u009b\\u2028\"\n]");
    }
}
