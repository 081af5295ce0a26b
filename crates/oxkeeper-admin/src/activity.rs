//! How much clients ask for: counters since a server's start, and the rates between two looks at them.
//!
//! Our AdminServer has them by operation, top-level znode and client (`activity`). Of other servers the metrics tell
//! some: reads and writes, requests of each connection, and at Apache's also by top-level znode.

mod causes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use oxkeeper_api::queries::ACTIVITY;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::causes::Causes;
pub use self::causes::{ErrorRate, HerdRate, HostRate};
use crate::admin_server::Answer;
use crate::answers::{Connection, HIDDEN_PATHS, Metrics, Mode, SessionId, session_id};
use crate::ensemble::{Inspector, METRICS, QueryError, Server};
use crate::join_all;
use crate::missing_answers::hidden_paths;

/// Request counts or rates. A field is `None` if the server does not count it separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Counts<N> {
    /// Requests of all kinds.
    pub requests: N,
    /// Read requests.
    pub reads: Option<N>,
    /// Write requests.
    pub writes: Option<N>,
    /// Bytes read.
    pub read_bytes: Option<N>,
    /// Bytes written.
    pub written_bytes: Option<N>,
}

/// One client's session.
#[derive(Clone, Debug, PartialEq)]
pub struct Client {
    /// The address of the client.
    pub from: String,
    /// Its requests on this connection.
    pub counts: Counts<u64>,
    /// Its requests in progress.
    pub outstanding: u64,
    /// The number of its watches, if the server reports it.
    pub watches: Option<u64>,
    /// The number of its ephemeral znodes, if the server reports it.
    pub ephemerals: Option<u64>,
    /// Its failed requests by the name of the error, if the server counts them.
    pub errors: Option<BTreeMap<String, u64>>,
    /// Its identities, such as `digest:alice`. Oxkeeper reports them to the super user.
    pub identities: Option<Vec<String>>,
}

/// Counters of one server since its start.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Activity {
    /// Requests by operation.
    pub operations: BTreeMap<String, u64>,
    /// Requests by top-level znode.
    pub paths: BTreeMap<String, Counts<u64>>,
    /// The number of top-level znodes that the server does not show to this caller.
    hidden_paths: u64,
    /// Requests by session.
    pub clients: BTreeMap<SessionId, Client>,
    /// Whether this is the answer to Oxkeeper's `activity`, which counts each session's watches.
    pub(crate) is_own: bool,
    /// The hosts, errors and herds, if the server counts them.
    causes: Option<Causes>,
    /// Why `operations` and `paths` are missing.
    pub operations_error: Option<QueryError>,
    /// Why `clients` is missing.
    pub clients_error: Option<QueryError>,
}

impl Counts<u64> {
    /// Bytes in both directions.
    pub fn bytes(&self) -> Option<u64> {
        Some(self.read_bytes? + self.written_bytes?)
    }

    fn forget_writes(&mut self) {
        self.requests -= self.writes.take().unwrap_or(0);
        self.written_bytes = None;
    }

    /// Fields of `activity`.
    fn of_json(value: &Value) -> Counts<u64> {
        let count = |name| value.get(name).and_then(Value::as_u64);
        Counts {
            requests: count("requests")
                .unwrap_or(count("reads").unwrap_or(0) + count("writes").unwrap_or(0)),
            reads: count("reads"),
            writes: count("writes"),
            read_bytes: count("read_bytes"),
            written_bytes: count("written_bytes"),
        }
    }

    /// Like [`Self::rate`], but with the requests that are neither reads nor writes, such as syncs.
    fn rate_of_all(&self, earlier: Option<&Counts<u64>>, seconds: f64) -> Counts<f64> {
        let requests = grown(self.requests, earlier.map_or(0, |it| it.requests)) as f64 / seconds;
        Counts { requests, ..self.rate(earlier, seconds) }
    }

