//! The format of Oxkeeper's small text files: a title, some lines, and a checksum line.

use crate::disk::{Dir, Disk, DiskError, DiskFile, read_small, replace_file};
use crate::names::TEMPORARY;

/// A file above this many bytes counts as damaged. A typical line has about 30 bytes.
const LIMIT: usize = 4 << 20;
const CHECKSUM: &str = "crc32 ";

/// The result of reading a text file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// There is no such file.
    Missing,
    /// The title, the checksum or the length is wrong.
    Damaged,
    /// The lines between title and checksum.
    Lines(Vec<String>),
}

/// Replaces the file atomically. Until the next [`Disk::sync_dir`], a crash may restore the old
/// one.
pub fn write<D: Disk>(
    disk: &D,
    dir: Dir,
    name: &str,
    title: &str,
    lines: &[String],
) -> Result<(), DiskError> {
    replace_file(disk, dir, &format!("{TEMPORARY}{name}"), name, seal(title, lines).as_bytes())
}

/// Returns the text of a file with these lines.
pub fn seal(title: &str, lines: &[String]) -> String {
    let mut text = format!("{title}\n");
    for line in lines {
        text.push_str(line);
        text.push('\n');
    }
    let crc = crc32fast::hash(text.as_bytes());
    text.push_str(&format!("{CHECKSUM}{crc:08x}\n"));
    text
}

/// Reads the file. An I/O error is returned as an error, not as [`Content::Damaged`].
pub fn read<D: Disk>(disk: &D, dir: Dir, name: &str, title: &str) -> Result<Content, DiskError> {
    let bytes = match disk.open(dir, name).and_then(|file| file.len()) {
        Ok(len) if len > LIMIT as u64 => return Ok(Content::Damaged),
        Ok(len) => read_small(disk, dir, name, len as usize)?,
        Err(error) if error.is_not_found() => return Ok(Content::Missing),
        Err(error) => return Err(error),
    };
    Ok(parse(&bytes, title).map_or(Content::Damaged, Content::Lines))
}

/// Returns the lines of a text from [`seal`], or `None` if it is damaged or has another title.
pub fn parse(bytes: &[u8], title: &str) -> Option<Vec<String>> {
    let text = std::str::from_utf8(bytes).ok()?;
    let sealed = text.rfind(CHECKSUM)?;
    let crc = text[sealed..].strip_prefix(CHECKSUM)?.strip_suffix('\n')?;
    if u32::from_str_radix(crc, 16).ok()? != crc32fast::hash(&bytes[..sealed]) {
        return None;
    }
    let mut lines = text[..sealed].lines();
    (lines.next()? == title).then(|| lines.map(str::to_owned).collect())
}
