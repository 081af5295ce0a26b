//! Fast leader election: agreeing on the member with the newest history.
//!
//! Sans-IO; the value lives as long as its server, since it also answers for the current vote while
//! the server leads or follows. Source: `docs/spec/quorum-protocol.md` 6 and 7.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{NO_VOTE, NOTIFICATION_VERSION, Notification, ServerState};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::{ElectionRequest, Membership, Output};

/// Shortest time without news before the proposal is sent again, and how long a quorum must stay
/// undisturbed before the election ends, in ms.
const QUIET_MS: u64 = 200;
/// Longest time between two sendings, in ms.
const MAX_WAIT_MS: u64 = 60_000;
/// The same for a server without a vote: nobody tells it of a new leader unless it asks, or has asked.
const MAX_WAIT_NO_VOTE_MS: u64 = 1_600;
/// How long a LOOKING notification that came while this server was not LOOKING stays of use, in ms.
/// Servers notice a leader's end at slightly different times.
const EARLY_MS: u64 = 500;

/// Highest round believed of a peer: there must always be a next one.
const MAX_ROUND: i64 = i64::MAX / 2;

/// A vote: which leader, and how new its history is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Vote {
    /// Proposed leader, or [`NO_VOTE`].
    pub leader: ServerId,
    /// Its last logged zxid.
    pub zxid: Zxid,
    /// Round of the election.
    pub round: i64,
    /// Its currentEpoch.
    pub peer_epoch: i64,
}

impl Vote {
    fn of(n: &Notification) -> Vote {
        Vote { leader: n.leader, zxid: n.zxid, round: n.election_epoch, peer_epoch: n.peer_epoch }
    }

    /// Whether the candidate has neither a transaction nor an epoch.
    fn is_for_empty_server(&self) -> bool {
        self.peer_epoch == 0 && self.zxid <= Zxid::ZERO
    }

    /// Newer history, then higher id; a server of weight 0 is never preferred, not even by itself. While weights are
    /// being changed, either counts: the one whose weight grows may be the only one that has the change. But one that had
    /// a weight before goes first, since those who have not heard of the change support no other.
    fn beats(&self, other: &Vote, members: &Membership) -> bool {
        self.has_weight(members).1 && self.outranks(other, members)
    }

    /// The order of [`Vote::beats`], whether or not this candidate has a weight.
    fn outranks(&self, other: &Vote, members: &Membership) -> bool {
        (self.peer_epoch, self.zxid, self.has_weight(members), self.leader)
            > (other.peer_epoch, other.zxid, other.has_weight(members), other.leader)
    }

    /// Whether the candidate has a weight in the committed configuration, and in that or the
    /// proposed one.
    fn has_weight(&self, members: &Membership) -> (bool, bool) {
        let in_config = |config: &EnsembleConfig| config.weight(self.leader) > 0;
        let committed = in_config(members.committed());
        (committed, committed || in_config(members.last_seen()))
    }
}

/// What an election goes by, beside what peers say.
#[derive(Clone, Copy)]
pub struct At<'a> {
    /// Who may vote.
    pub members: &'a Membership,
    /// The time.
    pub now_ms: u64,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Entry {
    vote: Vote,
    state: ServerState,
}