    /// What has come since `earlier`, a second. Who was not there has counted from nothing; what was not told then says
    /// nothing now.
    fn rate(&self, earlier: Option<&Counts<u64>>, seconds: f64) -> Counts<f64> {
        let zeros = Counts {
            requests: 0,
            reads: Some(0),
            writes: Some(0),
            read_bytes: Some(0),
            written_bytes: Some(0),
        };
        let earlier = earlier.unwrap_or(&zeros);
        let rate = |now, before| grown(now, before) as f64 / seconds;
        let of = |now: Option<u64>, before: Option<u64>| Some(rate(now?, before?));
        let (reads, writes) = (of(self.reads, earlier.reads), of(self.writes, earlier.writes));
        Counts {
            requests: match (reads, writes) {
                (None, None) => rate(self.requests, earlier.requests),
                (reads, writes) => reads.unwrap_or(0.0) + writes.unwrap_or(0.0),
            },
            reads,
            writes,
            read_bytes: of(self.read_bytes, earlier.read_bytes),
            written_bytes: of(self.written_bytes, earlier.written_bytes),
        }
    }
}

impl Counts<f64> {
    /// Bytes per second in both directions.
    pub fn bytes(&self) -> Option<f64> {
        Some(self.read_bytes? + self.written_bytes?)
    }

    /// Both together.
    pub fn add(&mut self, other: &Counts<f64>) {
        let add = |one: &mut Option<f64>, two: Option<f64>| {
            if let Some(two) = two {
                *one = Some(one.unwrap_or(0.0) + two);
            }
        };
        self.requests += other.requests;
        add(&mut self.reads, other.reads);
        add(&mut self.writes, other.writes);
        add(&mut self.read_bytes, other.read_bytes);
        add(&mut self.written_bytes, other.written_bytes);
    }
}

/// Whether the server has withheld identities or paths.
fn lacks_details(answer: &Answer) -> bool {
    let first = answer.get("clients").and_then(|clients| clients.get(0));
    first.is_some_and(|client| client.get("identities").is_none())
        || answer.contains_key(HIDDEN_PATHS)
}

/// A counter that is lower than before has begun anew: with another connection, or another process.
fn grown(now: u64, before: u64) -> u64 {
    now.checked_sub(before).unwrap_or(now)
}

impl Activity {
    /// Asks all servers. The results are in their order. With `sessions`, they may lack the others.
    ///
    /// Every member counts all writes by path, as it applies them, so one of them tells: the leader, if it can.
    pub async fn ask_all(
        inspector: &Arc<Inspector>,
        servers: &[Server],
        sessions: Option<&BTreeSet<SessionId>>,
    ) -> Vec<Result<Activity, QueryError>> {
        let ask = |server: &Server| {
            let (inspector, server, ids) = (inspector.clone(), server.clone(), sessions.cloned());
            async move { Activity::ask(&inspector, &server, ids.as_ref()).await }
        };
        let mut all = join_all(servers.iter().map(ask)).await;
        let leads = servers.iter().position(|server| server.mode() == Some(Mode::Leader));
        let teller = leads.filter(|leader| all[*leader].is_ok());
        let teller = teller.or_else(|| all.iter().position(Result::is_ok));
        for (index, activity) in all.iter_mut().enumerate() {
            if let Some(activity) = activity.as_mut().ok().filter(|_| Some(index) != teller) {
                activity.paths.values_mut().for_each(Counts::forget_writes);
            }
        }
        for (server, activity) in servers.iter().zip(&mut all) {
            if server.leads_without_clients() && activity.is_err() {
                *activity = Ok(Activity { causes: Some(Causes::default()), ..Activity::default() });
            }
        }
        all
    }

    async fn ask(
        inspector: &Inspector,
        server: &Server,
        sessions: Option<&BTreeSet<SessionId>>,
    ) -> Result<Activity, QueryError> {
        let command = ACTIVITY.request().about(sessions);
        // With a password that may go to the AdminServer, one request is enough.
        let access = inspector.admin_access();
        if server.admin.as_ref().is_some_and(|admin| admin.password_proof(&access).is_some())
            && let Ok(answer) = inspector.ask_own(server, &command.clone().authorized()).await
            && !lacks_details(&answer)
        {
            return Ok(Activity::of_json(&answer));
        }
        if let Ok(answer) = inspector.ask_in_detail(server, &command, lacks_details).await {
            return Ok(Activity::of_json(&answer));
        }
        let (metrics, connections) =
            tokio::join!(inspector.ask(server, &METRICS), inspector.connections(server, sessions));
        if let (Err(_), Err(error)) = (&metrics, &connections) {
            return Err(error.clone());
        }
        Ok(Activity {
            operations_error: metrics.as_ref().err().cloned(),
            clients_error: connections.as_ref().err().cloned(),
            ..Activity::of_metrics(&metrics.unwrap_or_default(), connections.unwrap_or_default())
        })
    }

