//! Builds the answers to the AdminServer's commands, with the same fields as in Apache ZooKeeper.
//!
//! Source: `docs/spec/operations.md` 3.3, 3.6.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::SessionId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, PeerAddress, Role};
use oxkeeper_replica::client::statistics::Lengths;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::json::{Rows, number};
use super::queries::{Render, render};
use super::watchers::sessions_parameter;
use crate::config::ServerConfig;
use crate::monitor::four_letter::{Connection, ConnectionSession, Mode, ServerView, absolute};
use crate::monitor::metrics::{self, Number, real};

/// Fields of an answer, in order.
pub(super) type Fields = Map<String, Value>;

/// Parameters of a request; the first value of each counts.
pub(super) type Query = BTreeMap<String, String>;

fn fields(value: Value) -> Fields {
    match value {
        Value::Object(fields) => fields,
        _ => unreachable!("every answer is an object"),
    }
}

fn failed(error: String) -> Fields {
    fields(json!({ "error": error }))
}

pub(super) fn nothing(_: &dyn ServerView, _: &Query) -> Fields {
    Fields::new()
}

pub(super) fn configuration(view: &dyn ServerView, _: &Query) -> Fields {
    let conf = view.conf();
    let config: &ServerConfig = conf.config;
    let own = config.quorum.as_ref().zip(conf.member.as_ref());
    let own = own.and_then(|(quorum, members)| members.servers.get(&quorum.me));
    let client = own.and_then(|spec| spec.client.as_ref());
    let client =
        client.filter(|at| !config.is_secure_client_address(at)).or(config.client.as_ref());
    fields(json!({
        "client_port": client.map_or(-1, |client| i32::from(client.port)),
        "data_dir": absolute(config.data.snapshot_dir()).display().to_string(),
        "data_log_dir": absolute(config.data.txn_log_dir()).display().to_string(),
        "tick_time": config.tick_ms,
        "max_client_cnxns": config.clients.max_per_address,
        "min_session_timeout": config.min_session_timeout_ms,
        "max_session_timeout": config.max_session_timeout_ms,
        "server_id": config.server_id(),
        "client_port_listen_backlog": config.client_backlog,
    }))
}

pub(super) fn reset_connections(view: &dyn ServerView, _: &Query) -> Fields {
    view.reset_connection_statistics();
    Fields::new()
}

fn connection(connection: &Connection, full: bool) -> Value {
    let Connection { remote, interest, queued, received, sent, session, .. } = connection;
    let mut shown = fields(json!({
        "remote_socket_address": remote.to_string(),
        "interest_ops": interest,
        "outstanding_requests": queued,
        "packets_received": received,
        "packets_sent": sent,
    }));
    if !full {
        return shown.into();
    }
    let Some(session) = session else {
        shown.insert("session_id".to_owned(), 0.into());
        return shown.into();
    };
    let ConnectionSession { latency, .. } = session;
    shown.extend(fields(json!({
        "session_id": session.id,
        "last_operation": session.last_operation,
        "established": session.established_ms,
        "session_timeout": session.timeout_ms,
        "last_cxid": session.last_cxid,
        "last_zxid": session.last_zxid.0,
        "last_response_time": session.last_response_ms,
        "last_latency": latency.last_ms,
        "min_latency": latency.min_ms,
        "avg_latency": latency.mean_ms(),
        "max_latency": latency.max_ms,
    })));
    shown.into()
}

/// Adds the connections of both ports to `head`, or only the connections of `sessions`.
fn with_connections(
    view: &dyn ServerView,
    head: Fields,
    full: bool,
    sessions: Option<BTreeSet<SessionId>>,
) -> Render {
    #[derive(Serialize)]
    struct Ports<T> {
        #[serde(flatten)]
        head: Fields,
        connections: T,
        secure_connections: T,
    }
    let mut plain = view.connections(sessions.as_ref());
    let secure = plain.extract_if(.., |it| it.secure).collect();
    let show = move |one: &Connection| connection(one, full);
    render(Ports { head, connections: Rows(plain, show), secure_connections: Rows(secure, show) })
}

pub(super) fn connections(view: &dyn ServerView, query: &Query) -> Render {
    with_connections(view, Fields::new(), true, sessions_parameter(query).ok().flatten())
}

