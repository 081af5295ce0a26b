//! Writes with `O_DIRECT`, bypassing the page cache. On ext4 and XFS, a write of the log and its
//! fdatasync become one disk request, which saves about a third of the time. A snapshot leaves no
//! dirty pages that would delay the log's next write.
//!
//! Direct writes must be aligned to blocks, in the file and in memory. The bytes of the last write
//! therefore stay in memory, and the next write repeats their partly filled final block.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::ops::RangeInclusive;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use crate::log_file::BATCH_LIMIT;

/// Alignment in file and memory that every disk accepts, in bytes.
pub(crate) const BLOCK: usize = 4096;
/// Maximum length of a direct write, which bounds the buffer. A whole batch of the log fits.
pub(crate) const MAX_WRITE: usize = BATCH_LIMIT + BLOCK;
/// Bytes of the buffer that a write of zeros repeats.
const ZEROS: usize = 64 << 10;

/// A second handle to a file, used only for direct writes.
#[derive(Debug)]
pub(crate) struct DirectFile {
    file: File,
    /// Holds the blocks of a write, starting at the aligned index `base`.
    buffer: Vec<u8>,
    base: usize,
    /// The file range of the last write, whose blocks are still in `buffer`. The next write starts
    /// within the range or at its end. No other handle may change the range
    /// until [`DirectFile::write`] has returned false, or stale bytes would be written back.
    last: Option<RangeInclusive<u64>>,
}

/// Returns `None`, because direct writes are implemented for Linux only.
#[cfg(not(target_os = "linux"))]
pub(crate) fn open_direct(_path: &Path, _durable: bool) -> Option<File> {
    None
}

/// Opens `path` for direct writes, each of which is synced if `durable` is set. Returns `None` if
/// the file system lacks `O_DIRECT`, like tmpfs on old kernels and some network mounts.
#[cfg(target_os = "linux")]
pub(crate) fn open_direct(path: &Path, durable: bool) -> Option<File> {
    // rustix's `OFlags::DSYNC` has the value of `O_SYNC`, which commits the journal at each write.
    let flags = if durable { libc::O_DIRECT | libc::O_DSYNC } else { libc::O_DIRECT };
    OpenOptions::new().write(true).custom_flags(flags).open(path).ok()
}

/// Whether the file system of `file` is known to make a direct write with `O_DSYNC` durable. Linux
/// leaves that flag to a FUSE daemon, and many daemons ignore it.
#[cfg(target_os = "linux")]
pub(crate) fn obeys_dsync(file: &File) -> bool {
    const EXT4: rustix::fs::FsWord = 0xEF53;
    const XFS: rustix::fs::FsWord = 0x5846_5342;
    rustix::fs::fstatfs(file).is_ok_and(|volume| [EXT4, XFS].contains(&volume.f_type))
}

/// Returns false, because direct writes are implemented for Linux only.
#[cfg(not(target_os = "linux"))]
pub(crate) fn obeys_dsync(_file: &File) -> bool {
    false
}

