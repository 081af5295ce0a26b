//! Keeps a series of znodes in a temporary file, once it is too long for the memory.
//!
//! The file has no name, so other users cannot open it, and it is gone however the process ends.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek, Write};
use std::path::PathBuf;

use super::Znode;
use crate::restore::spool::{create_in, directories};

/// A spool of at most this many bytes needs no file.
const MEMORY_BYTES: usize = 2 << 20;

/// Znodes in the order in which they were added.
#[derive(Default)]
pub struct Spool {
    /// The earlier records, and the directory of their file. Each record begins with its length.
    file: Option<(File, PathBuf)>,
    /// The later records.
    memory: Vec<u8>,
    count: usize,
}

impl Spool {
    /// The number of znodes.
    pub fn count(&self) -> usize {
        self.count
    }

    pub(super) fn push(&mut self, znode: &Znode) -> io::Result<()> {
        let record = znode.encode();
        self.memory.extend(record.len().to_be_bytes());
        self.memory.extend_from_slice(&record);
        self.count += 1;
        if self.memory.len() <= MEMORY_BYTES {
            return Ok(());
        }
        if self.file.is_none() {
            self.file = directories().into_iter().find_map(|it| Some((create_in(&it)?, it)));
        }
        let (file, directory) =
            self.file.as_mut().ok_or_else(|| io::Error::other("no directory is writable"))?;
        let named = |error| io::Error::other(format!("{}: {error}", directory.display()));
        file.write_all(&self.memory).map_err(named)?;
        self.memory.clear();
        Ok(())
    }

    /// Returns the znodes one by one.
    pub fn read(self) -> io::Result<impl Iterator<Item = io::Result<Znode>>> {
        let mut source: Box<dyn Read + Send> = Box::new(Cursor::new(self.memory));
        if let Some((mut file, _)) = self.file {
            file.rewind()?;
            source = Box::new(BufReader::new(file).chain(source));
        }
        Ok((0..self.count).map(move |_| {
            let mut length = [0; size_of::<usize>()];
            source.read_exact(&mut length)?;
            let mut record = vec![0; usize::from_be_bytes(length)];
            source.read_exact(&mut record)?;
            Znode::decode(&record, true).map_err(io::Error::other)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn znodes_come_back_in_order_from_the_file_and_the_memory() {
        let znode = |counter: u32| {
            let data = Some(vec![counter as u8; 1000 * counter as usize]);
            Znode { path: format!("/{counter}"), data, counter, ..Znode::default() }
        };
        let mut spool = Spool::default();
        (0..100).for_each(|number| spool.push(&znode(number)).unwrap());
        assert!(spool.file.is_some() && (1..=MEMORY_BYTES).contains(&spool.memory.len()));
        assert!(spool.read().unwrap().map(Result::unwrap).eq((0..100).map(znode)));
    }
}
