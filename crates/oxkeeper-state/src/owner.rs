//! Interprets a znode's `ephemeralOwner` field, which holds a session id or marks a container or a
//! TTL znode.
//!
//! Source: `docs/spec/client-protocol.md` 7.4, `docs/spec/storage-formats.md` 6.2.

use oxkeeper_proto::ids::{ServerId, first_session_id};
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::txn::CreateMode;
use oxkeeper_proto::{SessionId, Stat};

/// Owner field of a container.
pub const CONTAINER_OWNER: i64 = i64::MIN;
/// Largest time to live of a node, in ms.
pub const MAX_TTL_MS: i64 = (1 << 40) - 1;
/// Top byte of the owner field of a TTL node.
const EXTENDED: u64 = 0xff << 56;
/// How far a server sets back the clock in its session ids if it cannot use its own top byte: a
/// quarter of the clock's range, or 8.7 years.
const BORROWED_CLOCK_OFFSET_MS: i64 = 1 << 38;

/// Whether two session ids come from the same server, if they were made within four years.
pub fn are_of_one_server(a: SessionId, b: SessionId) -> bool {
    // The clock begins at bit 16, and wraps around below the top byte.
    let distance_ms = (a.wrapping_sub(b) << 8 >> 24).abs();
    a >> 56 == b >> 56 && distance_ms < BORROWED_CLOCK_OFFSET_MS / 2
}

/// Whether an owner field is a TTL in either format, whatever the settings are. Few session ids
/// have this form, and only those of the servers 128 and 255.
pub(crate) fn has_ttl_form(owner: i64) -> bool {
    [EXTENDED as i64, i64::MIN].contains(&(owner & !MAX_TTL_MS))
}

/// The kind of znode that an owner field stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerKind {
    /// A plain node.
    None,
    /// Reaped once its last child is gone.
    Container,
    /// Reaped when it has no children and has not been modified for `ttl_ms`.
    Ttl {
        /// The time to live, in ms.
        ttl_ms: i64,
    },
    /// Dies with its session.
    Ephemeral(SessionId),
}

/// How owner fields are read; must be alike on all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnerRules {
    /// `extendedTypesEnabled`: without it a TTL node is an ephemeral of an unknown session.
    pub extended_types: bool,
    /// `emulate353TTLNodes`: any negative owner but a container's is a TTL, as 3.5.3 wrote it.
    pub emulate_353_ttl: bool,
}

impl Default for OwnerRules {
    fn default() -> Self {
        OwnerRules { extended_types: true, emulate_353_ttl: false }
    }
}

impl OwnerRules {
    /// Returns the kind of a znode with the owner field `owner`.
    pub fn kind(self, owner: i64) -> OwnerKind {
        match owner {
            0 => OwnerKind::None,
            CONTAINER_OWNER => OwnerKind::Container,
            _ if self.extended_types && self.emulate_353_ttl && owner < 0 => {
                // Apache ZooKeeper writes the current format even with this setting.
                let is_current = (owner & !MAX_TTL_MS) as u64 == EXTENDED;
                OwnerKind::Ttl { ttl_ms: owner & if is_current { MAX_TTL_MS } else { i64::MAX } }
            }
            _ if self.extended_types && owner as u64 & EXTENDED == EXTENDED => {
                // Bits 40 to 55 select an extended type, and only 0 (TTL) is defined. A node of
                // another type is kept as a plain node, so that it is not lost.
                let low = owner & !(EXTENDED as i64);
                if low <= MAX_TTL_MS { OwnerKind::Ttl { ttl_ms: low } } else { OwnerKind::None }
            }
            session => OwnerKind::Ephemeral(session),
        }
    }

    /// Whether session ids that begin with the id of `server` would be read as TTLs.
    pub fn reserves_ids_of(self, server: ServerId) -> bool {
        !matches!(self.kind(first_session_id(server, 1)), OwnerKind::Ephemeral(_))
    }

