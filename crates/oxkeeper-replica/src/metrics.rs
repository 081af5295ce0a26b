//! Counters and distributions of what clients and the protocol bring, with the reference's names.
//!
//! Updated once a batch where requests come in batches, else with relaxed atomics; nothing here locks.

mod recent_max;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_proto::ServerId;
use parking_lot::RwLock;

use crate::histogram::Histogram;
use crate::summary::Summary;

pub use recent_max::RecentMax;

macro_rules! metrics {
    (
        counters { $($(#[$counter_doc:meta])* $counter:ident,)* }
        summaries { $($(#[$summary_doc:meta])* $summary:ident,)* }
        histograms { $($(#[$histogram_doc:meta])* $histogram:ident,)* }
    ) => {
        /// What happened since the start, or the last reset. Times are in ms.
        #[derive(Debug, Default)]
        pub struct Metrics {
            $($(#[$counter_doc])* pub $counter: AtomicU64,)*
            $($(#[$summary_doc])* pub $summary: Summary,)*
            $($(#[$histogram_doc])* pub $histogram: Histogram,)*
            /// From a proposal to its acknowledgement by a server, in ms; of one proposal at a time.
            pub ack_latency: RwLock<BTreeMap<ServerId, Summary>>,
            /// The longest use of [`crate::Shared::state`]. The driver records it, because the
            /// cores have no clock.
            pub state_lock_hold: RecentMax,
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

            /// Starts anew; histograms never do.
            pub fn reset(&self) {
                $(self.$counter.store(0, Ordering::Relaxed);)*
                $(self.$summary.reset();)*
                self.ack_latency.write().clear();
                self.state_lock_hold.reset();
            }

            /// Moves the windows of all summaries on.
            pub fn rotate(&self) {
                $(self.$summary.rotate();)*
                self.ack_latency.read().values().for_each(Summary::rotate);
            }
        }
    };
}

metrics! {
    counters {
        /// Events that the audit log has no room for.
        audit_events_lost,
        /// Bytes of frames from clients.
        bytes_received_count,
        /// Connections that asked for a session while none was served.
        cnxn_closed_without_zk_server_running,
        /// Commits of this leader.
        commit_count,
        /// Connections that have detected ClickHouse Keeper's extensions.
        keeper_connections_total,
        /// Elections through which this member kept its clients connected.
        election_holds_total,
        /// Connections closed because an election outlasted the hold, or because the outcome of a
        /// write was unknown afterwards.
        election_hold_disconnects_total,
        /// Connections closed because their sessions could soon have expired at another server.
        session_lease_disconnects_total,
        /// Logins of clients that know the ensemble's name.
        ensemble_auth_success,
        /// Those of clients that name another.
        ensemble_auth_fail,
        /// Those that say nothing of it, or ask a server that has no name.
        ensemble_auth_skip,
        /// Session requests refused for lack of a token.
        connection_drop_count,
        /// Connections refused by `maxClientCnxns` and `maxCnxns`.
        connection_rejected,
        /// Clients that an operator has sent to other servers.
        connections_shed,
        /// Session requests.
        connection_request_count,
        /// Requests to go on with a session.
        connection_revalidate_count,
        /// Requests refused because of `largeRequestMaxBytes`.
        large_requests_rejected,
        /// Commits that came from a leader.
        learner_commit_received_count,
        /// Proposals that came from a leader.
        learner_proposal_received_count,
        /// Writes and session requests that were prepared.
        prep_processor_request_queued,
        /// Proposals of this leader.
        proposal_count,
        /// Times a connection was held back by the request throttle.
        request_throttle_wait_count,
        /// Bytes of replies, without length prefixes.
        response_bytes,
        /// Questions of learners about sessions, answered by this leader.
        revalidate_count,
        /// Connections closed because no session was made in time.
        sessionless_connections_expired,
        /// Sessions that this server expired.
        stale_sessions_expired,
        /// Operations answered by "throttled".
        throttled_ops,
        /// TLS handshakes of clients that failed.
        unsuccessful_handshake,
    }
    summaries {
        /// From the loss of a role to the next leader's election.
        election_time,
        /// From the election to service, on a follower.
        follower_sync_time,
        /// Time without service, when this server leads afterwards.
        leader_unavailable_time,
        /// Watches fired by a change of data.
        node_changed_watch_count,
        /// Watches fired by a change of children.
        node_children_watch_count,
        /// Watches fired by a creation.
        node_created_watch_count,
        /// Watches fired by a deletion.
        node_deleted_watch_count,
        /// From the election to service, on an observer.
        observer_sync_time,
        /// From the proposal to its application here (by the wall clocks of both servers).
        propagation_latency,
        /// From the proposal to its commit by a quorum, on a leader.
        proposal_latency,
        /// Reads of local clients.
        readlatency,
        /// Time without service.
        unavailable_time,
        /// Writes of local clients.
        updatelatency,
        /// From a proposal, made or received here, to this server's own acknowledgement; of one at a time.
        proposal_ack_creation_latency,
        /// From the proposal to its commit, on a learner.
        commit_propagation_latency,
    }
    histograms {
        /// From a request for data to the answer.
        read_latency,
        /// From a write to the answer.
        write_latency,
    }
}
