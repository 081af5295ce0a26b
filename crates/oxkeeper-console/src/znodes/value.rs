//! The forms in which a znode's data is shown and edited.

use std::fmt::Write;
use std::io::Read;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::read::MultiGzDecoder;
use oxkeeper_common::escape::is_unsafe;
use serde::de::IgnoredAny;

/// Maximum size of decompressed data, in bytes.
const MAX_INFLATED_BYTES: u64 = 8 << 20;
/// JSON is not indented further than this many levels, which bounds its growth.
const MAX_INDENT: usize = 24;

/// Returns `data` as text if it is UTF-8 and has no NUL, which marks binary formats.
pub fn as_text(data: &[u8]) -> Option<&str> {
    std::str::from_utf8(data).ok().filter(|text| !text.contains('\0'))
}

pub fn is_gzip(data: &[u8]) -> bool {
    data.starts_with(&[0x1f, 0x8b])
}

/// Decompresses gzip. An error is a sentence.
pub fn inflate(data: &[u8]) -> Result<Vec<u8>, String> {
    let mut inflated = Vec::new();
    let read = MultiGzDecoder::new(data).take(MAX_INFLATED_BYTES + 1).read_to_end(&mut inflated);
    match read.map_err(|error| format!("The data is not valid gzip: {error}."))? as u64 {
        ..=MAX_INFLATED_BYTES => Ok(inflated),
        _ => Err("The data expands to more than 8 MiB. Download it instead.".to_owned()),
    }
}

/// Formats 16 bytes in each line, with their offset and their ASCII characters.
pub fn hex_dump(data: &[u8]) -> String {
    let mut dump = String::new();
    for (row, bytes) in data.chunks(16).enumerate() {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
        let printable =
            |byte: &u8| if matches!(byte, b' '..=b'~') { char::from(*byte) } else { '.' };
        let ascii: String = bytes.iter().map(printable).collect();
        let _ = writeln!(dump, "{:06x}  {hex:<48} {ascii}", row * 16);
    }
    dump
}

/// Encodes `data` as base64, in lines of 76 characters.
pub fn base64_lines(data: &[u8]) -> String {
    data.chunks(57).map(|line| STANDARD.encode(line) + "\n").collect()
}

/// Whether `text` is a JSON object or array.
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Indents valid JSON. Only white space changes: parsing would round large numbers, and drop
/// repeated keys. Returns `None` once the result exceeds `max_bytes`.
pub fn indent_json(json: &str, max_bytes: usize) -> Option<String> {
    let (mut out, mut depth) = (String::new(), 0usize);
    let (mut in_string, mut is_escaped, mut wants_line) = (false, false, false);
    for c in json.chars() {
        if out.len() > max_bytes {
            return None;
        }
        if in_string {
            (in_string, is_escaped) = (is_escaped || c != '"', !is_escaped && c == '\\');
            out.push(c);
            continue;
        }
        if c.is_ascii_whitespace() {
            continue;
        }
        let closes = matches!(c, '}' | ']');
        depth = depth.saturating_sub(usize::from(closes));
        // An empty object or array stays on one line.
        if wants_line != closes {
            out.push('\n');
            out.extend(std::iter::repeat_n("  ", depth.min(MAX_INDENT)));
        }
        out.push(c);
        out.extend((c == ':').then_some(' '));
        depth += usize::from(matches!(c, '{' | '['));
        (in_string, wants_line) = (c == '"', matches!(c, '{' | '[' | ','));
    }
    Some(out)
}

/// How the text of the editor stands for bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Text whose lines end in LF.
    Text,
    /// Text whose lines end in CRLF.
    TextCrlf,
    Base64,
}

impl Format {
    /// Each format, with its value and its label in the form.
    pub const ALL: [(Format, &str, &str); 3] = [
        (Format::Text, "text", "Text, with LF line endings"),
        (Format::TextCrlf, "crlf", "Text, with CRLF line endings"),
        (Format::Base64, "base64", "Base64"),
    ];

    pub fn of_name(name: &str) -> Option<Format> {
        Format::ALL.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    pub fn name(self) -> &'static str {
        Format::ALL[self as usize].1
    }

    /// Chooses a format in which `data` survives a browser's form, and returns the editor's text.
    /// Browsers rewrite line endings, so text must have only one kind of them.
    pub fn encode(data: &[u8]) -> (Format, String) {
        if let Some(text) = as_text(data) {
            let lines = text.replace("\r\n", "\n");
            let is_plain = lines.chars().all(|c| matches!(c, '\n' | '\t') || !is_unsafe(c));
            if is_plain && lines == text {
                return (Format::Text, lines);
            }
            if is_plain && lines.replace('\n', "\r\n") == text {
                return (Format::TextCrlf, lines);
            }
        }
        (Format::Base64, base64_lines(data))
    }

    /// Returns the bytes for the editor's text, as a browser has sent it.
    pub fn decode(self, text: &str) -> Result<Vec<u8>, String> {
        match self {
            Format::Text => Ok(text.replace("\r\n", "\n").into()),
            Format::TextCrlf => Ok(text.replace("\r\n", "\n").replace('\n', "\r\n").into()),
            Format::Base64 => STANDARD
                .decode(text.split_whitespace().collect::<String>())
                .map_err(|error| format!("The data is not valid base64: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn indenting_changes_only_white_space() {
        let json = r#"{"id":18446744073709551617.10,"id":[ ],"s":"a,\"{\\" ,"o":{"k":[1,2]}}"#;
        let expected = r#"{
  "id": 18446744073709551617.10,
  "id": [],
  "s": "a,\"{\\",
  "o": {
    "k": [
      1,
      2
    ]
  }
}"#;
        assert!(is_json(json) && !is_json("{a}") && !is_json("12"));
        assert_eq!(indent_json(json, 1000).unwrap(), expected);
        assert_eq!(indent_json(&("[".repeat(100) + &"]".repeat(100)), 1000), None);
    }

    #[test]
    fn a_gzip_bomb_is_not_expanded() {
        let gzip = |bytes: usize| {
            let mut encoder =
                flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&vec![0; bytes]).unwrap();
            encoder.finish().unwrap()
        };
        assert_eq!(inflate(&gzip(8 << 20)).unwrap().len(), 8 << 20);
        assert!(inflate(&gzip((8 << 20) + 1)).unwrap_err().contains("8 MiB"));
        assert!(inflate(&gzip(100)[..12]).unwrap_err().contains("not valid"));
    }

    proptest! {
        #[test]
        fn every_value_survives_a_form(
            data in prop_oneof![
                any::<Vec<u8>>(),
                "(\r\n|\n|\r|\t|a|é| |\u{202e}|\u{85}){0,12}".prop_map(String::into_bytes),
            ]
        ) {
            let (format, text) = Format::encode(&data);
            // A browser sends every line break as CRLF.
            let sent = text.replace("\r\n", "\n").replace('\r', "\n").replace('\n', "\r\n");
            prop_assert_eq!(format.decode(&sent), Ok(data));
        }
    }
}
