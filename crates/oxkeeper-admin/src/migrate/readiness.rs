//! Finds what an ensemble uses, and what must change before its first member is replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use oxkeeper_common::bounded;
use oxkeeper_config::ServerConfig;
use oxkeeper_config::properties::{self, Property};
use oxkeeper_host::units::{plain_count, size};

use super::versions;
use crate::answers::Mode;
use crate::diagnosis::diagnose;
use crate::ensemble::{CONNECTIONS, Ensemble, Inspector, Server, configured_addresses};
use crate::problem::Problem;
use crate::recover::local_address;
use crate::{Finding, Level, text};

/// Returns a connect string for the members that a configuration names, for TLS or for plaintext.
/// `None` if the server has no such port.
pub fn connect_string(config: &ServerConfig, is_tls: bool) -> Option<String> {
    // With client.portUnification, the plaintext port also accepts TLS.
    let secure = config.secure_client.as_ref().filter(|_| is_tls);
    let listener = secure.or(config.client.as_ref())?;
    let own = local_address(listener);
    let Some(quorum) = &config.quorum else { return Some(own.to_string()) };
    let members = quorum.members.committed();
    let configured = configured_addresses(members, secure.is_some(), listener.port);
    let mut all: Vec<_> = configured.values().map(|found| found.address.to_string()).collect();
    // A server that listens on one address only may not be reachable at its `server.N` host.
    let is_needed = own == *listener || !configured.contains_key(&quorum.me);
    if is_needed && !all.contains(&own.to_string()) {
        all.push(own.to_string());
    }
    Some(all.join(","))
}

/// Returns the diagnosis as findings. Those that do not stand in the way are only notes, because
/// even a warning changes the exit code on which a migration script waits.
pub(super) fn member_findings(ensemble: &Ensemble, remedy: &str) -> Vec<Finding> {
    let finding = |problem: Problem| match problem.blocks_restarts() {
        true => Finding::problem("members", problem.to_string(), remedy),
        false => Finding::ok("note", format!("{problem}. This does not hold up the migration")),
    };
    diagnose(ensemble).into_iter().map(finding).collect()
}

/// Explains why no server of `ensemble` serves, with the answer of each.
pub fn why_none_serves(ensemble: &Ensemble) -> String {
    let reasons =
        diagnose(ensemble).into_iter().filter(Problem::is_urgent).map(|it| it.to_string());
    let leader = ensemble.leader().filter(|leader| leader.leads_without_clients());
    let leader =
        leader.map(|it| format!("{} leads, but accepts no clients (leaderServes=no)", it.name()));
    reasons.chain(leader).collect::<Vec<_>>().join("; ")
}

/// Returns a problem if some members cannot be queried, because their client address is unknown.
/// That is no fault of those members, but their roles, versions and data cannot be checked.
pub fn unknown_members(ensemble: &Ensemble) -> Option<Finding> {
    let unknown = ensemble.servers.iter().filter(|server| !server.is_known());
    let ids: Vec<_> = unknown.filter_map(|server| server.id).collect();
    (!ids.is_empty()).then(|| {
        Finding::problem(
            "members",
            format!(
                "{} could not be checked, because the configuration does not give the client \
                 addresses of all members",
                text::server_list(&ids)
            ),
            "list the client addresses of all members in --connect",
        )
    })
}

/// Returns a warning if the named servers belong to an ensemble whose member list is unreadable.
pub fn unread_membership(ensemble: &Ensemble) -> Option<Finding> {
    // A read-only member has no quorum, and credentials would not change that.
    let is_member = |server: &Server| server.serves() && server.mode() != Some(Mode::Standalone);
    (ensemble.config.is_none() && ensemble.servers.iter().any(is_member)).then(|| {
        Finding::warning(
            "members",
            "the list of members could not be read, so only the servers that you named were \
             checked",
            "pass credentials with --auth or --jaas, or add conf to 4lw.commands.whitelist",
        )
    })
}

/// Returns the reasons why a plan for `ensemble` may be wrong or unsafe, as sentences.
pub fn plan_caveats(ensemble: &Ensemble) -> Vec<String> {
    let idle = ensemble.servers.iter().filter(|server| !server.is_working()).map(|server| {
        format!(
            "**Do not start yet: {} is not serving.** Stopping another member could cost the \
             quorum. Fix that first, and generate this plan again.",
            server.name()
        )
    });
    let unread = unread_membership(ensemble).map(|_| {
        "The member list is unreadable, so this plan covers only the servers in --connect."
            .to_owned()
    });
    idle.chain(unread).collect()
}

