//! Decodes text files in the forms in which editors and shells save them.
//!
//! A file may be UTF-8 or UTF-16 (little- or big-endian), with or without a byte-order mark, and
//! its lines may end in LF, CRLF or CR. All of these give the same string, with LF line endings
//! and the same line numbers. UTF-32, binary data and files that mix UTF-16 with another encoding
//! are refused with an error that names the cause.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, BufRead, Chain, Cursor, ErrorKind, Read};
use std::path::Path;

use crate::bounded;

/// The byte-order mark, in UTF-8.
const MARK: &[u8] = b"\xef\xbb\xbf";

/// The encoding that a file was found to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8 or ASCII without a byte-order mark. It may include lines in an 8-bit encoding.
    Utf8,
    /// UTF-8 with a byte-order mark at the start of the file or, in joined files, of a line.
    Utf8WithMark,
    /// UTF-16 in either byte order, with or without a byte-order mark.
    Utf16,
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Encoding::Utf8 => "UTF-8",
            Encoding::Utf8WithMark => "UTF-8 with a byte-order mark",
            Encoding::Utf16 => "UTF-16",
        })
    }
}

/// The decoded contents of a text file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text {
    /// The text, with LF line endings and without byte-order marks. A byte that is not valid UTF-8
    /// is read as ISO 8859-1, so that a comment in another encoding does no harm.
    pub text: String,
    /// The encoding of the file.
    pub encoding: Encoding,
    /// The numbers, starting at 1, of the lines that had bytes which are not valid UTF-8.
    pub non_utf8_lines: Vec<usize>,
}

impl Text {
    /// Returns the text if every line that is not valid UTF-8 is a comment, as `is_comment` decides.
    ///
    /// # Errors
    ///
    /// [`Error::NotUtf8`] names the first other line, whose intended characters are unknown.
    pub fn utf8_except(self, is_comment: impl Fn(&str) -> bool) -> Result<String, Error> {
        let unknown = self.text.lines().zip(1..).find(|(line, number)| {
            self.non_utf8_lines.binary_search(number).is_ok() && !is_comment(line)
        });
        match unknown {
            Some((_, line)) => Err(Error::NotUtf8 { line }),
            None => Ok(self.text),
        }
    }
}

/// The reason why a file cannot be read as text. The message does not name the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// The file is UTF-32.
    Utf32,
    /// The file begins as UTF-16, but is cut short or continues in another encoding.
    BrokenUtf16,
    /// The file has a NUL character, so it is binary or mixes encodings.
    Nul {
        /// The number of the line, starting at 1.
        line: usize,
    },
    /// A line that is not a comment is not valid UTF-8.
    NotUtf8 {
        /// The number of the line, starting at 1.
        line: usize,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Utf32 => write!(f, "the file is encoded as UTF-32"),
            Error::BrokenUtf16 => write!(
                f,
                "the file begins as UTF-16, but is truncated or continues in another encoding"
            ),
            Error::Nul { line } => write!(
                f,
                "line {line} has a NUL character, so the file is binary or a part of it is UTF-16"
            ),
            Error::NotUtf8 { line } => write!(f, "line {line} is not valid UTF-8"),
        }?;
        f.write_str("; save it as UTF-8 text")
    }
}

impl std::error::Error for Error {}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, error)
    }
}

/// Reads a text file. It replaces [`bounded::read_to_string`] for files that people write.
///
/// # Errors
///
/// Fails as [`bounded::read`] does, and with [`ErrorKind::InvalidData`] if [`decode`] fails.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&bounded::read(path)?)?.text)
}

/// Decodes the contents of a text file.
///
/// # Errors
///
/// Fails for UTF-32, for damaged UTF-16 and for binary data.
pub fn decode(bytes: &[u8]) -> Result<Text, Error> {
    let (bytes, encoding) = normalize(bytes)?;
    let (mut text, mut non_utf8_lines) = (String::with_capacity(bytes.len()), Vec::new());
    for (line, number) in bytes.split_inclusive(|byte| *byte == b'\n').zip(1..) {
        if str::from_utf8(line).is_err() {
            non_utf8_lines.push(number);
        }
        for chunk in line.utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().iter().copied().map(char::from));
        }
    }
    Ok(Text { text, encoding, non_utf8_lines })
}

/// Decodes a file that holds only a password or token. Line breaks and blank lines around it
/// are dropped. Spaces on its own line are kept.
///
/// # Errors
///
/// Fails as [`decode`] does, and if the secret is not valid UTF-8.
pub fn secret(bytes: &[u8]) -> Result<String, Error> {
    let text = decode(bytes)?.utf8_except(|_| false)?;
    let mut lines: Vec<_> = text.lines().skip_while(|line| line.trim().is_empty()).collect();
    while lines.pop_if(|line| line.trim().is_empty()).is_some() {}
    Ok(lines.join("\n"))
}