    /// Returns the rates of a client since this sample. A new connection counts from zero.
    fn rate_of(&self, id: SessionId, now: &Client, seconds: f64) -> Counts<f64> {
        let before = self.clients.get(&id).filter(|before| before.from == now.from);
        now.counts.rate_of_all(before.map(|it| &it.counts), seconds)
    }

    /// Whether no client's identities are unknown.
    pub(crate) fn has_identities(&self) -> bool {
        self.clients.values().all(|client| client.identities.is_some())
    }

    fn of_json(answer: &Answer) -> Activity {
        let list = |name| answer.get(name).and_then(Value::as_array).into_iter().flatten();
        let text = |value: &Value, name| value.get(name).and_then(Value::as_str).map(str::to_owned);
        let client = |value: &Value| {
            let count = |name| value.get(name).and_then(Value::as_u64);
            let client = Client {
                from: text(value, "address")?,
                counts: Counts::of_json(value),
                outstanding: count("outstanding").unwrap_or(0),
                watches: count("watches"),
                ephemerals: count("ephemerals"),
                errors: value.get("errors").and_then(|it| BTreeMap::deserialize(it).ok()),
                identities: value.get("identities").and_then(|it| Vec::deserialize(it).ok()),
            };
            Some((session_id(value.get("session")?.as_str()?)?, client))
        };
        Activity {
            operations: list("operations")
                .filter_map(|value| Some((text(value, "name")?, value.get("count")?.as_u64()?)))
                .collect(),
            paths: list("paths")
                .filter_map(|value| Some((text(value, "path")?, Counts::of_json(value))))
                .collect(),
            hidden_paths: answer.get(HIDDEN_PATHS).and_then(Value::as_u64).unwrap_or(0),
            clients: list("clients").filter_map(client).collect(),
            is_own: true,
            causes: Causes::of_json(answer),
            ..Activity::default()
        }
    }

    fn of_metrics(metrics: &Metrics, connections: Vec<Connection>) -> Activity {
        let operation =
            |(name, summary): (&str, &str)| Some((name.to_owned(), metrics.seen(summary)?));
        let mut paths: BTreeMap<String, Counts<u64>> = BTreeMap::new();
        let mut count = |summary, is_write| {
            for (name, (times, bytes)) in metrics.by_label(summary) {
                let counts = paths.entry(format!("/{name}")).or_default();
                counts.requests += times;
                let (of, size) = match is_write {
                    true => (&mut counts.writes, &mut counts.written_bytes),
                    false => (&mut counts.reads, &mut counts.read_bytes),
                };
                (*of, *size) = (Some(times), Some(bytes));
            }
        };
        count("read_per_namespace", false);
        count("write_per_namespace", true);
        let client = |connection: Connection| {
            let counts = Counts { requests: connection.received, ..Counts::default() };
            let outstanding = connection.outstanding;
            let client = Client {
                from: connection.from,
                counts,
                outstanding,
                watches: None,
                ephemerals: None,
                errors: None,
                identities: None,
            };
            Some((connection.session?, client))
        };
        Activity {
            hidden_paths: metrics.count(HIDDEN_PATHS).unwrap_or(0),
            operations: [("read", "readlatency"), ("write", "updatelatency")]
                .into_iter()
                .filter_map(operation)
                .collect(),
            paths,
            clients: connections.into_iter().filter_map(client).collect(),
            ..Activity::default()
        }
    }
}

/// What all servers have counted at one moment.
#[derive(Clone, Debug)]
pub struct Sample {
    at: Instant,
    /// The name and the counters of each server.
    servers: Vec<(String, Result<Activity, QueryError>)>,
}

