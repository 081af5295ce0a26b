//! Finds who causes the load: the hosts, their failing requests, and the writers behind herds.
//!
//! A server that does not count these is represented by the connections that were open at the end
//! of the sample. The rest of its requests is blamed on nobody.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Activity, Counts, Rates, grown};
use crate::admin_server::Answer;
use crate::answers::{host, session_id};

/// A smaller share of the requests is not reported as missing, because a server's totals and its
/// connections are not read at the same moment.
const NOTABLE_SHARE: f64 = 0.1;
/// The same holds for fewer requests than this during the whole sample.
const NOTABLE_REQUESTS: f64 = 20.0;

/// The load from one client address, on all servers.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HostRate {
    /// The IP address.
    pub host: String,
    /// Its requests per second.
    pub counts: Counts<f64>,
    /// The sessions that it opens or resumes per second, if a server counts them.
    pub connects: Option<f64>,
    /// Its failing requests per second, by the name of the error.
    pub errors: BTreeMap<String, f64>,
    /// The number of its sessions that are connected now.
    pub sessions: u64,
    /// Their requests in progress.
    pub outstanding: u64,
    /// Their watches, if the servers report them.
    pub watches: Option<u64>,
    /// Their ephemeral znodes, if the servers report them.
    pub ephemerals: Option<u64>,
}

/// The requests that fail with one error.
#[derive(Clone, Debug, Serialize)]
pub struct ErrorRate {
    /// The name of the error, such as `NoAuth`.
    pub error: String,
    /// The failing requests per second.
    pub requests: f64,
    /// The host with the most of them.
    pub host: Option<String>,
    /// The share of that host, from 0 to 1.
    pub host_share: f64,
}

/// The notifications that one writer causes. The closed connections of a host are one writer.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HerdRate {
    /// The writer's session, if it is still connected.
    pub session: Option<String>,
    /// The address of that session, or the host of the closed connections, if it is known.
    pub from: Option<String>,
    /// The notifications per second.
    pub notifications: f64,
    /// The path that most of them name. Servers report it to the super user.
    pub path: Option<String>,
    /// The number of other paths that they name.
    pub other_paths: usize,
}

/// The part of an answer to `activity` that earlier releases lack.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub(super) struct Causes {
    errors: BTreeMap<String, u64>,
    hosts: Vec<Host>,
    dropped_hosts: u64,
    herds: Vec<Herd>,
    dropped_herds: u64,
    closed_writers: Vec<Writer>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Host {
    /// Changes when the server begins to count this host from zero.
    serial: u64,
    host: String,
    connects: u64,
    errors: BTreeMap<String, u64>,
    #[serde(flatten)]
    counts: Counts<u64>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Herd {
    serial: u64,
    session: String,
    path: Option<String>,
    notifications: u64,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Writer {
    session: String,
    address: String,
}

impl Causes {
    pub fn of_json(answer: &Answer) -> Option<Causes> {
        Causes::deserialize(answer).ok()
    }
}

/// The counters of one server at the end and at the start of a sample.
pub(super) struct Interval<'a> {
    pub server: &'a str,
    pub now: &'a Activity,
    pub before: &'a Activity,
}

impl Interval<'_> {
    fn causes(&self) -> Option<(&Causes, &Causes)> {
        self.now.causes.as_ref().zip(self.before.causes.as_ref())
    }
}

impl Rates {
    /// Says so if a notable share of the requests belongs to none of [`Rates::clients`].
    pub fn unlisted_sessions(&self) -> Option<String> {
        let listed = self.clients.iter().map(|it| it.counts.requests).sum();
        let rest = self.rest(listed).filter(|_| self.has_all_clients)?;
        let percent = 100.0 * rest / (rest + listed);
        Some(format!(
            "About {percent:.0}% of the requests came from connections that have ended. They are not among the sessions."
        ))
    }

    /// The requests per second beyond `listed`, if they are notable.
    fn rest(&self, listed: f64) -> Option<f64> {
        let all: f64 = self.operations.values().sum();
        let least = (all * NOTABLE_SHARE).max(NOTABLE_REQUESTS / self.seconds);
        Some(all - listed).filter(|rest| least <= *rest)
    }

