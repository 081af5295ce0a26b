//! The HELP text of each metric that Oxkeeper measures.
//!
//! Metrics that are always 0 have their texts in `still.rs`, and `process_*` and `jvm_*` in
//! `http/process.rs`. A test fails if a running server exports a metric without a text.

/// Returns the HELP text of a metric, by its name in the registry.
pub(super) fn of(name: &str) -> Option<String> {
    if let Some((_, text)) = TEXTS.iter().find(|(known, _)| *known == name) {
        return Some((*text).to_owned());
    }
    let operation = name.strip_prefix("op_count_")?.replace('_', " ");
    Some(format!("Number of '{operation}' requests from clients of this server."))
}

#[rustfmt::skip]
const TEXTS: &[(&str, &str)] = &[
    // Data and sessions.
    ("znode_count", "Number of znodes in the tree."),
    ("ephemerals_count", "Number of ephemeral znodes in the tree."),
    ("approximate_data_size", "Total size of the paths and data of all znodes, in bytes."),
    ("digest_mismatches_count", "Number of times that the digest of the tree differed from the recorded one. It must stay 0."),
    ("global_sessions", "Number of open sessions that the whole ensemble knows."),
    ("local_sessions", "Number of open sessions that only this server knows."),
    ("stale_sessions_expired", "Number of sessions that this server expired because their timeout had passed."),
    ("revalidate_count", "Number of session checks that this server answered for learners."),

    // Watches.
    ("watch_count", "Number of data and child watches set on this server. A persistent watch counts twice."),
    ("watch_bytes", "Bytes of watch notifications sent to clients, without length prefixes."),
    ("node_created_watch_count", "Watches fired by the creation of znodes, per transaction that fired any."),
    ("node_deleted_watch_count", "Watches fired by the deletion of znodes, per transaction that fired any."),
    ("node_changed_watch_count", "Watches fired by changes of data, per transaction that fired any."),
    ("node_children_watch_count", "Watches fired by changes of children, per transaction that fired any."),

    // Connections.
    ("num_alive_connections", "Number of open client connections."),
    ("connection_request_count", "Number of requests to open or resume a session."),
    ("connection_revalidate_count", "Number of requests to resume an existing session."),
    ("connection_rejected", "Number of client connections refused because of a connection limit, such as maxClientCnxns."),
    ("connection_drop_count", "Number of session requests refused by the connection throttle."),
    ("connection_drop_probability", "Chance that the connection throttle drops a request at random. Always 0: it drops requests only when it has no tokens."),
    ("connections_shed", "Number of client connections closed by an operator's command to shed connections."),
    ("cnxn_closed_without_zk_server_running", "Number of connections closed because they asked for a session while the server was not serving."),
    ("sessionless_connections_expired", "Number of connections closed because they did not open a session in time."),
    ("ensemble_auth_success", "Number of 'ensemble' auth packets that named this ensemble."),
    ("ensemble_auth_fail", "Number of 'ensemble' auth packets that were refused."),
    ("ensemble_auth_skip", "Number of 'ensemble' auth packets accepted unchecked, because the client or the server gave no name."),

    // Requests.
    ("packets_received", "Number of packets received from clients since the start or the last srst command."),
    ("packets_sent", "Number of packets sent to clients since the start or the last srst command."),
    ("bytes_received_count", "Bytes of requests received from clients."),
    ("response_bytes", "Bytes of replies sent to clients, without length prefixes."),
    ("last_client_response_size", "Size of the last reply or notification in bytes, or -1 if there was none."),
    ("min_client_response_size", "Size of the smallest reply or notification in bytes, or -1 if there was none."),
    ("max_client_response_size", "Size of the largest reply or notification in bytes, or -1 if there was none."),
    ("outstanding_requests", "Number of client requests that this server has accepted and not yet answered."),
    ("op_count_total", "Number of requests from clients of this server, summed over the other op_count metrics."),
    ("large_requests_rejected", "Number of requests refused because of largeRequestMaxBytes."),
    ("request_throttle_wait_count", "Number of times that the request throttle made a connection wait."),
    ("throttled_ops", "Number of requests answered with the error THROTTLEDOP."),
    ("audit_events_lost", "Number of audit events dropped because the queue of the audit log was full."),
    ("avg_latency", "Mean time from a request to its reply since the start or the last srst command, in milliseconds."),
    ("min_latency", "Shortest time from a request to its reply since the start or the last srst command, in milliseconds."),
    ("max_latency", "Longest time from a request to its reply since the start or the last srst command, in milliseconds."),
    ("readlatency", "Time from a read request to its reply on this server, in milliseconds."),
    ("updatelatency", "Time from a write request to its reply on this server, in milliseconds."),
    ("read_latency", "Time from a read request to its reply on this server, in seconds."),
    ("write_latency", "Time from a write request to its reply on this server, in seconds."),

    // Namespaces: the first component of a path.
    ("read_per_namespace", "Bytes per read by clients of this server, by top-level znode."),
    ("write_per_namespace", "Bytes of path and data per change of a znode, by top-level znode."),
    ("quota_count_limit_per_namespace", "Number of znodes that quotas allow, by top-level znode."),
    ("quota_bytes_limit_per_namespace", "Bytes of data that quotas allow, by top-level znode."),
    ("quota_count_usage_per_namespace", "Number of znodes that count against quotas, by top-level znode."),
    ("quota_bytes_usage_per_namespace", "Bytes of data that count against quotas, by top-level znode."),
    ("quota_exceeded_error_per_namespace", "Number of writes that this server refused because of a hard quota, by top-level znode."),

    // TLS.
    ("auth_failed_count", "Number of client connections that failed the TLS handshake or whose certificate was refused."),
    ("unsuccessful_handshake", "Number of TLS handshakes with clients that failed."),
    ("outstanding_tls_handshake", "Number of TLS handshakes with clients that are in progress."),
    ("non_mtls_local_conn_count", "Number of plaintext client connections accepted from loopback addresses. It is 0 unless TLS is configured."),
    ("non_mtls_remote_conn_count", "Number of plaintext client connections accepted from other than loopback addresses. It is 0 unless TLS is configured."),
    ("tls_certificate_seconds_left", "Seconds until the first certificate that this server presents or trusts expires, negative afterwards."),
    ("tls_files_refused", "Number of TLS configurations that keep their old keys because the changed files cannot be used."),
    ("tls_files_reloaded", "Number of times that changed key stores or trust stores were taken into use."),
    ("tls_revocation_lists_missing", "Number of CRL distribution points that gave no revocation list when last asked."),

    // Replication.
    ("prep_processor_request_queued", "Number of writes and session requests that this server prepared as leader or standalone server."),
    ("proposal_count", "Number of transactions that this server proposed as leader."),
    ("commit_count", "Number of transactions that this server committed as leader of an ensemble."),
    ("learner_proposal_received_count", "Number of proposals that this server received from a leader."),
    ("learner_commit_received_count", "Number of committed transactions that this member applied while it was not serving as leader."),
    ("request_commit_queued", "Number of committed transactions that this member applied, in any role."),
    ("last_proposal_size", "Size of this leader's last proposal in bytes, or -1 if there was none."),
    ("min_proposal_size", "Size of this leader's smallest proposal in bytes, or -1 if there was none."),
    ("max_proposal_size", "Size of this leader's largest proposal in bytes, or -1 if there was none."),
    ("pending_syncs", "Number of sync requests that wait at this leader for earlier proposals to commit."),
    ("proposal_latency", "Time from a proposal to its commit on the leader, in milliseconds."),
    ("quorum_ack_latency", "Time until a quorum has acknowledged a proposal, in milliseconds. It equals proposal_latency."),
    ("propagation_latency", "Time from a proposal until this server applies it, in milliseconds, by the wall clocks of both servers."),
    ("commit_propagation_latency", "Time from a proposal until this learner applies it, in milliseconds, by the wall clocks of both servers."),
    ("ack_latency", "Time from a proposal to its acknowledgement in milliseconds, by server id. One proposal at a time is sampled."),
    ("proposal_ack_creation_latency", "Time from a proposal to this server's own acknowledgement, in milliseconds. One proposal at a time is sampled."),
    ("learner_lag", "Number of proposals that a follower of this leader has not yet acknowledged, by server id."),
    ("learner_handler_qp_size", "Number of buffers queued for a learner at the time of the scrape, by server id."),
    ("learner_handler_qp_time_ms", "Time that packets wait in the queue for a learner, by server id. Always 0: it is not measured."),

    // Members and elections.
    ("quorum_size", "Number of voting members in the current configuration."),
    ("learners", "Number of followers and observers connected to this leader."),
    ("synced_followers", "Number of voting followers that are synchronized with this leader."),
    ("synced_non_voting_followers", "Number of followers without a vote that are synchronized with this leader."),
    ("synced_observers", "Number of observers that are synchronized with this leader or observer master."),
    ("uptime", "Time since this server began to serve in its current role, in milliseconds."),
    ("leader_uptime", "Time since this server began to serve as leader, in milliseconds."),
    ("looking_count", "Number of times that this member began to look for a leader."),
    ("election_time", "Time that this member spent in an election, in milliseconds."),
    ("unavailable_time", "Time that this member was without a serving role before it took up the next one, in milliseconds."),
    ("leader_unavailable_time", "Time that this member was without a serving role before it began to lead, in milliseconds."),
    ("follower_sync_time", "Time from the end of an election until this member served as follower, in milliseconds."),
    ("observer_sync_time", "Time from the end of an election until this member served as observer, in milliseconds."),
    ("diff_count", "Number of learners that this server synchronized by sending them transactions (DIFF)."),
    ("snap_count", "Number of learners that this server synchronized by sending them a snapshot (SNAP)."),
    ("inflight_diff_count", "Number of DIFF and TRUNC synchronizations in progress at the time of the scrape."),
    ("inflight_snap_count", "Number of SNAP synchronizations in progress at the time of the scrape."),

    // Lost data and recovery.
    ("lost_tail", "Whether acknowledged transactions are missing from the end of this member's log, which costs it its vote (1 or 0)."),
    ("foreign_members", "Number of recently heard servers that this member refuses because they belong to another ensemble."),
    ("recovering", "Whether a recovery requested by 'oxkeeper recover' on this member is still unfinished (1 or 0)."),
    ("refused_newer_histories", "Number of times that a learner was refused because its history is newer than the leader's epoch."),
    ("set_aside_histories", "Number of histories that were set aside and may hold the last copy of committed writes."),
    ("set_aside_bytes", "Size on disk of all histories that were set aside, in bytes."),

    // Log and snapshots.
    ("fsync", "Time of one flush of the transaction log to disk, in seconds."),
    ("fsynctime", "Time of one flush of the transaction log to disk, in milliseconds."),
    ("sync_processor_queue_flush_time_ms", "Time of one flush of the transaction log to disk, in milliseconds. It equals fsynctime."),
    ("fsync_threshold_exceed_count", "Number of log flushes that took longer than fsync.warningthresholdms."),
    ("sync_processor_request_queued", "Number of transactions handed to the log thread."),
    ("sync_processor_queue_size", "Number of transactions waiting each time that the log thread took up work."),
    ("sync_processor_batch_size", "Number of transactions made durable by one flush of the log."),
    ("snapshottime", "Time to write a snapshot, in milliseconds."),
    ("dbinittime", "Time to load the snapshot and the log from disk, in milliseconds."),
    ("startup_snap_load_time", "Time to read the snapshot while loading the database, in milliseconds."),
    ("startup_txns_load_time", "Time to replay the log while loading the database, in milliseconds."),
    ("startup_txns_loaded", "Number of transactions replayed from the log while loading the database."),

    // The AdminServer.
    ("insecure_admin_count", "Number of plaintext commands sent to an AdminServer port that also accepts TLS."),
    ("snapshot_error_count", "Number of snapshot commands of the AdminServer that failed."),
    ("snapshot_rate_limited_count", "Number of snapshot commands of the AdminServer refused by the rate limit."),
    ("restore_error_count", "Number of restore commands of the AdminServer that failed."),
    ("restore_rate_limited_count", "Number of restore commands of the AdminServer refused by the rate limit."),
    ("restore_time", "Time of a successful restore command of the AdminServer, in milliseconds."),

    // Resources.
    ("open_file_descriptor_count", "Number of file descriptors that the process has open."),
    ("max_file_descriptor_count", "Maximum number of file descriptors that the process may have open."),
    ("memory_bytes", "Memory used by the tree, the watches, the sessions and the client connections, in bytes."),
    ("queue_bytes", "Bytes waiting in a bounded queue: proposals, packets for the slowest learner, or replies to slow clients."),
    ("queue_limit_bytes", "Maximum number of bytes for the queue with the same label in queue_bytes."),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::monitor::metrics::still;

    /// This includes the metrics that only some servers have, such as those of TLS.
    #[test]
    fn each_metric_has_one_text_and_that_is_a_sentence() {
        let constant = still().map(|metric| (metric.name, metric.help.unwrap()));
        let mut names = BTreeSet::new();
        for (name, text) in TEXTS.iter().copied().chain(constant) {
            assert!(names.insert(name), "{name} has two texts");
            let is_sentence = text.starts_with(char::is_uppercase) && text.ends_with('.');
            assert!(is_sentence && text.split(' ').count() >= 5, "{name}: {text}");
            assert!(!text.contains(['\\', '\n']), "{name}: the text would need escaping");
        }
    }
}
