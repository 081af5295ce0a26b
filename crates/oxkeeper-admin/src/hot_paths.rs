//! Measures which paths receive the most requests, on all members at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_api::queries::{HOT_PATHS, answers};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use crate::activity::{Counts, Rates, Sample};
use crate::ensemble::{Inspector, Server};
use crate::missing_answers::MissingAnswers;

/// The longest sample that a server takes.
pub const MAX_SECONDS: u64 = 60;
/// Maximum number of clients that are listed for one path.
const MAX_CLIENTS: usize = 5;
/// Each server is asked for at least this many paths, because a path may be among the busiest only
/// in the sum of all servers.
const MIN_PATHS_ASKED: usize = 200;

/// One of the busiest clients of a path.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HotClient {
    /// The session id, in hexadecimal.
    pub session: String,
    /// The address of the client, if the server still knew it.
    pub from: Option<String>,
    /// The name of the server that it is connected to.
    pub server: String,
    /// Its requests per second for this path.
    pub requests: f64,
}

/// The load on one path. Sequential siblings count as one path, which is written with `*`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct HotPath {
    /// The path.
    pub path: String,
    /// Its requests and bytes per second.
    pub counts: Counts<f64>,
    /// The requests per second by which `counts.requests` may be too high.
    pub overcount: f64,
    /// Its share of all requests, from 0 to 1.
    pub share: f64,
    /// Its busiest clients. The list is empty for top-level paths.
    pub clients: Vec<HotClient>,
}

impl HotPath {
    /// The busiest client and its share of the path's requests, unless that is below a tenth.
    /// Otherwise one lasting session would be blamed for the requests of many short ones.
    pub fn main_client(&self) -> Option<(&HotClient, f64)> {
        let client = self.clients.first()?;
        let share = (client.requests / self.counts.requests).min(1.0);
        (share >= 0.1).then_some((client, share))
    }
}

/// The busiest paths during one sample.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HotPaths {
    /// The duration of the sample.
    pub seconds: f64,
    /// The requests per second for all paths, including those that are not listed.
    pub requests: f64,
    /// The paths, busiest first.
    pub paths: Vec<HotPath>,
    /// Whether no server could sample paths, so that each path is a whole top-level subtree.
    pub is_top_level_only: bool,
    /// The number of servers whose figures are included. If it is 0, the figures mean nothing.
    pub answered: usize,
    /// The number of servers that were asked.
    pub asked: usize,
    /// One sentence for each kind of figure that is missing.
    pub problems: Vec<String>,
}

impl HotPaths {
    /// Samples for `duration`, rounded up to between 1 and 60 whole seconds, and returns the `limit`
    /// busiest paths. If no server can sample, the counters of top-level znodes are used instead.
    pub async fn sample(
        inspector: &Arc<Inspector>,
        servers: &[Server],
        duration: Duration,
        limit: usize,
    ) -> HotPaths {
        let seconds = (duration.as_secs_f64().ceil() as u64).clamp(1, MAX_SECONDS);
        let duration = Duration::from_secs(seconds);
        let command = HOT_PATHS.request().with("seconds", seconds);
        let command = command.with("limit", limit.max(MIN_PATHS_ASKED)).lasting(duration);
        // A leader with `leaderServes=no` has no requests to sample.
        let mut serving = servers.to_vec();
        serving.retain(|server| !server.leads_without_clients());
        let answers = inspector.ask_own_all(&serving, &command).await;
        let (mut problems, mut tables) = (MissingAnswers::default(), Vec::new());
        for (server, answer) in serving.iter().zip(answers) {
            let table = problems.take("the hot paths", server, answer);
            tables.extend(table.map(|table| (server.name(), table)));
        }
        let mut problems = problems.sentences();
        let mut hot = if !tables.is_empty() {
            HotPaths { asked: serving.len(), ..HotPaths::of_tables(tables) }
        } else if servers.iter().any(|server| server.mode().is_some()) {
            let before = Sample::take(inspector, servers).await;
            sleep_until(Instant::now() + duration).await;
            HotPaths::of_rates(Sample::take(inspector, servers).await.since(&before))
        } else {
            HotPaths { asked: serving.len(), ..HotPaths::default() }
        };
        problems.append(&mut hot.problems);
        HotPaths { problems, ..hot.ranked(limit) }
    }