/// Lists the optional features that the zoo.cfg at `path` uses.
pub fn features(path: &Path) -> Option<Finding> {
    let entries = properties::parse_file(&bounded::read(path).ok()?).ok()?;
    let has = |test: &dyn Fn(&Property) -> bool| entries.iter().any(test);
    let is = |key: &'static str, value: &'static str| {
        move |entry: &Property| entry.key == key && entry.value.eq_ignore_ascii_case(value)
    };
    let begins = |begin: &'static str| move |entry: &Property| entry.key.starts_with(begin);
    let server = |part: &'static str| {
        move |entry: &Property| entry.key.starts_with("server.") && entry.value.contains(part)
    };
    let table: [(&str, bool); 12] = [
        ("observers", has(&server(":observer"))),
        ("multiple addresses per server", has(&server("|"))),
        ("groups and weights", has(&begins("group."))),
        ("dynamic reconfiguration", has(&is("reconfigEnabled", "true"))),
        ("TLS for clients", has(&begins("secureClientPort"))),
        ("TLS between servers", has(&is("sslQuorum", "true"))),
        ("SASL between servers", has(&is("quorum.auth.enableSasl", "true"))),
        ("client authentication (authProvider)", has(&begins("authProvider"))),
        ("local sessions", has(&is("localSessionsEnabled", "true"))),
        ("read-only mode", has(&is("readonlymode.enabled", "true"))),
        ("the audit log", has(&is("audit.enable", "true"))),
        ("the Prometheus endpoint", has(&begins("metricsProvider.httpPort"))),
    ];
    let used: Vec<_> =
        table.into_iter().filter(|(_, is_used)| *is_used).map(|(name, _)| name).collect();
    (!used.is_empty())
        .then(|| Finding::ok("uses", format!("{}: supported by Oxkeeper", used.join(", "))))
}

/// Judges the releases, the health and the clients of the running members.
pub async fn examine_live(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Vec<Finding> {
    if !ensemble.serves() {
        return vec![Finding::problem(
            "members",
            format!("no server at these addresses is serving ({})", why_none_serves(ensemble)),
            "check the addresses and the TLS flags. Migrate only an ensemble that is healthy",
        )];
    }
    // The other hosts are checked by their own runs, so an unknown address stops nothing here.
    let unknown = unknown_members(ensemble).map(|found| Finding { level: Level::Warning, ..found });
    let mut found: Vec<_> = unknown.into_iter().chain(unread_membership(ensemble)).collect();
    let mut by_version: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for server in &ensemble.servers {
        if let Some(version) = &server.summary.version {
            by_version.entry(version.clone()).or_default().push(server.name());
        }
    }
    found.extend(
        by_version.iter().map(|(version, names)| versions::judge(version, &names.join(", "))),
    );
    let remedy = "fix this first: while one member is being replaced, all others must be healthy";
    found.extend(member_findings(ensemble, remedy));
    let znodes = ensemble.servers.iter().filter_map(|server| server.summary.znodes).max();
    let bytes =
        ensemble.servers.iter().filter_map(|server| server.metrics.count("approximate_data_size"));
    if let Some(znodes) = znodes {
        let bytes = bytes.max().map(|bytes| match bytes {
            0..1024 => format!(", {bytes} bytes of data"),
            _ => format!(", {} of data", size(bytes)),
        });
        found.push(Finding::ok("data", format!("{znodes} znodes{}", bytes.unwrap_or_default())));
    }
    found.push(clients(inspector, ensemble).await);
    if ensemble.servers.iter().any(|server| server.mode() == Some(Mode::Standalone)) {
        found.push(Finding::warning(
            "members",
            "a standalone server is unavailable while it is being replaced",
            "plan for a short outage, as for any restart of this server",
        ));
    }
    found
}

/// Counts the client connections, and their hosts if the servers list them.
async fn clients(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Finding {
    let told = inspector.ask_all(&ensemble.servers, &CONNECTIONS).await;
    let connections: Vec<_> = told.into_iter().flatten().flatten().collect();
    let hosts: BTreeSet<_> = connections
        .iter()
        .filter(|connection| connection.session.is_some())
        .filter_map(|connection| Some(connection.from.rsplit_once(':')?.0.to_owned()))
        .collect();
    let count: u64 = ensemble.servers.iter().filter_map(|server| server.summary.clients).sum();
    let from = match hosts.len() {
        0 => String::new(),
        _ => format!(" from {}", plain_count(hosts.len(), "host")),
    };
    let what = format!(
        "{}{from}. Clients of ZooKeeper 3.4 and later work unchanged",
        plain_count(count as usize, "connection")
    );
    Finding::ok("clients", what)
}
