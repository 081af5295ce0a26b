//! Formats the answers to four-letter commands, line by line as Apache ZooKeeper does.

use std::borrow::Cow;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::PathBuf;

use oxkeeper_common::escape;
use oxkeeper_proto::SessionId;
use oxkeeper_proto::ensemble::Role;
use oxkeeper_replica::client::statistics::Lengths;

use super::view::{
    Bucket, Conf, Connection, Dump, Environment, Mode, Sessions, Shown, Summary, WatchSummary,
    WatchesBySession,
};
use crate::monitor::metrics::{self, Metric, real};

/// Appends a formatted line; writing to a string cannot fail.
macro_rules! line {
    ($out:expr, $($format:tt)*) => {{
        let _ = writeln!($out, $($format)*);
    }};
}

pub(super) fn summary(summary: &Summary, connections: Option<&[Connection]>) -> String {
    let mut out = format!("Zookeeper version: {}\n", summary.version);
    if summary.mode == Mode::ReadOnly {
        out.push_str("READ-ONLY mode; serving only read-only clients\n");
    }
    if let Some(connections) = connections {
        out.push_str("Clients:\n");
        for connection in connections {
            connection_line(&mut out, connection, false);
        }
        out.push('\n');
    }
    let average = real(summary.latency_avg_ms);
    line!(
        out,
        "Latency min/avg/max: {}/{average}/{}",
        summary.latency_min_ms,
        summary.latency_max_ms
    );
    line!(out, "Received: {}", summary.received);
    line!(out, "Sent: {}", summary.sent);
    line!(out, "Connections: {}", summary.connections);
    line!(out, "Outstanding: {}", summary.outstanding);
    line!(out, "Zxid: {:#x}", summary.zxid.0);
    line!(out, "Mode: {}", summary.mode.name());
    line!(out, "Node count: {}", summary.node_count);
    if let Some(Lengths { last, min, max }) = summary.proposal_sizes {
        line!(out, "Proposal sizes last/min/max: {last}/{min}/{max}");
    }
    out
}

/// Formats an address as Java does. An IPv4 client of a dual-stack socket is shown as IPv4.
fn address(address: SocketAddr) -> String {
    format!("/{}", SocketAddr::new(address.ip().to_canonical(), address.port()))
}

pub(super) fn connections(connections: &[Connection]) -> String {
    let mut out = String::new();
    for connection in connections {
        connection_line(&mut out, connection, true);
    }
    out.push('\n');
    out
}

fn connection_line(out: &mut String, connection: &Connection, full: bool) {
    let Connection { remote, interest, queued, received, sent, session, .. } = connection;
    let _ = write!(
        out,
        " {}[{interest:x}](queued={queued},recved={received},sent={sent}",
        address(*remote)
    );
    if let (true, Some(session)) = (full, session) {
        let _ = write!(
            out,
            ",sid={:#x},lop={},est={},to={}",
            session.id, session.last_operation, session.established_ms, session.timeout_ms
        );
        if session.last_cxid >= 0 {
            let _ = write!(out, ",lcxid={:#x}", session.last_cxid);
        }
        let latency = &session.latency;
        let _ = write!(
            out,
            ",lzxid={:#x},lresp={},llat={},minlat={},avglat={},maxlat={}",
            session.last_zxid.0,
            session.last_response_ms,
            latency.last_ms,
            latency.min_ms,
            latency.mean_ms(),
            latency.max_ms
        );
    }
    out.push_str(")\n");
}

/// Joins `path` to the working directory without normalizing it, as Apache ZooKeeper shows it.
pub(crate) fn absolute(path: PathBuf) -> PathBuf {
    match std::env::current_dir() {
        Ok(here) => here.join(path),
        // The working directory may have been deleted.
        Err(_) => path,
    }
}

pub(super) fn conf(conf: &Conf<'_>) -> String {
    let config = conf.config;
    let mut out = String::new();
    let own = config.quorum.as_ref().zip(conf.member.as_ref());
    let own = own.and_then(|(quorum, members)| members.servers.get(&quorum.me));
    let client = own.and_then(|spec| spec.client.as_ref());
    let client =
        client.filter(|at| !config.is_secure_client_address(at)).or(config.client.as_ref());
    line!(out, "clientPort={}", client.map_or(-1, |client| i32::from(client.port)));
    let secure = config.secure_client.as_ref();
    line!(out, "secureClientPort={}", secure.map_or(-1, |address| i32::from(address.port)));
    line!(out, "dataDir={}", absolute(config.data.snapshot_dir()).display());
    line!(out, "dataDirSize={}", conf.sizes.data);
    line!(out, "dataLogDir={}", absolute(config.data.txn_log_dir()).display());
    line!(out, "dataLogSize={}", conf.sizes.log);
    line!(out, "tickTime={}", config.tick_ms);
    line!(out, "maxClientCnxns={}", config.clients.max_per_address);
    line!(out, "minSessionTimeout={}", config.min_session_timeout_ms);
    line!(out, "maxSessionTimeout={}", config.max_session_timeout_ms);
    line!(out, "clientPortListenBacklog={}", config.client_backlog);
    line!(out, "serverId={}", config.server_id());
    let (Some(quorum), Some(member)) = (&config.quorum, &conf.member) else { return out };
    let ports = |election: bool| {
        let ports =
            own.into_iter().flat_map(|spec| &spec.addresses).map(|address| match election {
                true => address.election_port.to_string(),
                false => address.quorum_port.to_string(),
            });
        ports.collect::<Vec<_>>().join("|")
    };
    line!(out, "initLimit={}", quorum.init_limit);
    line!(out, "syncLimit={}", quorum.sync_limit);
    line!(out, "electionAlg=3");
    line!(out, "electionPort={}", ports(true));
    line!(out, "quorumPort={}", ports(false));
    let role = own.map_or(quorum.role, |spec| spec.role);
    line!(out, "peerType={}", i32::from(role == Role::Observer));
    line!(out, "membership: ");
    let _ = write!(out, "{member}");
    out
}

