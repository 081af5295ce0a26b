//! Parses the answers of servers. An AdminServer's JSON and a four-letter command's text give the
//! same types. A value that cannot be parsed is left out, never guessed.
//!
//! Source: `docs/spec/operations.md` 2.2, 3.3, 4.2.

pub mod settings;

use std::collections::BTreeMap;
use std::fmt;

use oxkeeper_client::words;
use oxkeeper_proto::Zxid;
use serde_json::Value;

use crate::admin_server::Answer;
pub use oxkeeper_api::report::{Mode, Phase};

/// A session's id, which servers write in hexadecimal in text, and in decimal in JSON.
pub type SessionId = i64;

/// The key and the metric by which a server says how many paths it has hidden from the caller.
pub const HIDDEN_PATHS: &str = "hidden_paths";

/// Returns an address without its port and without brackets.
pub fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// What a server says of itself in `srvr`, which is always allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Its role; `None` if it does not serve clients.
    pub mode: Option<Mode>,
    /// The last transaction that it has applied.
    pub zxid: Option<Zxid>,
    /// Its release, without build details.
    pub version: Option<String>,
    /// Connections of clients, without the one that asked.
    pub clients: Option<u64>,
    /// The number of requests in progress.
    pub outstanding: Option<u64>,
    /// The number of packets that it has sent to clients.
    pub sent: Option<u64>,
    /// The number of znodes.
    pub znodes: Option<u64>,
}

impl Summary {
    /// Reads the answer to `srvr`.
    pub fn read(srvr: &str) -> Summary {
        let field =
            |name: &str| srvr.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let number = |name| field(name)?.parse::<u64>().ok();
        let zxid = field("Zxid: ").and_then(|text| text.strip_prefix("0x"));
        Summary {
            mode: words::mode(srvr).and_then(Mode::read),
            zxid: zxid.and_then(|text| i64::from_str_radix(text, 16).ok()).map(Zxid),
            version: field("Zookeeper version: ").map(version),
            clients: number("Connections: ").map(|count| count.saturating_sub(1)),
            outstanding: number("Outstanding: "),
            sent: number("Sent: "),
            znodes: number("Node count: "),
        }
    }
}

impl Summary {
    /// The answer to `server_stats`.
    pub fn of_json(answer: &Answer) -> Summary {
        let stats = |name| answer.get("server_stats").and_then(|stats| stats.get(name));
        let count = |name| stats(name).and_then(Value::as_u64);
        Summary {
            mode: stats("server_state").and_then(Value::as_str).and_then(Mode::read),
            zxid: stats("last_processed_zxid").and_then(Value::as_i64).map(Zxid),
            version: answer.get("version").and_then(Value::as_str).map(version),
            clients: count("num_alive_client_connections"),
            outstanding: count("outstanding_requests"),
            sent: count("packets_sent"),
            znodes: answer.get("node_count").and_then(Value::as_u64),
        }
    }
}

/// `3.9.5-oxkeeper-0.1.0, built on …`, `3.9.5-<40 hexadecimal digits>, built on …`: what tells releases apart.
pub(crate) fn version(text: &str) -> String {
    let text = text.split([',', ' ']).next().unwrap_or_default();
    let is_commit =
        |text: &str| text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    match text.split_once('-') {
        Some((release, commit)) if commit.is_empty() || is_commit(commit) => release.to_owned(),
        _ => text.to_owned(),
    }
}

/// Metrics by name, without the prefix `zk_`. Their form depends on the server's metrics provider.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metrics(BTreeMap<String, String>);

