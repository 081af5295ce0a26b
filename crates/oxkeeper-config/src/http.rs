//! Where health and metrics are served.
//!
//! Source: `docs/spec/operations.md` 1.5, 4.3.

use std::time::Duration;

use oxkeeper_proto::ensemble::HostPort;

use super::LoadError;
use super::numbers::Reading;
use super::settings::{Setting, Settings};

/// The value of `metricsProvider.className` that turns the metrics port on.
pub const PROMETHEUS_PROVIDER: &str =
    "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";

/// `metricsProvider.*` of the Prometheus provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrometheusConfig {
    /// The address of the plaintext port, or `None` if there is no such port.
    pub address: Option<HostPort>,
    /// The address of the TLS port (`metricsProvider.httpsPort`), if there is one.
    pub secure_address: Option<HostPort>,
    /// Export `process_*` and `jvm_*` as well.
    pub process: bool,
}

/// The setting of an AdminServer command that exposes or replaces all data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Enabled {
    /// The command is disabled.
    Off,
    /// The setting is absent. The caller must be the super user.
    Guarded,
    /// The command is explicitly enabled, for every caller that the ACL of `/` permits.
    Asked,
}

/// The port of health checks and of the AdminServer's commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminConfig {
    /// Where it listens.
    pub address: HostPort,
    /// `admin.commandURL`: the URL path that precedes the name of a command.
    pub url: String,
    /// `admin.idleTimeout`: how long a connection may stay idle.
    pub idle: Duration,
    /// `admin.snapshot.enabled`
    pub snapshot: Enabled,
    /// `admin.restore.enabled`
    pub restore: Enabled,
    /// `admin.record.enabled`
    pub record: Enabled,
    /// `admin.rateLimiterIntervalInMS`: minimum time between two restores. As in Apache ZooKeeper,
    /// the minimum between two snapshots is a thousandth of it.
    pub interval: Duration,
    /// `IPAuthenticationProvider.usexforwardedfor`: whether the caller's address is taken from a
    /// proxy's `X-Forwarded-For` header.
    pub trusts_proxies: bool,
}

/// Reads the settings of the AdminServer. Returns `None` if it is off.
///
/// Unlike in Apache ZooKeeper, it takes `admin.serverPort` or `admin.enableServer=true` to open the
/// port, so that no port is open by accident.
pub(super) fn read_admin(settings: &Settings) -> Result<Option<AdminConfig>, LoadError> {
    let enable = settings.property("admin.enableServer").map(|setting| setting.text.as_str());
    let port = settings.property("admin.serverPort");
    let asked = enable.is_some_and(|text| text.eq_ignore_ascii_case("true")) || port.is_some();
    if !asked || enable == Some("false") {
        return Ok(None);
    }
    let number = settings.integer("admin.serverPort");
    let number = port.map_or(Ok(8080), |port| port_number(port, number))?;
    let Some(address) = http_address(settings.property("admin.serverAddress"), number) else {
        return Ok(None);
    };
    let url = settings.property("admin.commandURL").map_or("/commands", |setting| &setting.text);
    let enabled = |key| match (settings.property(key), settings.flag_or(key, true)) {
        (None, _) => Enabled::Guarded,
        (Some(_), true) => Enabled::Asked,
        (Some(_), false) => Enabled::Off,
    };
    let ms = |key| Duration::from_millis(settings.integer::<u32>(key).into());
    Ok(Some(AdminConfig {
        address,
        url: format!("/{}", url.trim_matches('/')),
        idle: ms("admin.idleTimeout"),
        snapshot: enabled("admin.snapshot.enabled"),
        restore: enabled("admin.restore.enabled"),
        record: enabled("admin.record.enabled"),
        interval: ms("admin.rateLimiterIntervalInMS"),
        trusts_proxies: settings.flag("IPAuthenticationProvider.usexforwardedfor"),
    }))
}

pub(super) fn read_prometheus(settings: &Settings) -> Result<Option<PrometheusConfig>, LoadError> {
    const DEFAULT: &str = "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider";
    const NONE: &str = "org.apache.zookeeper.metrics.impl.NullMetricsProvider";
    let Some(class) = settings.get("metricsProvider.className") else { return Ok(None) };
    match class.text.as_str() {
        PROMETHEUS_PROVIDER => {}
        DEFAULT | NONE => return Ok(None),
        unknown => {
            let message = format!("metrics provider class was not found: {unknown}");
            let hint = format!("Use {PROMETHEUS_PROVIDER}, or remove metricsProvider.className");
            return Err(class.wrong(message, hint));
        }
    }
    let (host, port) =
        (settings.get("metricsProvider.httpHost"), settings.get("metricsProvider.httpPort"));
    let number =
        |port: &Setting| port_number(port, Reading::Decimal.read(&port.text).unwrap_or(-1));
    let secure = settings.get("metricsProvider.httpsPort").map_or(Ok(0), number)?;
    let open = match port {
        Some(port) => number(port)?,
        // If only the HTTPS port is set, the plaintext port stays closed.
        None if secure != 0 => 0,
        None => 7000,
    };
    let process = settings.get("metricsProvider.exportJvmInfo");
    let process = process.is_none_or(Setting::is_true);
    let (address, secure_address) = (http_address(host, open), http_address(host, secure));
    let any = address.is_some() || secure_address.is_some();
    Ok(any.then_some(PrometheusConfig { address, secure_address, process }))
}

fn port_number(setting: &Setting, number: i64) -> Result<u16, LoadError> {
    u16::try_from(number).map_err(|_| {
        let message = format!("\"{}\" is not a valid port", setting.text);
        setting.wrong(message, "Use a number from 1 to 65535, or 0 to close the port")
    })
}

/// Returns the address to listen on, or `None` if `port` is 0. The default host is the wildcard.
fn http_address(host: Option<&Setting>, port: u16) -> Option<HostPort> {
    let host = host.map_or("0.0.0.0", |host| &host.text);
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    (port != 0).then(|| HostPort { host: host.to_owned(), port })
}