/// One server's part in all elections of its life.
#[derive(Clone, Debug, Default)]
pub struct Election {
    me: ServerId,
    fast: bool,
    /// This server has a vote by the configuration, and may not use it now.
    abstains: bool,
    /// Logical clock: the round.
    clock: i64,
    /// What this server would vote for on its own, at the start of the election.
    initial: Vote,
    proposal: Vote,
    /// Votes of this round.
    received: BTreeMap<ServerId, Entry>,
    /// Votes of servers that have a leader already, whatever their round.
    outside: BTreeMap<ServerId, Entry>,
    wait_ms: u64,
    /// When the proposal is sent again.
    resend_at_ms: u64,
    /// When all were told last.
    broadcast_at_ms: u64,
    /// When the election ends if nothing better comes; set while a quorum agrees.
    settled_at_ms: Option<u64>,
    /// Peers with an election connection.
    links: BTreeSet<ServerId>,
    /// The last leader, if it has gone silent. Its connection looks open, but no vote will come.
    silent: Option<ServerId>,
    /// LOOKING notifications that arrived while this server was not, with their time.
    early: BTreeMap<ServerId, (u64, Notification)>,
    /// Members that look for a leader, as this one does, and do not count votes: they are told whom it has found.
    askers: BTreeSet<ServerId>,
    /// Who has lost its data, as the operator was told last.
    logged_empty: Vec<ServerId>,
    /// This server's identity, which every notification carries.
    identity: Option<Identity>,
    /// When members of another ensemble were answered last, in ms. Old entries are dropped.
    foreign_answers: BTreeMap<ServerId, u64>,
}

impl Election {
    /// No election has begun.
    pub fn new(me: ServerId, fast: bool) -> Election {
        let initial = Vote { leader: me, ..Vote::default() };
        Election { me, fast, initial, proposal: initial, wait_ms: QUIET_MS, ..Election::default() }
    }

    /// Hashes the state for the explorer. The votes and timers of a round count only while
    /// `looking`, because [`Self::start`] resets them.
    pub fn hash<H: Hasher>(&self, looking: bool, hasher: &mut H) {
        let Election {
            abstains,
            clock,
            initial,
            proposal,
            received,
            outside,
            wait_ms,
            resend_at_ms,
            broadcast_at_ms,
            settled_at_ms,
            links,
            silent,
            early,
            askers,
            me: _,
            fast: _,
            logged_empty: _,
            identity: _,
            foreign_answers: _,
        } = self;
        (abstains, clock, links, early, askers, silent).hash(hasher);
        let timers = (wait_ms, resend_at_ms, settled_at_ms, broadcast_at_ms);
        looking.then_some((initial, proposal, received, outside, timers)).hash(hasher);
    }

    /// Notes whether `peer` has an election connection. A new one is a reason to ask soon again: it
    /// may end a partition.
    pub fn set_link(&mut self, now_ms: u64, peer: ServerId, up: bool) {
        if up {
            self.links.insert(peer);
            self.wait_ms = QUIET_MS;
            self.resend_at_ms = self.resend_at_ms.min(now_ms + QUIET_MS);
        } else {
            self.links.remove(&peer);
        }
    }

    /// Whether `peer` has an election connection.
    pub fn is_connected(&self, peer: ServerId) -> bool {
        self.links.contains(&peer)
    }

    /// Names a member whose vote the election does not wait for, until that member sends one.
    pub fn set_silent(&mut self, silent: Option<ServerId>) {
        self.silent = silent;
    }

    /// While this server's history lacks what it has acknowledged, its vote must not count, nor what it
    /// tells others of a leader.
    pub fn set_abstains(&mut self, abstains: bool) {
        self.abstains = abstains;
    }

    /// Sets the identity that notifications carry from now on.
    pub fn set_identity(&mut self, identity: Option<Identity>) {
        self.identity = identity;
    }

    /// Answers a LOOKING member of another ensemble, whose vote is ignored. Each is answered at most
    /// once in [`QUIET_MS`], because two LOOKING servers would otherwise answer each other for ever.
    pub fn answer_foreign(
        &mut self,
        at: At<'_>,
        from: ServerId,
        n: &Notification,
        (state, current): (ServerState, Vote),
        out: &mut Vec<Output>,
    ) {
        // Its earlier vote may be from a time when it had no data.
        self.received.remove(&from);
        self.outside.remove(&from);
        self.early.remove(&from);
        self.foreign_answers.retain(|_, at_ms| at.now_ms < *at_ms + QUIET_MS);
        if n.state == ServerState::Looking as i32 && !self.foreign_answers.contains_key(&from) {
            self.foreign_answers.insert(from, at.now_ms);
            self.send_vote(at.members, from, (state, current), out);
        }
    }

