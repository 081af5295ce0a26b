//! The data of a znode of the backup, as far as it is kept in memory.

use std::cell::Cell;

use sha2::{Digest, Sha256};

/// Data of up to this many bytes is shown in the difference. Of longer data only the size is.
pub const MAX_SHOWN_BYTES: usize = 60;
/// The first byte of a summary that holds the whole data.
const WHOLE: u8 = 0;
/// The first byte of a summary that holds the length and the hash of the data.
const HASHED: u8 = 1;

/// The first half of a SHA-256.
type Hash = [u8; 16];

/// The data of a znode, or enough to recognize it.
#[derive(Clone, Debug)]
pub enum Value {
    /// No data, which differs from empty data.
    Null,
    /// Data that is kept in memory.
    Whole(Box<[u8]>),
    /// To write this data, the restore reads it from the backup again.
    Hashed {
        /// The number of bytes.
        length: u32,
        /// The hash by which the data is recognized.
        hash: Hash,
    },
}

impl Value {
    /// Reads the output of [`summarize`]. An empty summary stands for empty data.
    pub fn of_summary(summary: Option<&[u8]>) -> Value {
        match summary {
            None => Value::Null,
            Some([HASHED, a, b, c, d, hash @ ..]) => Value::Hashed {
                length: u32::from_le_bytes([*a, *b, *c, *d]),
                hash: hash.try_into().expect("a summary has a whole hash"),
            },
            Some(summary) => Value::Whole(summary.get(1..).unwrap_or_default().into()),
        }
    }

    /// The number of bytes, or `None` for null.
    pub fn length(&self) -> Option<usize> {
        match self {
            Value::Null => None,
            Value::Whole(data) => Some(data.len()),
            Value::Hashed { length, .. } => Some(*length as usize),
        }
    }

    /// The data, if it is in memory and not null.
    pub fn whole(&self) -> Option<&[u8]> {
        if let Value::Whole(data) = self { Some(data) } else { None }
    }

    /// Whether this is the value of `data`.
    pub fn matches(&self, data: Option<&[u8]>) -> bool {
        match (self, data) {
            (Value::Hashed { length, hash }, data) => {
                data.is_some_and(|data| data.len() == *length as usize && hash_of(data) == *hash)
            }
            _ => self.whole() == data,
        }
    }
}

/// Appends the summary of `data` to `out`. Short data is kept whole. So is longer data until it has
/// used up `spare_bytes`, which saves a small restore from reading the backup twice.
pub fn summarize(data: &[u8], spare_bytes: &Cell<usize>, out: &mut Vec<u8>) {
    let cost = if data.len() <= MAX_SHOWN_BYTES { 0 } else { data.len() };
    if let Some(left) = spare_bytes.get().checked_sub(cost) {
        spare_bytes.set(left);
        out.push(WHOLE);
        out.extend_from_slice(data);
    } else {
        out.push(HASHED);
        out.extend_from_slice(&(data.len() as u32).to_le_bytes());
        out.extend_from_slice(&hash_of(data));
    }
}

fn hash_of(data: &[u8]) -> Hash {
    *Sha256::digest(data).first_chunk().expect("a SHA-256 has 32 bytes")
}
