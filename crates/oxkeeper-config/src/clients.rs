//! The client port, its connections and their sessions.
//!
//! Source: `docs/spec/operations.md` 1.5.

use std::ops::{Deref, DerefMut};

use oxkeeper_api::settings::{KeeperSettings, LimitSettings};
use oxkeeper_proto::client::MultiReadLimits;
use oxkeeper_proto::ensemble::HostPort;

use super::LoadError;
use super::settings::Settings;

/// Lowest `jute.maxbuffer.extrasize`, as in Apache ZooKeeper. It leaves space for the headers that
/// servers add to a request of full length.
const MIN_EXTRA_SIZE: i64 = 1024;

/// The limits of client connections and their requests.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientConfig {
    /// `maxClientCnxns`: maximum number of connections from one address; 0 means no limit.
    pub max_per_address: usize,
    /// `maxCnxns`: maximum number of connections in total; 0 means no limit.
    pub max_total: usize,
    /// `clientTcpKeepAlive`.
    pub keepalive: bool,
    /// `nio.sessionlessCnxnTimeout`: time to begin a session, in ms.
    pub sessionless_timeout_ms: u64,
    /// `jute.maxbuffer.extrasize`: the bytes by which a record that a server creates may exceed
    /// `jute.maxbuffer`.
    pub extra_size: usize,
    /// The limits that the replica enforces on requests and new sessions.
    pub limits: LimitSettings,
}

/// Lets `clients.max_buffer` stand for `clients.limits.max_buffer`.
impl Deref for ClientConfig {
    type Target = LimitSettings;

    fn deref(&self) -> &LimitSettings {
        &self.limits
    }
}

impl DerefMut for ClientConfig {
    fn deref_mut(&mut self) -> &mut LimitSettings {
        &mut self.limits
    }
}

/// Settings of connections and requests.
pub(super) fn read(settings: &Settings) -> Result<ClientConfig, LoadError> {
    let limits = read_limits(settings);
    let default_extra = i64::try_from(limits.max_buffer).unwrap_or(i64::MAX);
    let extra_size = settings.integer_or("jute.maxbuffer.extrasize", default_extra);
    Ok(ClientConfig {
        max_per_address: settings.number::<i32>("maxClientCnxns")?.max(0).unsigned_abs() as usize,
        max_total: settings.integer::<i32>("maxCnxns").max(0).unsigned_abs() as usize,
        keepalive: settings.flag("clientTcpKeepAlive"),
        sessionless_timeout_ms: settings.integer("nio.sessionlessCnxnTimeout"),
        extra_size: usize::try_from(extra_size.max(MIN_EXTRA_SIZE)).unwrap_or(usize::MAX),
        limits,
    })
}

fn read_limits(settings: &Settings) -> LimitSettings {
    LimitSettings {
        max_buffer: settings.process_integer("jute.maxbuffer"),
        global_outstanding: settings.integer("globalOutstandingLimit"),
        throttle_max_requests: settings.integer("request_throttle_max_requests"),
        throttled_op_wait_ms: settings.integer("throttled_op_wait_time"),
        large_threshold: settings.integer("largeRequestThreshold"),
        large_max_bytes: settings.integer("largeRequestMaxBytes"),
        multi_read: MultiReadLimits {
            max_ops: settings.integer("multiRead.maxOps"),
            max_response_bytes: settings.long("multiRead.maxResponseBytes"),
        },
        connection_tokens: settings.integer("connection_throttle_tokens"),
        connection_fill_ms: settings.integer("connection_throttle_fill_time"),
        connection_fill_count: settings.integer("connection_throttle_fill_count"),
        connection_weights: settings.flag("connection_throttle_weight_enabled"),
        connection_weight_new: settings.integer("connection_throttle_global_session_weight"),
        connection_weight_renewed: settings.integer("connection_throttle_renew_session_weight"),
        ..LimitSettings::DEFAULT
    }
}

pub(super) fn read_keeper(settings: &Settings) -> KeeperSettings {
    let mut keeper = KeeperSettings::default();
    let key = "oxkeeper.keeperExtensions";
    keeper.enabled = settings.process(key).is_none_or(|setting| settings.is_on(setting, key));
    if let Some(zone) = settings.process("oxkeeper.availabilityZone") {
        keeper.availability_zone.clone_from(&zone.text);
    }
    if settings.property("multiRead.maxOps").is_some() {
        keeper.max_read_ops = Some(settings.integer("multiRead.maxOps"));
    }
    if settings.property("multiRead.maxResponseBytes").is_some() {
        keeper.max_response_bytes = Some(settings.long("multiRead.maxResponseBytes"));
    }
    let key = "oxkeeper.keeperRemoveRecursive";
    keeper.advertises_remove_recursive =
        settings.process(key).is_some_and(|setting| settings.is_on(setting, key));
    keeper
}

pub(super) fn read_address(settings: &Settings) -> Result<Option<HostPort>, LoadError> {
    for (address, port) in
        [("clientPortAddress", "clientPort"), ("secureClientPortAddress", "secureClientPort")]
    {
        if let Some(setting) = settings.get(address)
            && settings.port(port)?.is_none()
        {
            let message = format!("{address} is set but {port} is not set");
            return Err(setting.wrong(message, format!("Set {port}, or remove {address}")));
        }
    }
    let Some(port) = settings.port("clientPort")? else { return Ok(None) };
    let host = settings.get("clientPortAddress").map_or("0.0.0.0", |setting| &setting.text);
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Ok(Some(HostPort { host: host.to_owned(), port }))
}

pub(super) fn read_session_limits(
    settings: &Settings,
    tick_ms: u64,
) -> Result<(i32, i32), LoadError> {
    let ticks = |n: u64| i32::try_from(tick_ms * n).unwrap_or(i32::MAX);
    let limit = |key, ticks| match settings.number(key)? {
        -1 => Ok(ticks),
        set => Ok(set),
    };
    let min = limit("minSessionTimeout", ticks(2))?;
    let max = limit("maxSessionTimeout", ticks(20))?;
    if min > max {
        let key = match settings.get("minSessionTimeout") {
            Some(_) => "minSessionTimeout",
            None => "maxSessionTimeout",
        };
        let message = "minSessionTimeout must not be larger than maxSessionTimeout";
        let hint = format!(
            "They are {min} and {max} ms; the defaults are 2 and 20 times tickTime. Lower the \
             first or raise the second"
        );
        return Err(settings.about(key, message, &hint));
    }
    Ok((min, max))
}