    /// Sends this server's state and current vote to all other voters.
    pub fn notify_voters(
        &self,
        members: &Membership,
        (state, current): (ServerState, Vote),
        out: &mut Vec<Output>,
    ) {
        for voter in members.voters().filter(|id| *id != self.me) {
            self.send_vote(members, voter, (state, current), out);
        }
    }

    /// Sends this server's state and current vote to one member.
    pub fn send_vote(
        &self,
        members: &Membership,
        to: ServerId,
        (state, current): (ServerState, Vote),
        out: &mut Vec<Output>,
    ) {
        let vote = if state == ServerState::Looking { self.proposal } else { current };
        self.send(members, to, state, vote, out);
    }

    /// Tells all other voters that the leader of `vote` is silent.
    pub fn suspect(&self, members: &Membership, vote: Vote, out: &mut Vec<Output>) {
        for to in members.voters().filter(|id| *id != self.me) {
            let following = self.notification(members, ServerState::Following, vote);
            let notification = Notification { state: SUSPECTING, ..following };
            out.push(Output::Election(ElectionRequest::Notify { to, notification }));
        }
    }

    /// Does its vote count, by the members in force or by those that are proposed?
    fn votes(&self, members: &Membership) -> bool {
        members.is_voter(self.me) && !self.abstains
    }

    /// May it be elected? Only by the members in force: who has not heard of others would not know where to
    /// find it.
    fn is_candidate(&self, members: &Membership) -> bool {
        members.committed().is_voter(self.me) && !self.abstains
    }

    /// Does it support others? One without a vote may have one by a change of members that it has not heard
    /// of, and that cannot be completed without it.
    fn supports(&self, members: &Membership) -> bool {
        !self.abstains && (members.is_dynamic() || members.is_voter(self.me))
    }

    /// Begins a round with the own history.
    pub fn start(
        &mut self,
        at: At<'_>,
        zxid: Zxid,
        current: Epoch,
        out: &mut Vec<Output>,
    ) -> Option<Vote> {
        let At { members, now_ms } = at;
        self.clock += 1;
        // Who has no vote still tells its history: a leader asks for it before it makes way.
        self.initial = Vote {
            leader: if self.is_candidate(members) { self.me } else { NO_VOTE },
            zxid,
            round: self.clock,
            peer_epoch: i64::from(current),
        };
        self.proposal = self.initial;
        self.received.clear();
        self.outside.clear();
        self.settled_at_ms = None;
        self.logged_empty.clear();
        self.wait_ms = QUIET_MS;
        self.resend_at_ms = now_ms + self.wait_ms;
        self.send_to_all(at, out);
        let mut elected = self.decide(at);
        for (from, (at_ms, notification)) in std::mem::take(&mut self.early) {
            if elected.is_none() && now_ms <= at_ms + EARLY_MS {
                elected = self.looking(at, from, &notification, out);
            }
        }
        elected
    }

    /// When [`Self::on_timeout`] is due while LOOKING.
    pub fn next_timeout(&self) -> u64 {
        self.settled_at_ms.unwrap_or(u64::MAX).min(self.resend_at_ms)
    }

    /// Nothing (better) came in time.
    pub fn on_timeout(&mut self, at: At<'_>, out: &mut Vec<Output>) -> Option<Vote> {
        let At { members, now_ms } = at;
        if self.settled_at_ms.is_some_and(|at| at <= now_ms) {
            return Some(self.own_vote());
        }
        if self.resend_at_ms <= now_ms {
            if self.links.is_empty() {
                out.push(Output::Election(ElectionRequest::Connect));
            }
            // A message to a peer without a connection also makes one.
            self.send_to_all(at, out);
            let longest = if self.votes(members) { MAX_WAIT_MS } else { MAX_WAIT_NO_VOTE_MS };
            self.wait_ms = (2 * self.wait_ms).min(longest);
            self.resend_at_ms = now_ms + self.wait_ms;
        }
        None
    }

