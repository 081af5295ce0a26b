//! The figures of one poll. Rates and latencies cover the time since the poll before it.

use std::collections::BTreeMap;

use oxkeeper_admin::answers::Metrics;
use oxkeeper_admin::diagnosis::disk_percent;
use oxkeeper_admin::ensemble::lag;
use oxkeeper_admin::ensemble::{Ensemble, Server};
use oxkeeper_proto::Zxid;

use super::percentiles::{self, P99s};

/// A number of operations, and the milliseconds that they have taken together.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Timing {
    count: f64,
    sum_ms: f64,
}

impl Timing {
    /// Reads Oxkeeper's summary in microseconds, or else ZooKeeper's in whole milliseconds.
    fn read(metrics: &Metrics, in_us: &str, in_ms: &str) -> Option<Timing> {
        let read = |name: &str, per_ms: f64| {
            let sum = metrics
                .number(&format!("sum_{name}"))
                .or_else(|| metrics.number(&format!("{name}_sum")))?;
            Some(Timing { count: metrics.seen(name)? as f64, sum_ms: sum / per_ms })
        };
        read(in_us, 1000.0).or_else(|| read(in_ms, 1.0))
    }

    /// Returns `None` if the counters were reset in between, as by a restart.
    fn since(self, before: Timing) -> Option<Timing> {
        let (count, sum_ms) = (self.count - before.count, self.sum_ms - before.sum_ms);
        (count >= 0.0 && sum_ms >= 0.0).then_some(Timing { count, sum_ms })
    }

    /// The mean duration over all `timings`, or `None` if there was no operation.
    pub fn mean_ms(timings: impl IntoIterator<Item = Timing>) -> Option<f64> {
        let (count, sum) =
            timings.into_iter().fold((0.0, 0.0), |all, it| (all.0 + it.count, all.1 + it.sum_ms));
        (count > 0.0).then(|| sum / count)
    }
}

/// The figures of one member. A field is `None` if the member has not reported it.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    pub name: String,
    pub reads: Option<Timing>,
    pub writes: Option<Timing>,
    pub fsyncs: Option<Timing>,
    pub requests_per_second: Option<f64>,
    pub clients: Option<f64>,
    pub lag: Option<f64>,
    pub p99: P99s,
    pub memory_bytes: Option<f64>,
    /// The used part of the fuller of its two disks.
    pub disk_percent: Option<f64>,
    pub watches: Option<f64>,
    pub errors_per_second: Option<f64>,
    /// The requests that a quota, a throttle or the guard has refused in the last minute.
    pub refused_per_minute: Option<f64>,
    /// The failed requests since the member started.
    errors: Option<u64>,
    /// The reads, writes and fsyncs since the member started.
    totals: [Option<Timing>; 3],
}

