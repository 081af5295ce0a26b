//! The settings of optional features and rules for requests, such as quotas and TTL znodes.
//!
//! Source: `docs/spec/operations.md` 1.5.

use super::Compat;
use super::settings::{Setting, Settings};

/// The optional features and rules for requests. Each field is one setting of Apache ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleConfig {
    /// `enforceQuota`.
    pub enforce_quota: bool,
    /// `reconfigEnabled`.
    pub reconfig: bool,
    /// `localSessionsEnabled`.
    pub local_sessions: bool,
    /// `localSessionsUpgradingEnabled`.
    pub upgraded_sessions: bool,
    /// `readonlymode.enabled`.
    pub read_only_mode: bool,
    /// `extendedTypesEnabled`.
    pub extended_types: bool,
    /// `emulate353TTLNodes`.
    pub emulate_353_ttl: bool,
    /// `znode.container.checkIntervalMs`.
    pub container_check_ms: u64,
    /// `znode.container.maxPerMinute`.
    pub container_max_per_minute: u32,
    /// `znode.container.maxNeverUsedIntervalMs`; 0: never.
    pub container_never_used_ms: i64,
    /// `closeSessionTxn.enabled`.
    pub close_session_lists_paths: bool,
}

/// Settings of requests.
pub(super) fn read(settings: &Settings, compat: &Compat) -> RuleConfig {
    RuleConfig {
        enforce_quota: settings.flag("enforceQuota"),
        reconfig: settings.get("reconfigEnabled").is_some_and(Setting::is_true),
        local_sessions: settings.get("localSessionsEnabled").is_some_and(Setting::is_true),
        upgraded_sessions: settings
            .get("localSessionsUpgradingEnabled")
            .is_some_and(Setting::is_true),
        read_only_mode: settings.process("readonlymode.enabled").is_some_and(Setting::is_true),
        extended_types: settings.flag("extendedTypesEnabled"),
        emulate_353_ttl: settings.flag("emulate353TTLNodes"),
        container_check_ms: settings.process_integer("znode.container.checkIntervalMs"),
        container_max_per_minute: settings.process_integer("znode.container.maxPerMinute"),
        container_never_used_ms: match settings.process("znode.container.maxNeverUsedIntervalMs") {
            Some(_) => settings.process_long("znode.container.maxNeverUsedIntervalMs"),
            None => compat.never_used_ms,
        },
        close_session_lists_paths: settings.flag("closeSessionTxn.enabled"),
    }
}