    /// Adds the hosts, errors and herds. The operations must be complete.
    pub(super) fn add_causes(&mut self, intervals: &[Interval<'_>]) {
        self.hosts = hosts(intervals, self.seconds);
        self.errors = errors(intervals, &self.hosts, self.seconds);
        self.herds = herds(intervals, self.seconds);
        let lacking = intervals.iter().filter(|it| it.causes().is_none());
        let lacking: Vec<_> = lacking.map(|it| it.server).collect();
        self.has_all_causes = lacking.is_empty() && self.told.0 == self.told.1;
        if !lacking.is_empty() {
            self.caveats.push(format!(
                "Short connections are not counted for {}, so the busiest host may be missing. \
                 Neither are failing requests and watch herds. Counting them needs Oxkeeper after \
                 0.3.0, with the super user, an AdminServer, or cons and mntr.",
                lacking.join(", ")
            ));
        }
        let counted = || intervals.iter().filter_map(Interval::causes);
        if counted().any(|(now, before)| before.dropped_hosts < now.dropped_hosts) {
            self.caveats.push(
                "There are too many hosts to count all. The quieter ones are missing or too low."
                    .to_owned(),
            );
        }
        if !self.caveats.is_empty() {
            self.unattributed = self.rest(self.hosts.iter().map(|it| it.counts.requests).sum());
        }
        if counted().any(|(now, before)| before.dropped_herds < now.dropped_herds) {
            self.caveats.push(
                "There are too many herds to count all. The smaller ones are missing or too low."
                    .to_owned(),
            );
        }
    }
}

fn add_errors(
    rates: &mut BTreeMap<String, f64>,
    now: &BTreeMap<String, u64>,
    before: Option<&BTreeMap<String, u64>>,
    seconds: f64,
) {
    for (name, count) in now {
        let new = grown(*count, before.and_then(|it| it.get(name)).copied().unwrap_or(0));
        if new > 0 {
            *rates.entry(name.clone()).or_default() += new as f64 / seconds;
        }
    }
}

fn hosts(intervals: &[Interval<'_>], seconds: f64) -> Vec<HostRate> {
    let mut hosts = BTreeMap::new();
    let new = || HostRate { watches: Some(0), ephemerals: Some(0), ..HostRate::default() };
    let sum = |one: Option<u64>, two: Option<u64>| Some(one? + two?);
    for interval in intervals.iter().filter(|it| it.before.clients_error.is_none()) {
        for (id, client) in &interval.now.clients {
            let rate = hosts.entry(host(&client.from)).or_insert_with(new);
            rate.sessions += 1;
            rate.outstanding += client.outstanding;
            rate.watches = sum(rate.watches, client.watches);
            rate.ephemerals = sum(rate.ephemerals, client.ephemerals);
            if interval.causes().is_none() {
                rate.counts.add(&interval.before.rate_of(*id, client, seconds));
            }
        }
        let Some((now, before)) = interval.causes() else { continue };
        let before = BTreeMap::from_iter(before.hosts.iter().map(|it| ((it.serial, &it.host), it)));
        for now in &now.hosts {
            let before = before.get(&(now.serial, &now.host));
            let rate = hosts.entry(&*now.host).or_insert_with(new);
            rate.counts.add(&now.counts.rate_of_all(before.map(|it| &it.counts), seconds));
            let connects = grown(now.connects, before.map_or(0, |it| it.connects));
            *rate.connects.get_or_insert(0.0) += connects as f64 / seconds;
            add_errors(&mut rate.errors, &now.errors, before.map(|it| &it.errors), seconds);
        }
    }
    let hosts = hosts.into_iter().map(|(host, rate)| HostRate { host: host.to_owned(), ..rate });
    let mut hosts: Vec<_> =
        hosts.filter(|it| it.sessions > 0 || it.counts.requests > 0.0).collect();
    hosts.sort_by(|one, two| two.counts.requests.total_cmp(&one.counts.requests));
    hosts
}

fn errors(intervals: &[Interval<'_>], hosts: &[HostRate], seconds: f64) -> Vec<ErrorRate> {
    let mut rates = BTreeMap::new();
    for (now, before) in intervals.iter().filter_map(Interval::causes) {
        add_errors(&mut rates, &now.errors, Some(&before.errors), seconds);
    }
    let row = |(error, requests): (String, f64)| {
        let of_hosts = hosts.iter().filter_map(|it| Some((&it.host, *it.errors.get(&error)?)));
        let top = of_hosts.max_by(|one, two| one.1.total_cmp(&two.1));
        let host_share = top.map_or(0.0, |(_, rate)| (rate / requests).min(1.0));
        ErrorRate { host: top.map(|(host, _)| host.clone()), host_share, error, requests }
    };
    let mut errors: Vec<_> = rates.into_iter().map(row).collect();
    errors.sort_by(|one, two| two.requests.total_cmp(&one.requests));
    errors
}

fn herds(intervals: &[Interval<'_>], seconds: f64) -> Vec<HerdRate> {
    // The watchers' servers know the writer's session, and only its own server knows its address.
    let counted = || intervals.iter().filter_map(Interval::causes);
    let closed = counted().flat_map(|(now, _)| &now.closed_writers);
    let closed = BTreeMap::from_iter(closed.map(|it| (&it.session, host(&it.address))));
    let mut writers = BTreeMap::<_, BTreeMap<_, u64>>::new();
    for (now, before) in counted() {
        let before = before.herds.iter().map(|it| ((it.serial, &it.session), it.notifications));
        let before = BTreeMap::from_iter(before);
        for Herd { serial, session, path, notifications } in &now.herds {
            let new = grown(*notifications, before.get(&(*serial, session)).copied().unwrap_or(0));
            let writer =
                match intervals.iter().find_map(|it| it.now.clients.get(&session_id(session)?)) {
                    _ if new == 0 => continue,
                    Some(client) => (Some(session), Some(&*client.from)),
                    None => (None, closed.get(session).copied()),
                };
            *writers.entry(writer).or_default().entry(path.as_ref()).or_default() += new;
        }
    }
    let mut herds = Vec::new();
    for ((session, from), paths) in writers {
        let named = || paths.iter().filter_map(|(path, count)| Some((count, (*path)?)));
        herds.push(HerdRate {
            session: session.cloned(),
            from: from.map(str::to_owned),
            notifications: paths.values().sum::<u64>() as f64 / seconds,
            path: named().max().map(|(_, path)| path.clone()),
            other_paths: named().skip(1).count(),
        });
    }
    herds.sort_by(|one, two| two.notifications.total_cmp(&one.notifications));
    herds
}
