//! Metrics of Apache ZooKeeper that are always 0 here. They are exported so that dashboards find
//! them. Each HELP text says what Apache ZooKeeper measures, and why Oxkeeper does not.
//!
//! Source: `docs/spec/operations.md` 4.4.

use oxkeeper_replica::summary::Distribution;

use super::{Metric, MetricValue};

enum Kind {
    Counter,
    Basic,
    Advanced,
}

use Kind::{Advanced, Basic, Counter};

/// Name, kind and HELP text.
#[rustfmt::skip]
const STILL: &[(&str, Kind, &str)] = &[
    ("add_dead_watcher_stall_time", Counter, "Time spent waiting to queue the watches of closed connections for removal. Always 0: watches are removed as soon as their connection closes."),
    ("dead_watchers_cleared", Counter, "Closed connections whose watches were removed in the background. Always 0: watches are removed as soon as their connection closes."),
    ("dead_watchers_queued", Counter, "Closed connections whose watches were queued for removal. Always 0: watches are removed as soon as their connection closes."),
    ("outstanding_changes_queued", Counter, "Changes added to the queue between request processors. Always 0: Oxkeeper has no separate request processors."),
    ("outstanding_changes_removed", Counter, "Changes removed from the queue between request processors. Always 0: Oxkeeper has no separate request processors."),
    ("quit_leading_due_to_disloyal_voter", Counter, "Times that a leader resigned because a voter supported another leader. Always 0: one voter cannot make a leader resign."),
    ("requests_not_forwarded_to_commit_processor", Counter, "Requests of learners that bypassed the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("response_packet_cache_hits", Counter, "Replies to getData found in the response cache. Always 0: replies are not cached."),
    ("response_packet_cache_misses", Counter, "Replies to getData not found in the response cache. Always 0: replies are not cached."),
    ("response_packet_get_children_cache_hits", Counter, "Replies to getChildren found in the response cache. Always 0: replies are not cached."),
    ("response_packet_get_children_cache_misses", Counter, "Replies to getChildren not found in the response cache. Always 0: replies are not cached."),
    ("skip_learner_request_to_next_processor_count", Counter, "Requests of learners that skipped the next request processor. Always 0: Oxkeeper has no separate request processors."),
    ("stale_replies", Counter, "Replies to requests that had become stale. Always 0: requests are not checked for staleness."),
    ("stale_requests", Counter, "Requests that had become stale before they were processed. Always 0: requests are not checked for staleness."),
    ("stale_requests_dropped", Counter, "Requests dropped because they had become stale. Always 0: requests are not checked for staleness."),
    ("tls_handshake_exceeded", Counter, "Connections refused by the limit on concurrent TLS handshakes. Always 0: Oxkeeper has no such limit."),
    ("unrecoverable_error_count", Counter, "Errors from which the server could not recover. Always 0: such an error ends the process."),
    ("commit_commit_proc_req_queued", Basic, "Commits waiting in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("commit_process_time", Basic, "Time per round of the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("concurrent_request_processing_in_commit_processor", Basic, "Requests that the commit processor works on at once. Always 0: Oxkeeper has no commit processor."),
    ("connection_token_deficit", Basic, "Tokens that the connection throttle is short of. Always 0: a request without a token is dropped at once."),
    ("learner_request_processor_queue_size", Basic, "Requests waiting in a learner's first request processor. Always 0: Oxkeeper has no separate request processors."),
    ("netty_queued_buffer_capacity", Basic, "Capacity of the buffers that Netty has queued. Always 0: Oxkeeper does not use Netty."),
    ("pending_session_queue_size", Basic, "Sessions with requests waiting in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("prep_process_time", Basic, "Time per request in the preparation stage. Always 0: Oxkeeper has no separate request processors."),
    ("prep_processor_queue_size", Basic, "Requests waiting for the preparation stage. Always 0: Oxkeeper has no separate request processors."),
    ("proposal_process_time", Basic, "Time per request in the proposal stage. Always 0: Oxkeeper has no separate request processors."),
    ("read_commit_proc_issued", Basic, "Reads issued per round of the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("read_commit_proc_req_queued", Basic, "Reads waiting in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("reads_after_write_in_session_queue", Basic, "Reads released from a session's queue after a write. Always 0: Oxkeeper has no commit processor."),
    ("reads_issued_from_session_queue", Basic, "Reads issued from the session queues of the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("requests_in_session_queue", Basic, "Requests in a session's queue in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("session_queues_drained", Basic, "Session queues emptied per round of the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("socket_closing_time", Basic, "Time to close a socket to another server. Always 0: the server does not wait for sockets to close."),
    ("sync_process_time", Basic, "Time per request in the logging stage. Always 0: Oxkeeper has no separate request processors."),
    ("time_waiting_empty_pool_in_commit_processor_read_ms", Basic, "Time that the commit processor waits for reads to finish. Always 0: Oxkeeper has no commit processor."),
    ("write_batch_time_in_commit_processor", Basic, "Time per batch of writes in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("write_commit_proc_issued", Basic, "Writes issued per round of the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("write_commit_proc_req_queued", Basic, "Writes waiting in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("close_session_prep_time", Advanced, "Time that closing a session spends in the preparation stage. Always 0: Oxkeeper has no separate request processors."),
    ("dead_watchers_cleaner_latency", Advanced, "Time to remove the watches of closed connections in the background. Always 0: watches are removed as soon as their connection closes."),
    ("jvm_pause_time_ms", Advanced, "Length of pauses of the Java virtual machine. Always 0: Oxkeeper does not run on Java."),
    ("local_write_committed_time_ms", Advanced, "Time from the commit of a local write until the commit processor takes it up. Always 0: Oxkeeper has no commit processor."),
    ("om_commit_process_time_ms", Advanced, "Time per commit in the observer master stage. Always 0: Oxkeeper has no separate request processors."),
    ("om_proposal_process_time_ms", Advanced, "Time per proposal in the observer master stage. Always 0: Oxkeeper has no separate request processors."),
    ("prep_processor_queue_time_ms", Advanced, "Time that requests wait for the preparation stage. Always 0: Oxkeeper has no separate request processors."),
    ("read_commitproc_time_ms", Advanced, "Time that reads spend in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("read_final_proc_time_ms", Advanced, "Time that reads spend in the final stage. Always 0: Oxkeeper has no commit processor."),
    ("request_throttle_queue_time_ms", Advanced, "Time that requests wait in the queue of the request throttle. Always 0: a throttled request stays in its socket."),
    ("server_write_committed_time_ms", Advanced, "Time from the commit of another server's write until the commit processor takes it up. Always 0: Oxkeeper has no commit processor."),
    ("sync_processor_queue_and_flush_time_ms", Advanced, "Time that a transaction spends queued for the log and being flushed. Always 0: it is not measured, so use fsync_seconds."),
    ("sync_processor_queue_time_ms", Advanced, "Time that a transaction spends queued for the log. Always 0: it is not measured, so use sync_processor_queue_size."),
    ("write_commitproc_time_ms", Advanced, "Time that writes spend in the commit processor. Always 0: Oxkeeper has no commit processor."),
    ("write_final_proc_time_ms", Advanced, "Time that writes spend in the final stage. Always 0: Oxkeeper has no commit processor."),
];

/// All of them.
pub fn still() -> impl Iterator<Item = Metric> {
    let nothing = Distribution::default();
    STILL.iter().map(move |(name, kind, help)| {
        let value = match kind {
            Counter => MetricValue::Counter(0),
            Basic => MetricValue::Basic(nothing),
            Advanced => MetricValue::Advanced(nothing),
        };
        Metric { help: Some(help), ..Metric::new(name, value) }
    })
}
