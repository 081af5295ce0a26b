//! Finds what an ensemble uses, and what must change before its first member is replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use oxkeeper_config::ServerConfig;
use oxkeeper_config::properties::{self, Property};

use super::versions;
use crate::diagnosis::diagnose;
use crate::ensemble::{CONNECTIONS, Ensemble, Inspector, configured_addresses};
use crate::{Finding, text};

/// Returns a connect string for the members that a configuration names.
pub fn client_addresses(config: &ServerConfig) -> Option<String> {
    let own = config.client.as_ref()?;
    let Some(quorum) = &config.quorum else {
        return Some(format!("127.0.0.1:{}", own.port));
    };
    let configured = configured_addresses(quorum.members.committed(), false, own.port);
    let mut all: Vec<_> = configured.values().map(|found| found.address.to_string()).collect();
    if !configured.contains_key(&quorum.me) {
        all.push(format!("127.0.0.1:{}", own.port));
    }
    Some(all.join(","))
}

/// Lists the optional features that the zoo.cfg at `path` uses.
pub fn features(path: &Path) -> Option<Finding> {
    let entries = properties::parse_file(&fs::read(path).ok()?).ok()?;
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
        ("several addresses a server", has(&server("|"))),
        ("groups and weights", has(&begins("group."))),
        ("dynamic reconfiguration", has(&is("reconfigEnabled", "true"))),
        ("TLS for clients", has(&begins("secureClientPort"))),
        ("TLS between servers", has(&is("sslQuorum", "true"))),
        ("SASL between servers", has(&is("quorum.auth.enableSasl", "true"))),
        ("logins of clients (authProvider)", has(&begins("authProvider"))),
        ("local sessions", has(&is("localSessionsEnabled", "true"))),
        ("read-only mode", has(&is("readonlymode.enabled", "true"))),
        ("the audit log", has(&is("audit.enable", "true"))),
        ("the Prometheus endpoint", has(&begins("metricsProvider.httpPort"))),
    ];
    let used: Vec<_> =
        table.into_iter().filter(|(_, is_used)| *is_used).map(|(name, _)| name).collect();
    (!used.is_empty()).then(|| Finding::ok("uses", format!("{}: all of it works", used.join(", "))))
}

/// Judges the releases, the health and the clients of the running members.
pub async fn examine_live(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Vec<Finding> {
    if !ensemble.serves() {
        let what = "nobody serves at these addresses";
        return vec![Finding::problem(
            "members",
            what,
            "migrate an ensemble that is well: begin with its logs",
        )];
    }
    let mut found = Vec::new();
    let mut by_version: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for server in &ensemble.servers {
        if let Some(version) = &server.summary.version {
            by_version.entry(version.clone()).or_default().push(server.name());
        }
    }
    found.extend(
        by_version.iter().map(|(version, names)| versions::judge(version, &names.join(", "))),
    );
    for (whose, what) in diagnose(ensemble) {
        let remedy = "mend this first: while one member is replaced, all others have to be well";
        found.push(Finding::problem("members", format!("{whose}: {what}"), remedy));
    }
    let znodes = ensemble.servers.iter().filter_map(|server| server.summary.znodes).max();
    let bytes =
        ensemble.servers.iter().filter_map(|server| server.metrics.count("approximate_data_size"));
    if let Some(znodes) = znodes {
        let bytes = bytes.max().map(|bytes| format!(", {} of data", text::bytes(bytes)));
        found.push(Finding::ok("data", format!("{znodes} znodes{}", bytes.unwrap_or_default())));
    }
    found.push(clients(inspector, ensemble).await);
    if ensemble.config.is_none() && ensemble.servers.len() == 1 {
        found.push(Finding::warning(
            "members",
            "a single server: its clients wait while it is replaced",
            "they keep their sessions if it takes less than their timeout, which it does as a rule",
        ));
    }
    found
}

/// Who uses it, as far as servers tell.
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
        _ => format!(" from {}", text::counted(hosts.len(), "host")),
    };
    let what = format!(
        "{}{from}; clients do not tell their version: all from 3.4 on work unchanged",
        text::counted(count as usize, "connection")
    );
    Finding::ok("clients", what)
}