/// Writes up to `len` zeros at `offset`, in one system call so that the file grows only once. No
/// reader needs the zeros, so a short write is not continued.
pub(crate) fn write_zeros(file: &File, offset: u64, len: usize) -> io::Result<()> {
    let buffer = vec![0; ZEROS + BLOCK];
    let zeros = &buffer[aligned(&buffer)..][..ZEROS];
    let slices: Vec<_> =
        (0..len).step_by(ZEROS).map(|at| IoSlice::new(&zeros[..ZEROS.min(len - at)])).collect();
    match rustix::io::pwritev(file, &slices, offset) {
        // `INVAL` means that the disk requires a larger alignment.
        Ok(_) | Err(rustix::io::Errno::INVAL | rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

impl DirectFile {
    /// Opens `path` like [`open_direct`].
    pub(crate) fn open(path: &Path, durable: bool) -> Option<DirectFile> {
        let file = open_direct(path, durable)?;
        Some(DirectFile { file, buffer: Vec::new(), base: 0, last: None })
    }

    /// Whether the last call of [`DirectFile::write`] has written.
    pub(crate) fn has_written(&self) -> bool {
        self.last.is_some()
    }

    /// Writes `bytes` at `offset`, and pads the last block with zeros. Returns false, without
    /// writing, if a direct write is impossible. `cached` is an ordinary handle to the same file.
    pub(crate) fn write(&mut self, cached: &File, bytes: &[u8], offset: u64) -> io::Result<bool> {
        let in_block = (offset % BLOCK as u64) as usize;
        let used = in_block + bytes.len();
        let whole = used.next_multiple_of(BLOCK);
        if whole > MAX_WRITE {
            self.last = None;
            return Ok(false);
        }
        let start = offset - in_block as u64;
        let kept = self.last.take().filter(|last| last.contains(&offset));
        if let Some(last) = &kept {
            let from = self.base + (start - last.start() / BLOCK as u64 * BLOCK as u64) as usize;
            self.buffer.copy_within(from..from + in_block, self.base);
        }
        self.reserve(whole);
        let blocks = &mut self.buffer[self.base..self.base + whole];
        if kept.is_none() {
            cached.read_exact_at(&mut blocks[..in_block], start)?;
        }
        blocks[in_block..used].copy_from_slice(bytes);
        blocks[used..].fill(0);
        if !write_blocks(&self.file, blocks, start)? {
            return Ok(false);
        }
        self.last = Some(offset..=offset + bytes.len() as u64);
        Ok(true)
    }

    /// Grows the buffer to hold `len` bytes at an aligned `base`, keeping the first block.
    fn reserve(&mut self, len: usize) {
        if self.base + len <= self.buffer.len() {
            return;
        }
        let mut buffer = vec![0; len.next_power_of_two().min(MAX_WRITE) + BLOCK];
        let base = aligned(&buffer);
        if let Some(kept) = self.buffer.get(self.base..self.base + BLOCK) {
            buffer[base..base + BLOCK].copy_from_slice(kept);
        }
        (self.buffer, self.base) = (buffer, base);
    }
}

/// Returns the first index in `buffer` whose address is aligned to a block.
fn aligned(buffer: &[u8]) -> usize {
    let address = buffer.as_ptr().addr();
    address.next_multiple_of(BLOCK) - address
}

/// Writes whole blocks. Returns false, without writing, if the disk rejects their alignment.
fn write_blocks(file: &File, blocks: &[u8], offset: u64) -> io::Result<bool> {
    let mut done = 0;
    while done < blocks.len() {
        match file.write_at(&blocks[done..], offset + done as u64) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            // After a short write, the next call reports the cause, usually a full disk.
            Ok(written) => done += written,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // The disk requires a larger alignment than `BLOCK`.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput && done == 0 => {
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_into_the_zeros_of_the_one_before_reads_nothing() {
        let program = std::env::current_exe().unwrap();
        let dir = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
        let path = dir.path().join("log");
        let unreadable = File::create(&path).unwrap();
        let Some(mut direct) = DirectFile::open(&path, true) else { return };
        let mut meant = Vec::new();
        for (len, zeros) in [(100, 9000), (5000, 0), (3092, 4096), (70_000, 1), (1, 0)] {
            let record = vec![len as u8 | 1; len];
            let padded = [record.clone(), vec![0; zeros]].concat();
            assert!(direct.write(&unreadable, &padded, meant.len() as u64).unwrap());
            meant.extend(record);
        }
        meant.resize(meant.len().next_multiple_of(BLOCK), 0);
        assert!(std::fs::read(&path).unwrap() == meant);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_kernel_syncs_the_data_of_a_durable_write_but_not_its_times() {
        use std::os::fd::AsRawFd;

        let program = std::env::current_exe().unwrap();
        let log = tempfile::NamedTempFile::new_in(program.parent().unwrap()).unwrap();
        let Some(file) = open_direct(log.path(), true) else {
            eprintln!("skipped: this file system has no direct writes");
            return;
        };
        let info = std::fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd()));
        let info = info.unwrap();
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:")).unwrap();
        let flags = i32::from_str_radix(flags.trim(), 8).unwrap();
        assert_eq!(flags & (libc::O_SYNC | libc::O_DIRECT), libc::O_DSYNC | libc::O_DIRECT);
    }

    #[test]
    fn direct_and_cached_writes_of_any_length_make_the_file_that_was_meant() {
        // The default temporary directory may be in memory and lack direct writes.
        let program = std::env::current_exe().unwrap();
        let dir = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
        let path = dir.path().join("log");
        let cached = File::options().create_new(true).read(true).write(true).open(&path).unwrap();
        let Some(mut direct) = DirectFile::open(&path, true) else {
            eprintln!("skipped: this file system has no direct writes");
            return;
        };
        let (mut meant, mut direct_writes) = (Vec::new(), 0);
        let lengths =
            [1, 180, 4096, 3916, 3, 8189, 70_000, 12, MAX_WRITE, 5, MAX_WRITE - 4096, 100, 4095, 1];
        for (turn, len) in lengths.iter().cycle().take(60).enumerate() {
            let bytes = vec![turn as u8 + 1; *len];
            if turn % 5 == 2 {
                // Preallocate zeros after the data, as the log does.
                let ahead = (meant.len() as u64).next_multiple_of(BLOCK as u64) + BLOCK as u64;
                write_zeros(&direct.file, ahead, ZEROS + 8 * BLOCK).unwrap();
                assert!(ahead + (ZEROS + 8 * BLOCK) as u64 <= cached.metadata().unwrap().len());
            }
            if turn % 7 != 3 && direct.write(&cached, &bytes, meant.len() as u64).unwrap() {
                direct_writes += 1;
            } else {
                cached.write_all_at(&bytes, meant.len() as u64).unwrap();
            }
            meant.extend(bytes);
        }
        let mut found = std::fs::read(&path).unwrap();
        assert!(found[meant.len()..].iter().all(|byte| *byte == 0));
        found.truncate(meant.len());
        assert!(found == meant);
        assert!(direct_writes > 30, "{direct_writes}");
    }
}