/// Returns the bytes that the file would have as UTF-8 with LF line endings and without byte-order
/// marks, and the encoding that it has. Bytes that are not valid UTF-8 are kept as they are.
///
/// # Errors
///
/// Fails for UTF-32, for damaged UTF-16 and for binary data.
pub fn normalize(bytes: &[u8]) -> Result<(Cow<'_, [u8]>, Encoding), Error> {
    normalize_part(bytes, byte_order(bytes)?, 1)
}

/// Like [`normalize`], for whole lines of a file with this byte order, from the number `line` on.
fn normalize_part(
    bytes: &[u8],
    order: Option<ByteOrder>,
    mut line: usize,
) -> Result<(Cow<'_, [u8]>, Encoding), Error> {
    let (bytes, mut encoding) = match order {
        Some(unit) => (Cow::Owned(utf16(bytes, unit)?.into_bytes()), Encoding::Utf16),
        None => (Cow::Borrowed(bytes), Encoding::Utf8),
    };
    if !bytes.iter().any(|byte| matches!(*byte, 0 | b'\r' | 0xef)) {
        return Ok((bytes, encoding));
    }
    let mut clean = Vec::with_capacity(bytes.len());
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        // Files that were joined with `cat` have a mark at the start of each part.
        while let Some(unmarked) = rest.strip_prefix(MARK) {
            rest = unmarked;
            if encoding == Encoding::Utf8 {
                encoding = Encoding::Utf8WithMark;
            }
        }
        let end = rest.iter().position(|byte| matches!(byte, 0 | b'\r' | b'\n'));
        let (content, ending) = rest.split_at(end.unwrap_or(rest.len()));
        clean.extend_from_slice(content);
        rest = match ending {
            [] => break,
            [0, ..] => return Err(Error::Nul { line }),
            [b'\r', b'\n', next @ ..] | [_, next @ ..] => next,
        };
        clean.push(b'\n');
        line += 1;
    }
    Ok((Cow::Owned(clean), encoding))
}

/// Reads a text file of any size line by line, and gives each line as [`normalize`] would.
pub struct Lines<R> {
    /// The bytes that showed the encoding, and the rest of the file.
    source: Chain<Cursor<Vec<u8>>, R>,
    order: Option<ByteOrder>,
    /// Lines that were read together, because they end in CR.
    pending: VecDeque<Vec<u8>>,
    /// The number of the last line that was returned.
    number: usize,
}

impl<R: BufRead> Lines<R> {
    /// Reads the first bytes of `source`, to find its encoding.
    ///
    /// # Errors
    ///
    /// Fails if `source` does, and with [`ErrorKind::InvalidData`] for UTF-32.
    pub fn new(mut source: R) -> io::Result<Lines<R>> {
        let mut start = Vec::new();
        source.by_ref().take(4).read_to_end(&mut start)?;
        let (order, source) = (byte_order(&start)?, Cursor::new(start).chain(source));
        Ok(Lines { source, order, pending: VecDeque::new(), number: 0 })
    }

    /// Returns the next line without its ending, and its number, which starts at 1.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::FileTooLarge`] if no LF comes within `limit` bytes, and with
    /// [`ErrorKind::InvalidData`] if [`normalize`] fails.
    pub fn next_line(&mut self, limit: u64) -> io::Result<Option<(Vec<u8>, usize)>> {
        while self.pending.is_empty() {
            let part = self.read_part(limit)?;
            if part.is_empty() {
                return Ok(None);
            }
            let (part, _) = normalize_part(&part, self.order, self.number + 1)?;
            let lines = part.split_inclusive(|byte| *byte == b'\n');
            self.pending.extend(lines.map(|it| it.strip_suffix(b"\n").unwrap_or(it).to_vec()));
        }
        self.number += 1;
        Ok(self.pending.pop_front().map(|line| (line, self.number)))
    }

    /// Reads the bytes up to and including the next LF of the file's encoding.
    fn read_part(&mut self, limit: u64) -> io::Result<Vec<u8>> {
        let mut part = Vec::new();
        while bounded::append_line(&mut self.source, &mut part, limit)? > 0
            && let Some(unit) = self.order
        {
            // In UTF-16 the byte of an LF may be either half of any character.
            let missing = part.len() as u64 % 2;
            self.source.by_ref().take(missing).read_to_end(&mut part)?;
            if part.last_chunk().is_some_and(|pair| unit(*pair) == u16::from(b'\n')) {
                break;
            }
        }
        Ok(part)
    }
}

/// Turns two bytes of UTF-16 into their code unit.
type ByteOrder = fn([u8; 2]) -> u16;

/// Returns the byte order of a file that begins with `bytes`, if it is UTF-16. Without a byte-order
/// mark, UTF-16 is recognized by the zero byte in its first character, which is ASCII in every
/// configuration format.
fn byte_order(bytes: &[u8]) -> Result<Option<ByteOrder>, Error> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..=0x7f, 0, 0, 0, ..]
        | [0, 0, 0, 1..=0x7f, ..] => Err(Error::Utf32),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Ok(Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Ok(Some(u16::from_be_bytes)),
        _ => Ok(None),
    }
}

