//! Shows the server's resources and recent troubles, in `oxst` and as metrics.

use std::collections::BTreeMap;

use oxkeeper_api::report::{DataFiles, Evidence, UnreachableVoter, Usage};
use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::{FailedJoin, usage};
use oxkeeper_storage::FileState;
use oxkeeper_zab::Lost;

use super::{Inspector, View};
use crate::monitor::evidence::{self, guard, settings};
use crate::monitor::metrics::{Metric, MetricValue};
use crate::net::link_errors::{Failure, GRACE, MAX_AGE, QUORUM};

impl Inspector {
    /// Fills in the last errors of the links and of the attempt to join, and the tested logins.
    pub(super) fn add_link_errors(&self, join: Option<&FailedJoin>, evidence: &mut Evidence) {
        let Some(checks) = &self.peer_checks else { return };
        evidence.link_errors = checks.link_errors();
        evidence.refused_members = checks.errors().refusals_of_members();
        evidence.uses_logins = Some(checks.uses_logins());
        evidence.logged_in_to = checks.reach.logged_in_to();
        let Some(join) = join else { return };
        // Zab knows only that a socket has failed, and not why.
        let has_socket = join.leader.is_some() || join.lost == Lost::SteppedDown;
        let of_socket = checks.errors().of_role(join.leader).filter(|_| has_socket);
        let of_zab = || Failure::after(None, String::new(), &join.lost).report(join.leader, QUORUM);
        let mut error = of_socket.unwrap_or_else(of_zab);
        let now_ms = self.clock.mono_ms();
        error.failing_ms = now_ms.saturating_sub(join.since_ms);
        error.age_ms = now_ms.saturating_sub(join.at_ms);
        let is_current = error.age_ms < MAX_AGE.as_millis() as u64;
        evidence.join_error =
            (is_current && GRACE.as_millis() as u64 <= error.failing_ms).then_some(error);
    }
}