/// What clients ask for a second.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Rates {
    /// Time that was measured.
    pub seconds: f64,
    /// Servers that told, of all.
    pub told: (usize, usize),
    /// Rates by operation.
    pub operations: BTreeMap<String, f64>,
    /// Rates by top-level znode.
    pub paths: BTreeMap<String, Counts<f64>>,
    /// Rates by session.
    pub clients: Vec<ClientRate>,
    /// Whether the clients of every server are listed.
    pub has_all_clients: bool,
    /// Rates by host, busiest first.
    pub hosts: Vec<HostRate>,
    /// The requests per second that belong to none of `hosts`, if they are a notable part of all.
    pub unattributed: Option<f64>,
    /// Failing requests by error, most frequent first.
    pub errors: Vec<ErrorRate>,
    /// The writers whose changes notify several watchers, by falling number of notifications.
    pub herds: Vec<HerdRate>,
    /// Whether every server has counted short connections, errors and herds.
    pub has_all_causes: bool,
    /// Sentences that say what `hosts`, `errors` and `herds` leave out.
    pub caveats: Vec<String>,
    /// One sentence for each kind of figure that is missing, with the servers and the reason.
    pub problems: Vec<String>,
}

/// One client's session.
#[derive(Clone, Debug, Serialize)]
pub struct ClientRate {
    /// The session id, in hexadecimal.
    pub session: String,
    /// The address of the client.
    pub from: String,
    /// Its requests per second.
    pub counts: Counts<f64>,
    /// Its requests in progress.
    pub outstanding: u64,
    /// The number of its watches, if the server reports it.
    pub watches: Option<u64>,
    /// The name of the server that it is connected to.
    pub server: String,
    /// Its identities, such as `digest:alice`. Oxkeeper reports them to the super user.
    pub identities: Option<Vec<String>>,
}

impl Sample {
    /// Reads the counters of all `servers`.
    pub async fn take(inspector: &Arc<Inspector>, servers: &[Server]) -> Sample {
        let activities = Activity::ask_all(inspector, servers, None).await;
        let servers = servers.iter().map(Server::name).zip(activities).collect();
        Sample { at: Instant::now(), servers }
    }

    /// Returns the rates since `earlier`. The servers of the two samples are matched by name.
    pub fn since(&self, earlier: &Sample) -> Rates {
        let seconds = (self.at - earlier.at).as_secs_f64().max(0.001);
        let mut rates = Rates { seconds, told: (0, self.servers.len()), ..Rates::default() };
        let mut missing: BTreeMap<(&str, String), Vec<&str>> = BTreeMap::new();
        let (mut with_clients, mut intervals) = (0, Vec::new());
        for (name, now) in &self.servers {
            let Some((_, before)) = earlier.servers.iter().find(|(other, _)| other == name) else {
                let why = now.as_ref().err().map(QueryError::to_string);
                let why = why.unwrap_or_else(|| "there is no earlier sample yet".to_owned());
                missing.entry(("rates", why)).or_default().push(name);
                continue;
            };
            let mut note = |what, why: &QueryError| {
                missing.entry((what, why.to_string())).or_default().push(name);
            };
            let (now, before) = match (now, before) {
                (Ok(now), Ok(before)) => (now, before),
                (Err(why), _) | (_, Err(why)) => {
                    note("rates", why);
                    continue;
                }
            };
            rates.told.0 += 1;
            intervals.push(causes::Interval { server: name, now, before });
            match now.operations_error.as_ref().or(before.operations_error.as_ref()) {
                Some(why) => note("operations", why),
                None => rates.add_operations(now, before),
            }
            match now.clients_error.as_ref().or(before.clients_error.as_ref()) {
                Some(why) => note("clients", why),
                None => {
                    rates.add_clients(name, now, before);
                    with_clients += 1;
                }
            }
            if now.hidden_paths > 0 {
                missing.entry(("paths", hidden_paths(now.hidden_paths))).or_default().push(name);
            }
        }
        rates.add_causes(&intervals);
        rates.has_all_clients = with_clients == self.servers.len();
        for ((what, why), names) in missing {
            rates.problems.push(format!("Cannot show the {what} of {}: {why}.", names.join(", ")));
        }
        rates
    }
}

impl Rates {
    fn add_operations(&mut self, now: &Activity, before: &Activity) {
        for (name, count) in &now.operations {
            let before = before.operations.get(name).copied().unwrap_or(0);
            *self.operations.entry(name.clone()).or_default() +=
                grown(*count, before) as f64 / self.seconds;
        }
        for (path, counts) in &now.paths {
            let rate = counts.rate(before.paths.get(path), self.seconds);
            self.paths.entry(path.clone()).or_default().add(&rate);
        }
    }