    /// Treats a notification in any state. `current` is the vote this server stands by while it is
    /// not LOOKING, or stood by before.
    pub fn on_notification(
        &mut self,
        at: At<'_>,
        from: ServerId,
        n: &Notification,
        state: ServerState,
        current: Vote,
        out: &mut Vec<Output>,
    ) -> Option<Vote> {
        let At { members, now_ms } = at;
        let sender = ServerState::from_code(n.state);
        self.silent.take_if(|silent| *silent == from);
        // Members only: a stranger may come under any number of ids.
        let member = members.contains(from);
        // One that is to have a vote by a change under way may not know of it, and does not count votes.
        let counts = members.committed().is_voter(from) && n.leader != NO_VOTE;
        let asks = member && !counts;
        if state == ServerState::Looking && sender == Some(ServerState::Looking) && asks {
            self.askers.insert(from);
        }
        if !members.is_voter(from) {
            // Observers and strangers learn the leader this way. One that answers LOOKING voters, as
            // Apache's observers do, gets nothing that it would answer again: that never ends.
            // Nor does one that has a leader already: after a change of members two may take each other for
            // strangers.
            let knows = state != ServerState::Looking && !self.abstains;
            let ends =
                sender == Some(ServerState::Looking) && (knows || n.election_epoch < self.clock);
            if ends {
                let vote = Vote { round: self.clock, ..current };
                self.send(members, from, state, vote, out);
            }
            return None;
        }
        let sender = sender?;
        // Voters do not read what others answer; but who has an old list may take this server for a voter, and
        // learns the new one from its answer.
        let answers = self.supports(members);
        if state == ServerState::Looking {
            if answers && sender == ServerState::Looking && n.election_epoch < self.clock {
                self.send(members, from, state, self.proposal, out);
            }
            return self.looking(at, from, n, out);
        }
        if sender == ServerState::Looking {
            if answers {
                self.send(members, from, state, current, out);
            }
            self.early.insert(from, (now_ms, n.clone()));
        } else {
            // It has found a leader meanwhile.
            self.early.remove(&from);
        }
        None
    }

    /// This server has a leader now: who asked in vain need not ask again, which it would do only after
    /// seconds.
    pub fn notify_askers(
        &mut self,
        members: &Membership,
        state: ServerState,
        vote: Vote,
        out: &mut Vec<Output>,
    ) {
        for asker in std::mem::take(&mut self.askers) {
            if self.votes(members) {
                self.send(members, asker, state, vote, out);
            }
        }
    }

    /// Keeps a notification for the election that is about to begin.
    pub fn keep_early(&mut self, at: At<'_>, from: ServerId, n: Notification) {
        let At { members, now_ms } = at;
        if n.state == ServerState::Looking as i32 && members.is_voter(from) {
            self.early.insert(from, (now_ms, n));
        }
    }

    fn looking(
        &mut self,
        at: At<'_>,
        from: ServerId,
        n: &Notification,
        out: &mut Vec<Output>,
    ) -> Option<Vote> {
        let At { members, now_ms } = at;
        if members.is_dynamic() && members.is_voter(from) && n.leader == NO_VOTE {
            self.join_round(at, n, out);
        }
        let looks = n.state == ServerState::Looking as i32;
        if looks && n.leader == NO_VOTE && self.proposal.leader == from && from != self.me {
            // It stood before it started anew, or before it heard of a change of members.
            self.vote_for(at, self.initial, out);
        }
        let known = members.is_voter(from) && members.is_voter(n.leader);
        if !known || MAX_ROUND < n.election_epoch {
            return None;
        }
        let vote = Vote::of(n);
        if looks && !self.supports(members) {
            // Only those who have found a leader can help.
            return None;
        }
        // A vote that credits this empty server with data dates from before it lost its disk.
        let would_found = if vote.is_for_empty_server() { !looks } else { n.leader == self.me };
        if would_found && !members.may_found && self.initial.is_for_empty_server() {
            return None;
        }
        if n.leader == self.me && !self.is_candidate(members) {
            return None;
        }
        self.resend_at_ms = now_ms + self.wait_ms;
        match ServerState::from_code(n.state)? {
            ServerState::Looking => self.on_looking(at, from, vote, out),
            ServerState::Observing => None,
            state => self.on_settled(members, from, Entry { vote, state }),
        }
    }

