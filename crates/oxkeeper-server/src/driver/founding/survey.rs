//! Combines the votes of the other pods and the search for them into the input of the decision.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_node::founding::{self, Decision, Pod};
use oxkeeper_proto::{ServerId, Zxid};

use super::pods::Probe;
use crate::config::members_file::{Recorded, Unreadable};
use crate::quorum::election_links::ElectionEvent;

/// The number of consecutive rounds in which a new connection gets this server's vote.
const EAGER_ROUNDS: u32 = 4;
/// Later it gets the vote once in this many rounds, because the receiver logs each vote.
const QUIET_ROUNDS: u32 = 20;
/// Maximum number of servers that are remembered. Unknown servers can come under any id.
const MAX_REMEMBERED: usize = 1024;

/// An open election connection.
#[derive(Default)]
struct Link {
    has_voted: bool,
    is_empty: bool,
    rounds: u32,
}

/// The knowledge that an empty pod has of the other servers.
pub struct Survey {
    me: ServerId,
    first_count: usize,
    dynamic: bool,
    links: BTreeMap<ServerId, Link>,
    /// The pods by the latest search, or the reason why they are unknown.
    probes: Result<BTreeMap<ServerId, Probe>, String>,
    /// The last sign of each server that has been seen running. It outlasts that server's restart.
    last_seen: BTreeMap<ServerId, Pod>,
    /// Why the members file forbids a new ensemble, if it does.
    recorded: Option<String>,
    /// The number of members in the members file, or 0.
    min_count: u8,
}

impl Survey {
    /// See [`founding::decide`] for `first_count` and `dynamic`.
    pub fn new(me: ServerId, first_count: usize, dynamic: bool) -> Survey {
        let probes = Err("it is still looking for the other pods".to_owned());
        let (links, last_seen) = (BTreeMap::new(), BTreeMap::new());
        Survey { me, first_count, dynamic, links, probes, last_seen, recorded: None, min_count: 0 }
    }

    /// Records an event of the election port.
    pub fn note(&mut self, event: &ElectionEvent) {
        match event {
            ElectionEvent::Link { peer, up: true } => {
                self.links.insert(*peer, Link::default());
            }
            ElectionEvent::Link { peer, up: false } => {
                self.links.remove(peer);
            }
            ElectionEvent::Notified { from, notification } => {
                let has_data = 0 < notification.peer_epoch || Zxid::ZERO < notification.zxid;
                self.note_vote(*from, has_data);
            }
        }
    }

    fn note_vote(&mut self, from: ServerId, has_data: bool) {
        let Some(link) = self.links.get_mut(&from) else { return };
        // A server repeats its last vote on each new connection. That vote can be from the first
        // election, when it was still empty, so only a later one proves that it is empty now.
        link.is_empty = link.has_voted && !has_data;
        link.has_voted = true;
        let has_room = self.last_seen.len() < MAX_REMEMBERED || self.last_seen.contains_key(&from);
        if has_room && (has_data || link.is_empty) {
            self.last_seen.insert(from, if has_data { Pod::HasData } else { Pod::Empty });
        }
    }

    /// Records the result of reading the members file.
    pub fn set_recorded(&mut self, recorded: Result<Recorded, Unreadable>) {
        self.min_count = recorded.as_ref().map_or(0, |recorded| recorded.members);
        self.recorded = match recorded {
            Ok(Recorded { ensemble_id, .. }) => ensemble_id
                .map(|id| format!("the members file records ensemble {}", id.escape_debug())),
            Err(error) => Some(error.to_string()),
        };
    }

    /// The number of pods that a search must cover, according to the members file.
    pub fn min_count(&self) -> u8 {
        self.min_count
    }

    /// Records the result of a search for the pods.
    pub fn set_probes(&mut self, probes: Result<BTreeMap<ServerId, Probe>, String>) {
        for (id, _) in probes.iter().flatten().filter(|(_, probe)| **probe == Probe::Open) {
            self.last_seen.entry(*id).or_insert(Pod::Silent);
        }
        self.probes = probes;
    }

    /// The servers that have an election connection.
    pub fn connected(&self) -> BTreeSet<ServerId> {
        self.links.keys().copied().collect()
    }

    /// Begins a round, and returns the servers that get this server's vote in it.
    pub fn peers_to_ask(&mut self) -> Vec<ServerId> {
        let due = self.links.iter_mut().filter_map(|(id, link)| {
            link.rounds = link.rounds.wrapping_add(1);
            (link.rounds <= EAGER_ROUNDS || link.rounds.is_multiple_of(QUIET_ROUNDS)).then_some(*id)
        });
        due.collect()
    }

    /// Makes the next rounds ask all servers, because their earlier answers may have been ignored.
    pub fn ask_again(&mut self) {
        self.links.values_mut().for_each(|link| link.rounds = 0);
    }

    /// Decides for a pod that has run for `waited_ms`.
    pub fn decide(&self, waited_ms: u64) -> Decision {
        let mut pods: Vec<_> = self.servers().map(|id| self.state(id)).collect();
        // The last search may be older than the members file.
        if !self.probes.as_ref().is_ok_and(|found| usize::from(self.min_count) <= found.len()) {
            pods.push(Pod::Silent);
        }
        founding::decide(&pods, self.first_count, self.dynamic, self.recorded.is_some(), waited_ms)
    }

