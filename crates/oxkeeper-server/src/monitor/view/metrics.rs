//! Gathers the metrics of a running server.
//!
//! Source: `docs/spec/operations.md` 4.4.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use oxkeeper_replica::Service;
use oxkeeper_replica::client::statistics::Lengths;
use oxkeeper_replica::replica::{LearnerCounts, slow_readers};
use oxkeeper_replica::summary::Distribution;

use super::{Descriptors, View, load};
use crate::auth::security;
use crate::monitor::backup::{backup_health_metrics, backup_metrics};
use crate::monitor::four_letter::{Mode, ServerView, Summary};
use crate::monitor::metrics::{Metric, MetricValue, still};

/// Whether Apache ZooKeeper shows the summary `name` with higher quantiles as well as the median.
fn is_advanced(name: &str) -> bool {
    name.ends_with("latency") || name.ends_with("_ms")
}

impl View<'_> {
    pub(super) fn gather_metrics(&self) -> Vec<Metric> {
        let summary = self.summary();
        let mut metrics = Vec::with_capacity(256);
        self.common(&summary, &mut metrics);
        self.memory(&mut metrics);
        self.of_role(&summary, &mut metrics);
        self.counters(&mut metrics);
        self.summaries(&mut metrics);
        self.by_namespace(&mut metrics);
        self.histograms(&mut metrics);
        self.holds(&mut metrics);
        metrics.extend(self.disks().metrics(self.config.quorum.is_some()));
        self.evidence_metrics(&mut metrics);
        self.failure_metrics(&mut metrics);
        let pauses = self.port.shared.metrics.connection_pauses.iter();
        metrics.extend(
            pauses
                .map(|(limit, count)| Metric::counter("connection_pauses_total", count).of(limit)),
        );
        if let Some(backup) = &self.inspector.backup {
            let status = backup.status();
            metrics.extend(backup_metrics(&status));
            metrics.extend(backup_health_metrics(&status, &backup.problems()));
        }
        metrics.extend(still());
        metrics
    }

    /// Gauges that every server has.
    fn common(&self, summary: &Summary, metrics: &mut Vec<Metric>) {
        // Nothing else runs under the lock: counting file descriptors takes long if there are many.
        let (ephemerals, data_size, sessions) = {
            let state = self.port.shared.state.read();
            (state.ephemerals_count(), state.approximate_data_size(), state.sessions().len())
        };
        let stats = &self.port.shared.stats;
        let size = |size: &AtomicI64| size.load(Ordering::Relaxed);
        let entries = &self.port.entries;
        let entered = |count: &AtomicU64| count.load(Ordering::Relaxed) as i64;
        // Apache ZooKeeper counts plaintext connections only if clients can also use TLS.
        let in_the_open = |count| match self.inspector.certificates.is_empty() {
            true => 0,
            false => entered(count),
        };
        let watches = self.port.shared.watches.lock().watch_count();
        let Descriptors { open, limit } = Descriptors::look();
        metrics.push(Metric::new("avg_latency", MetricValue::Real(summary.latency_avg_ms)));
        for (name, value) in [
            ("max_latency", summary.latency_max_ms),
            ("min_latency", summary.latency_min_ms),
            ("packets_received", summary.received),
            ("packets_sent", summary.sent),
            ("num_alive_connections", summary.connections as u64),
            ("outstanding_requests", summary.outstanding),
            ("znode_count", summary.node_count),
            ("watch_count", watches as u64),
            ("ephemerals_count", ephemerals as u64),
            ("approximate_data_size", data_size),
            ("global_sessions", sessions as u64),
            ("local_sessions", self.role.local_sessions as u64),
            ("open_file_descriptor_count", open),
            ("max_file_descriptor_count", limit),
        ] {
            metrics.push(Metric::integer(name, value as i64));
        }
        if self.serving() {
            let uptime_ms = self.inspector.uptime_ms(self.port) as i64;
            metrics.push(Metric::integer("uptime", uptime_ms));
        }
        for (name, value) in [
            ("last_client_response_size", size(&stats.response_last)),
            ("min_client_response_size", size(&stats.response_min)),
            ("max_client_response_size", size(&stats.response_max)),
            ("auth_failed_count", entered(&entries.unproven)),
            ("outstanding_tls_handshake", entered(&entries.shaking_hands)),
            ("non_mtls_local_conn_count", in_the_open(&entries.plain_local)),
            ("non_mtls_remote_conn_count", in_the_open(&entries.plain_remote)),
        ] {
            metrics.push(Metric::integer(name, value));
        }
        let certificates = security::metrics(&self.inspector.certificates);
        metrics.extend(certificates.iter().map(|(name, value)| Metric::integer(name, *value)));
        // The connection throttle refuses only when its tokens are used up, and never at random.
        metrics.push(Metric::new("connection_drop_probability", MetricValue::Real(0.0)));
    }

    /// Memory by part, and the queues that have a bound.
    fn memory(&self, metrics: &mut Vec<Metric>) {
        // A client is served with its lock held, and then takes the state's lock. To avoid a
        // deadlock, never hold both here.
        let clients = self.port.clients();
        let client_memory: usize = clients.iter().map(|client| client.memory()).sum();
        let shared = &self.port.shared;
        let client_memory = client_memory + slow_readers::shared_memory(shared);
        let unread = (slow_readers::unread(shared, clients.iter()), slow_readers::limit(shared));
        let watches = self.port.shared.watches.lock().memory();
        let state = self.port.shared.state.read();
        for (part, bytes) in [
            ("clients", client_memory + self.port.parked.memory()),
            ("sessions", state.session_memory()),
            ("tree", state.tree.memory()),
            ("watches", watches),
        ] {
            metrics.push(Metric::integer("memory_bytes", bytes as i64).of(part));
        }
        let queues = [
            ("clients", unread),
            ("learner", self.role.learner_queue),
            ("proposals", self.role.proposal_queue),
        ];
        for (queue, (bytes, limit)) in queues.into_iter().filter(|(_, (_, limit))| *limit > 0) {
            metrics.push(Metric::integer("queue_bytes", bytes as i64).of(queue));
            metrics.push(Metric::integer("queue_limit_bytes", limit as i64).of(queue));
        }
    }

    /// Gauges of members and of their roles.
    fn of_role(&self, summary: &Summary, metrics: &mut Vec<Metric>) {
        let mut push = |name, value| metrics.push(Metric::integer(name, value));
        if let Some(members) = self.members() {
            push("quorum_size", members.voters().count() as i64);
            push("lost_tail", i64::from(self.role.lost_tail.is_some()));
            push("foreign_members", self.role.identity.foreign_members.len() as i64);
            push("recovering", i64::from(self.role.identity.recovering));
        }
        let quorum = self.inspector.config.quorum.as_ref();
        let serves_observers = quorum.is_some_and(|quorum| quorum.observers.master_port.is_some());
        if summary.mode == Mode::Follower && (serves_observers || self.prometheus()) {
            push("synced_observers", self.role.learners.observers as i64);
        }
        // The leader's metrics exist only while it serves in that role.
        let serving = self.role.service == Service::Full;
        let Some(Lengths { last, min, max }) = summary.proposal_sizes.filter(|_| serving) else {
            return;
        };
        let LearnerCounts { learners, followers, observers, non_voting_followers } =
            self.role.learners;
        push("learners", learners as i64);
        if let Some(members) = self.members() {
            // Each connected learner has a queue, also while it synchronizes.
            let voters = self.role.queues.iter().filter(|(server, _)| members.is_voter(*server));
            push("followers", voters.count() as i64);
        }
        push("synced_followers", followers as i64);
        push("synced_observers", observers as i64);
        push("synced_non_voting_followers", non_voting_followers as i64);
        push("pending_syncs", self.role.pending_syncs as i64);
        push("leader_uptime", self.inspector.uptime_ms(self.port) as i64);
        push("last_proposal_size", last);
        push("min_proposal_size", min);
        push("max_proposal_size", max);
        for (server, lag) in &self.role.lags {
            metrics.push(Metric::integer("learner_lag", *lag as i64).of(server));
        }
    }

    /// Adds the counters.
    fn counters(&self, metrics: &mut Vec<Metric>) {
        let shared = &self.port.shared;
        let disk = &self.inspector.disk;
        let mut push = |name, value| metrics.push(Metric::counter(name, value));
        let (mut commits, mut operations) = (0, 0);
        for (name, value) in shared.metrics.counters() {
            if matches!(name, "commit_count" | "learner_commit_received_count") {
                commits += value;
            }
            push(name, value);
        }
        push("request_commit_queued", commits);
        push("digest_mismatches_count", shared.state.read().digest_mismatches());
        push("fsync_threshold_exceed_count", load(&disk.slow_syncs));
        push("sync_processor_request_queued", load(&disk.sync_processor_request_queued));
        push("watch_bytes", load(&shared.stats.notification_bytes));
        for (name, value) in self.inspector.admin.counters() {
            push(name, value);
        }
        for (name, value) in shared.activity.operations() {
            operations += value;
            push(name, value);
        }
        push("op_count_total", operations);
        // If the replica has not answered, omit its counters, so that they do not seem to fall.
        if self.role.known {
            push("diff_count", self.role.diffs);
            push("looking_count", self.role.elections);
            push("refused_newer_histories", self.role.refused_newer_histories);
            push("snap_count", self.role.snaps);
        }
    }

    fn summaries(&self, metrics: &mut Vec<Metric>) {
        let replica = &self.port.shared.metrics;
        let disk = &self.inspector.disk;
        let others = [
            // A proposal is committed by the acknowledgement that completes its quorum.
            ("quorum_ack_latency", &replica.proposal_latency),
            ("sync_processor_queue_flush_time_ms", &disk.fsynctime),
            ("restore_time", &self.inspector.admin.restore_time),
        ];
        let mut push = |name, value: Distribution, label: Option<i64>| {
            let value = match is_advanced(name) {
                true => MetricValue::Advanced(value),
                false => MetricValue::Basic(value),
            };
            let label = label.map(|server| server.to_string());
            metrics.push(Metric { label, ..Metric::new(name, value) });
        };
        for (name, summary) in replica.summaries().chain(disk.summaries()).chain(others) {
            push(name, summary.read(), None);
        }
        let syncing = self.role.syncing;
        push("inflight_diff_count", once(syncing.diff + syncing.trunc), None);
        push("inflight_snap_count", once(syncing.snap), None);
        for (server, summary) in replica.ack_latency.read().iter() {
            push("ack_latency", summary.read(), Some(*server));
        }
        for (server, queued) in &self.role.queues {
            push("learner_handler_qp_size", once(*queued as u64), Some(*server));
        }
        for (server, _) in &self.role.queues {
            push("learner_handler_qp_time_ms", Distribution::default(), Some(*server));
        }
    }

    fn by_namespace(&self, metrics: &mut Vec<Metric>) {
        let shared = &self.port.shared;
        let (totals, used) = (self.quota_totals(), shared.activity.namespaces());
        if !self.visibility(&shared.state.read()).shows_children("/") {
            let names = used.iter().map(|it| &*it.name).chain(totals.keys().map(String::as_str));
            return metrics
                .push(Metric::integer("hidden_paths", BTreeSet::from_iter(names).len() as i64));
        }
        let mut quotas = |name, of: fn(&oxkeeper_state::quota::QuotaTotals) -> i64| {
            let quota = |(namespace, total)| Metric::integer(name, of(total)).of(namespace);
            metrics.extend(totals.iter().map(quota));
        };
        quotas("quota_count_limit_per_namespace", |total| total.count_limit);
        quotas("quota_bytes_limit_per_namespace", |total| total.bytes_limit);
        quotas("quota_count_usage_per_namespace", |total| total.count);
        quotas("quota_bytes_usage_per_namespace", |total| total.bytes);
        for namespace in &used {
            let refused = load(&namespace.over_quota);
            if refused > 0 {
                let metric = Metric::counter("quota_exceeded_error_per_namespace", refused);
                metrics.push(metric.of(&namespace.name));
            }
        }
        for (name, written) in [("read_per_namespace", false), ("write_per_namespace", true)] {
            for namespace in &used {
                let summary = if written { &namespace.written } else { &namespace.read };
                let read = summary.read();
                if read.count > 0 {
                    let metric = Metric::new(name, MetricValue::Basic(read));
                    metrics.push(metric.of(&namespace.name));
                }
            }
        }
    }

    /// The longest times for which clients may have had to wait for the server itself.
    fn holds(&self, metrics: &mut Vec<Metric>) {
        let mut push = |name, us: u64| {
            metrics.push(Metric::new(name, MetricValue::Real(us as f64 / 1e6)));
        };
        let now_us = self.inspector.clock.mono_us();
        push(
            "state_lock_hold_seconds_max",
            self.port.shared.metrics.state_lock_hold.read_us(now_us),
        );
        push("log_thread_hold_seconds_max", self.inspector.disk.log_thread_hold.read_us());
    }

    fn histograms(&self, metrics: &mut Vec<Metric>) {
        let fsync = [("fsync", &self.inspector.disk.fsync)];
        for (name, histogram) in self.port.shared.metrics.histograms().chain(fsync) {
            metrics.push(Metric::new(name, MetricValue::Times(Box::new(histogram.read()))));
        }
    }
}

/// Presents a value that is measured on demand as a summary with one sample.
fn once(value: u64) -> Distribution {
    let quantiles = [Some(value); 5];
    Distribution { count: 1, sum: value, min: value, max: value, quantiles }
}
