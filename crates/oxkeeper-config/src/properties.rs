//! Java's properties text: the format of zoo.cfg and of dynamic configuration files.
//!
//! Unlike Java, the parser also accepts byte-order marks and UTF-16, and reads such a file as it
//! would read the same text saved as plain UTF-8.
//!
//! Source: `docs/spec/operations.md` 1.1.

use oxkeeper_common::text;

/// One `key = value` of a file, without blanks around either.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The key.
    pub key: String,
    /// The value; may be empty.
    pub value: String,
    /// Line on which it starts, from 1.
    pub line: u32,
}

/// A `\u` that is not followed by four hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Malformed \\uxxxx encoding")]
pub struct MalformedEscape {
    /// Line on which the entry starts.
    pub line: u32,
}

/// The reason why a file cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// An escape is malformed.
    #[error("line {}: {}", .0.line, .0)]
    Escape(#[from] MalformedEscape),
    /// The file is not text in a supported encoding.
    #[error(transparent)]
    Encoding(#[from] text::Error),
}

/// An entry together with the form in which the file has it.
pub(super) struct Written {
    pub(super) property: Property,
    /// The value before its escapes are resolved.
    pub(super) raw_value: String,
    /// The lines that a backslash has joined to the first one.
    pub(super) joined: Vec<String>,
}

/// Parses a file. As in Java, each byte is one ISO 8859-1 character. Entries come in the order of
/// the file, repetitions included.
pub fn parse_file(bytes: &[u8]) -> Result<Vec<Property>, ParseError> {
    Ok(parse_written(bytes)?.into_iter().map(|entry| entry.property).collect())
}

/// Like [`parse_file`], but takes a file in an unsupported encoding for ISO 8859-1, as Java does.
pub fn parse(bytes: &[u8]) -> Result<Vec<Property>, MalformedEscape> {
    let entries = match text::normalize(bytes) {
        Ok(normalized) => parse_lines(&normalized),
        Err(_) => parse_lines(bytes),
    };
    Ok(entries?.into_iter().map(|entry| entry.property).collect())
}

/// Parses a file as [`parse_file`] does, and keeps the written form of each entry.
pub(super) fn parse_written(bytes: &[u8]) -> Result<Vec<Written>, ParseError> {
    Ok(parse_lines(&text::normalize(bytes)?)?)
}

fn parse_lines(bytes: &[u8]) -> Result<Vec<Written>, MalformedEscape> {
    let mut lines = (1..).zip(bytes.split(|byte| *byte == b'\n')).map(|(number, line)| {
        let chars = line.iter().copied().map(char::from);
        (number, chars.skip_while(|c| is_blank(*c)).collect::<Vec<_>>())
    });
    let mut entries = Vec::new();
    while let Some((line, mut text)) = lines.next() {
        if matches!(text.first(), None | Some('#' | '!')) {
            continue;
        }
        let mut joined = Vec::new();
        while ends_in_odd_backslashes(&text) {
            text.pop();
            let Some((_, more)) = lines.next() else { break };
            joined.push(more.iter().collect());
            text.extend(more);
        }
        if text.is_empty() {
            continue;
        }
        let (key, value) = split(&text);
        // Java trims only ASCII. `str::trim` would also cut the last byte off a UTF-8 "à" or "Å".
        let read = |text: &[char]| match unescape(text) {
            Some(text) => Ok(text.trim_matches(|c| c <= ' ').to_owned()),
            None => Err(MalformedEscape { line }),
        };
        let property = Property { key: read(key)?, value: read(value)?, line };
        entries.push(Written { property, raw_value: value.iter().collect(), joined });
    }
    Ok(entries)
}

/// Returns a file without the entries whose key `is_removed`. All other lines keep their order and
/// their text, in UTF-8 with LF line endings. Further entries can be appended to the result.
///
/// # Errors
///
/// Fails as [`parse_file`] does.
pub fn remove_entries(
    bytes: &[u8],
    is_removed: impl Fn(&str) -> bool,
) -> Result<Vec<u8>, ParseError> {
    let bytes = text::normalize(bytes)?;
    let mut lines: Vec<&[u8]> = bytes.split_inclusive(|byte| *byte == b'\n').collect();
    for entry in parse_lines(&bytes)?.iter().filter(|entry| is_removed(&entry.property.key)) {
        let first = entry.property.line as usize - 1;
        lines.iter_mut().skip(first).take(1 + entry.joined.len()).for_each(|line| *line = &[]);
    }
    let mut kept = lines.concat();
    // After a final backslash, it takes an empty line to end the entry.
    while kept.last().is_some_and(|byte| *byte != b'\n') || kept.ends_with(b"\\\n") {
        kept.push(b'\n');
    }
    Ok(kept)
}

/// Returns the line that sets `key`, which needs no escapes, to `value`.
pub fn line(key: &str, value: &str) -> String {
    format!("{key}={}\n", escape(value))
}

/// Escapes a value, so that both [`parse`] and Java read it back unchanged.
pub fn escape(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => escaped.push_str(r"\\"),
            Ok(byte @ b' '..=b'~') => escaped.push(char::from(byte)),
            _ => escaped.push_str(&format!("\\u{unit:04x}")),
        }
    }
    escaped
}

/// Escapes a key. Unlike a value, it ends at a separator and could begin a comment.
pub fn escape_key(key: &str) -> String {
    let special = [" ", "=", ":", "#", "!"];
    special.iter().fold(escape(key), |key, c| key.replace(c, &format!("\\{c}")))
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}

