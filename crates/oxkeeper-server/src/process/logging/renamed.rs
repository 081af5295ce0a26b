//! Translates the log targets of Oxkeeper 0.1.0 in `RUST_LOG` to the modules that log now.

/// Each target of 0.1.0 that no longer exists, and the modules that have its lines. Both are
/// relative to [`SERVER`].
const IN_SERVER: &[(&str, &[&str])] = &[
    ("FastLeaderElection", &["quorum::election_log"]),
    ("QuorumPeer", &["quorum::election_log"]),
    ("audit", &["client::audit"]),
    ("client_listeners", &["client::listeners"]),
    (
        "client_port",
        &["client::port", "client::connection", "client::close_reason", "client::diagnostics"],
    ),
    ("disk", &["driver::disk"]),
    ("door", &["net::transport"]),
    ("election_links", &["quorum::election_links"]),
    ("http", &["monitor::http"]),
    ("listen", &["net::listen"]),
    ("member_files", &["driver::member_files"]),
    ("peer_access", &["auth::peer_access"]),
    ("peers", &["quorum::peers"]),
    ("quorum_links", &["quorum::quorum_links"]),
    ("security", &["auth::security"]),
    ("signals", &["process::signals"]),
    ("termination", &["process::termination"]),
    ("view", &["monitor::view"]),
    ("voters_file", &["driver::voters_file"]),
];
const SERVER: &str = "oxkeeper_server::";

/// Like [`IN_SERVER`], relative to [`REPLICA`].
const IN_REPLICA: &[(&str, &[&str])] = &[("clients", &["maintenance"]), ("local", &["sessions"])];
const REPLICA: &str = "oxkeeper_replica::replica::";

/// Returns the directives of `rust_log`, preceded by a translation of each one that names a target
/// of 0.1.0. Of two directives for one target the later counts, so a current name wins.
pub(super) fn with_current_targets(rust_log: &str) -> String {
    let mut directives = Vec::new();
    for directive in rust_log.split(',') {
        for (prefix, table) in [(SERVER, IN_SERVER), (REPLICA, IN_REPLICA)] {
            let Some(relative) = directive.trim().strip_prefix(prefix) else { continue };
            // The rest is a submodule, a filter on fields, or the level.
            let (module, rest) =
                relative.split_at(relative.find([':', '[', '=']).unwrap_or(relative.len()));
            let current = table.iter().filter(|(old, _)| *old == module).flat_map(|(_, new)| *new);
            directives.extend(current.map(|new| format!("{prefix}{new}{rest}")));
        }
    }
    directives.push(rust_log.to_owned());
    directives.join(",")
}
