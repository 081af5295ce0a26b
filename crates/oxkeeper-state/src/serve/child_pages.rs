//! Lists the children of a znode in pages, so that no reply grows with their number.
//!
//! A child that exists during the whole listing appears exactly once.
//! Source: `docs/spec/controls.md` 5.

use oxkeeper_proto::client::perms;
use oxkeeper_proto::extensions::{PageEnd, PageRequest};
use oxkeeper_proto::jute::{put_int, put_string};
use oxkeeper_proto::{Encode, ErrorCode};

use super::Read;
use crate::NodeId;

/// A list of up to this many bytes is a single page, which needs no search through the tree.
const MAX_WHOLE_BYTES: usize = 1 << 20;
/// A page of a longer list ends once its names have this many bytes.
const PAGE_BYTES: usize = 64 << 10;
/// Maximum number of slots that are searched for one page, which may therefore be empty.
const PAGE_SLOTS: u32 = 32 << 10;
/// The number of slots that one unit of work searches.
const SLOTS_PER_WORK: usize = 8;

impl Read<'_> {
    pub(super) fn child_page(
        &self,
        request: PageRequest<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let (tree, parent) = (&self.state.tree, self.readable(request.path, perms::READ)?);
        let tag = u64::from(tree.cursor_tag(self.context.watcher));
        let is_continued = request.cursor >> 32 == tag;
        let next = if is_continued {
            self.put_page(parent, request.cursor as u32, out)?
        } else if tree.large_child_list_bytes(parent) > MAX_WHOLE_BYTES {
            self.put_page(parent, 0, out)?
        } else {
            self.put_children(request.path, out)?;
            None
        };
        self.stat(parent).encode(out);
        let next = next.map_or(0, |slot| tag << 32 | u64::from(slot));
        let old_zxid = self.state.zxid_times.newest_before(request.before_ms).0;
        PageEnd { is_continued, next, old_zxid }.encode(out);
        Ok(())
    }

    /// Appends the names of the children from the slot `first` on. Returns the next page's slot.
    fn put_page(
        &self,
        parent: NodeId,
        first: u32,
        out: &mut Vec<u8>,
    ) -> Result<Option<u32>, ErrorCode> {
        let (tree, start) = (&self.state.tree, out.len());
        let end = first.saturating_add(PAGE_SLOTS).min(tree.slots());
        let (mut slot, mut count) = (first, 0_i32);
        put_int(out, count);
        while slot < end && out.len() - start < PAGE_BYTES {
            if let Some(child) = tree.child_at_slot(parent, slot) {
                put_string(out, tree.name(child));
                count += 1;
            }
            slot += 1;
        }
        out[start..start + 4].copy_from_slice(&count.to_be_bytes());
        self.spend((slot - first) as usize / SLOTS_PER_WORK + count as usize);
        self.reserve(out, 0)?;
        Ok((slot < tree.slots()).then_some(slot))
    }
}
