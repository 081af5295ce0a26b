//! The plain settings that the configuration passes to the replica.

use oxkeeper_proto::client::MultiReadLimits;

/// The configurable limits of the client port, with Apache ZooKeeper's names and defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct LimitSettings {
    /// `jute.maxbuffer`: longest frame in bytes.
    pub max_buffer: usize,
    /// `globalOutstandingLimit`: with more requests than this in progress, the server stops reading
    /// from connections that already have a request pending.
    pub global_outstanding: i64,
    /// `request_throttle_max_requests`: with this many in progress, new requests wait; 0 is off.
    pub throttle_max_requests: i64,
    /// `throttled_op_wait_time` in ms: a request that waited longer fails with -127; 0 is off.
    pub throttled_op_wait_ms: u64,
    /// `largeRequestThreshold`: a write above this many bytes counts as large; -1 is off.
    pub large_threshold: i64,
    /// `largeRequestMaxBytes`: the maximum total size of large requests in flight. A connection
    /// whose request would exceed it is closed.
    pub large_max_bytes: i64,
    /// `connection_throttle_tokens`; 0 is off.
    pub connection_tokens: i64,
    /// `connection_throttle_fill_time` in ms.
    pub connection_fill_ms: u64,
    /// `connection_throttle_fill_count`.
    pub connection_fill_count: i64,
    /// `connection_throttle_weight_enabled`.
    pub connection_weights: bool,
    /// The tokens that a new session takes from the connection throttle.
    pub connection_weight_new: i64,
    /// The tokens that a resumed session takes from the connection throttle.
    pub connection_weight_renewed: i64,
    /// `multiRead.maxOps` and `multiRead.maxResponseBytes`.
    pub multi_read: MultiReadLimits,
    /// Reads with large replies wait once all connections together have this many unsent bytes.
    pub unsent_output_bytes: usize,
}

impl LimitSettings {
    /// The default of each limit. The catalog of settings takes its defaults from here.
    pub const DEFAULT: LimitSettings = LimitSettings {
        max_buffer: oxkeeper_proto::jute::DEFAULT_MAX_BUFFER,
        global_outstanding: 1000,
        throttle_max_requests: 0,
        throttled_op_wait_ms: 0,
        large_threshold: -1,
        large_max_bytes: 104_857_600,
        connection_tokens: 0,
        connection_fill_ms: 1,
        connection_fill_count: 1,
        connection_weights: false,
        connection_weight_new: 3,
        connection_weight_renewed: 2,
        multi_read: MultiReadLimits::DEFAULT,
        unsent_output_bytes: 128 << 20,
    };
}

impl Default for LimitSettings {
    fn default() -> Self {
        LimitSettings::DEFAULT
    }
}

/// Settings of ClickHouse Keeper's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeeperSettings {
    /// `oxkeeper.keeperExtensions`: whether the extensions are offered to clients.
    pub enabled: bool,
    /// `oxkeeper.availabilityZone`.
    pub availability_zone: String,
    /// Maximum number of operations in a Keeper multiRead: `multiRead.maxOps`, or `None` (no limit)
    /// if unset. The usual default is ignored, because ClickHouse does not split its requests.
    pub max_read_ops: Option<i64>,
    /// Maximum reply size of a Keeper multiRead: `multiRead.maxResponseBytes`, or `None` if unset.
    /// `None` means 1 GiB, and not the setting's usual default.
    pub max_response_bytes: Option<i64>,
    /// `oxkeeper.keeperRemoveRecursive`: whether the feature flags advertise recursive removal.
    pub advertises_remove_recursive: bool,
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

/// The value of `oxkeeper.guard`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GuardMode {
    /// Requests are refused.
    #[default]
    Enforce,
    /// Requests that would be refused are counted and reported, and then served.
    Warn,
    /// Nothing is refused or reported.
    Off,
}

impl GuardMode {
    /// The name in `zoo.cfg`.
    pub fn name(self) -> &'static str {
        match self {
            GuardMode::Enforce => "enforce",
            GuardMode::Warn => "warn",
            GuardMode::Off => "off",
        }
    }

    /// Parses a name in any case.
    pub fn from_name(name: &str) -> Option<GuardMode> {
        let modes = [GuardMode::Enforce, GuardMode::Warn, GuardMode::Off];
        modes.into_iter().find(|mode| mode.name().eq_ignore_ascii_case(name))
    }
}