    fn of_tables(tables: Vec<(String, answers::HotPaths)>) -> HotPaths {
        let mut hot = HotPaths { answered: tables.len(), ..HotPaths::default() };
        let mut paths: BTreeMap<String, HotPath> = BTreeMap::new();
        for (server, table) in tables {
            let seconds = table.seconds.max(1) as f64;
            let rate = |count: Option<u64>| count.map(|count| count as f64 / seconds);
            hot.seconds = hot.seconds.max(seconds);
            hot.requests += table.requests as f64 / seconds;
            for row in table.paths {
                let path = paths.entry(row.path).or_default();
                path.counts.add(&Counts {
                    requests: row.requests as f64 / seconds,
                    reads: rate(row.reads),
                    writes: rate(row.writes),
                    read_bytes: rate(row.read_bytes),
                    written_bytes: rate(row.written_bytes),
                });
                path.overcount += rate(row.overcount).unwrap_or(0.0);
                path.clients.extend(row.clients.into_iter().map(|client| HotClient {
                    session: client.session,
                    from: client.address,
                    server: server.clone(),
                    requests: client.requests as f64 / seconds,
                }));
            }
        }
        hot.paths = paths.into_iter().map(|(path, sums)| HotPath { path, ..sums }).collect();
        hot
    }

    fn of_rates(rates: Rates) -> HotPaths {
        let Rates { seconds, told, paths, mut problems, .. } = rates;
        // A server that answers only `cons` has clients, but no paths.
        let answered = if paths.is_empty() && !problems.is_empty() { 0 } else { told.0 };
        if answered > 0 {
            problems.push("Only top-level znodes are shown, each with its descendants.".to_owned());
        }
        let paths = paths.into_iter().filter(|(_, counts)| counts.requests > 0.0);
        let paths: Vec<_> =
            paths.map(|(path, counts)| HotPath { path, counts, ..HotPath::default() }).collect();
        let requests = paths.iter().fold(0.0, |sum, path| sum + path.counts.requests);
        let (is_top_level_only, asked) = (true, told.1);
        HotPaths { seconds, requests, paths, is_top_level_only, answered, asked, problems }
    }

    /// Sorts the paths and their clients, keeps the busiest, and computes the shares.
    fn ranked(mut self, limit: usize) -> HotPaths {
        self.paths.sort_by(|one, two| two.counts.requests.total_cmp(&one.counts.requests));
        self.paths.truncate(limit);
        for path in &mut self.paths {
            path.share = (path.counts.requests / self.requests.max(f64::MIN_POSITIVE)).min(1.0);
            path.clients.sort_by(|one, two| two.requests.total_cmp(&one.requests));
            path.clients.truncate(MAX_CLIENTS);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_members_add_up_to_rates_and_shares() {
        let table = |server: &str, own: &str, shared: u64| {
            let client = json!({"session": own, "address": null, "requests": shared});
            let paths = json!([
                {"path": own, "requests": 50, "clients": []},
                {"path": "/shared", "requests": shared, "reads": shared, "clients": [client]},
            ]);
            let table = json!({"seconds": 2, "requests": 100, "paths": paths});
            (server.to_owned(), serde_json::from_value(table).unwrap())
        };
        let hot = HotPaths::of_tables(vec![table("a", "/a", 20), table("b", "/b", 40)]).ranked(2);
        let first = &hot.paths[0];
        assert_eq!((hot.requests, hot.paths.len(), &*first.path), (100.0, 2, "/shared"));
        assert_eq!((first.counts.reads, first.counts.writes, first.share), (Some(30.0), None, 0.3));
        assert_eq!((&*first.clients[0].server, first.clients[0].requests), ("b", 20.0));
    }
}
