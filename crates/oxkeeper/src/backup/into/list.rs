//! The lists of a report, and its JSON. Neither is ever in memory as a whole.

use std::io::{self, Write};

use oxkeeper_cli_common::output;
use oxkeeper_common::escape;
use serde::{Serialize, Serializer};

/// JSON is printed in pieces of about this many bytes.
const PIECE_BYTES: usize = 64 << 10;

/// A list that stores an index for each item, and makes the item when it is needed.
pub struct List<'a, T> {
    indices: Vec<u32>,
    item: Box<dyn Fn(usize) -> Option<T> + 'a>,
}

impl<'a, T> List<'a, T> {
    /// Lists the items that `item` returns for `candidates`.
    pub fn new(
        candidates: impl Iterator<Item = usize>,
        item: impl Fn(usize) -> Option<T> + 'a,
    ) -> Self {
        let indices = candidates.filter(|at| item(*at).is_some()).map(|at| at as u32).collect();
        List { indices, item: Box::new(item) }
    }

    pub fn len(&self) -> usize {
        self.indices.len()
    }

    pub fn is_empty(&self) -> bool {
        self.indices.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = T> {
        self.indices.iter().filter_map(|at| (self.item)(*at as usize))
    }
}

impl<T> Default for List<'_, T> {
    fn default() -> Self {
        List { indices: Vec::new(), item: Box::new(|_| None) }
    }
}

impl<T: Serialize> Serialize for List<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

/// Prints the same text as [`output::json`] returns.
pub fn print_json(value: &impl Serialize) {
    let mut out = Pieces(Vec::new());
    // `output::print` records a failed write, and the program reports it before it exits.
    if serde_json::to_writer_pretty(&mut out, value).is_ok() {
        out.0.push(b'\n');
        let _ = out.flush();
    }
}

/// Collects JSON text for standard output.
struct Pieces(Vec<u8>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.extend_from_slice(bytes);
        // A piece must not end within a character.
        if self.0.len() >= PIECE_BYTES && bytes.last().is_some_and(u8::is_ascii) {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let is_printed = output::print_verbatim(&escape::json(&String::from_utf8_lossy(&self.0)));
        self.0.clear();
        if is_printed { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }
}
