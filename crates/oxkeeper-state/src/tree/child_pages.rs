//! Finds the children of one parent in the order of their slots.
//!
//! Unlike a position among the siblings, a slot stays valid when children are deleted.

use sha1::{Digest, Sha1};

use super::{NodeId, Tree};

impl Tree {
    /// Returns the node in `slot` if it is a child of `parent`.
    pub(crate) fn child_at_slot(&self, parent: NodeId, slot: u32) -> Option<NodeId> {
        self.at_slot(slot).filter(|node| self.parent(*node) == Some(parent))
    }

    /// A number other than 0 that tells `connection` from the connections of other servers, whose
    /// slots differ. It does not reveal the seed.
    pub(crate) fn cursor_tag(&self, connection: u64) -> u32 {
        let hash = Sha1::new().chain_update(self.seed.to_be_bytes());
        let hash = hash.chain_update(connection.to_be_bytes()).finalize();
        u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]).max(1)
    }
}
