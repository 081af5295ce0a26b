//! The tree digests of Apache ZooKeeper servers that do not run with UTF-8.
//!
//! Apache ZooKeeper hashes each path in the JVM's default character set, which follows the locale
//! up to Java 17. A tree with a non-ASCII path therefore has one valid digest for each character
//! set. Source: `docs/spec/storage-formats.md` 9.

use crc32fast::Hasher;

use crate::State;
use crate::digest::{STAT_BYTES, counts};

/// The character set in which a server hashes paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Charset {
    /// UTF-8, which Oxkeeper always uses.
    Utf8,
    /// US-ASCII, as with `LANG=C` or without a locale.
    Ascii,
    /// ISO-8859-1.
    Latin1,
}

/// The differences between a tree's digest in UTF-8 and in the other character sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offsets {
    ascii: u64,
    latin1: u64,
}

impl Offsets {
    /// Includes a znode that has `data_len` bytes of data, and the node digest `digest` in UTF-8.
    #[inline]
    pub fn add(&mut self, path: &str, data_len: usize, digest: u64) {
        if !path.is_ascii() {
            self.update(path, data_len, digest, u64::wrapping_add);
        }
    }

    /// Undoes a call of [`Offsets::add`] with the same arguments.
    #[inline]
    pub fn remove(&mut self, path: &str, data_len: usize, digest: u64) {
        if !path.is_ascii() {
            self.update(path, data_len, digest, u64::wrapping_sub);
        }
    }

    /// The character set in which a tree with the digest `utf8` has the digest `recorded`, if any.
    pub fn charset_of(&self, utf8: u64, recorded: u64) -> Option<Charset> {
        let all = [Charset::Utf8, Charset::Ascii, Charset::Latin1];
        all.into_iter().find(|charset| self.convert(utf8, *charset) == recorded)
    }

    fn convert(&self, utf8: u64, charset: Charset) -> u64 {
        match charset {
            Charset::Utf8 => utf8,
            Charset::Ascii => utf8.wrapping_add(self.ascii),
            Charset::Latin1 => utf8.wrapping_add(self.latin1),
        }
    }

    #[cold]
    fn update(&mut self, path: &str, data_len: usize, digest: u64, apply: fn(u64, u64) -> u64) {
        if !counts(path) {
            return;
        }
        let of_path = crc32fast::hash(path.as_bytes());
        let rest = Hasher::new_with_initial_len(digest as u32, (data_len + STAT_BYTES) as u64);
        for (offset, highest) in [(&mut self.ascii, '\u{7f}'), (&mut self.latin1, '\u{ff}')] {
            let encoded = path.chars().map(|it| if it <= highest { it as u8 } else { b'?' });
            let difference = of_path ^ crc32fast::hash(&encoded.collect::<Vec<_>>());
            // A CRC is linear, so the path can be exchanged without hashing the data again.
            let mut crc = Hasher::new_with_initial(difference);
            crc.combine(&rest);
            *offset = apply(*offset, u64::from(crc.finalize()).wrapping_sub(digest));
        }
    }
}

/// The sentence that is added to a digest mismatch if [`State::digest_depends_on_charset`].
pub(crate) const UNKNOWN_CHARSET_HINT: &str = "Some paths are not ASCII, so the data may be intact if the \
    digest comes from Apache ZooKeeper with a locale whose character set is not UTF-8, ASCII or \
    ISO-8859-1";

impl State {
    /// Whether a server with this tree could have recorded `digest`, in any known character set.
    pub fn has_digest(&self, digest: u64) -> bool {
        self.offsets.charset_of(self.digest, digest).is_some()
    }

    /// The tree digest in the character set of the last digest that has matched.
    pub fn logged_digest(&self) -> u64 {
        self.offsets.convert(self.digest, self.charset)
    }

    /// Whether the digest covers a path that is not ASCII.
    pub fn digest_depends_on_charset(&self) -> bool {
        self.offsets != Offsets::default()
    }

    /// As [`State::has_digest`], but remembers the character set and logs a change of it.
    pub(crate) fn accept_digest(&mut self, digest: u64) -> bool {
        if self.logged_digest() == digest {
            return true;
        }
        let Some(charset) = self.offsets.charset_of(self.digest, digest) else { return false };
        self.charset = charset;
        if charset != Charset::Utf8 && !self.infers_settings {
            tracing::warn!(
                "Transaction {} comes from an Apache ZooKeeper server without a UTF-8 locale, \
                 which computes other digests for non-ASCII paths. The data is equal. That server \
                 will report digest mismatches for transactions that Oxkeeper has proposed, unless \
                 it runs with -Dfile.encoding=UTF-8.",
                self.last_zxid
            );
        }
        true
    }
}
