//! Reads a large file on a thread of its own, so that the disk works while the caller decodes.
//!
//! The reads have one size, whatever the caller asks for. That matters on a network volume, where
//! the kernel requests only 128 KiB at a time for the small reads of a decompressor.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, Sender, channel};

use crate::disk::{DiskError, DiskFile};

/// Size of one read, in bytes.
const CHUNK: usize = 1 << 20;
/// Number of buffers that go back and forth between the two threads.
const BUFFERS: usize = 4;

/// The bytes of a file, front to back. A [`DiskError`] is wrapped in an [`io::Error`].
pub(crate) struct ReadAhead {
    filled: Receiver<Result<Vec<u8>, DiskError>>,
    used: Sender<Vec<u8>>,
    chunk: Cursor<Vec<u8>>,
}

/// Calls `consume` with the bytes of `file`. Reading ends when it drops them.
pub(crate) fn read_ahead<T>(file: &impl DiskFile, consume: impl FnOnce(ReadAhead) -> T) -> T {
    let ((sender, filled), (used, returned)) = (channel(), channel());
    std::thread::scope(|threads| {
        threads.spawn(move || {
            let mut offset = 0;
            for mut chunk in std::iter::repeat_n(Vec::new(), BUFFERS - 1).chain(returned) {
                chunk.resize(CHUNK, 0);
                let read = file.read_at(&mut chunk, offset);
                let is_last = !matches!(read, Ok(CHUNK));
                let read = read.map(|len| {
                    chunk.truncate(len);
                    chunk
                });
                if sender.send(read).is_err() || is_last {
                    return;
                }
                offset += CHUNK as u64;
            }
        });
        consume(ReadAhead { filled, used, chunk: Cursor::default() })
    })
}

impl Read for ReadAhead {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64
            && let Ok(next) = self.filled.recv()
        {
            let next = Cursor::new(next.map_err(io::Error::other)?);
            // The thread is gone once it has read the whole file.
            let _ = self.used.send(std::mem::replace(&mut self.chunk, next).into_inner());
        }
        self.chunk.read(buf)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dir, Disk, MemDisk};

    fn disk_with(len: usize) -> (MemDisk, Vec<u8>) {
        let (disk, bytes) = (MemDisk::new("a"), Vec::from_iter((0..len).map(|n| (n % 251) as u8)));
        disk.put(Dir::Snapshots, "file", &bytes);
        (disk, bytes)
    }

    fn read_to_end(disk: &MemDisk) -> (io::Result<usize>, Vec<u8>) {
        let (file, mut bytes) = (disk.open(Dir::Snapshots, "file").unwrap(), Vec::new());
        (read_ahead(&file, |mut source| source.read_to_end(&mut bytes)), bytes)
    }

    #[test]
    fn a_file_of_any_length_is_read_once_and_in_order() {
        for len in [0, 1, CHUNK, CHUNK + 1, 2 * BUFFERS * CHUNK, 2 * BUFFERS * CHUNK + 7] {
            let (disk, expected) = disk_with(len);
            let (result, bytes) = read_to_end(&disk);
            assert!(result.is_ok() && bytes == expected, "{len}");
            assert_eq!(disk.read_bytes(), len as u64);
        }
    }

    #[test]
    fn a_read_error_follows_the_bytes_before_it() {
        let (disk, expected) = disk_with(8 * CHUNK);
        disk.fail_read(6);
        let (result, bytes) = read_to_end(&disk);
        assert!(result.unwrap_err().get_ref().unwrap().is::<DiskError>());
        assert!(bytes == expected[..5 * CHUNK]);
    }

    #[test]
    fn reading_ends_with_the_caller() {
        let (disk, _) = disk_with(2 * BUFFERS * CHUNK);
        let file = disk.open(Dir::Snapshots, "file").unwrap();
        read_ahead(&file, |mut source| source.read_exact(&mut [0; 10])).unwrap();
        assert!(disk.read_bytes() <= (BUFFERS * CHUNK) as u64);
    }
}
