//! Reads files and lines into memory, and refuses those that are too large.
//!
//! A wrong path can name a snapshot, a disk image or an endless device. Every program of the
//! workspace therefore reads through this module, or streams its input. `docs/limits.md` lists the
//! limits.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

/// Maximum bytes of a file of settings, credentials or state, and of a line of input.
pub const TEXT: u64 = 16 << 20;
/// Maximum bytes of a file that grows with the installation, such as a revocation list.
pub const TABLE: u64 = 64 << 20;
/// Maximum bytes of a znode's data or a request in a file. A client accepts no longer reply.
pub const DATA: u64 = 256 << 20;

/// Reads a file of at most [`TEXT`] bytes.
///
/// # Errors
///
/// Fails as [`read_up_to`] does.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_up_to(path, TEXT)
}

/// Reads a UTF-8 file of at most [`TEXT`] bytes. Use [`crate::text::read`] for one that people write.
///
/// # Errors
///
/// Fails as [`read_up_to`] does, and with [`ErrorKind::InvalidData`] if the file is not UTF-8.
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    utf8(read(path)?)
}

/// Reads a file of at most `limit` bytes, which is a whole number of MiB.
///
/// # Errors
///
/// Fails if the file cannot be read, and with [`ErrorKind::FileTooLarge`] if it is larger. A
/// regular file is refused before any of it is read.
pub fn read_up_to(path: impl AsRef<Path>, limit: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    if limit < file.metadata()?.len() {
        return Err(too_large("the file", limit));
    }
    read_from(file, limit)
}

/// Reads `source` to its end, which must come within `limit` bytes.
///
/// # Errors
///
/// Fails if `source` does, and with [`ErrorKind::FileTooLarge`] if it has more.
pub fn read_from(source: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(limit + 1).read_to_end(&mut bytes)?;
    if limit < bytes.len() as u64 { Err(too_large("the file", limit)) } else { Ok(bytes) }
}

/// Reads a UTF-8 line of at most [`TEXT`] bytes, and returns it without its LF or CRLF. `None` is
/// the end of the input.
///
/// # Errors
///
/// Fails if `source` does, with [`ErrorKind::FileTooLarge`] if the line is longer, and with
/// [`ErrorKind::InvalidData`] if it is not UTF-8.
pub fn read_line(mut source: impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    if append_line(&mut source, &mut line, TEXT)? == 0 {
        return Ok(None);
    }
    if line.pop_if(|byte| *byte == b'\n').is_some() {
        line.pop_if(|byte| *byte == b'\r');
    }
    utf8(line).map(Some)
}

/// Returns the results of [`read_line`] up to the end of the input.
pub fn lines(mut source: impl BufRead) -> impl Iterator<Item = io::Result<String>> {
    std::iter::from_fn(move || read_line(&mut source).transpose())
}

/// Appends the bytes up to and including the next LF to `line`, which may grow to `limit` bytes.
/// Returns their number.
pub(crate) fn append_line(
    source: &mut impl BufRead,
    line: &mut Vec<u8>,
    limit: u64,
) -> io::Result<usize> {
    let left = (limit + 1).saturating_sub(line.len() as u64);
    let read = source.take(left).read_until(b'\n', line)?;
    if limit < line.len() as u64 { Err(too_large("a line", limit)) } else { Ok(read) }
}

/// Returns the error for an input above `limit` bytes. `what` is the subject of its message.
pub fn too_large(what: &str, limit: u64) -> io::Error {
    let message = format!("{what} is larger than the limit of {} MiB", limit >> 20);
    io::Error::new(ErrorKind::FileTooLarge, message)
}

/// Turns what was read into a string.
///
/// # Errors
///
/// Fails with [`ErrorKind::InvalidData`] if `bytes` are not UTF-8.
pub fn utf8(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(bytes)
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "the text is not valid UTF-8"))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::BufReader;

    use super::*;

    #[test]
    fn a_file_is_read_up_to_its_limit_and_an_endless_one_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 20).unwrap();
        assert_eq!(read_up_to(file.path(), 1 << 20).unwrap().len(), 1 << 20);
        file.as_file().set_len((1 << 20) + 1).unwrap();
        for path in [file.path(), Path::new("/dev/zero")] {
            let error = read_up_to(path, 1 << 20).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::FileTooLarge);
            assert_eq!(error.to_string(), "the file is larger than the limit of 1 MiB");
        }
    }

    #[test]
    fn lines_lose_their_endings_and_an_endless_one_is_refused() {
        let found: Vec<_> = lines(&b"a\r\n\nb"[..]).map(Result::unwrap).collect();
        assert_eq!(found, ["a", "", "b"]);
        let error = read_line(BufReader::new(io::repeat(b'x'))).unwrap_err();
        assert_eq!(error.to_string(), "a line is larger than the limit of 16 MiB");
    }

    /// Collects the lines below `path` that read without a limit, except in tests.
    fn unbounded_reads(path: &Path, found: &mut Vec<String>) {
        const ALWAYS: [&str; 3] = ["fs::read(", "fs::read_to_string", "pem_file"];
        const WITHOUT_TAKE: [&str; 5] = [
            ".read_to_end(",
            ".read_to_string(",
            "().read_until(",
            "().read_line(",
            "stdin().lines()",
        ];
        if path.file_name().unwrap().to_str().unwrap().contains("tests") {
            return;
        }
        if let Ok(entries) = fs::read_dir(path) {
            return entries.for_each(|entry| unbounded_reads(&entry.unwrap().path(), found));
        }
        let text = fs::read_to_string(path).unwrap_or_default();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for statement in code.split(';') {
            let has = |calls: &[&str]| calls.iter().any(|call| statement.contains(call));
            if has(&ALWAYS)
                || has(&[".lock().lines()"])
                || (has(&WITHOUT_TAKE) && !has(&[".take("]))
            {
                found.push(format!("{}: {}", path.display(), statement.trim()));
            }
        }
    }

    #[test]
    fn no_program_reads_a_file_without_a_limit() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let mut found = Vec::new();
        for entry in fs::read_dir(crates).unwrap().map(Result::unwrap) {
            // These two crates are tools for tests, and read only the kernel's files and their own pipes.
            if entry.file_name() != "oxkeeper-explore" && entry.file_name() != "oxkeeper-testbed" {
                unbounded_reads(&entry.path().join("src"), &mut found);
            }
        }
        assert!(found.is_empty(), "use oxkeeper_common::bounded in:\n{}", found.join("\n"));
    }
}
