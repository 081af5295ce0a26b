//! Keeps the last error of each link to another server, so that `status` can quote it.
//!
//! The errors have no effect on elections. Source: `docs/spec/diagnostics.md`, "The evidence".

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use oxkeeper_api::report::LinkError;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use parking_lot::Mutex;

/// The name of the election port in a report.
pub const ELECTION: &str = "election";
/// The name of the quorum port in a report.
pub const QUORUM: &str = "quorum";
/// A link is reported once it has failed for this long. Members do not start at the same moment.
pub const GRACE: Duration = Duration::from_secs(3);
/// An error is forgotten after this time. A member without a leader votes at least once a minute.
pub const MAX_AGE: Duration = Duration::from_secs(90);
/// A refusal is forgotten sooner, because no later success can be told to belong to it.
const MAX_REFUSAL_AGE: Duration = Duration::from_secs(30);
/// Maximum number of refusals that are kept. Any host can cause one.
const MAX_REFUSALS: usize = 64;
/// Maximum length of an error in characters. It may quote what the other side has sent.
const MAX_CHARS: usize = 400;

/// The failures of one link in a row.
#[derive(Clone, Debug)]
pub struct Failure {
    address: String,
    error: String,
    since: Instant,
    last: Instant,
}

impl Failure {
    /// Creates a failure that happens now, and continues `earlier` unless that is forgotten.
    pub fn after(earlier: Option<&Failure>, address: String, error: &dyn Display) -> Failure {
        let last = Instant::now();
        let since = earlier.filter(|it| it.last.elapsed() < MAX_AGE).map_or(last, |it| it.since);
        Failure { address: plain(&address), error: plain(&error.to_string()), since, last }
    }

    /// Returns its form in `oxst`.
    pub fn report(&self, server_id: Option<ServerId>, port: &str) -> LinkError {
        let mut report = LinkError::default();
        report.server_id = server_id;
        report.port = port.to_owned();
        report.address.clone_from(&self.address);
        report.error.clone_from(&self.error);
        report.failing_ms = self.since.elapsed().as_millis() as u64;
        report.age_ms = self.last.elapsed().as_millis() as u64;
        report
    }
}

/// Shortens `text`, and replaces the characters that JSON or a terminal would need to escape.
/// Readers of `oxst` refuse a whole report that contains a backslash.
fn plain(text: &str) -> String {
    let replace = |c: char| match c {
        '"' => '\'',
        _ if c == '\\' || c.is_control() || oxkeeper_common::escape::is_unsafe(c) => '?',
        _ => c,
    };
    text.chars().take(MAX_CHARS).map(replace).collect()
}

/// Joins the addresses of one port, as a `server.N` line does.
pub fn address_list(addresses: &[HostPort]) -> String {
    addresses.iter().map(HostPort::to_string).collect::<Vec<_>>().join("|")
}

/// The last errors of one server's links.
#[derive(Debug, Default)]
pub struct LinkErrors(Mutex<Errors>);

#[derive(Debug, Default)]
struct Errors {
    /// The members with which this server needs an election connection, and gets none.
    election: BTreeMap<ServerId, Failure>,
    /// When the current election connection to each peer was opened.
    linked: BTreeMap<ServerId, Instant>,
    /// How the last connection to a leader has ended.
    leader: Option<Failure>,
    /// The last connection that this server has closed, by its source and the name of its port.
    refusals: BTreeMap<(IpAddr, &'static str), Failure>,
    /// The addresses of the other members, as they were last resolved.
    hosts: BTreeMap<ServerId, Vec<IpAddr>>,
    /// Why the quorum port could not be opened in the last attempt to lead.
    listener: Option<Failure>,
}

impl LinkErrors {
    /// Notes that the election connection to the member `peer` has failed.
    pub fn election_failed(&self, peer: ServerId, addresses: &[HostPort], error: &dyn Display) {
        let election = &mut self.0.lock().election;
        let failure = Failure::after(election.get(&peer), address_list(addresses), error);
        election.insert(peer, failure);
    }

    /// Notes that the election connection to `peer` has opened or closed.
    pub fn election_linked(&self, peer: ServerId, is_up: bool) {
        let errors = &mut *self.0.lock();
        if is_up {
            errors.linked.insert(peer, Instant::now());
        } else if errors.linked.remove(&peer).is_some_and(|since| GRACE <= since.elapsed()) {
            errors.election.remove(&peer);
        }
    }

    /// Forgets the error of `peer`, which has sent a notification or has left the ensemble.
    pub fn forget(&self, peer: ServerId) {
        self.0.lock().election.remove(&peer);
    }

    /// Notes how the connection to a leader has ended, or why there was none.
    pub fn leader_failed(&self, addresses: &[HostPort], error: &dyn Display) {
        self.0.lock().leader = Some(Failure::after(None, address_list(addresses), error));
    }

    /// Forgets that error, because this server has closed a connection that had none.
    pub fn leader_left(&self) {
        self.0.lock().leader = None;
    }