impl Figures {
    fn new(
        server: &Server,
        leader: Option<&Server>,
        before: Option<&Figures>,
        seconds: f64,
    ) -> Figures {
        let names = [
            ("read_latency_us", "readlatency"),
            ("write_latency_us", "updatelatency"),
            ("fsync_us", "fsynctime"),
        ];
        let totals = names.map(|(in_us, in_ms)| Timing::read(&server.metrics, in_us, in_ms));
        let [reads, writes, fsyncs] = [0, 1, 2].map(|at| totals[at]?.since(before?.totals[at]?));
        let errors = server.metrics.count("failed_requests_total");
        let new_errors = before.and_then(|before| errors?.checked_sub(before.errors?));
        Figures {
            name: server.name(),
            reads,
            writes,
            fsyncs,
            requests_per_second: reads
                .zip(writes)
                .map(|(reads, writes)| (reads.count + writes.count) / seconds),
            clients: server.summary.clients.map(|count| count as f64),
            lag: lag(server, leader).map(|count| count as f64),
            p99: percentiles::reported(&server.metrics),
            memory_bytes: server.memory.map(|bytes| bytes as f64),
            disk_percent: disk_percent(server),
            watches: server.metrics.number("watch_count"),
            errors_per_second: new_errors.map(|count| count as f64 / seconds),
            refused_per_minute: server.evidence().map(|it| {
                let of_guard = it.guard.as_ref().map(|guard| guard.refused_writes);
                let all = [it.quota_refusals, it.throttled_requests, of_guard.unwrap_or_default()];
                all.iter().map(|recent| recent.last_minute as f64).sum()
            }),
            errors,
            totals,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Sample {
    pub time_ms: i64,
    pub members: Vec<Figures>,
    /// From the zxids, so it needs no metrics.
    pub transactions_per_second: Option<f64>,
    pub znodes: Option<f64>,
    /// The znodes that are not ephemeral.
    lasting_znodes: Option<u64>,
    zxid: Option<Zxid>,
}

impl Sample {
    pub fn new(time_ms: i64, ensemble: &Ensemble, before: Option<&Sample>) -> Sample {
        let seconds = before.map_or(1, |before| (time_ms - before.time_ms).max(1)) as f64 / 1000.0;
        let figures = |server: &Server| {
            Figures::new(
                server,
                ensemble.leader(),
                before.and_then(|it| it.member(&server.name())),
                seconds,
            )
        };
        let newest = ensemble.leader().or_else(|| ensemble.servers.iter().find(|it| it.serves()));
        let zxid = newest.and_then(|server| server.summary.zxid);
        let transactions = zxid.zip(before.and_then(|it| it.zxid)).and_then(|(now, before)| {
            let first = if now.epoch() == before.epoch() { before.counter() } else { 0 };
            now.counter().checked_sub(first)
        });
        // Both counts must come from one answer, or a burst of ephemeral znodes would distort them.
        let lasting = |it: &Server| {
            it.metrics.count("znode_count")?.checked_sub(it.metrics.count("ephemerals_count")?)
        };
        Sample {
            time_ms,
            members: ensemble.servers.iter().map(figures).collect(),
            transactions_per_second: transactions.map(|count| f64::from(count) / seconds),
            znodes: newest.and_then(|server| server.summary.znodes).map(|count| count as f64),
            lasting_znodes: newest.and_then(lasting),
            zxid,
        }
    }

    /// Replaces the percentiles that members report by those that were measured for this poll.
    pub fn with_p99(mut self, measured: &BTreeMap<String, P99s>) -> Sample {
        for member in &mut self.members {
            member.p99 = *measured.get(&member.name).unwrap_or(&member.p99);
        }
        self
    }

    /// The numbers of znodes at `before` and now. They include ephemeral znodes only if neither
    /// sample counts those.
    pub fn znodes_since(&self, before: &Sample) -> Option<(u64, u64)> {
        match (before.lasting_znodes, self.lasting_znodes) {
            (None, None) => Some((before.znodes? as u64, self.znodes? as u64)),
            (old, new) => old.zip(new),
        }
    }

    pub fn member(&self, name: &str) -> Option<&Figures> {
        self.members.iter().find(|member| member.name == name)
    }

    /// Adds up a figure over the members that have it.
    pub fn total(&self, figure: fn(&Figures) -> Option<f64>) -> Option<f64> {
        self.members.iter().filter_map(figure).reduce(|sum, value| sum + value)
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_admin::answers::Mode;

    use super::*;

    fn sample(second: i64, zxid: Zxid, mntr: &str, before: Option<&Sample>) -> Sample {
        let mut server = Server {
            id: Some(1),
            metrics: Metrics::of_text(&mntr.replace(' ', "\t")),
            ..Server::default()
        };
        (server.summary.mode, server.summary.zxid) = (Some(Mode::Leader), Some(zxid));
        Sample::new(second * 1000, &Ensemble { config: None, servers: vec![server] }, before)
    }

    #[test]
    fn a_latency_covers_one_interval_and_a_restart_leaves_a_gap() {
        let first =
            sample(0, Zxid::new(1, 10), "zk_cnt_fsync_us 100\nzk_sum_fsync_us 100000", None);
        let second = sample(
            2,
            Zxid::new(1, 30),
            "zk_cnt_fsync_us 102\nzk_sum_fsync_us 700000",
            Some(&first),
        );
        assert_eq!(Timing::mean_ms(second.members[0].fsyncs), Some(300.0));
        assert_eq!(
            (first.transactions_per_second, second.transactions_per_second),
            (None, Some(10.0))
        );
        let third =
            sample(4, Zxid::new(2, 4), "zk_cnt_fsync_us 1\nzk_sum_fsync_us 900", Some(&second));
        assert_eq!((third.members[0].fsyncs, third.transactions_per_second), (None, Some(2.0)));
    }

    #[test]
    fn counts_with_and_without_ephemeral_znodes_are_never_compared() {
        let [with, without] = ["zk_znode_count 85\nzk_ephemerals_count 80", ""]
            .map(|mntr| Sample { znodes: Some(85.0), ..sample(0, Zxid::ZERO, mntr, None) });
        assert_eq!((with.znodes_since(&without), without.znodes_since(&with)), (None, None));
        assert_eq!(with.znodes_since(&with), Some((5, 5)));
        assert_eq!(without.znodes_since(&without), Some((85, 85)));
    }

    #[test]
    fn the_summaries_of_both_of_zookeepers_providers_are_read() {
        for mntr in [
            "zk_cnt_fsynctime 4\nzk_sum_fsynctime 20",
            "zk_fsynctime_count 4.0\nzk_fsynctime_sum 20.0",
        ] {
            assert_eq!(
                Timing::mean_ms(sample(0, Zxid::ZERO, mntr, None).members[0].totals[2]),
                Some(5.0)
            );
        }
    }
}
