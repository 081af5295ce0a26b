//! Decodes text files in the forms in which editors and shells save them.
//!
//! A byte-order mark selects UTF-8 or UTF-16, and a file without one is UTF-8. Lines may end in LF,
//! CRLF or CR. All of these give the same string, with LF line endings and the same line numbers.
//! Every other file is refused with an error that names the cause.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

use crate::bounded;

/// The byte-order mark, in UTF-8.
pub const MARK: &[u8] = "\u{feff}".as_bytes();

/// The reason why a file cannot be read as text. The message does not name the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The file begins as UTF-16, but is cut short or continues in another encoding.
    #[error(
        "the file begins as UTF-16, but is truncated or may continue in another encoding; save it \
         as UTF-8 text"
    )]
    BrokenUtf16,
    /// The line with this number, starting at 1, has a NUL character.
    #[error(
        "line {0} has a NUL character, so the file is binary, UTF-32, or UTF-16 without a \
         byte-order mark; save it as UTF-8 text"
    )]
    Nul(usize),
    /// The line with this number, starting at 1, is neither valid UTF-8 nor a comment.
    #[error("line {0} is not valid UTF-8; save it as UTF-8 text")]
    NotUtf8(usize),
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, error)
    }
}

/// Reads a file that people write, and whose comments begin with `#`.
///
/// # Errors
///
/// Fails as [`bounded::read`] does, and with [`ErrorKind::InvalidData`] if [`decode`] fails.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&bounded::read(path)?, is_comment)?)
}

/// Like [`read`], but bytes that are not UTF-8 become U+FFFD. It is for a caller that refuses this
/// character where it matters, or that uses only ASCII parts of the file.
///
/// # Errors
///
/// Fails as [`bounded::read`] does, and with [`ErrorKind::InvalidData`] if [`normalize`] fails.
pub fn read_lossy(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&bounded::read(path)?, |_| true)?)
}

/// Whether `line` is a comment that begins with `#`.
pub fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// Decodes the contents of a text file. In a line that `is_comment`, bytes that are not UTF-8
/// become U+FFFD.
///
/// # Errors
///
/// Fails as [`normalize`] does, and for such bytes in any other line.
pub fn decode(bytes: &[u8], is_comment: impl Fn(&str) -> bool) -> Result<String, Error> {
    let mut text = String::with_capacity(bytes.len());
    for (line, number) in normalize(bytes)?.split_inclusive(|byte| *byte == b'\n').zip(1..) {
        match String::from_utf8_lossy(line) {
            Cow::Owned(line) if !is_comment(&line) => return Err(Error::NotUtf8(number)),
            line => text += &line,
        }
    }
    Ok(text)
}

/// Decodes a file that holds only a password or token. Line breaks and blank lines around it
/// are dropped. Spaces on its own line are kept.
///
/// # Errors
///
/// Fails as [`decode`] does.
pub fn secret(bytes: &[u8]) -> Result<String, Error> {
    let text = decode(bytes, |_| false)?;
    let mut lines: Vec<_> = text.lines().skip_while(|line| line.trim().is_empty()).collect();
    while lines.pop_if(|line| line.trim().is_empty()).is_some() {}
    Ok(lines.join("\n"))
}

/// Whether the file begins with a byte-order mark of UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// Returns the bytes that the file would have as UTF-8 with LF line endings and without byte-order
/// marks. Bytes that are not valid UTF-8 are kept as they are.
///
/// # Errors
///
/// Fails for a NUL character and for damaged UTF-16.
pub fn normalize(bytes: &[u8]) -> Result<Cow<'_, [u8]>, Error> {
    if !is_utf16(bytes) {
        return plain_lines(bytes, 1);
    }
    // The mark takes precedence over the encoding that is named here.
    let (text, _, is_damaged) = UTF_8.decode(bytes);
    let plain = plain_lines(text.as_bytes(), 1)?.into_owned();
    // Lines that a script has appended in ASCII decode as other characters, and would be lost.
    if is_damaged || plain.last().is_some_and(|byte| !byte.is_ascii()) {
        return Err(Error::BrokenUtf16);
    }
    Ok(Cow::Owned(plain))
}

/// Turns each line ending into LF, and drops byte-order marks. `line` is the first line's number.
fn plain_lines(bytes: &[u8], mut line: usize) -> Result<Cow<'_, [u8]>, Error> {
    if !bytes.iter().any(|byte| matches!(*byte, 0 | b'\r' | 0xef)) {
        return Ok(Cow::Borrowed(bytes));
    }
    let mut plain = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    loop {
        // Files that were joined with `cat` have a mark at the start of each part.
        rest = rest.strip_prefix(MARK).unwrap_or(rest);
        let end = rest.iter().position(|byte| matches!(byte, 0 | b'\r' | b'\n'));
        let (content, ending) = rest.split_at(end.unwrap_or(rest.len()));
        plain.extend_from_slice(content);
        rest = match ending {
            [] => return Ok(Cow::Owned(plain)),
            [0, ..] => return Err(Error::Nul(line)),
            [b'\r', b'\n', next @ ..] | [_, next @ ..] => next,
        };
        plain.push(b'\n');
        line += 1;
    }
}

