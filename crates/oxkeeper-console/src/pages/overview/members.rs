//! The table of the members, and the settings in which they differ.

use oxkeeper_admin::diagnosis::lag;
use oxkeeper_admin::ensemble::Server;
use oxkeeper_admin::text::name_list;

use super::findings::{LOW_DISK_SHARE, SLOW_FSYNC_MS};
use super::links::role;
use crate::monitor::{Snapshot, Timing};
use crate::request::Request;
use crate::view::format::{capitalized, duration, grouped, millis, size};
use crate::view::{Block, Cell, Panel, Span, Table, Tone};

/// The time over which the fsync latency is averaged, in milliseconds.
const FSYNC_WINDOW_MS: i64 = 20_000;
/// A certificate that expires sooner than this is marked, in seconds. `oxkeeper status` agrees.
const SHORT_LIFE_S: f64 = 14.0 * 86_400.0;
/// A larger lag is marked. `oxkeeper status` agrees.
const MAX_LAG: u64 = 1000;

/// The mean latency of the recent fsyncs of the member `name`.
pub fn mean_fsync_ms(now: &Snapshot, name: &str) -> Option<f64> {
    now.samples.back()?.member(name)?.fsyncs?;
    Timing::mean_ms(now.recent(FSYNC_WINDOW_MS).filter_map(|sample| sample.member(name)?.fsyncs))
}

/// The free bytes and the free share of the fuller of a server's two disks.
pub fn disk(server: &Server) -> Option<(u64, f64)> {
    let of_disk = |disk: &str| {
        let read = |name: &str| {
            let metrics = &server.metrics;
            metrics
                .count(&format!("{disk}_{name}"))
                .or_else(|| metrics.count(&format!("{name}{{key=\"{disk}\"}}")))
        };
        let (free, used) = (read("disk_free_bytes")?, read("disk_used_bytes")?);
        Some((free, free as f64 / (free as f64 + used as f64).max(1.0)))
    };
    ["data", "log"].into_iter().filter_map(of_disk).min_by(|one, two| one.1.total_cmp(&two.1))
}

pub fn panel(request: &Request, now: &Snapshot) -> Panel {
    let servers = &now.ensemble.servers;
    let seconds_left = |server: &Server| server.metrics.number("tls_certificate_seconds_left");
    let has_certificates = servers.iter().any(|server| seconds_left(server).is_some());
    let mut titles = vec![
        "Member",
        "Role",
        "Zxid",
        ">Lag",
        ">Connections",
        ">Mean fsync",
        ">Free disk",
        ">Memory",
    ];
    titles.extend(has_certificates.then_some(">Certificate"));
    titles.extend([">In this role", "Version"]);
    let mut table = Table::new(&titles);
    for server in servers {
        let mut row = cells(now, server);
        if server.summary.zxid.is_none() {
            // Only an Oxkeeper server that answers still tells its zxid.
            let (known, why) = match server.report.as_ref().and_then(|report| report.zxid.as_ref())
            {
                Some(_) => (3, "It reports no other figures while it is not serving."),
                None if server.unreachable.is_none() && server.is_known() => {
                    (2, "It reports no figures while it is not serving.")
                }
                None => (2, "Its figures are unknown, because it has not answered."),
            };
            table.row(row.into_iter().take(known).chain([Span::muted(why).into()]));
            continue;
        }
        row.extend(has_certificates.then(|| {
            Cell::known(seconds_left(server), |left| match left {
                ..=0.0 => Span::badge(Tone::Bad, "expired").into(),
                _ => Cell::warn_if(
                    left < SHORT_LIFE_S,
                    format!("{} left", duration((left * 1000.0) as u64)),
                ),
            })
        }));
        row.push(Cell::known(server.metrics.count("uptime"), duration));
        row.push(Cell::known(server.summary.version.clone(), Span::muted));
        table.row(row);
    }
    let mut panel =
        Panel::new("members", "Members").source(now.read_ms, "oxkeeper status").with(table);
    if request.is_admin()
        && request.app.options.may_write("/")
        && servers.len() > 1
        && now.ensemble.leader().is_some_and(Server::is_ours)
    {
        panel = panel.action("Transfer leadership", "transfer".to_owned());
    }
    let apache: Vec<_> = servers.iter().filter(|it| it.mode().is_some() && !it.is_ours()).collect();
    if !apache.is_empty() {
        panel.push(Block::footnote(&format!(
            "Free disk space and certificate expiry are unavailable for {}: Apache ZooKeeper does not report them",
            name_list(&apache)
        )));
    }
    panel
}

fn cells(now: &Snapshot, server: &Server) -> Vec<Cell> {
    let (name, (tone, role)) = (server.name(), role(server));
    let mut member = vec![Span::strong(capitalized(&name))];
    member.extend(
        server.id.and(server.address.as_ref()).map(|address| Span::muted(format!(" {address}"))),
    );
    let mut state = vec![Span::badge(tone, role)];
    let view =
        now.peers.servers.iter().find(|view| view.server == name).filter(|_| !server.is_working());
    state.extend(
        view.and_then(|view| view.vote.as_ref())
            .map(|vote| Span::muted(format!(" votes for {}", vote.leader))),
    );
    let zxid = server.summary.zxid.or_else(|| Some(server.report.as_ref()?.zxid?.0));
    let lag = match role {
        "leader" | "standalone" => Span::muted("0").into(),
        _ => Cell::known(lag(server, now.ensemble.leader()), |lag| {
            Cell::warn_if(lag > MAX_LAG, grouped(lag))
        }),
    };
    let is_measured = now.samples.back().and_then(|sample| sample.member(&name)?.fsyncs).is_some();
    let fsync = match mean_fsync_ms(now, &name) {
        None if is_measured => Span::muted("no writes").into(),
        mean => Cell::known(mean, |ms| Cell::warn_if(ms >= SLOW_FSYNC_MS, millis(ms))),
    };
    vec![
        member.into(),
        state.into(),
        Cell::known(zxid, |zxid| Span::code(zxid.to_string())),
        lag,
        Cell::known(server.summary.clients, grouped),
        fsync,
        Cell::known(disk(server), |(free, share)| {
            Cell::warn_if(share < LOW_DISK_SHARE, size(free))
        }),
        Cell::known(server.memory, size),
    ]
}

/// Returns `None` if the settings of the serving members were compared, and are the same.
pub fn settings(now: &Snapshot) -> Option<Panel> {
    let read = now.settings.as_ref()?;
    let panel = Panel::new("settings", "Settings that differ")
        .source(read.read_ms, "echo conf | nc HOST PORT");
    let mut table = Table::new(&["Setting", "Values"]);
    for setting in &read.value.settings {
        let values: Vec<_> =
            setting.values.iter().map(|(server, value)| format!("{server}: {value}")).collect();
        table.row([Span::code(setting.name.as_str()).into(), values.join(", ").into()]);
    }
    let serving = now.ensemble.servers.iter().filter(|server| server.serves()).count();
    if !table.rows.is_empty() {
        return Some(panel.with(table));
    }
    let reason =
        read.value.problems.first().filter(|_| read.value.compared.is_empty() && serving > 1)?;
    Some(panel.with(Block::footnote(reason)))
}
