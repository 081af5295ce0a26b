//! Writes the archive of a debug bundle. Removes secrets, limits sizes, and lists in the MANIFEST
//! what is missing.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::secrets::Secrets;

/// The maximum size of one file in the archive. Of a longer log, the end is kept.
const LONGEST: usize = 4 << 20;
/// The maximum size of all files together, before compression.
const ALL: usize = 64 << 20;

/// An archive that is being written.
pub struct Bundle {
    archive: tar::Builder<GzEncoder<fs::File>>,
    /// Bytes that may still come.
    room: usize,
    /// Lines of the MANIFEST.
    notes: Vec<String>,
    secrets: Secrets,
}

impl Bundle {
    /// Creates the file, readable only by its owner. Fails if it exists.
    pub fn create(path: &Path, secrets: Secrets) -> io::Result<Bundle> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        Ok(Bundle { archive, room: ALL, notes: Vec::new(), secrets })
    }

    /// Adds a line to the MANIFEST.
    pub fn note(&mut self, note: String) {
        self.notes.push(self.secrets.clean(&note));
    }

    /// Adds a text without its secrets. A text that starts with `missing: ` becomes a note.
    pub fn add(&mut self, name: &str, text: &str) -> io::Result<()> {
        let text = self.secrets.clean(text);
        if let Some(why) = text.strip_prefix("missing: ") {
            self.note(format!("{name}: missing, {}", why.trim()));
            return Ok(());
        }
        let mut end = text.len().min(LONGEST);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        if self.room < end {
            self.note(format!("{name}: missing, the archive has reached its size limit"));
            return Ok(());
        }
        if end < text.len() {
            self.note(format!("{name}: partial, the first {end} of {} bytes", text.len()));
        }
        self.room -= end;
        self.put(name, &text.as_bytes()[..end])
    }

    /// Adds the end of a file.
    pub fn add_file(&mut self, name: &str, path: &Path) -> io::Result<()> {
        let read = || {
            let mut file = fs::File::open(path)?;
            let length = file.metadata()?.len();
            let skipped = length.saturating_sub(LONGEST as u64);
            file.seek(SeekFrom::Start(skipped))?;
            let mut bytes = Vec::new();
            file.take(LONGEST as u64).read_to_end(&mut bytes)?;
            let decoded = oxkeeper_common::text::decode(&bytes, |_| true);
            let text = decoded.unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
            io::Result::Ok((skipped, text))
        };
        match read() {
            Ok((skipped, text)) => {
                if skipped > 0 {
                    self.note(format!("{name}: partial, without its first {skipped} bytes"));
                }
                self.add(name, &text)
            }
            Err(error) => {
                self.note(format!("{name}: missing, {}: {error}", path.display()));
                Ok(())
            }
        }
    }

    fn put(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        header.set_mtime(now.as_secs());
        self.archive.append_data(&mut header, format!("oxkeeper-debug/{name}"), bytes)
    }

    /// Completes the archive, and returns the notes of its MANIFEST.
    pub fn finish(mut self, heading: &str) -> io::Result<Vec<String>> {
        let text = format!(
            "{heading}\nThese items are missing or partial. All others are complete.\n\n{}\n",
            self.notes.join("\n")
        );
        self.put("MANIFEST", text.as_bytes())?;
        self.archive.into_inner()?.finish()?.sync_all()?;
        Ok(self.notes)
    }
}