impl Metrics {
    /// The answer to `mntr`.
    pub fn of_text(mntr: &str) -> Metrics {
        let pairs = mntr.lines().filter_map(|line| line.strip_prefix("zk_")?.split_once('\t'));
        Metrics(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// The answer to `monitor`.
    pub fn of_json(answer: &Answer) -> Metrics {
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        };
        let pairs = answer.iter().filter(|(name, _)| *name != "command");
        Metrics(pairs.filter_map(|(name, value)| Some((name.clone(), text(value)?))).collect())
    }

    /// Whether the server gave no metrics.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of a metric as the server wrote it.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// A value that is a number; none if it is `NaN`, which says that nothing was measured.
    pub fn number(&self, name: &str) -> Option<f64> {
        self.text(name)?.parse::<f64>().ok().filter(|number| number.is_finite())
    }

    /// A gauge or a counter.
    pub fn count(&self, name: &str) -> Option<u64> {
        self.number(name).filter(|number| *number >= 0.0).map(|number| number as u64)
    }

    /// How many values a summary has seen.
    pub fn seen(&self, summary: &str) -> Option<u64> {
        self.count(&format!("cnt_{summary}")).or_else(|| self.count(&format!("{summary}_count")))
    }

    /// The 99th percentile of a summary that has seen something.
    pub fn p99(&self, summary: &str) -> Option<f64> {
        self.seen(summary).filter(|seen| *seen > 0)?;
        let of_prometheus = || self.number(&format!("{summary}{{quantile=\"0.99\"}}"));
        self.number(&format!("p99_{summary}")).or_else(of_prometheus)
    }

    /// Count and sum of a summary for each of its labels.
    pub fn by_label(&self, summary: &str) -> BTreeMap<String, (u64, u64)> {
        let (end, braces) = (format!("_{summary}"), format!("{summary}_count{{key=\""));
        let mut found = BTreeMap::new();
        for name in self.0.keys() {
            let label = name.strip_prefix("cnt_").and_then(|rest| rest.strip_suffix(&end));
            if let Some(label) = label {
                let sum = self.count(&format!("sum_{label}{end}"));
                found.insert(label.to_owned(), (self.count(name).unwrap_or(0), sum.unwrap_or(0)));
            } else if let Some(label) =
                name.strip_prefix(&braces).and_then(|rest| rest.split('"').next())
            {
                let sum = self.count(&format!("{summary}_sum{{key=\"{label}\"}}"));
                found.insert(label.to_owned(), (self.count(name).unwrap_or(0), sum.unwrap_or(0)));
            }
        }
        found
    }
}

impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| writeln!(f, "{name}\t{value}"))
    }
}

/// A connection of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// Host and port, without brackets.
    pub from: String,
    /// None: no session has begun on it.
    pub session: Option<SessionId>,
    /// The number of packets received.
    pub received: u64,
    /// The number of packets sent.
    pub sent: u64,
    /// The number of requests in progress.
    pub outstanding: u64,
    /// Unix time in ms.
    pub since_ms: Option<i64>,
    /// The negotiated session timeout.
    pub timeout_ms: Option<i64>,
    /// The abbreviation of the last operation, such as `GETD`.
    pub last_operation: Option<String>,
}

impl Connection {
    /// The answer to `cons`.
    pub fn all_of_text(cons: &str) -> Vec<Connection> {
        cons.lines().filter_map(Connection::read).collect()
    }

    /// ` /127.0.0.1:50634[1](queued=0,recved=8,sent=8,sid=0x1…,lop=EXIS,est=1795451974445,to=10000,…)`
    fn read(line: &str) -> Option<Connection> {
        let (from, rest) = line.trim().strip_prefix('/')?.rsplit_once('[')?;
        let (_, fields) = rest.strip_suffix(')')?.split_once("](")?;
        let fields: BTreeMap<&str, &str> =
            fields.split(',').filter_map(|field| field.split_once('=')).collect();
        let count = |name| fields.get(name).and_then(|text| text.parse().ok()).unwrap_or(0);
        let number = |name| fields.get(name).and_then(|text| text.parse().ok());
        Some(Connection {
            from: from.to_owned(),
            session: fields.get("sid").and_then(|text| session_id(text)),
            received: count("recved"),
            sent: count("sent"),
            outstanding: count("queued"),
            since_ms: number("est"),
            timeout_ms: number("to"),
            last_operation: fields.get("lop").map(|text| (*text).to_owned()),
        })
    }

    /// The answer to `connections`.
    pub fn all_of_json(answer: &Answer) -> Vec<Connection> {
        let lists = ["connections", "secure_connections"].map(|name| answer.get(name));
        let of = |value: &Value| {
            let number = |name| value.get(name).and_then(Value::as_i64);
            let count = |name| value.get(name).and_then(Value::as_u64).unwrap_or(0);
            let text = |name| value.get(name).and_then(Value::as_str);
            Some(Connection {
                from: text("remote_socket_address")?.trim_start_matches('/').to_owned(),
                session: number("session_id").filter(|id| *id != 0),
                received: count("packets_received"),
                sent: count("packets_sent"),
                outstanding: count("outstanding_requests"),
                since_ms: number("established"),
                timeout_ms: number("session_timeout"),
                last_operation: text("last_operation").map(str::to_owned),
            })
        };
        lists.into_iter().flatten().filter_map(Value::as_array).flatten().filter_map(of).collect()
    }
}