    /// The first session id of a `server` that starts at the wall time `now_ms`.
    ///
    /// If its top byte is reserved, the server borrows the complement, which is 0 for server 255.
    /// A member may have that id, so the clock is set back to keep their sessions 2^54 ids apart.
    pub fn first_session_id(self, server: ServerId, now_ms: i64) -> SessionId {
        match self.reserves_ids_of(server) {
            true => first_session_id(!server, now_ms.wrapping_sub(BORROWED_CLOCK_OFFSET_MS)),
            false => first_session_id(server, now_ms),
        }
    }

    /// The owner field of a node created by `session`.
    pub fn owner(self, mode: CreateMode, session: SessionId) -> i64 {
        match mode {
            CreateMode::Persistent => 0,
            CreateMode::Ephemeral => session,
            CreateMode::Container => CONTAINER_OWNER,
            CreateMode::Ttl { ttl_ms } if self.emulate_353_ttl => ttl_ms | i64::MIN,
            CreateMode::Ttl { ttl_ms } => EXTENDED as i64 | (ttl_ms & MAX_TTL_MS),
        }
    }

    /// Converts a stored stat to the one that clients see (`docs/spec/client-protocol.md` 7.2).
    pub fn client_stat(self, stat: &StatPersisted, data_length: usize, children: u32) -> Stat {
        let ephemeral_owner = match self.kind(stat.ephemeral_owner) {
            OwnerKind::Ephemeral(session) => session,
            _ => 0,
        };
        Stat {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime,
            mtime: stat.mtime,
            version: stat.version,
            cversion: stat.cversion.wrapping_mul(2).wrapping_sub(children as i32),
            aversion: stat.aversion,
            ephemeral_owner,
            data_length: data_length as i32,
            num_children: children as i32,
            pzxid: stat.pzxid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mode_survives_its_owner_field() {
        let rules = OwnerRules::default();
        let session = 0x0100_0001_641f_0000;
        assert_eq!(rules.kind(rules.owner(CreateMode::Persistent, session)), OwnerKind::None);
        assert_eq!(
            rules.kind(rules.owner(CreateMode::Ephemeral, session)),
            OwnerKind::Ephemeral(session)
        );
        assert_eq!(rules.kind(rules.owner(CreateMode::Container, session)), OwnerKind::Container);
        for ttl_ms in [1, 1000, MAX_TTL_MS] {
            let mode = CreateMode::Ttl { ttl_ms };
            assert_eq!(rules.kind(rules.owner(mode, session)), OwnerKind::Ttl { ttl_ms });
        }
        assert_eq!(rules.owner(CreateMode::Ttl { ttl_ms: 5 }, 0), -72_057_594_037_927_931);
    }

    #[test]
    fn the_sessions_of_every_server_can_own_ephemerals_and_are_far_from_all_others() {
        for emulate_353_ttl in [false, true] {
            let rules = OwnerRules { extended_types: true, emulate_353_ttl };
            let first = |server, days: i64| rules.first_session_id(server, days * 86_400_000);
            for server in 0..=255 {
                let id = first(server, 20_000);
                assert_eq!(rules.kind(id), OwnerKind::Ephemeral(id));
                let near = (0..=255).filter(|other| are_of_one_server(id, first(*other, 21_000)));
                assert!(near.eq([server]), "server {server}");
            }
        }
    }

    #[test]
    fn without_extended_types_a_ttl_node_is_an_ephemeral() {
        let rules = OwnerRules { extended_types: false, emulate_353_ttl: false };
        let owner = OwnerRules::default().owner(CreateMode::Ttl { ttl_ms: 5 }, 0);
        assert_eq!(rules.kind(owner), OwnerKind::Ephemeral(owner));
    }

    #[test]
    fn the_353_form_is_read_when_asked_for() {
        let rules = OwnerRules { extended_types: true, emulate_353_ttl: true };
        let owner = rules.owner(CreateMode::Ttl { ttl_ms: 77 }, 0);
        assert_eq!(owner, i64::MIN + 77);
        assert_eq!(rules.kind(owner), OwnerKind::Ttl { ttl_ms: 77 });
        assert_eq!(rules.kind(CONTAINER_OWNER), OwnerKind::Container);
    }
}
