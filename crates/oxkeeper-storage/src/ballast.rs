//! A file that holds a little space back, in case another program fills the disk.
//!
//! It has the prefix of temporary files, so every load removes it, and all tools ignore it.

use crate::disk::{Dir, Disk, DiskError, DiskFile, ignore_missing, is_disk_full};

/// The name of the file.
pub const BALLAST: &str = "tmp-ballast";
/// The size of one write, in bytes.
const CHUNK: u64 = 256 << 10;

/// Creates a file of about `bytes` in `dir`, unless it exists. A full disk leaves it shorter.
pub fn hold<D: Disk>(disk: &D, dir: Dir, bytes: u64) -> Result<(), DiskError> {
    if !disk.open(dir, BALLAST).is_err_and(|error| error.is_not_found()) {
        return Ok(());
    }
    // The server also works without the file, for example while it lacks descriptors.
    let Ok(file) = disk.create(dir, BALLAST) else { return Ok(()) };
    let chunk = vec![0xFF; bytes.clamp(1, CHUNK) as usize];
    let written = (0..bytes).step_by(chunk.len()).try_for_each(|at| file.write_at(&chunk, at));
    written.or_else(|error| if is_disk_full(&error) { Ok(()) } else { Err(error) })
}

/// Removes the file from `dir`, if it exists.
pub fn release<D: Disk>(disk: &D, dir: Dir) -> Result<(), DiskError> {
    ignore_missing(disk.remove(dir, BALLAST))
}
