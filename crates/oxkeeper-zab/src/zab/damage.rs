//! Queries about a member whose files are damaged.

use super::Zab;

impl Zab {
    /// Whether this server's files are damaged, and no leader's snapshot has replaced them yet.
    pub fn is_damaged(&self) -> bool {
        self.core.damaged.is_some()
    }

    /// Whether the last attempt to replace the damaged files has found no room on the disk.
    pub fn lacks_room(&self) -> bool {
        self.core.damaged.is_some_and(|damaged| damaged.lacks_room())
    }
}