/// Sessions and what hangs on them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dump {
    /// All sessions of the ensemble, with their timeout in ms where it is told; empty if this server does not tell.
    pub sessions: BTreeMap<SessionId, Option<i64>>,
    /// The paths of the ephemeral znodes of each session.
    pub ephemerals: BTreeMap<SessionId, Vec<String>>,
}

impl Dump {
    /// The answer to `dump`.
    pub fn of_text(dump: &str) -> Dump {
        let mut found = Dump::default();
        let mut owner = None;
        // Three parts: sessions, ephemerals, connections. The last says nothing that `cons` does not.
        let (sessions, rest) = dump.split_once("ephemeral nodes dump:").unwrap_or((dump, ""));
        for line in sessions.lines() {
            let (id, rest) = line.trim().split_once('\t').unwrap_or((line.trim(), ""));
            let timeout = rest.trim().strip_suffix("ms").and_then(|text| text.parse().ok());
            found.sessions.extend(session_id(id).map(|id| (id, timeout)));
        }
        let (ephemerals, _) = rest.split_once("Connections dump:").unwrap_or((rest, ""));
        for line in ephemerals.lines() {
            match (line.strip_prefix('\t'), owner) {
                (Some(path), Some(owner)) => {
                    found.ephemerals.entry(owner).or_default().push(path.to_owned());
                }
                _ => owner = line.strip_suffix(':').and_then(session_id),
            }
        }
        found
    }

    /// The answer of the same name.
    pub fn of_json(answer: &Answer) -> Dump {
        let expiring = answer.get("expiry_time_to_session_ids").and_then(Value::as_object);
        let ids = expiring.into_iter().flat_map(|buckets| buckets.values());
        let ids = ids.filter_map(Value::as_array).flatten().filter_map(Value::as_i64);
        Dump {
            sessions: ids.map(|id| (id, None)).collect(),
            ephemerals: paths_by_session(answer, "session_id_to_ephemeral_paths"),
        }
    }
}

/// Watched paths by session: the answer to `wchc`.
pub(crate) fn watches_of_text(wchc: &str) -> BTreeMap<SessionId, Vec<String>> {
    let mut found: BTreeMap<SessionId, Vec<String>> = BTreeMap::new();
    let mut session = None;
    for line in wchc.lines() {
        match (line.strip_prefix('\t'), session) {
            (Some(path), Some(session)) => found.entry(session).or_default().push(path.to_owned()),
            _ => session = session_id(line),
        }
    }
    found
}

/// The same from `watches`.
pub(crate) fn watches_of_json(answer: &Answer) -> BTreeMap<SessionId, Vec<String>> {
    paths_by_session(answer, "session_id_to_watched_paths")
}

/// Digests of the whole tree after some transactions: the answer to `hash`.
pub(crate) fn digests_of_text(hash: &str) -> BTreeMap<Zxid, i64> {
    let read = |line: &str| {
        let (zxid, digest) = line.split_once(": ")?;
        Some((Zxid(i64::from_str_radix(zxid, 16).ok()?), digest.trim().parse().ok()?))
    };
    hash.lines().filter_map(read).collect()
}

/// The same from the command of that name.
pub(crate) fn digests_of_json(answer: &Answer) -> BTreeMap<Zxid, i64> {
    let number = |value: &Value, name| value.get(name).and_then(Value::as_i64);
    let read = |value: &Value| Some((Zxid(number(value, "zxid")?), number(value, "digest")?));
    let digests = answer.get("digests").and_then(Value::as_array).into_iter().flatten();
    digests.filter_map(read).collect()
}

fn paths_by_session(answer: &Answer, name: &str) -> BTreeMap<SessionId, Vec<String>> {
    let lists = answer.get(name).and_then(Value::as_object).into_iter().flatten();
    let read = |(id, paths): (&String, &Value)| {
        let paths = paths.as_array()?.iter().filter_map(Value::as_str).map(str::to_owned);
        Some((id.parse().ok()?, paths.collect()))
    };
    lists.filter_map(read).collect()
}

/// `0x100000e557a0000`, with a sign of its own where the id is negative: `0xff…`.
pub fn session_id(text: &str) -> Option<SessionId> {
    let digits = text.strip_prefix("0x")?;
    u64::from_str_radix(digits, 16).ok().map(|id| id as SessionId)
}

/// The members, as the answer to `conf` lists them behind `membership:`.
pub fn membership(conf: &str) -> Option<&str> {
    conf.split_once("\nmembership:").map(|(_, rest)| rest.trim()).filter(|rest| !rest.is_empty())
}

#[cfg(test)]
mod tests;