pub(super) fn directories(view: &dyn ServerView, _: &Query) -> Fields {
    let sizes = view.directory_sizes();
    fields(json!({ "datadir_size": sizes.data, "logdir_size": sizes.log }))
}

pub(super) fn environment(view: &dyn ServerView, _: &Query) -> Fields {
    let environment = view.environment();
    environment.0.into_iter().map(|(key, value)| (key.to_owned(), value.into())).collect()
}

pub(super) fn trace_mask(view: &dyn ServerView, _: &Query) -> Fields {
    fields(json!({ "tracemask": view.trace_mask() }))
}

pub(super) fn set_trace_mask(view: &dyn ServerView, query: &Query) -> Fields {
    const NEEDED: &str = "setTraceMask requires long traceMask argument";
    let Some(text) = query.get("traceMask") else { return failed(NEEDED.to_owned()) };
    let Ok(mask) = text.parse() else { return failed(format!("{NEEDED}, got {text}")) };
    view.set_trace_mask(mask);
    trace_mask(view, query)
}

pub(super) fn digests(view: &dyn ServerView, _: &Query) -> Fields {
    let digest = |(zxid, digest): (oxkeeper_proto::Zxid, u64)| {
        // Apache ZooKeeper prints digests as signed numbers.
        json!({
            "zxid": zxid.0,
            "digest_version": oxkeeper_proto::txn::DIGEST_VERSION,
            "digest": digest as i64,
        })
    };
    fields(json!({ "digests": view.digests().into_iter().map(digest).collect::<Vec<_>>() }))
}

pub(super) fn initial_configuration(view: &dyn ServerView, _: &Query) -> Fields {
    fields(json!({ "initial_configuration": view.conf().config.text }))
}

pub(super) fn read_only(view: &dyn ServerView, _: &Query) -> Fields {
    fields(json!({ "read_only": view.summary().mode == Mode::ReadOnly }))
}

pub(super) fn last_snapshot(view: &dyn ServerView, _: &Query) -> Fields {
    let (zxid, written) = view.last_snapshot().map_or((-1, -1), |(zxid, at)| (zxid.0, at));
    fields(json!({ "zxid": format!("{zxid:x}"), "timestamp": written }))
}

pub(super) fn leader(view: &dyn ServerView, _: &Query) -> Fields {
    let members = view.conf().member;
    let Some((place, members)) = view.place().zip(members) else {
        return failed("server is not initialized".to_owned());
    };
    let leader = place.leader.unwrap_or(-1);
    let address = members.servers.get(&leader).and_then(|spec| spec.addresses.first());
    fields(json!({
        "is_leader": place.leader == Some(place.me),
        "leader_id": leader,
        "leader_ip": address.map_or("", |address| &address.host),
    }))
}

pub(super) fn monitor(view: &dyn ServerView, _: &Query) -> Fields {
    let summary = view.summary();
    let mut shown =
        fields(json!({ "version": summary.version, "server_state": summary.mode.name() }));
    if let Some(state) = summary.peer_state {
        shown.insert("peer_state".to_owned(), state.into());
    }
    if let Some(master) = summary.observer_master {
        shown.insert("observer_master_id".to_owned(), master.into());
    }
    metrics::samples(&view.metrics(), view.prometheus(), |name, value| {
        shown.insert(name.to_owned(), number(value));
    });
    shown
}

pub(super) fn reset_observers(view: &dyn ServerView, _: &Query) -> Fields {
    view.reset_observer_statistics();
    Fields::new()
}

pub(super) fn observers(view: &dyn ServerView, _: &Query) -> Fields {
    let observers: Vec<_> = view
        .observers()
        .into_iter()
        .map(|observer| {
            let (connection, traffic) = (&observer.connection, observer.connection.traffic);
            json!({
                "remote_socket_address": format!("/{}", connection.remote),
                "sid": observer.server,
                "established": connection.since_ms,
                "queued_packets": traffic.queued,
                "queued_packets_size": traffic.queued_bytes,
                "packets_received": traffic.received,
                "packets_sent": traffic.sent,
                "requests": traffic.received,
                "last_zxid": -1,
            })
        })
        .collect();
    fields(json!({ "synced_observers": observers.len(), "observers": observers }))
}

