//! Encodes the request for one page of a znode's children, and its reply.
//!
//! The request is a getChildren2 for a path that no znode can have, so that any other server answers
//! NoNode. Source: `docs/spec/controls.md` 5.

use crate::{Encode, Reader};

const PREFIX: &str = "/zookeeper/\u{1}page/1/";

/// The arguments of a request for a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRequest<'a> {
    /// The parent.
    pub path: &'a str,
    /// [`PageEnd::next`] of the previous page, or 0.
    pub cursor: u64,
    /// The time for [`PageEnd::old_zxid`], in ms since 1970.
    pub before_ms: i64,
}

impl PageRequest<'_> {
    /// The path of the getChildren2.
    pub fn to_path(&self) -> String {
        format!("{PREFIX}{},{},{}", self.cursor, self.before_ms, self.path)
    }

    /// Decodes the path of a getChildren2. Returns `None` for an ordinary one.
    pub fn of(path: &str) -> Option<PageRequest<'_>> {
        let mut parts = path.strip_prefix(PREFIX)?.splitn(3, ',');
        let (cursor, before_ms) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(PageRequest { path: parts.next()?, cursor, before_ms })
    }
}

/// The fields that follow the names and the stat in the reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PageEnd {
    /// Whether this page follows the previous one. A cursor is valid on one connection only, and
    /// the list begins again on another.
    pub is_continued: bool,
    /// The cursor of the next page, or 0 if this is the last.
    pub next: u64,
    /// The newest zxid that is known to be older than [`PageRequest::before_ms`], or 0.
    pub old_zxid: i64,
}

impl PageEnd {
    /// Appends the fields to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.is_continued.encode(out);
        self.next.cast_signed().encode(out);
        self.old_zxid.encode(out);
    }

    /// Decodes the fields. Returns `None` if they are malformed.
    pub fn read(reader: &mut Reader<'_>) -> Option<PageEnd> {
        Some(PageEnd {
            is_continued: reader.bool().ok()?,
            next: reader.long().ok()?.cast_unsigned(),
            old_zxid: reader.long().ok()?,
        })
    }
}
