//! Settings of ClickHouse Keeper's extensions, and the paths through which a client detects them.
//!
//! Source: `docs/spec/keeper-extensions.md` 1.

use oxkeeper_proto::keeper::{self, Feature, Features};
use oxkeeper_proto::{OpCode, Reader};
use oxkeeper_state::State;
use oxkeeper_state::serve::{Dialect, MultiReadLimits};

use crate::shared::Shared;

/// Settings of ClickHouse Keeper's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeeperSettings {
    /// `oxkeeper.keeperExtensions`.
    pub enabled: bool,
    /// `oxkeeper.availabilityZone`.
    pub availability_zone: String,
    /// `multiRead.maxOps`, if it is set. ClickHouse does not split its requests, so the default of
    /// that setting does not apply to Keeper's form of multiRead.
    pub max_read_ops: Option<i64>,
    /// `multiRead.maxResponseBytes`, if it is set. Its default does not apply either.
    pub max_response_bytes: Option<i64>,
    /// `oxkeeper.keeperRemoveRecursive`.
    pub advertises_remove_recursive: bool,
}

/// Keeper's form of multiRead may be this long even if `jute.maxbuffer` is lower. ClickHouse does
/// not split a multiRead, so reads that work one by one would otherwise fail.
pub(crate) const MAX_MULTI_READ_BYTES: usize = 128 << 20;
/// The default limit of the data and names in one reply to ClickHouse.
const MAX_RESPONSE_BYTES: i64 = 1 << 30;

impl KeeperSettings {
    /// The part of the `served` features that ClickHouse finds in the feature flags. A recursive
    /// removal must fit into one transaction, and ClickHouse does not always handle its refusal.
    pub fn advertised(&self, served: Features) -> Features {
        match self.advertises_remove_recursive {
            true => served,
            false => served.without(Feature::RemoveRecursive),
        }
    }

    /// Returns the limits of the read `op`, if they differ from those of ZooKeeper's multiRead.
    /// Only ClickHouse gets larger lists with data, because Oxkeeper's tools rely on their refusal.
    #[inline]
    pub(crate) fn read_limits(&self, dialect: Dialect, op: i32) -> Option<MultiReadLimits> {
        let applies = dialect != Dialect::ZooKeeper && op == OpCode::MultiRead.code()
            || dialect == Dialect::Keeper && op == OpCode::ListWithData.code();
        applies.then(|| MultiReadLimits {
            max_ops: self.max_read_ops.unwrap_or(0),
            max_response_bytes: self.max_response_bytes.unwrap_or(MAX_RESPONSE_BYTES),
        })
    }
}

impl Default for KeeperSettings {
    fn default() -> KeeperSettings {
        KeeperSettings {
            enabled: true,
            availability_zone: String::new(),
            max_read_ops: None,
            max_response_bytes: None,
            advertises_remove_recursive: false,
        }
    }
}

/// A path below `/keeper` that the server answers itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SystemPath {
    FeatureFlags,
    ApiVersion,
    MaxRequestSize,
    AvailabilityZone,
}

impl SystemPath {
    /// The path that the request reads, if the server must answer it without a znode.
    #[inline]
    pub fn of(shared: &Shared, state: &State, op: i32, body: &[u8]) -> Option<SystemPath> {
        if op != OpCode::GetData.code() || !body.get(4..)?.starts_with(b"/keeper/") {
            return None;
        }
        let mut reader = Reader::new(body);
        let (path, _watch) = (reader.string().ok()?, reader.bool().ok()?);
        let found = match &*path {
            keeper::FEATURE_FLAGS => SystemPath::FeatureFlags,
            keeper::API_VERSION => SystemPath::ApiVersion,
            keeper::MAX_REQUEST_SIZE => SystemPath::MaxRequestSize,
            keeper::AVAILABILITY_ZONE => SystemPath::AvailabilityZone,
            _ => return None,
        };
        let is_offered = shared.settings.keeper.enabled;
        (is_offered && state.tree.lookup(keeper::ROOT).is_none()).then_some(found)
    }

    /// Returns the path's data for the request `xid`, and the features that its reader may use.
    pub fn answer(self, shared: &Shared, xid: i32) -> (Vec<u8>, Features) {
        match self {
            SystemPath::FeatureFlags => {
                let features = shared.keeper_features();
                let flags = match xid {
                    keeper::ALL_FEATURES_XID => features,
                    _ => shared.settings.keeper.advertised(features),
                };
                (flags.data().to_vec(), features)
            }
            // Version 2 stands for the filtered list and multiRead.
            SystemPath::ApiVersion => (b"2".to_vec(), Features::READS),
            SystemPath::MaxRequestSize => {
                // ClickHouse applies this limit to both reads and writes, so report the higher one.
                let limit = shared.settings.limits.max_buffer.max(MAX_MULTI_READ_BYTES);
                (limit.to_string().into_bytes(), Features::NONE)
            }
            SystemPath::AvailabilityZone => {
                (shared.settings.keeper.availability_zone.clone().into_bytes(), Features::NONE)
            }
        }
    }
}