/// Formats the last, smallest and largest size. Each is -1 until there is a value.
fn sizes(lengths: Lengths) -> Value {
    json!({
        "last_buffer_size": lengths.last,
        "min_buffer_size": lengths.min,
        "max_buffer_size": lengths.max,
    })
}

pub(super) fn server_stats(view: &dyn ServerView, _: &Query) -> Fields {
    let summary = view.summary();
    let metrics = view.metrics();
    let metric = |name: &str| {
        let found = metrics.iter().find(|metric| metric.name == name && metric.label.is_none());
        let mut value = json!(0);
        if let Some(metric) = found {
            metrics::samples(std::slice::from_ref(metric), false, |_, found| value = number(found));
        }
        value
    };
    let responses = json!({
        "last_buffer_size": metric("last_client_response_size"),
        "min_buffer_size": metric("min_client_response_size"),
        "max_buffer_size": metric("max_client_response_size"),
    });
    let directories = view.directory_sizes();
    let average = real(summary.latency_avg_ms).parse().unwrap_or(summary.latency_avg_ms);
    let mut shown = fields(json!({
        "version": summary.version,
        "read_only": summary.mode == Mode::ReadOnly,
        "server_stats": {
            "packets_sent": summary.sent,
            "packets_received": summary.received,
            "fsync_threshold_exceed_count": metric("fsync_threshold_exceed_count"),
            "client_response_stats": responses,
            "provider_null": false,
            "server_state": summary.mode.name(),
            "outstanding_requests": summary.outstanding,
            "min_latency": summary.latency_min_ms,
            "avg_latency": number(Number::Double(average)),
            "max_latency": summary.latency_max_ms,
            "data_dir_size": directories.data,
            "log_dir_size": directories.log,
            "last_processed_zxid": summary.zxid.0,
            "num_alive_client_connections": summary.connections,
            "uptime": metric("uptime"),
            "auth_failed_count": metric("auth_failed_count"),
            "non_mtlsremote_conn_count": metric("non_mtls_remote_conn_count"),
            "non_mtlslocal_conn_count": metric("non_mtls_local_conn_count"),
        },
        "client_response": responses,
    }));
    if let Some(lengths) = summary.proposal_sizes {
        shown.insert("proposal_stats".to_owned(), sizes(lengths));
    }
    shown.insert("node_count".to_owned(), summary.node_count.into());
    shown
}

pub(super) fn reset_server(view: &dyn ServerView, _: &Query) -> Fields {
    view.reset_server_statistics();
    Fields::new()
}

pub(super) fn stats(view: &dyn ServerView, query: &Query) -> Render {
    with_connections(view, server_stats(view, query), false, None)
}

pub(super) fn system_properties(view: &dyn ServerView, _: &Query) -> Fields {
    let mut shown = view.conf().config.properties.clone();
    let environment = view.environment().0.into_iter();
    let of_java = |key: &str| {
        ["java.", "os.name", "os.arch", "os.version", "user."]
            .iter()
            .any(|head| key.starts_with(head))
    };
    shown.extend(
        environment.filter(|(key, _)| of_java(key)).map(|(key, value)| (key.to_owned(), value)),
    );
    for (key, value) in [("file.separator", "/"), ("path.separator", ":"), ("line.separator", "\n")]
    {
        shown.insert(key.to_owned(), value.to_owned());
    }
    shown.into_iter().map(|(key, value)| (key, value.into())).collect()
}

pub(super) fn voting_view(view: &dyn ServerView, _: &Query) -> Fields {
    let members = view.conf().member;
    let members: &EnsembleConfig = members.as_deref().unwrap_or(&EMPTY);
    let ports = |addresses: &[PeerAddress], port: fn(&PeerAddress) -> u16| -> Vec<_> {
        let address = |one: &PeerAddress| HostPort { host: one.host.clone(), port: port(one) };
        addresses.iter().map(|one| address(one).to_string()).collect()
    };
    let voters: Fields = members
        .voters()
        .filter_map(|server| {
            let spec = members.servers.get(&server)?;
            let shown = json!({
                "server_addresses": ports(&spec.addresses, |one| one.quorum_port),
                "election_addresses": ports(&spec.addresses, |one| one.election_port),
                "client_address": spec.client.as_ref().map_or(String::new(), HostPort::to_string),
                "learner_type": "participant",
            });
            Some((server.to_string(), shown))
        })
        .collect();
    fields(json!({ "current_config": voters }))
}