impl View<'_> {
    pub(super) fn gather_evidence(&self) -> Evidence {
        let (inspector, config, disks) = (self.inspector, &self.config, self.disks());
        let (mut evidence, now) = (Evidence::default(), inspector.now());
        evidence.uptime_ms = now.mono_ms;
        evidence.keeps_lock_downs = true;
        inspector.windows.fill(&self.port.shared, now.mono_ms, &mut evidence);
        let waits = inspector.windows.sample_waits(&self.port.shared, &inspector.disk, now.mono_ms);
        evidence.waits = Some(waits);
        evidence.clock_ms = Some(now.wall_ms);
        evidence.loopback_address = inspector.loopback_address.lock().map(|it| it.to_string());
        let report = evidence.guard.get_or_insert_default();
        guard::fill(report, &self.port.shared, &inspector.memory, config.words.allows("mntr"));
        evidence.unplanned_restarts = inspector.restarts.read(now.wall_ms);
        evidence.unreachable_voters = self.unreachable_voters();
        inspector.add_link_errors(self.role.failed_join.as_ref(), &mut evidence);

        evidence.memory = inspector
            .memory
            .usage()
            .map(|(used, limit)| self.usage(used, limit.saturating_sub(used)));
        [evidence.data_disk, evidence.log_disk] = [disks.data, disks.log]
            .map(|space| space.map(|it| self.usage(it.used as u64, it.free as u64)));
        let inodes = [disks.data, disks.log].into_iter().filter_map(|space| space?.free_inodes);
        evidence.free_inodes = inodes.min().map(round_down);
        let stalled = disks.pending.max(inspector.disk.log_thread_hold.in_progress());
        evidence.disk_stalled_ms = (stalled.as_secs() > 0).then_some(stalled.as_millis() as u64);
        let files = *inspector.disk.files.lock();
        evidence.data_files = match files.state {
            FileState::Intact => None,
            FileState::Deleted => Some(DataFiles::Deleted),
            FileState::Replaced => Some(DataFiles::Replaced),
            FileState::MissingDirectory => Some(DataFiles::MissingDirectory),
            FileState::NoAccess => Some(DataFiles::NoAccess),
        };
        evidence.log_directory_missing = !self.role.identity.is_damaged
            && self.role.lost_tail.is_some_and(|zxid| zxid.counter() == Zxid::COUNTER_END);
        evidence.data_files_saved_again_ms =
            files.saved_again.map(|at| at.elapsed().as_millis() as u64);

        let (list_ratio, sequence) = self.extremes();
        evidence.child_list_percent = list_ratio.map(|ratio| (100.0 * ratio) as u64);
        evidence.sequence_numbers_left = sequence.map(|at| i32::MAX.abs_diff(at as i32));

        let mut shared = settings::of_members(config);
        if self.members().is_some_and(|members| members.is_voter(config.server_id())) {
            shared.extend(settings::of_voters(config));
        }
        // The checksum leaves it out, because earlier releases do not have this setting.
        shared.push(("oxkeeper.guard", self.port.shared.guard.mode().name().to_owned()));
        shared.extend(settings::of_backup(config).unwrap_or_default());
        evidence.settings.extend(shared.into_iter().map(|(name, it)| (name.to_owned(), it)));
        evidence.settings.extend(self.role.members.iter().flat_map(|it| settings::of_ports(it)));
        evidence
    }

    /// Adds the gauges of the evidence. Its counters and its disks are exported with the others.
    pub(super) fn evidence_metrics(&self, metrics: &mut Vec<Metric>) {
        let (list_ratio, sequence) = self.extremes();
        metrics.push(Metric::new(
            "child_list_max_ratio",
            MetricValue::Real(list_ratio.unwrap_or(0.0)),
        ));
        guard::metrics(&self.port.shared, metrics);
        let mut push = |name, value| metrics.push(Metric::integer(name, value));
        push("sequence_number_max", sequence.unwrap_or(0) as i64);
        if let Some((used, limit)) = self.inspector.memory.usage() {
            push("memory_used_bytes", used as i64);
            push("memory_limit_bytes", limit as i64);
        }
        let file_state = self.inspector.disk.files.lock().state;
        push("data_files_missing", i64::from(file_state != FileState::Intact));
        let restarts = self.inspector.restarts.read(self.inspector.now().wall_ms);
        push("unplanned_restarts_last_hour", restarts.last_hour as i64);
        push("unreachable_voters", self.unreachable_voters().len() as i64);
        push("shared_settings_checksum", settings::checksum(&settings::of_members(&self.config)));
        if let Some(backup) = settings::of_backup(&self.config) {
            push("backup_settings_checksum", settings::checksum(&backup));
        }
    }

    /// Adds the counters of refused connections, of waits and of failed requests.
    pub(super) fn failure_metrics(&self, metrics: &mut Vec<Metric>) {
        use ErrorCode::{BadArguments, NoAuth, QuotaExceeded};
        for (reason, count) in evidence::refusals(&self.port.shared) {
            metrics.push(Metric::counter("connections_refused_total", count).of(reason));
        }
        for (cause, waits) in evidence::waits(&self.port.shared, &self.inspector.disk) {
            metrics.push(Metric::counter("client_wait_seconds_total", waits.ms() / 1000).of(cause));
        }
        let failures = self.port.shared.usage.failures();
        metrics.push(Metric::counter("failed_requests_total", failures.total()));
        // Prometheus sees the first burst of an error only if its series has begun at 0.
        let usual = [BadArguments, NoAuth, QuotaExceeded].map(|error| (error.code(), 0));
        let mut counts = BTreeMap::from(usual);
        counts.extend(failures.iter());
        for (code, count) in counts {
            metrics.push(
                Metric::counter("failed_requests_per_error", count).of(usage::error_name(code)),
            );
        }
    }

    fn unreachable_voters(&self) -> Vec<UnreachableVoter> {
        self.inspector.peer_checks.as_ref().map(|it| it.reach.unreachable()).unwrap_or_default()
    }

    /// Returns the largest child list as a share of `jute.maxbuffer`, and the highest sequence
    /// counter. Each is `None` while it is far from its limit.
    fn extremes(&self) -> (Option<f64>, Option<u64>) {
        let shared = &self.port.shared;
        let limit = shared.settings.limits.max_buffer.max(1) as f64;
        let tree = &shared.state.read().tree;
        let lists = tree.large_child_lists(shared.large_list_bytes());
        let list_ratio = lists.first().map(|(_, bytes)| *bytes as f64 / limit);
        (list_ratio, tree.high_sequences().first().map(|(_, counter)| *counter))
    }

    /// No setting turns `oxst` off, so it shows exact sizes only where `mntr` does.
    fn usage(&self, used: u64, free: u64) -> Usage {
        let (mut usage, total) = (Usage::default(), u128::from(used) + u128::from(free));
        usage.used_percent = (100 * u128::from(used)).checked_div(total).unwrap_or(100) as u8;
        (usage.free_bytes, usage.used_bytes) = match self.config.words.allows("mntr") {
            true => (free, Some(used)),
            false => (round_down(free), None),
        };
        usage
    }
}

/// Rounds down to a power of two.
fn round_down(number: u64) -> u64 {
    number.checked_ilog2().map_or(0, |bits| 1 << bits)
}