/// Decodes UTF-16.
fn utf16(bytes: &[u8], unit: ByteOrder) -> Result<String, Error> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return Err(Error::BrokenUtf16) };
    // Lines that a script appended in ASCII would decode as valid CJK characters and be lost.
    let is_ascii = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    let appended = pairs.iter().rev().take_while(|pair| pair.iter().all(is_ascii)).count();
    let (before, tail) = pairs.split_at(pairs.len() - appended);
    let starts_line = before.last().is_none_or(|pair| unit(*pair) == u16::from(b'\n'));
    if tail.len() > 1 && (starts_line || bytes.ends_with(b"\n")) {
        return Err(Error::BrokenUtf16);
    }
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.map_err(|_| Error::BrokenUtf16)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "a=1\n\n# größe 上 🙂\nb=2\n";

    fn little(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn streamed(bytes: &[u8]) -> io::Result<String> {
        let (mut lines, mut text) = (Lines::new(bytes)?, String::new());
        while let Some((line, number)) = lines.next_line(bounded::TEXT)? {
            text += &format!("{}\n", str::from_utf8(&line).unwrap());
            assert_eq!(number, text.lines().count());
        }
        Ok(text)
    }

    fn big(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_be_bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_same_text() {
        for ending in ["\n", "\r\n", "\r"] {
            for (mark, utf8) in [("", Encoding::Utf8), ("\u{feff}", Encoding::Utf8WithMark)] {
                let text = format!("{mark}{}", CLEAN.replace('\n', ending));
                for (bytes, encoding) in [
                    (little(&text), Encoding::Utf16),
                    (big(&text), Encoding::Utf16),
                    (text.into_bytes(), utf8),
                ] {
                    let clean = Text { text: CLEAN.into(), encoding, non_utf8_lines: vec![] };
                    assert_eq!(decode(&bytes), Ok(clean));
                    assert_eq!(streamed(&bytes).unwrap(), CLEAN);
                }
            }
        }
        assert_eq!(decode(&little("7")).unwrap().text, "7");
        assert_eq!(decode(b"").unwrap().text, "");
    }

    #[test]
    fn joined_files_lose_the_mark_of_each_part() {
        let joined = "\u{feff}a\r\n\u{feff}b\n";
        assert_eq!(decode(joined.as_bytes()).unwrap().text, "a\nb\n");
        assert_eq!(decode(&little(joined)).unwrap().text, "a\nb\n");
    }

    #[test]
    fn another_encoding_is_accepted_in_comments_only() {
        let is_comment = |line: &str| line.starts_with('#');
        let text = decode(b"a=1\r\n# gr\xf6\xdfe\r\n").unwrap();
        assert_eq!(text.non_utf8_lines, [2]);
        assert_eq!(text.utf8_except(is_comment).unwrap(), "a=1\n# größe\n");
        let text = decode(b"# \xf6\na=\xf6\n").unwrap();
        assert_eq!(text.utf8_except(is_comment), Err(Error::NotUtf8 { line: 2 }));
    }

    #[test]
    fn utf32_is_refused_by_name() {
        for text in ["a=1\n", "\u{feff}a=1\n"] {
            for order in [u32::to_le_bytes, u32::to_be_bytes] {
                let bytes: Vec<u8> = text.chars().map(u32::from).flat_map(order).collect();
                assert_eq!(decode(&bytes), Err(Error::Utf32));
            }
        }
    }

    #[test]
    fn mixed_encodings_are_refused() {
        for start in [little("\u{feff}a=1\r\n"), big("a=1\n")] {
            for appended in ["b=2\n", "b=22\n", "b=22"] {
                let bytes = [&start, appended.as_bytes()].concat();
                assert_eq!(decode(&bytes), Err(Error::BrokenUtf16), "{appended}");
                assert!(streamed(&bytes).is_err(), "{appended}");
            }
        }
        let bytes = [b"a=1\n".to_vec(), little("b=2\n")].concat();
        assert_eq!(decode(&bytes), Err(Error::Nul { line: 2 }));
        assert!(streamed(&bytes).unwrap_err().to_string().starts_with("line 2 has a NUL"));
    }

    #[test]
    fn a_secret_loses_its_line_breaks_and_keeps_its_spaces() {
        for bytes in
            [b" pw ".to_vec(), "\u{feff}\n pw \r\n \t\r\n".into(), little("\u{feff} pw \r\n")]
        {
            assert_eq!(secret(&bytes).unwrap(), " pw ");
        }
        assert_eq!(secret(b"gr\xf6\xdfe"), Err(Error::NotUtf8 { line: 1 }));
    }
}