static EMPTY: EnsembleConfig = EnsembleConfig {
    servers: BTreeMap::new(),
    groups: BTreeMap::new(),
    weights: BTreeMap::new(),
    version: 0,
};

pub(super) fn watch_summary(view: &dyn ServerView, _: &Query) -> Fields {
    let summary = view.watch_summary();
    fields(json!({
        "num_connections": summary.connections,
        "num_paths": summary.paths,
        "num_total_watches": summary.total,
    }))
}

/// Formats a server's addresses as Apache ZooKeeper serializes its class `MultipleAddresses`.
fn addresses(all: &[PeerAddress], port: fn(&PeerAddress) -> u16) -> Value {
    let address = |one: &PeerAddress| HostPort { host: one.host.clone(), port: port(one) };
    let shown: Vec<_> = all.iter().map(|one| address(one).to_string()).collect();
    let mut ports: Vec<_> = all.iter().map(port).collect();
    ports.dedup();
    let wildcard: Vec<_> = ports.iter().map(|port| format!("0.0.0.0:{port}")).collect();
    let first = shown.first().cloned().unwrap_or_default();
    json!({
        "empty": shown.is_empty(),
        "all_addresses": shown,
        "wildcard_addresses": wildcard,
        "all_ports": ports,
        "all_host_strings": all.iter().map(|one| &one.host).collect::<Vec<_>>(),
        "reachable_address": first,
        "all_reachable_addresses": shown,
        "all_reachable_addresses_or_all": shown,
        "reachable_or_one": first,
        "one": first,
    })
}

pub(super) fn zab_state(view: &dyn ServerView, _: &Query) -> Fields {
    let quorum = view.quorum();
    let mut shown = own_zab_state(view, quorum.as_ref().map(|quorum| &*quorum.members));
    let servers = quorum.iter().flat_map(|quorum| &quorum.members.servers);
    let members = servers.map(|(id, spec)| {
        json!({
            "id": id,
            "role": if spec.role == Role::Participant { "participant" } else { "observer" },
            "client_address": spec.client.as_ref().map(HostPort::to_string),
            "election_address": spec.election_addresses().next().map(|it| it.to_string()),
        })
    });
    let vote = quorum.as_ref().and_then(|quorum| quorum.vote).map(|vote| {
        json!({
            "leader": vote.leader,
            "zxid": format!("{:#x}", vote.zxid.0),
            "epoch": vote.peer_epoch,
            "round": vote.round,
        })
    });
    shown.extend(fields(json!({
        "members": members.collect::<Vec<_>>(),
        "vote": vote,
        "reachable": quorum.as_ref().map_or(Some(&[][..]), |quorum| quorum.reachable.as_deref()),
    })));
    shown
}

/// Returns the fields of `zabstate` that Apache ZooKeeper has too.
fn own_zab_state(view: &dyn ServerView, members: Option<&EnsembleConfig>) -> Fields {
    let own = view.place().zip(members);
    let own =
        own.and_then(|(place, members)| Some((place, members.servers.get(&place.me)?.clone())));
    let Some((place, spec)) = own else {
        return fields(json!({ "voting": false, "zabstate": "" }));
    };
    let zxid = view.summary().zxid;
    fields(json!({
        "myid": place.me,
        "is_leader": place.leader == Some(place.me),
        "quorum_address": addresses(&spec.addresses, |one| one.quorum_port),
        "election_address": addresses(&spec.addresses, |one| one.election_port),
        "client_address": spec.client.as_ref().map_or(String::new(), HostPort::to_string),
        "voting": spec.role == Role::Participant,
        "last_zxid": format!("{:#x}", zxid.0),
        "zab_epoch": zxid.epoch(),
        "zab_counter": zxid.counter(),
        "zabstate": place.phase,
    }))
}