pub(super) fn monitor(summary: &Summary, metrics: &[Metric], prometheus: bool) -> String {
    let mut out = String::new();
    line!(out, "zk_version\t{}", summary.version);
    line!(out, "zk_server_state\t{}", summary.mode.name());
    if let Some(state) = &summary.peer_state {
        line!(out, "zk_peer_state\t{state}");
    }
    if let Some(master) = summary.observer_master {
        line!(out, "zk_observer_master_id\t{master}");
    }
    metrics::samples(metrics, prometheus, |name, value| {
        line!(out, "zk_{}\t{value}", escape::field(name));
    });
    out
}

pub(super) fn dump(dump: &Dump) -> String {
    let mut out = "SessionTracker dump:\n".to_owned();
    let id = |session: &SessionId| format!("{session:#x}");
    if let Some(local) = &dump.local {
        sets(&mut out, "Local Session", local, id);
    }
    match &dump.sessions {
        Sessions::Expiring(buckets) => {
            let what = if dump.local.is_some() { "Global Session" } else { "Session" };
            sets(&mut out, what, buckets, id);
        }
        Sessions::Known(sessions) => {
            line!(out, "Global Sessions({}):", sessions.len());
            for (session, timeout_ms) in sessions {
                line!(out, "{session:#x}\t{timeout_ms}ms");
            }
        }
    }
    line!(out, "ephemeral nodes dump:");
    line!(out, "Sessions with Ephemerals ({}):", dump.ephemerals.list.len());
    for (session, paths) in &dump.ephemerals.list {
        line!(out, "{session:#x}:");
        for path in paths {
            line!(out, "\t{}", listed(path));
        }
    }
    hidden(&mut out, dump.ephemerals.hidden_paths);
    line!(out, "Connections dump:");
    sets(&mut out, "Connections", &dump.connections, |(remote, session)| {
        format!("ip: {} sessionId: {session:#x}", address(*remote))
    });
    out
}

/// Says how many paths a listing has left out, unless there are none.
fn hidden(out: &mut String, paths: usize) {
    if paths > 0 {
        line!(out, "Paths that are hidden without a login: {paths}");
    }
}

/// A path as one line of a listing. A client may watch any text, and an empty line ends the
/// listing.
fn listed(path: &str) -> Cow<'_, str> {
    if path.trim().is_empty() { format!("{path:?}").into() } else { escape::field(path) }
}

fn sets<T>(out: &mut String, what: &str, buckets: &[Bucket<T>], entry: impl Fn(&T) -> String) {
    let count: usize = buckets.iter().map(|bucket| bucket.entries.len()).sum();
    line!(out, "{what} Sets ({})/({count}):", buckets.len());
    for bucket in buckets {
        line!(out, "{} expire at {}:", bucket.entries.len(), date(bucket.expires_ms));
        for one in &bucket.entries {
            line!(out, "\t{}", entry(one));
        }
    }
}

/// A time as Java prints dates: `Mon Nov 23 16:48:08 UTC 2026`.
pub(super) fn date(ms: i64) -> String {
    let moment = jiff::Timestamp::from_millisecond(ms).unwrap_or_default();
    moment.strftime("%a %b %d %T UTC %Y").to_string()
}

pub(super) fn watch_summary(summary: &WatchSummary) -> String {
    let WatchSummary { connections, paths, total } = summary;
    format!("{connections} connections watching {paths} paths\nTotal watches:{total}\n")
}

pub(super) fn watches_by_session(watches: &Shown<WatchesBySession>) -> String {
    let mut out = String::new();
    for (session, paths) in &watches.list {
        line!(out, "{session:#x}");
        for path in paths {
            line!(out, "\t{}", listed(path));
        }
    }
    hidden(&mut out, watches.hidden_paths);
    out.push('\n');
    out
}

pub(super) fn watches_by_path(watches: &Shown<Vec<(String, Vec<SessionId>)>>) -> String {
    let mut out = String::new();
    for (path, sessions) in &watches.list {
        line!(out, "{}", listed(path));
        for session in sessions {
            line!(out, "\t{session:#x}");
        }
    }
    hidden(&mut out, watches.hidden_paths);
    out.push('\n');
    out
}

pub(super) fn environment(environment: &Environment) -> String {
    let mut out = "Environment:\n".to_owned();
    for (key, value) in &environment.0 {
        line!(out, "{key}={value}");
    }
    out
}