    /// Describes the members file and the servers that are not known to be empty.
    pub fn describe(&self, name: impl Fn(ServerId) -> String) -> String {
        let clauses = self.servers().filter_map(|id| {
            let clause = match (self.state(id), self.probe(id)) {
                (Pod::Empty, _) => return None,
                (Pod::HasData, _) => "has voted for a server with data".to_owned(),
                (Pod::Down, Some(Probe::Closed)) => "is not running".to_owned(),
                (Pod::Down, _) => "has no DNS record".to_owned(),
                (Pod::Silent, Some(Probe::Failed(error) | Probe::DnsError(error))) => {
                    format!("cannot be reached ({error})")
                }
                (Pod::Silent, _) => "was seen running, but has sent no vote".to_owned(),
            };
            Some(format!("{} {clause}", name(id)))
        });
        let clauses = self.recorded.iter().cloned().chain(clauses);
        clauses.chain(self.probes.as_ref().err().cloned()).collect::<Vec<_>>().join("; ")
    }

    /// The pods by ordinal, followed by any other servers that may have data.
    fn servers(&self) -> impl Iterator<Item = ServerId> + '_ {
        let mut others = self.connected();
        others.extend(self.last_seen.keys());
        others.retain(|id| {
            self.probe(*id).is_none() && matches!(self.state(*id), Pod::HasData | Pod::Silent)
        });
        self.probes.iter().flat_map(BTreeMap::keys).copied().chain(others)
    }

    fn probe(&self, id: ServerId) -> Option<&Probe> {
        self.probes.as_ref().ok()?.get(&id)
    }

    fn state(&self, id: ServerId) -> Pod {
        match (self.last_seen.get(&id), self.links.get(&id), self.probe(id)) {
            _ if id == self.me => Pod::Empty,
            (Some(seen @ (Pod::HasData | Pod::Silent)), ..) => *seen,
            (_, Some(link), _) if link.is_empty => Pod::Empty,
            (_, None, None | Some(Probe::Closed | Probe::NoRecord)) => Pod::Down,
            _ => Pod::Silent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The survey of server 3 of three, to which server 2 has proved that it is empty.
    fn two_empty_pods() -> Survey {
        let mut survey = Survey::new(3, 3, false);
        connect(&mut survey, 2, &[false, false]);
        survey
    }

    fn connect(survey: &mut Survey, peer: ServerId, votes_with_data: &[bool]) {
        survey.note(&ElectionEvent::Link { peer, up: true });
        votes_with_data.iter().for_each(|has_data| survey.note_vote(peer, *has_data));
    }

    fn decide_with(survey: &mut Survey, first_pod: Probe) -> Decision {
        survey.set_probes(Ok((1..).zip([first_pod, Probe::Connected, Probe::Connected]).collect()));
        survey.decide(u64::MAX)
    }

    #[test]
    fn a_repeated_vote_does_not_prove_that_a_pod_is_empty() {
        let mut survey = two_empty_pods();
        connect(&mut survey, 1, &[false]);
        assert_eq!(decide_with(&mut survey, Probe::Connected), Decision::AwaitAnswers);
        survey.note_vote(1, false);
        assert_eq!(decide_with(&mut survey, Probe::Connected), Decision::Found);
    }

    #[test]
    fn a_pod_with_data_is_remembered_until_it_returns_empty() {
        let mut survey = two_empty_pods();
        connect(&mut survey, 1, &[true]);
        survey.note(&ElectionEvent::Link { peer: 1, up: false });
        assert_eq!(decide_with(&mut survey, Probe::NoRecord), Decision::Join);
        connect(&mut survey, 1, &[false, false]);
        assert_eq!(decide_with(&mut survey, Probe::Connected), Decision::Found);
    }

    #[test]
    fn a_standalone_server_is_awaited_while_it_restarts() {
        let mut survey = two_empty_pods();
        assert_eq!(decide_with(&mut survey, Probe::Open), Decision::AwaitAnswers);
        assert_eq!(decide_with(&mut survey, Probe::NoRecord), Decision::AwaitAnswers);
    }

    #[test]
    fn a_search_is_void_if_the_members_file_counts_more_pods() {
        let (mut survey, mut recorded) = (two_empty_pods(), Recorded::default());
        assert_eq!(decide_with(&mut survey, Probe::NoRecord), Decision::Found);
        recorded.members = 5;
        survey.set_recorded(Ok(recorded));
        assert_eq!(survey.decide(u64::MAX), Decision::AwaitAnswers);
    }

    #[test]
    fn errors_do_not_prove_that_a_pod_is_absent() {
        let mut survey = two_empty_pods();
        assert_eq!(survey.decide(u64::MAX), Decision::AwaitAnswers);
        for probe in [Probe::DnsError, Probe::Failed] {
            assert_eq!(decide_with(&mut survey, probe("late".into())), Decision::AwaitAnswers);
            assert_eq!(survey.describe(|id| id.to_string()), "1 cannot be reached (late)");
        }
        assert_eq!(decide_with(&mut survey, Probe::NoRecord), Decision::Found);
    }

    #[test]
    fn a_member_that_the_search_has_missed_counts_once_it_connects() {
        let mut survey = two_empty_pods();
        connect(&mut survey, 40, &[]);
        assert_eq!(decide_with(&mut survey, Probe::Closed), Decision::AwaitAnswers);
        survey.note_vote(40, true);
        assert_eq!(decide_with(&mut survey, Probe::Closed), Decision::Join);
    }
}
