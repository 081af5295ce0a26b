//! Settings of ClickHouse Keeper's extensions, and the paths through which a client detects them.
//!
//! Source: `docs/spec/keeper-extensions.md` 1.

use oxkeeper_proto::keeper::{self, Features};
use oxkeeper_proto::{OpCode, Reader};
use oxkeeper_state::State;

use crate::shared::Shared;

/// Settings of ClickHouse Keeper's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeeperSettings {
    /// `oxkeeper.keeperExtensions`.
    pub enabled: bool,
    /// `oxkeeper.availabilityZone`.
    pub availability_zone: String,
    /// Maximum number of reads in Keeper's form of multiRead; 0 or less means no limit. ClickHouse
    /// does not split its requests, so the default of `multiRead.maxOps` does not apply.
    pub max_read_ops: i64,
}

/// The settings of a server that was given none.
pub(crate) static DEFAULT: KeeperSettings =
    KeeperSettings { enabled: true, availability_zone: String::new(), max_read_ops: 0 };

impl Default for KeeperSettings {
    fn default() -> KeeperSettings {
        DEFAULT.clone()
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
        let is_offered = shared.keeper_settings().enabled;
        (is_offered && state.tree.lookup(keeper::ROOT).is_none()).then_some(found)
    }

    /// Returns the path's data, and the features that it promises to its reader.
    pub fn answer(self, shared: &Shared) -> (Vec<u8>, Features) {
        match self {
            SystemPath::FeatureFlags => {
                let features = shared.keeper_features();
                (features.data().to_vec(), features)
            }
            // Version 2 stands for the filtered list and multiRead.
            SystemPath::ApiVersion => (b"2".to_vec(), Features::READS),
            SystemPath::MaxRequestSize => {
                (shared.settings.limits.max_buffer.to_string().into_bytes(), Features::NONE)
            }
            SystemPath::AvailabilityZone => {
                (shared.keeper_settings().availability_zone.clone().into_bytes(), Features::NONE)
            }
        }
    }
}