fn ends_in_odd_backslashes(text: &[char]) -> bool {
    text.iter().rev().take_while(|c| **c == '\\').count() % 2 == 1
}

/// Splits at the first unescaped separator: blanks, or one `=` or `:` with blanks around it.
fn split(text: &[char]) -> (&[char], &[char]) {
    let mut escaped = false;
    let end = text.iter().position(|&c| {
        let ends = !escaped && (is_blank(c) || c == '=' || c == ':');
        escaped = c == '\\' && !escaped;
        ends
    });
    let Some(end) = end else { return (text, &[]) };
    let (key, mut rest) = text.split_at(end);
    let skip_blanks = |text: &[char]| text.iter().take_while(|c| is_blank(**c)).count();
    rest = &rest[skip_blanks(rest)..];
    if let Some('=' | ':') = rest.first() {
        rest = &rest[1..];
        rest = &rest[skip_blanks(rest)..];
    }
    (key, rest)
}

/// Resolves escapes; `None` for a malformed `\u`.
fn unescape(text: &[char]) -> Option<String> {
    // Collect UTF-16 units, because two escapes can form a surrogate pair.
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.iter().copied();
    while let Some(c) = chars.next() {
        let unit = match c {
            '\\' => match chars.next() {
                Some('u') => {
                    let mut unit = 0;
                    for _ in 0..4 {
                        unit = unit << 4 | chars.next()?.to_digit(16)?;
                    }
                    unit
                }
                Some('t') => '\t'.into(),
                Some('n') => '\n'.into(),
                Some('r') => '\r'.into(),
                Some('f') => 0x0c,
                Some(other) => other.into(),
                None => break,
            },
            other => other.into(),
        };
        units.push(unit as u16);
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[(&str, &str, u32)]) {
        let found = parse(text.as_bytes()).unwrap();
        let found: Vec<_> =
            found.iter().map(|p| (p.key.as_str(), p.value.as_str(), p.line)).collect();
        assert_eq!(found, expected, "{text:?}");
    }

    #[test]
    fn separators_are_equals_colon_or_blanks() {
        check(
            "a=1\nb:2\nc 3\nd = 4\ne\t:\t5\nf",
            &[
                ("a", "1", 1),
                ("b", "2", 2),
                ("c", "3", 3),
                ("d", "4", 4),
                ("e", "5", 5),
                ("f", "", 6),
            ],
        );
        check("a==1\nb= =2\nc : =3", &[("a", "=1", 1), ("b", "=2", 2), ("c", "=3", 3)]);
    }

    #[test]
    fn comments_and_empty_lines_are_skipped_and_every_line_end_counts() {
        check("# a=1\r\n  ! b=2\r\r\n\n \t\nc=3 # no comment\r\n", &[("c", "3 # no comment", 6)]);
    }

    #[test]
    fn an_odd_number_of_backslashes_joins_the_next_line() {
        check(
            "a=1,\\\n   2,\\\r\n\t3\nb=4\\\\\nc=5\\",
            &[("a", "1,2,3", 1), ("b", "4\\", 4), ("c", "5", 5)],
        );
        check("a=1\\\n# 2\nb=\\\n\nc=3", &[("a", "1# 2", 1), ("b", "", 3), ("c", "3", 5)]);
    }

    #[test]
    fn escapes_are_resolved_and_unknown_ones_lose_their_backslash() {
        check(r"dataDir=C:\zk\\x", &[("dataDir", r"C:zk\x", 1)]);
        check(r"a\=b\:c\ d=\#\!\t.\u0041\uD83D\uDE00", &[("a=b:c d", "#!\t.A😀", 1)]);
        assert_eq!(parse(b"x=1\ny=\\u12"), Err(MalformedEscape { line: 2 }));
    }

    #[test]
    fn bytes_are_latin_1_and_blanks_at_the_end_are_dropped() {
        check("a=1  \t", &[("a", "1", 1)]);
        let found = parse(b"a=\xe9").unwrap();
        assert_eq!(found[0].value, "\u{e9}");
    }

    #[test]
    fn an_entry_is_removed_with_its_continuation_lines_and_nothing_else() {
        for (before, after) in [
            ("# x=0\nb = 1\n\nx=1\\\n  #2\na:2", "# x=0\nb = 1\n\na:2\n"),
            ("\u{feff}x=1\r\na=1\\\r\nx=2\r\n", "a=1\\\nx=2\n"),
            ("a=1\\", "a=1\\\n\n"),
            ("x=1\\\n", ""),
        ] {
            let kept = remove_entries(before.as_bytes(), |key| key == "x").unwrap();
            assert_eq!(String::from_utf8(kept).unwrap(), after);
        }
    }

    #[test]
    fn repetitions_are_kept_in_order() {
        check("a=1\na=2", &[("a", "1", 1), ("a", "2", 2)]);
    }

    #[test]
    fn the_last_byte_of_a_utf8_character_is_not_trimmed() {
        check("a=/à\nb=/Å ", &[("a", "/\u{c3}\u{a0}", 1), ("b", "/\u{c3}\u{85}", 2)]);
    }

    #[test]
    fn escaped_text_is_read_back_unchanged() {
        for text in [r"C:\new\u12\", "größe 😀", "a\nb=c", "#a=b:c d", "=x"] {
            check(&format!("{}={}", escape_key(text), escape(text)), &[(text, text, 1)]);
        }
    }
}
