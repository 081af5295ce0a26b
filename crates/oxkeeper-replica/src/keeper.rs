//! The limits of ClickHouse Keeper's extensions, and the paths through which a client detects them.
//!
//! Source: `docs/spec/keeper-extensions.md` 1.

use oxkeeper_api::settings::KeeperSettings;
use oxkeeper_proto::client::MultiReadLimits;
use oxkeeper_proto::keeper::{self, Feature, Features};
use oxkeeper_proto::{OpCode, Reader};
use oxkeeper_state::State;
use oxkeeper_state::serve::Dialect;

use crate::shared::Shared;

/// Keeper's form of multiRead may be this long even if `jute.maxbuffer` is lower. ClickHouse does
/// not split a multiRead, so reads that work one by one would otherwise fail.
pub(crate) const MAX_MULTI_READ_BYTES: usize = 128 << 20;
/// The default limit of the data and names in one reply to ClickHouse.
const MAX_RESPONSE_BYTES: i64 = 1 << 30;

/// Returns the subset of `served` to advertise to ClickHouse. Recursive removal is left out by
/// default: a removal too large for one transaction is refused, and ClickHouse does not always
/// handle that error.
pub fn advertised(settings: &KeeperSettings, served: Features) -> Features {
    match settings.advertises_remove_recursive {
        true => served,
        false => served.without(Feature::RemoveRecursive),
    }
}

/// Returns Keeper's limits for the read `op`, or `None` if the usual multiRead limits apply.
/// `ListWithData` gets Keeper's limits only for ClickHouse, because Oxkeeper's own tools rely on
/// large lists being refused.
#[inline]
pub(crate) fn read_limits(
    settings: &KeeperSettings,
    dialect: Dialect,
    op: i32,
) -> Option<MultiReadLimits> {
    let applies = dialect != Dialect::ZooKeeper && op == OpCode::MultiRead.code()
        || dialect == Dialect::Keeper && op == OpCode::ListWithData.code();
    applies.then(|| MultiReadLimits {
        max_ops: settings.max_read_ops.unwrap_or(0),
        max_response_bytes: settings.max_response_bytes.unwrap_or(MAX_RESPONSE_BYTES),
    })
}

/// A virtual path below `/keeper`, which the server answers without a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SystemPath {
    FeatureFlags,
    ApiVersion,
    MaxRequestSize,
    AvailabilityZone,
}

impl SystemPath {
    /// Returns the virtual path that the request reads, or `None` for an ordinary request.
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

    /// Returns the path's data for the request `xid`, and the features that the client may now use.
    pub fn answer(self, shared: &Shared, xid: i32) -> (Vec<u8>, Features) {
        match self {
            SystemPath::FeatureFlags => {
                let features = shared.keeper_features();
                let flags = match xid {
                    keeper::ALL_FEATURES_XID => features,
                    _ => advertised(&shared.settings.keeper, features),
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