/// Reads a text file of any size line by line. Each line is as in [`normalize`], except that
/// damaged UTF-16 becomes U+FFFD.
pub struct Lines<R> {
    source: BufReader<DecodeReaderBytes<R, Vec<u8>>>,
    /// Lines that were read together, because they end in CR.
    pending: VecDeque<Vec<u8>>,
    /// The number of the last line that was returned.
    number: usize,
}

impl<R: Read> Lines<R> {
    /// Starts at the first line of `source`.
    pub fn new(source: R) -> Lines<R> {
        let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).build(source);
        Lines { source: BufReader::new(decoded), pending: VecDeque::new(), number: 0 }
    }

    /// Returns the next line without its ending, and its number, which starts at 1.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::FileTooLarge`] if no LF comes within `limit` bytes, and with
    /// [`ErrorKind::InvalidData`] for a NUL character.
    pub fn next_line(&mut self, limit: u64) -> io::Result<Option<(Vec<u8>, usize)>> {
        while self.pending.is_empty() {
            let mut part = Vec::new();
            if bounded::append_line(&mut self.source, &mut part, limit)? == 0 {
                return Ok(None);
            }
            for line in plain_lines(&part, self.number + 1)?.split_inclusive(|byte| *byte == b'\n')
            {
                self.pending.push_back(line.strip_suffix(b"\n").unwrap_or(line).to_vec());
            }
        }
        self.number += 1;
        Ok(self.pending.pop_front().map(|line| (line, self.number)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CLEAN: &str = "a=1\n\n# größe 上 🙂\nb=2\n";

    fn little(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn big(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_be_bytes).collect()
    }

    fn whole(bytes: &[u8]) -> Result<String, Error> {
        decode(bytes, is_comment)
    }

    fn streamed(bytes: &[u8]) -> io::Result<String> {
        let (mut lines, mut text) = (Lines::new(bytes), String::new());
        while let Some((line, number)) = lines.next_line(bounded::TEXT)? {
            text += &format!("{}\n", str::from_utf8(&line).unwrap());
            assert_eq!(number, text.lines().count());
        }
        Ok(text)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn every_encoding_and_line_ending_gives_the_same_text(clean in "([a=# ö上🙂\u{a0a}]{0,9}\n){1,5}") {
            for ending in ["\n", "\r\n", "\r"] {
                let plain = clean.replace('\n', ending);
                let marked = format!("\u{feff}{plain}");
                for bytes in [little(&marked), big(&marked), marked.into(), plain.into()] {
                    assert_eq!(whole(&bytes).unwrap(), clean);
                    assert_eq!(streamed(&bytes).unwrap(), clean);
                }
            }
        }
    }

    #[test]
    fn joined_files_lose_the_mark_of_each_part() {
        let joined = "\u{feff}a\r\n\u{feff}b\n";
        assert_eq!(whole(joined.as_bytes()).unwrap(), "a\nb\n");
        assert_eq!(whole(&little(joined)).unwrap(), "a\nb\n");
    }

    #[test]
    fn another_encoding_is_accepted_in_comments_only() {
        assert_eq!(whole(b"a=1\r\n # \xf6\r\n").unwrap(), "a=1\n # \u{fffd}\n");
        assert_eq!(whole(b"# \xf6\na=\xf6\n"), Err(Error::NotUtf8(2)));
    }

    #[test]
    fn utf32_and_unmarked_utf16_are_refused() {
        let mut files = vec![little(CLEAN), big(CLEAN)];
        for text in ["a=1\n", "\u{feff}a=1\n"] {
            for order in [u32::to_le_bytes, u32::to_be_bytes] {
                files.push(text.chars().map(u32::from).flat_map(order).collect());
            }
        }
        for bytes in files {
            assert_eq!(whole(&bytes), Err(Error::Nul(1)));
            assert!(streamed(&bytes).unwrap_err().to_string().starts_with("line 1 has a NUL"));
        }
    }

    #[test]
    fn mixed_encodings_are_refused() {
        for start in [little("\u{feff}a=1\r\n"), big("\u{feff}a=1\n")] {
            for appended in ["b=2\n", "b=22\n", "b=22"] {
                let bytes = [&start, appended.as_bytes()].concat();
                assert_eq!(whole(&bytes), Err(Error::BrokenUtf16), "{appended}");
            }
        }
        let bytes = [b"a=1\n".to_vec(), little("b=2\n")].concat();
        assert_eq!(whole(&bytes), Err(Error::Nul(2)));
    }

    #[test]
    fn a_secret_loses_its_line_breaks_and_keeps_its_spaces() {
        for bytes in
            [b" pw ".to_vec(), "\u{feff}\n pw \r\n \t\r\n".into(), little("\u{feff} pw \r\n")]
        {
            assert_eq!(secret(&bytes).unwrap(), " pw ");
        }
        assert_eq!(secret(b"gr\xf6\xdfe"), Err(Error::NotUtf8(1)));
    }
}