    /// Notes why the quorum port could not be opened, or with `None` that it is open.
    pub fn listener_failed(&self, error: Option<&dyn Display>) {
        self.0.lock().listener = error.map(|error| Failure::after(None, String::new(), error));
    }

    /// Notes that this server has closed a connection to one of its ports.
    pub fn refused(&self, port: &'static str, from: SocketAddr, reason: &str) {
        let (host, refusals) = (from.ip().to_canonical(), &mut self.0.lock().refusals);
        refusals.insert((host, port), Failure::after(None, host.to_string(), &reason));
        if MAX_REFUSALS < refusals.len() {
            let oldest = refusals.iter().min_by_key(|(_, it)| it.last).map(|(key, _)| *key);
            refusals.retain(|key, _| Some(*key) != oldest);
        }
    }

    /// Whether a refusal is recent. Only then are the addresses of the members needed.
    pub fn has_refusals(&self) -> bool {
        self.0.lock().refusals.values().any(|it| it.last.elapsed() < MAX_REFUSAL_AGE)
    }

    /// Replaces the addresses by which refusals are attributed to the other members.
    pub fn set_hosts(&self, hosts: BTreeMap<ServerId, Vec<IpAddr>>) {
        self.0.lock().hosts = hosts;
    }

    /// Returns the errors of the election connections that keep failing.
    pub fn of_election(&self) -> Vec<LinkError> {
        let errors = self.0.lock();
        let fails = |(peer, it): &(&ServerId, &Failure)| {
            // A peer that refuses a connection closes it at once, but a working one may be silent.
            let is_up = errors.linked.get(peer).is_some_and(|at| GRACE / 3 <= at.elapsed());
            !is_up && GRACE <= it.since.elapsed() && it.last.elapsed() < MAX_AGE
        };
        let failing = errors.election.iter().filter(fails);
        failing.map(|(peer, it)| it.report(Some(*peer), ELECTION)).collect()
    }

    /// Returns the last error of the socket with which this server has followed `leader`. Without
    /// a leader, it is that of its own quorum port.
    pub fn of_role(&self, leader: Option<ServerId>) -> Option<LinkError> {
        let errors = self.0.lock();
        let failure = if leader.is_some() { &errors.leader } else { &errors.listener };
        Some(failure.as_ref()?.report(leader, QUORUM))
    }

    /// Returns the recent refusals of connections that came from the address of a member. Those of
    /// other hosts, such as health checks, say nothing about a link.
    pub fn refusals_of_members(&self) -> Vec<LinkError> {
        let errors = self.0.lock();
        let recent = errors.refusals.iter().filter(|(_, it)| it.last.elapsed() < MAX_REFUSAL_AGE);
        let attributed = recent.flat_map(|((host, port), failure)| {
            let members = errors.hosts.iter().filter(|(_, hosts)| hosts.contains(host));
            members.map(|(id, _)| failure.report(Some(*id), port))
        });
        attributed.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_reported_only_while_its_link_keeps_failing() {
        let errors = LinkErrors::default();
        let address = [HostPort { host: "zk-2".to_owned(), port: 3888 }];
        errors.election_failed(2, &address, &"refused");
        assert_eq!(errors.of_election(), []);
        errors.0.lock().election.get_mut(&2).unwrap().since -= GRACE;
        errors.election_failed(2, &address, &"timed out");
        let text = "it cannot reach the election port of server 2 at zk-2:3888: timed out";
        assert_eq!(errors.of_election()[0].of_link(), text);
        errors.election_linked(2, true);
        assert_eq!(errors.of_election().len(), 1);
        *errors.0.lock().linked.get_mut(&2).unwrap() -= GRACE;
        assert_eq!(errors.of_election(), []);
        errors.election_linked(2, false);
        assert_eq!(errors.of_election(), []);
    }

    #[test]
    fn text_from_a_peer_is_escaped_and_shortened() {
        let errors = LinkErrors::default();
        let text = format!("user \u{1b}[2J\n{}", "x".repeat(5000));
        errors.refused(ELECTION, "127.0.0.1:5".parse().unwrap(), &text);
        errors.set_hosts([(2, vec![[127, 0, 0, 1].into()])].into());
        let error = &errors.refusals_of_members()[0].error;
        assert!(error.len() == MAX_CHARS && !error.contains(char::is_control), "{error}");
    }

    #[test]
    fn refusals_of_other_hosts_are_bounded_and_not_reported() {
        let errors = LinkErrors::default();
        let refuse = |host, reason| errors.refused(ELECTION, ([10, 0, 0, host], 5).into(), reason);
        errors.set_hosts([(2, vec![[10, 0, 0, 2].into()])].into());
        (10..200).for_each(|host| refuse(host, "a scan"));
        refuse(2, "a wrong password");
        refuse(9, "a health check");
        let [refusal] = &errors.refusals_of_members()[..] else { panic!("one is expected") };
        assert_eq!((refusal.server_id, &*refusal.error), (Some(2), "a wrong password"));
        assert_eq!(errors.0.lock().refusals.len(), MAX_REFUSALS);
    }
}