    fn add_clients(&mut self, server: &str, now: &Activity, before: &Activity) {
        for (id, client) in &now.clients {
            self.clients.push(ClientRate {
                session: format!("{id:#x}"),
                from: client.from.clone(),
                counts: before.rate_of(*id, client, self.seconds),
                outstanding: client.outstanding,
                watches: client.watches,
                server: server.to_owned(),
                identities: client.identities.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(at: Instant, activity: Activity) -> Sample {
        Sample {
            at,
            servers: vec![("a".into(), Ok(activity)), ("b".into(), Err(QueryError::NotServing))],
        }
    }

    fn activity(reads: u64, written: u64) -> Activity {
        let text = format!(
            r#"{{"enabled":true,"uptime_ms":5,
                "operations":[{{"name":"get_data","count":{reads}}}],
                "paths":[{{"path":"/app","reads":{reads},"writes":3,"read_bytes":400,"written_bytes":{written}}}],
                "clients":[{{"session":"0xff0000e557a00000","address":"10.0.0.7:41234","reads":{reads},"writes":3,
                    "read_bytes":456,"written_bytes":{written},"outstanding":1,"watches":2}}],
                "command":"activity","error":null}}"#
        );
        Activity::of_json(serde_json::from_str::<Value>(&text).unwrap().as_object().unwrap())
    }

    #[test]
    fn rates_are_what_counters_have_grown_by() {
        let start = Instant::now();
        let later = sample(start + std::time::Duration::from_secs(2), activity(30, 120));
        let rates = later.since(&sample(start, activity(10, 100)));
        assert_eq!((rates.told, rates.operations["get_data"]), ((1, 2), 10.0));
        let app = &rates.paths["/app"];
        assert_eq!((app.reads, app.writes, app.written_bytes), (Some(10.0), Some(0.0), Some(10.0)));
        let client = &rates.clients[0];
        assert_eq!((&*client.session, &*client.from), ("0xff0000e557a00000", "10.0.0.7:41234"));
        assert_eq!((client.counts.requests, client.outstanding), (10.0, 1));
    }

    #[test]
    fn samples_are_matched_by_the_names_of_the_servers() {
        let start = Instant::now();
        let servers = vec![("new".into(), Ok(activity(900, 0))), ("a".into(), Ok(activity(30, 0)))];
        let later = Sample { at: start + std::time::Duration::from_secs(2), servers };
        let rates = later.since(&sample(start, activity(10, 0)));
        assert_eq!((rates.told, rates.operations["get_data"]), ((1, 2), 10.0));
        assert_eq!(rates.clients[0].server, "a");
        assert!(rates.problems[0].starts_with("Cannot show the rates of new:"));
    }

    #[test]
    fn a_server_that_has_started_anew_counts_from_nothing() {
        assert_eq!((grown(7, 5), grown(3, 5)), (2, 3));
    }

    #[test]
    fn apaches_metrics_tell_of_paths_and_its_connections_of_requests() {
        let mntr = "zk_cnt_readlatency\t24\nzk_cnt_updatelatency\t23\nzk_cnt_app_read_per_namespace\t21\n\
                    zk_sum_app_read_per_namespace\t1688\nzk_cnt_app_write_per_namespace\t23\n\
                    zk_sum_app_write_per_namespace\t154\n";
        let cons =
            " /127.0.0.1:52422[1](queued=0,recved=56,sent=57,sid=0x20001a9aa7b0000,lop=SETD)\n";
        let connections = Connection::all_of_text(cons);
        let activity = Activity::of_metrics(&Metrics::of_text(mntr), connections);
        assert_eq!(activity.operations["write"], 23);
        assert_eq!(activity.clients[&0x20001a9aa7b0000].counts.requests, 56);
        let mut app = activity.paths["/app"];
        assert_eq!((app.writes, app.requests), (Some(23), 44));
        let all = app;
        app.forget_writes();
        assert_eq!((app.writes, app.written_bytes, app.requests), (None, None, 21));
        // Another member tells of them than before: that is no rate.
        assert_eq!(all.rate(Some(&app), 1.0).writes, None);
        assert_eq!(all.rate(None, 1.0).writes, Some(23.0));
    }
}