    /// One that has a vote only by a change it has not heard of is in a later round: it hears nothing of an
    /// earlier one.
    fn join_round(&mut self, at: At<'_>, n: &Notification, out: &mut Vec<Output>) {
        let looks = n.state == ServerState::Looking as i32;
        if looks && self.clock < n.election_epoch && n.election_epoch <= MAX_ROUND {
            self.clock = n.election_epoch;
            self.received.clear();
            self.vote_for(at, self.initial, out);
        }
    }

    fn on_looking(
        &mut self,
        at: At<'_>,
        from: ServerId,
        vote: Vote,
        out: &mut Vec<Output>,
    ) -> Option<Vote> {
        let At { members, now_ms } = at;
        if self.initial.zxid == Zxid(-1) || vote.zxid == Zxid(-1) || vote.round < self.clock {
            return None;
        }
        // A member that votes for a candidate without weight has logged a reconfiguration that gives
        // it one. That member votes for no other candidate, so refusing could block the election.
        let seconded = members.is_dynamic() && from != vote.leader;
        let wins = |other: &Vote| match seconded {
            true => vote.outranks(other, members),
            false => vote.beats(other, members),
        };
        if self.clock < vote.round {
            self.clock = vote.round;
            self.received.clear();
            // Soon there may be a leader that waits for this server, while those who know it do not know this one.
            self.wait_ms = QUIET_MS;
            self.resend_at_ms = now_ms + self.wait_ms;
            self.vote_for(at, if wins(&self.initial) { vote } else { self.initial }, out);
        } else if wins(&self.proposal) {
            self.vote_for(at, vote, out);
        } else if self.proposal.beats(&vote, members) && self.broadcast_at_ms + QUIET_MS <= now_ms {
            // It began to look after all were told, and what it says would only put off the next time.
            self.send(members, from, ServerState::Looking, self.proposal, out);
        }
        self.received.insert(from, Entry { vote, state: ServerState::Looking });
        self.decide(at)
    }

    /// A voter that has a leader already.
    fn on_settled(&mut self, members: &Membership, from: ServerId, entry: Entry) -> Option<Vote> {
        let vote = entry.vote;
        let known = |table: &BTreeMap<ServerId, Entry>| {
            if vote.leader == self.me {
                return self.clock == vote.round;
            }
            let leading = |entry: &Entry| entry.state == ServerState::Leading;
            table.get(&vote.leader).is_some_and(leading)
        };
        if vote.round == self.clock {
            self.received.insert(from, entry);
            let mine = self.own_vote();
            let agrees = |id: ServerId| {
                if id == self.me {
                    return mine == vote;
                }
                let heard = self.received.get(&id).filter(|_| self.counts(members, id, vote));
                heard.is_some_and(|other| match other.state {
                    ServerState::Looking => other.vote == vote,
                    _ => other.vote.leader == vote.leader,
                })
            };
            if members.is_quorum_of_either(agrees) && known(&self.received) {
                return Some(vote);
            }
        }
        self.outside.insert(from, entry);
        let agrees = |id: ServerId| {
            let heard = self.outside.get(&id).filter(|_| self.counts(members, id, vote));
            heard.is_some_and(|other| {
                other.vote.leader == vote.leader && other.vote.peer_epoch == vote.peer_epoch
            })
        };
        if members.is_quorum_of_either(agrees) && known(&self.outside) {
            self.clock = vote.round;
            return Some(vote);
        }
        None
    }

