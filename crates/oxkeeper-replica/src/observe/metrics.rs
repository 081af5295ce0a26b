//! Counters and distributions of client and quorum traffic, with Apache ZooKeeper's metric names.
//!
//! They are relaxed atomics. Where requests come in batches, they are updated once per batch.

mod recent_max;
mod waits;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_proto::ServerId;
use parking_lot::RwLock;

use crate::flow::pause::PauseCounts;
use crate::observe::histogram::Histogram;
use crate::observe::summary::Summary;

pub use recent_max::RecentMax;
pub use waits::Waits;

macro_rules! metrics {
    (
        counters { $($(#[$counter_doc:meta])* $counter:ident,)* }
        summaries { $($(#[$summary_doc:meta])* $summary:ident,)* }
        histograms { $($(#[$histogram_doc:meta])* $histogram:ident,)* }
    ) => {
        /// The replica's metrics since the start or the last reset. Summaries of times are in ms.
        #[derive(Debug, Default)]
        pub struct Metrics {
            $($(#[$counter_doc])* pub $counter: AtomicU64,)*
            $($(#[$summary_doc])* pub $summary: Summary,)*
            $($(#[$histogram_doc])* pub $histogram: Histogram,)*
            /// The time from a proposal to each server's ACK, sampled one proposal at a time.
            pub ack_latency: RwLock<BTreeMap<ServerId, Summary>>,
            /// The longest time for which [`crate::Shared::state`] was locked. The driver records
            /// it, because the cores have no clock.
            pub state_lock_hold: RecentMax,
            /// The pauses of connections, by the limit that caused them.
            pub connection_pauses: PauseCounts,
            /// A learner's slow round trips to its leader.
            pub network_waits: Waits,
            /// The delays of rate limits.
            pub rate_limit_waits: Waits,
            /// The delays of the guard.
            pub guard_waits: Waits,
            /// The connections that were closed because their TLS failed.
            pub refused_tls: AtomicU64,
            /// The connections that were closed because their login failed or was missing.
            pub refused_authentication: AtomicU64,
            /// The connections that were closed because their client had seen a newer zxid.
            pub refused_newer_zxid: AtomicU64,
        }

        impl Metrics {
            /// Names and values of the counters.
            pub fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($counter), self.$counter.load(Ordering::Relaxed)),)*].into_iter()
            }

            /// Names and values of the summaries.
            pub fn summaries(&self) -> impl Iterator<Item = (&'static str, &Summary)> {
                [$((stringify!($summary), &self.$summary),)*].into_iter()
            }

            /// Names and values of the histograms.
            pub fn histograms(&self) -> impl Iterator<Item = (&'static str, &Histogram)> {
                [$((stringify!($histogram), &self.$histogram),)*].into_iter()
            }

            /// Resets all metrics except the histograms, the waits and the refusals.
            pub fn reset(&self) {
                $(self.$counter.store(0, Ordering::Relaxed);)*
                $(self.$summary.reset();)*
                self.ack_latency.write().clear();
                self.state_lock_hold.reset();
                self.connection_pauses.reset();
            }

            /// Advances the sliding windows of all summaries.
            pub fn rotate(&self) {
                $(self.$summary.rotate();)*
                self.ack_latency.read().values().for_each(Summary::rotate);
            }
        }
    };
}

metrics! {
    counters {
        /// Audit events that were dropped because the audit log's queue was full.
        audit_events_lost,
        /// Bytes of frames from clients.
        bytes_received_count,
        /// Connections that asked for a session while this server was not serving.
        cnxn_closed_without_zk_server_running,
        /// Commits of this leader.
        commit_count,
        /// Connections that have detected ClickHouse Keeper's extensions.
        keeper_connections_total,
        /// Elections through which this member kept its clients connected.
        election_holds_total,
        /// Connections closed because an election outlasted `electionHoldTime`, or because the
        /// outcome of a write was unknown afterwards.
        election_hold_disconnects_total,
        /// Connections closed because their sessions could soon have expired at another server.
        session_lease_disconnects_total,
        /// Auth requests of the `ensemble` scheme that named this ensemble.
        ensemble_auth_success,
        /// Auth requests of the `ensemble` scheme that named another ensemble.
        ensemble_auth_fail,
        /// Auth requests of the `ensemble` scheme for which the client or the server had no name.
        ensemble_auth_skip,
        /// Session requests that the connection throttle refused.
        connection_drop_count,
        /// Connections refused by `maxClientCnxns` and `maxCnxns`.
        connection_rejected,
        /// Clients that an operator has sent to other servers.
        connections_shed,
        /// Session requests.
        connection_request_count,
        /// Requests to resume a session.
        connection_revalidate_count,
        /// Requests refused because of `largeRequestMaxBytes`.
        large_requests_rejected,
        /// Reads of a child list that is near or above `jute.maxbuffer`.
        large_child_lists_total,
        /// Commits that came from a leader.
        learner_commit_received_count,
        /// Proposals that came from a leader.
        learner_proposal_received_count,
        /// Writes that the guard has refused.
        guard_refused_writes_total,
        /// Requests for watches or identities that the guard has refused.
        guard_refused_watches_total,
        /// New sessions that the guard has refused.
        guard_refused_sessions_total,
        /// Requests above `jute.maxbuffer`.
        oversized_requests_total,
        /// Writes and session requests that were prepared.
        prep_processor_request_queued,
        /// Proposals of this leader.
        proposal_count,
        /// Times a connection was held back by the request throttle.
        request_throttle_wait_count,
        /// Bytes of replies, without length prefixes.
        response_bytes,
        /// REVALIDATE requests that learners have sent to this server, except lease renewals.
        revalidate_count,
        /// Connections closed because no session was made in time.
        sessionless_connections_expired,
        /// Global and local sessions that expired while this server was serving.
        sessions_expired_total,
        /// Those of the expired sessions that had ephemeral znodes.
        sessions_expired_with_ephemerals_total,
        /// Sessions that this server expired.
        stale_sessions_expired,
        /// Requests that failed because they waited longer than `throttled_op_wait_time`.
        throttled_ops,
        /// TTL znodes that were created.
        ttl_node_created_count,
        /// TTL znodes that were deleted.
        ttl_node_deleted_count,
        /// New epochs that this voter entered after it had lost its role without notice.
        unplanned_elections_total,
        /// Returns of this voter to the epoch in which it had lost its role without notice.
        unplanned_rejoins_total,
        /// TLS handshakes of clients that failed.
        unsuccessful_handshake,
    }
    summaries {
        /// The time from the end of a role to the election of the next leader.
        election_time,
        /// The time from an election until this server serves as a follower.
        follower_sync_time,
        /// The duration of each outage after which this server leads.
        leader_unavailable_time,
        /// Watches fired by a change of data.
        node_changed_watch_count,
        /// Watches fired by a change of children.
        node_children_watch_count,
        /// Watches fired by a creation.
        node_created_watch_count,
        /// Watches fired by a deletion.
        node_deleted_watch_count,
        /// The time from an election until this server serves as an observer.
        observer_sync_time,
        /// The time from a proposal until it is applied here, by the wall clocks of both servers.
        propagation_latency,
        /// The time from a proposal to its commit, on a leader.
        proposal_latency,
        /// The latency of the reads of this server's clients.
        readlatency,
        /// The duration of each period in which this server did not serve.
        unavailable_time,
        /// The latency of the writes of this server's clients.
        updatelatency,
        /// The time from making or receiving a proposal to our own ACK, sampled one at a time.
        proposal_ack_creation_latency,
        /// The time from a proposal to its commit, on a learner or a standalone server.
        commit_propagation_latency,
    }
    histograms {
        /// The time from the arrival of a read to its reply.
        read_latency,
        /// The time from the arrival of a write to its reply.
        write_latency,
    }
}
