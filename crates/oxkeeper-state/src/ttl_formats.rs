//! Tells the two formats of a TTL znode's owner field apart, which no file declares.
//!
//! With `emulate353TTLNodes`, Oxkeeper stores new TTL znodes in the format of Apache ZooKeeper
//! 3.5.3, while Apache ZooKeeper only reads that format. The transaction is the same for both
//! formats, but its digest differs. Source: `docs/spec/client-protocol.md` 7.4.

use oxkeeper_proto::SessionId;
use oxkeeper_proto::txn::{CreateMode, Payload, Txn};

use crate::{OwnerKind, OwnerRules, State};

/// The top byte of a TTL in the format of 3.5.3, and of the session ids of server 128.
const OLD_TTL: u8 = 0x80;
/// The top byte of a TTL in the current format, and of the session ids of server 255.
const CURRENT_TTL: u8 = 0xff;

fn top_byte(owner: i64) -> u8 {
    owner.to_be_bytes()[0]
}

/// Reads the owner fields of a server whose settings are unknown.
///
/// Each format of TTLs overlaps with the session ids of one server, so an ensemble can use only
/// one of the two. The sessions show which.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwnerReader {
    has_server_128: bool,
    has_server_255: bool,
}

impl OwnerReader {
    /// Notes a session. Call it for all sessions before [`OwnerReader::kind`].
    pub fn session(&mut self, id: SessionId) {
        self.has_server_128 |= top_byte(id) == OLD_TTL;
        self.has_server_255 |= top_byte(id) == CURRENT_TTL;
    }

    /// The meaning of the owner field `owner`.
    pub fn kind(self, owner: i64) -> OwnerKind {
        self.rules(top_byte(owner) == OLD_TTL).kind(owner)
    }

    fn rules(self, looks_old: bool) -> OwnerRules {
        OwnerRules {
            extended_types: !self.has_server_255,
            emulate_353_ttl: looks_old && !self.has_server_128,
        }
    }
}

impl State {
    /// Adopts the [`OwnerRules`] that the sessions and znodes imply. Call it on the result of
    /// [`crate::StateDatabase::with_unknown_settings`] after the last transaction, because a fuzzy
    /// snapshot can hold an ephemeral znode without its session.
    pub fn infer_owner_rules(&mut self) {
        let mut reader = OwnerReader::default();
        self.sessions().for_each(|(id, _)| reader.session(id));
        let looks_old = self.options.owners.emulate_353_ttl
            || self.ephemerals.keys().any(|owner| top_byte(*owner) == OLD_TTL);
        let rules = reader.rules(looks_old);
        if rules == self.options.owners {
            return;
        }
        let nodes = (0..self.tree.slots()).filter_map(|slot| self.tree.at_slot(slot));
        let affected: Vec<_> = nodes.filter(|node| self.tree.owner(*node) < 0).collect();
        affected.iter().for_each(|node| self.unregister_owner(*node));
        self.options.owners = rules;
        self.tree.set_owner_rules(rules);
        affected.iter().for_each(|node| self.register_owner(*node, self.tree.owner(*node)));
    }

    /// Gives the TTL znodes that `payload` has just created the format that `digest` confirms.
    #[inline]
    pub(crate) fn match_ttl_format(&mut self, payload: &Payload<'_>, digest: u64) {
        let is_old = self.options.owners.emulate_353_ttl;
        let reads_both = is_old || self.infers_settings;
        if !reads_both || !self.options.digests || self.has_digest(digest) {
            return;
        }
        self.set_ttl_format(payload, !is_old);
        if !self.has_digest(digest) {
            // No digest matches while a fuzzy snapshot is completed. Such snapshots come from
            // Apache ZooKeeper, which writes the current format.
            self.set_ttl_format(payload, is_old && self.is_verified());
        }
    }

    #[cold]
    fn set_ttl_format(&mut self, payload: &Payload<'_>, emulate_353_ttl: bool) {
        let owner_in = |emulate_353_ttl, mode| {
            OwnerRules { extended_types: true, emulate_353_ttl }.owner(mode, 0)
        };
        let parts = match &payload.txn {
            Txn::Multi(parts) => &parts[..],
            txn => std::slice::from_ref(txn),
        };
        for part in parts {
            // A multi may have replaced the znode, and a fuzzy snapshot may hold a later one.
            if let Txn::Create(create) = part
                && matches!(create.mode, CreateMode::Ttl { .. })
                && let Some(node) = self.tree.lookup(&create.path)
                && self.tree.persisted(node).czxid == payload.header.zxid
                && self.tree.owner(node) == owner_in(!emulate_353_ttl, create.mode)
            {
                let owner = owner_in(emulate_353_ttl, create.mode);
                self.unregister_owner(node);
                self.change_stat(node, &create.path, |stat| stat.ephemeral_owner = owner);
                self.register_owner(node, owner);
            }
        }
    }
}