    /// Does a quorum agree with the proposal, and has it for long enough?
    pub fn decide(&mut self, at: At<'_>) -> Option<Vote> {
        let At { members, now_ms } = at;
        if !members.may_found && self.proposal.is_for_empty_server() {
            self.settled_at_ms = None;
            return None;
        }
        let nobody = self.proposal.leader == NO_VOTE;
        if nobody || !self.votes(members) || self.initial.zxid == Zxid(-1) {
            return None;
        }
        let mine = self.own_vote();
        let agrees = |id: ServerId| {
            id == self.me || self.received.get(&id).is_some_and(|entry| entry.vote == mine)
        };
        if !members.is_quorum(|id| agrees(id) && self.counts(members, id, mine)) {
            self.settled_at_ms = None;
            if members.is_quorum(agrees) {
                self.log_missing_voters(members);
            }
            return None;
        }
        let mut others = members.voters().filter(|id| *id != self.me);
        let is_absent = |id| !self.links.contains(&id) || self.silent == Some(id);
        if self.fast && others.all(|id| agrees(id) || is_absent(id)) {
            // Nobody is left who could know better.
            return Some(self.own_vote());
        }
        self.settled_at_ms.get_or_insert(now_ms + QUIET_MS);
        None
    }

    /// Does the support of `id` count? Who has forgotten what it acknowledged cannot make this server lead.
    /// (Whom else it supports is for that one to judge.)
    fn counts(&self, members: &Membership, id: ServerId, vote: Vote) -> bool {
        vote.leader != self.me || !members.voted.has_lost_data(id)
    }

    /// The operator must know why nobody leads, and whom to start.
    fn log_missing_voters(&mut self, members: &Membership) {
        let lost_data = |id: &ServerId| members.voted.has_lost_data(*id);
        let empty: Vec<_> = members.voters().filter(lost_data).collect();
        let heard = |id: &ServerId| *id == self.me || self.received.contains_key(id);
        let missing: Vec<_> = members.voters().filter(|id| !heard(id)).collect();
        if self.logged_empty != empty {
            let remedy = match missing.is_empty() {
                true => "All other voters are running. If there is no other copy of the lost data,"
                    .to_owned(),
                false => format!(
                    "Start the servers that are missing: {missing:?}. If their data is lost too,"
                ),
            };
            tracing::warn!(
                "Cannot elect a leader: servers {empty:?} have no data but have voted before, so \
                 they may have acknowledged writes that this server lacks. Their votes do not \
                 count until a leader has synchronized them. Keep this server's data. {remedy} run \
                 `oxkeeper recover` on the member that has the newest data. See \"A majority has \
                 lost its data\" in the manual. oxkeeper.acceptEmptyVoters=true also lets their \
                 votes count, at the risk of losing those writes"
            );
            self.logged_empty = empty;
        }
    }

    /// This server's vote in the current round.
    fn own_vote(&self) -> Vote {
        Vote { round: self.clock, ..self.proposal }
    }

    /// Changes this server's vote, and sends it to all voters.
    fn vote_for(&mut self, at: At<'_>, vote: Vote, out: &mut Vec<Output>) {
        self.settled_at_ms = None;
        self.proposal = Vote { round: self.clock, ..vote };
        self.send_to_all(at, out);
    }

    fn send_to_all(&mut self, at: At<'_>, out: &mut Vec<Output>) {
        let At { members, now_ms } = at;
        self.broadcast_at_ms = now_ms;
        self.notify_voters(members, (ServerState::Looking, self.proposal), out);
    }

    fn send(
        &self,
        members: &Membership,
        to: ServerId,
        state: ServerState,
        vote: Vote,
        out: &mut Vec<Output>,
    ) {
        let notification = self.notification(members, state, vote);
        out.push(Output::Election(ElectionRequest::Notify { to, notification }));
    }

    fn notification(&self, members: &Membership, state: ServerState, vote: Vote) -> Notification {
        Notification {
            state: state as i32,
            leader: vote.leader,
            zxid: vote.zxid,
            // A LOOKING server always speaks for its own round.
            election_epoch: if state == ServerState::Looking { self.clock } else { vote.round },
            peer_epoch: vote.peer_epoch,
            version: NOTIFICATION_VERSION,
            config: Some(members.text().clone()),
            identity: self.identity.clone().map(Box::new),
        }
    }
}
