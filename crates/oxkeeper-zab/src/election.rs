//! Fast leader election: the members agree on the one with the newest history.
//!
//! The state lives as long as the server, which also answers votes while it leads or follows.
//! Source: `docs/spec/quorum-protocol.md` 6 and 7.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{NO_VOTE, NOTIFICATION_VERSION, Notification, ServerState};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::founding::Founding;
use crate::{ElectionRequest, Membership, Output};

/// The initial interval for resending a vote, and the time that a quorum's agreement must last
/// before the election ends.
const QUIET_MS: u64 = 200;
/// The maximum interval for resending a vote.
const MAX_WAIT_MS: u64 = 60_000;
/// The maximum resend interval of a non-voter, which learns of a new leader only by asking.
const MAX_WAIT_NO_VOTE_MS: u64 = 1_600;
/// How long a LOOKING notification is kept if it arrives before this server is LOOKING. Servers
/// notice the loss of a leader at slightly different times.
const EARLY_MS: u64 = 500;

/// The highest round accepted from a peer, so that the counter cannot overflow.
const MAX_ROUND: i64 = i64::MAX / 2;

/// A vote: which leader, and how new its history is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Vote {
    /// Proposed leader, or [`NO_VOTE`].
    pub leader: ServerId,
    /// The candidate's last logged zxid.
    pub zxid: Zxid,
    /// Round of the election.
    pub round: i64,
    /// The candidate's currentEpoch.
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

    /// Whether this candidate is better: the newer history wins, then the higher id.
    ///
    /// A candidate needs a weight above 0 to win. A weight in the proposed configuration suffices,
    /// because the candidate may be the only server that has logged that reconfig. If histories are
    /// equal, a candidate with a weight in the active configuration wins regardless of id. Members
    /// that have not seen the reconfig vote only for such candidates.
    fn beats(&self, other: &Vote, members: &Membership) -> bool {
        self.has_weight(members).1 && self.outranks(other, members)
    }

    /// Like [`Vote::beats`], but does not require this candidate to have a weight above 0.
    fn outranks(&self, other: &Vote, members: &Membership) -> bool {
        (self.peer_epoch, self.zxid, self.has_weight(members), self.leader)
            > (other.peer_epoch, other.zxid, other.has_weight(members), other.leader)
    }

    /// Returns two flags: whether the candidate's weight is above 0 in the committed configuration,
    /// and whether it is above 0 in either the committed or the proposed configuration.
    fn has_weight(&self, members: &Membership) -> (bool, bool) {
        let in_config = |config: &EnsembleConfig| config.weight(self.leader) > 0;
        let committed = in_config(members.committed());
        (committed, committed || in_config(members.last_seen()))
    }
}

/// The membership and the time at which a step of the election happens.
#[derive(Clone, Copy)]
pub struct At<'a> {
    pub members: &'a Membership,
    pub now_ms: u64,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Entry {
    vote: Vote,
    state: ServerState,
}

/// One server's election state, which is kept from one election to the next.
#[derive(Clone, Debug, Default)]
pub struct Election {
    me: ServerId,
    fast: bool,
    /// See [`Self::set_abstains`].
    abstains: bool,
    /// See [`Self::await_all_until`].
    awaits_all_until_ms: u64,
    /// The current round, which Apache ZooKeeper calls the logical clock.
    clock: i64,
    /// See [`Self::rejoin`].
    rejoins: bool,
    /// This server's vote at the start of the election, based on its own history.
    initial: Vote,
    proposal: Vote,
    /// Votes of this round.
    received: BTreeMap<ServerId, Entry>,
    /// Votes of servers that have a leader already, whatever their round.
    outside: BTreeMap<ServerId, Entry>,
    wait_ms: u64,
    /// When this server's vote is sent again.
    resend_at_ms: u64,
    /// When this server last sent its vote to all voters.
    broadcast_at_ms: u64,
    /// Set while a quorum agrees: when the election ends, unless a better vote arrives.
    settled_at_ms: Option<u64>,
    /// Peers with an election connection.
    links: BTreeSet<ServerId>,
    /// Peers that have connected while this server had a role, and have sent nothing since.
    unheard: BTreeSet<ServerId>,
    /// The last leader, if it has gone silent. Its connection looks open, but no vote will come.
    silent: Option<ServerId>,
    /// LOOKING notifications that arrived before this server was LOOKING, with their arrival times.
    early: BTreeMap<ServerId, (u64, Notification)>,
    /// Non-voting members that asked for the leader during this election, and await the result.
    askers: BTreeSet<ServerId>,
    /// The members without data that the last warning named. Used to avoid repeating the warning.
    logged_empty: Vec<ServerId>,
    /// Stays at its default while this server has data.
    founding: Founding,
    /// The voters that the last warning of an empty server named.
    logged_awaited: Vec<ServerId>,
    /// This server's identity, which every notification carries.
    identity: Option<Identity>,
    /// When this server last answered each member of another ensemble, in ms. Old entries expire.
    foreign_answers: BTreeMap<ServerId, u64>,
}

impl Election {
    pub fn new(me: ServerId, fast: bool) -> Election {
        let initial = Vote { leader: me, ..Vote::default() };
        Election { me, fast, initial, proposal: initial, wait_ms: QUIET_MS, ..Election::default() }
    }

    /// Hashes the state for the model checker. The votes and timers of a round are included only if
    /// `looking`, because [`Self::start`] resets them.
    pub fn hash<H: Hasher>(&self, looking: bool, hasher: &mut H) {
        let Election {
            abstains,
            awaits_all_until_ms,
            clock,
            rejoins,
            initial,
            proposal,
            received,
            outside,
            wait_ms,
            resend_at_ms,
            broadcast_at_ms,
            settled_at_ms,
            links,
            unheard,
            silent,
            early,
            askers,
            founding,
            me: _,
            fast: _,
            logged_empty: _,
            logged_awaited: _,
            identity: _,
            foreign_answers: _,
        } = self;
        (abstains, clock, rejoins, links, unheard, early, askers, silent, founding).hash(hasher);
        let timers = (wait_ms, resend_at_ms, settled_at_ms, broadcast_at_ms, awaits_all_until_ms);
        looking.then_some((initial, proposal, received, outside, timers)).hash(hasher);
    }

    /// Records whether `peer` has an election connection. A new connection may end a partition, so
    /// the vote is sent again soon.
    pub fn set_link(&mut self, now_ms: u64, peer: ServerId, up: bool) {
        if up {
            self.links.insert(peer);
            self.wait_ms = QUIET_MS;
            self.resend_at_ms = self.resend_at_ms.min(now_ms + QUIET_MS);
        } else {
            self.links.remove(&peer);
            self.unheard.remove(&peer);
            self.founding.forget(peer);
        }
    }

    /// Sends the current vote on a new connection, because earlier messages may have been lost with
    /// the old one.
    pub fn greet(
        &mut self,
        members: &Membership,
        peer: ServerId,
        (state, current): (ServerState, Vote),
        out: &mut Vec<Output>,
    ) {
        let is_wanted = if state == ServerState::Looking {
            members.is_voter(peer)
        } else {
            self.unheard.insert(peer);
            members.contains(peer) && !self.abstains
        };
        if is_wanted && peer != self.me {
            self.send_vote(members, peer, (state, current), out);
        }
    }

    /// Notes a notification, and returns whether it is the first on a connection that was opened
    /// during a role. It may then be the replay of a message of any age.
    pub fn note_heard(&mut self, from: ServerId) -> bool {
        self.unheard.remove(&from)
    }

    /// Notes whether a member's notification shows data, which this server may lack.
    pub fn note_data(&mut self, members: &Membership, from: ServerId, n: &Notification) {
        if self.initial.is_for_empty_server() && members.contains(from) {
            self.founding.note(from, n);
        }
    }

    /// Whether this server may help to elect an empty leader.
    fn may_found(&self, members: &Membership) -> bool {
        members.may_found && self.founding.awaited(self.me, members).is_empty()
    }

    /// The voters that may have the data which this server lacks. Empty if this server has data.
    pub fn awaited_by_founding(&self, members: &Membership) -> Vec<ServerId> {
        let is_empty = self.initial.is_for_empty_server();
        if is_empty { self.founding.awaited(self.me, members) } else { Vec::new() }
    }

    /// Whether the current or last election holds a vote of `peer`.
    pub fn has_vote_of(&self, peer: ServerId) -> bool {
        self.received.contains_key(&peer) || self.outside.contains_key(&peer)
    }

    /// Whether `peer` has an election connection.
    pub fn is_connected(&self, peer: ServerId) -> bool {
        self.links.contains(&peer)
    }

    /// Stops waiting for the vote of the member `silent`, until a notification arrives from it.
    pub fn set_silent(&mut self, silent: Option<ServerId>) {
        self.silent = silent;
    }

    /// Sets whether this voter abstains, that is, neither votes nor confirms a leader to others. A
    /// voter abstains after stepping down, or if its log has lost acknowledged transactions.
    pub fn set_abstains(&mut self, abstains: bool) {
        self.abstains = abstains;
    }

    /// Until `until_ms`, this server joins a leader only if each other voter names it or abstains.
    /// Any other voter may be a prospective leader that counts a promise which this server has lost.
    pub fn await_all_until(&mut self, until_ms: u64) {
        self.awaits_all_until_ms = until_ms;
    }

    /// Sets the identity that notifications carry from now on.
    pub fn set_identity(&mut self, identity: Option<Identity>) {
        self.identity = identity;
    }

    /// Answers a LOOKING member of another ensemble, and ignores its vote. A member gets at most
    /// one answer per [`QUIET_MS`], or two LOOKING servers would answer each other for ever.
    pub fn answer_foreign(
        &mut self,
        at: At<'_>,
        from: ServerId,
        n: &Notification,
        (state, current): (ServerState, Vote),
        out: &mut Vec<Output>,
    ) {
        // Drop the sender's earlier vote, which it may have cast while it still had no data.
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

    /// Whether this server's vote counts, in the active or the proposed configuration.
    fn votes(&self, members: &Membership) -> bool {
        members.is_voter(self.me) && !self.abstains
    }

    /// Whether this server may be elected. A candidate must be a voter of the active configuration:
    /// members that have not seen a pending reconfig could not find a server that it adds.
    fn is_candidate(&self, members: &Membership) -> bool {
        members.committed().is_voter(self.me) && !self.abstains
    }

    /// Whether this server votes for other candidates. With dynamic membership even a non-voter
    /// votes, because a reconfig that it has not seen yet may have made it a voter.
    fn supports(&self, members: &Membership) -> bool {
        !self.abstains && (members.is_dynamic() || members.is_voter(self.me))
    }

    /// Makes the next election continue the current round, if others are still voting in it. A new
    /// round could supersede their winner, which could then do the same to the next one, for ever.
    pub fn rejoin(&mut self) {
        self.rejoins = true;
    }

    /// Begins an election with this server's history. Returns the winning vote, if decided already.
    pub fn start(
        &mut self,
        at: At<'_>,
        zxid: Zxid,
        current: Epoch,
        out: &mut Vec<Output>,
    ) -> Option<Vote> {
        let At { members, now_ms } = at;
        self.early.retain(|_, (at_ms, _)| now_ms <= *at_ms + EARLY_MS);
        let their_round = self.early.values().map(|(_, n)| n.election_epoch).max();
        if !std::mem::take(&mut self.rejoins) || their_round != Some(self.clock) {
            self.clock += 1;
        }
        // A non-candidate reports its history too, which `Leader::on_newer_promise` needs.
        self.initial = Vote {
            leader: if self.is_candidate(members) { self.me } else { NO_VOTE },
            zxid,
            round: self.clock,
            peer_epoch: i64::from(current),
        };
        if !self.initial.is_for_empty_server() {
            self.founding = Founding::default();
        }
        self.proposal = self.initial;
        self.received.clear();
        self.outside.clear();
        self.settled_at_ms = None;
        self.logged_empty.clear();
        self.wait_ms = QUIET_MS;
        self.resend_at_ms = now_ms + self.wait_ms;
        self.send_to_all(at, out);
        let mut elected = self.decide(at);
        for (from, (_, notification)) in std::mem::take(&mut self.early) {
            if elected.is_none() {
                elected = self.looking(at, from, &notification, out);
            }
        }
        elected
    }

    /// Forgets the evidence against earlier leaders, because a new role begins.
    pub fn finish(&mut self) {
        self.silent = None;
        self.rejoins = false;
        self.early.clear();
    }

    /// Whether the votes since the election of `elected` show that it will not lead. Either it is
    /// gone, or a fast election has ended just before a better candidate connected.
    pub fn is_superseded(&self, members: &Membership, elected: Vote) -> bool {
        let has_moved_on = |id| {
            self.early.get(&id).map(|(_, n)| Vote::of(n)).is_some_and(|vote| {
                let is_better = vote.leader != elected.leader && vote.beats(&elected, members);
                elected.round < vote.round || elected.round == vote.round && is_better
            })
        };
        let remains = |id| id == self.me || self.is_connected(id) && !has_moved_on(id);
        let may_lead = match elected.leader == self.me {
            true => members.is_quorum_of_either(remains),
            false => remains(elected.leader),
        };
        // A closed connection alone is no evidence, because it may be in the course of replacement.
        self.fast && !may_lead && members.voters().any(has_moved_on)
    }

    /// When [`Self::on_timeout`] is due while LOOKING.
    pub fn next_timeout(&self) -> u64 {
        self.settled_at_ms.unwrap_or(u64::MAX).min(self.resend_at_ms)
    }

    /// Ends the election if a quorum has agreed for long enough, or sends the vote again.
    pub fn on_timeout(&mut self, at: At<'_>, out: &mut Vec<Output>) -> Option<Vote> {
        let At { members, now_ms } = at;
        if self.proposal.is_for_empty_server() && !self.may_found(members) {
            // This server has heard of data since the quorum agreed.
            self.settled_at_ms = None;
        }
        if self.settled_at_ms.is_some_and(|at| at <= now_ms) {
            return Some(self.own_vote());
        }
        if self.resend_at_ms <= now_ms {
            if self.links.is_empty() {
                out.push(Output::Election(ElectionRequest::Connect));
            }
            // Sending to a peer without a connection also opens one.
            self.send_to_all(at, out);
            let longest = if self.votes(members) { MAX_WAIT_MS } else { MAX_WAIT_NO_VOTE_MS };
            self.wait_ms = (2 * self.wait_ms).min(longest);
            self.resend_at_ms = now_ms + self.wait_ms;
        }
        None
    }

    /// Handles a notification in any state, and returns the winning vote if it ends the election.
    /// `current` is the result of this server's last election.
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
        // Only members are remembered, because an unknown server can use any number of ids.
        let member = members.contains(from);
        // A server that a pending reconfig makes a voter may not have seen that reconfig. It then
        // counts no votes, and must be told the result.
        let counts = members.committed().is_voter(from) && n.leader != NO_VOTE;
        let asks = member && !counts;
        if state == ServerState::Looking && sender == Some(ServerState::Looking) && asks {
            self.askers.insert(from);
        }
        if !members.is_voter(from) {
            // Non-voters learn the leader from this answer. To avoid endless exchanges:
            // - Only LOOKING senders get one. After a reconfig, two servers that have a leader may
            //   each regard the other as a non-voter.
            // - Without a leader to confirm, this server answers only older rounds, because Apache
            //   ZooKeeper's observers answer LOOKING votes.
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
        // Even a non-voter may answer. Its vote is ignored, but a sender that still takes it for a
        // voter learns the new configuration from the answer.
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
            // The sender has found a leader meanwhile.
            self.early.remove(&from);
        }
        None
    }

    /// Sends the election's result to the non-voters that asked for it. They would otherwise learn
    /// it only when they ask again, seconds later.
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
            // This server's candidate has withdrawn, after a restart or a reconfig.
            self.vote_for(at, self.initial, out);
        }
        let known = members.is_voter(from) && members.is_voter(n.leader);
        if !known || MAX_ROUND < n.election_epoch {
            return None;
        }
        let vote = Vote::of(n);
        if looks && !self.supports(members) {
            // This server takes no part in the vote, and waits for members that have a leader.
            return None;
        }
        // An empty server must not found an ensemble without permission. It would do that by
        // joining an empty leader, or by accepting a vote for itself from before it lost its disk.
        let would_found = if vote.is_for_empty_server() { !looks } else { n.leader == self.me };
        if would_found && self.initial.is_for_empty_server() && !self.may_found(members) {
            return None;
        }
        if n.leader == self.me && !self.is_candidate(members) {
            return None;
        }
        self.resend_at_ms = now_ms + self.wait_ms;
        match ServerState::from_code(n.state)? {
            ServerState::Looking => self.on_looking(at, from, vote, out),
            ServerState::Observing => None,
            state => self.on_settled(at, from, Entry { vote, state }).or_else(|| {
                // This may be the last vote for which a fast election was waiting.
                let is_awaited = self.fast && self.settled_at_ms.is_some();
                if is_awaited && vote == self.own_vote() { self.decide(at) } else { None }
            }),
        }
    }

    /// Advances to the sender's round, because the sender ignores votes of earlier rounds. Used
    /// when a reconfig has made the sender a voter, but the sender has not seen that reconfig yet.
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
        // Accept a candidate of weight 0 if another member votes for it: that member has logged a
        // reconfig that raises the weight. It votes for no other candidate, so refusing could block
        // the election.
        let seconded = members.is_dynamic() && from != vote.leader;
        let wins = |other: &Vote| match seconded {
            true => vote.outranks(other, members),
            false => vote.beats(other, members),
        };
        if self.clock < vote.round {
            self.clock = vote.round;
            self.received.clear();
            // Resend the vote soon. The next leader may need this server, but that leader's
            // followers may not know this server and then send it no notifications.
            self.wait_ms = QUIET_MS;
            self.resend_at_ms = now_ms + self.wait_ms;
            self.vote_for(at, if wins(&self.initial) { vote } else { self.initial }, out);
        } else if wins(&self.proposal) {
            self.vote_for(at, vote, out);
        } else if self.proposal.beats(&vote, members) && self.broadcast_at_ms + QUIET_MS <= now_ms {
            // The sender missed this server's better vote. Send it now, because each incoming vote
            // postpones the next broadcast.
            self.send(members, from, ServerState::Looking, self.proposal, out);
        }
        self.received.insert(from, Entry { vote, state: ServerState::Looking });
        self.decide(at)
    }

    /// Handles a FOLLOWING or LEADING voter's vote. Returns the vote if a quorum names that leader.
    fn on_settled(&mut self, at: At<'_>, from: ServerId, entry: Entry) -> Option<Vote> {
        let At { members, now_ms } = at;
        let vote = entry.vote;
        let (me, askers) = (self.me, &self.askers);
        let awaits_all = now_ms < self.awaits_all_until_ms;
        let suffice = |agrees: &dyn Fn(ServerId) -> bool| {
            let does_not_rival = |id| id == me || agrees(id) || askers.contains(&id);
            members.is_quorum_of_either(agrees)
                && (!awaits_all || members.voters().all(does_not_rival))
        };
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
            if suffice(&agrees) && known(&self.received) {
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
        if suffice(&agrees) && known(&self.outside) {
            self.clock = vote.round;
            return Some(vote);
        }
        None
    }

    /// Returns this server's vote if it wins now. If a quorum agrees but a better vote could still
    /// arrive, returns `None` and waits [`QUIET_MS`] for such a vote.
    pub fn decide(&mut self, at: At<'_>) -> Option<Vote> {
        let At { members, now_ms } = at;
        let founds = self.proposal.is_for_empty_server();
        if founds && !self.may_found(members) {
            self.settled_at_ms = None;
            self.log_awaited_voters(members);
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
        // A voter with data may be about to connect, so an empty candidate waits for it.
        let is_absent = |id| !founds && (!self.links.contains(&id) || self.silent == Some(id));
        if self.fast && others.all(|id| agrees(id) || is_absent(id)) {
            // No reachable voter is left that could send a better vote.
            return Some(self.own_vote());
        }
        self.settled_at_ms.get_or_insert(now_ms + QUIET_MS);
        None
    }

    /// Whether the vote of `id` counts. Returns false if `id` has lost its data and votes for this
    /// server. Every candidate makes this check only for its own votes.
    fn counts(&self, members: &Membership, id: ServerId, vote: Vote) -> bool {
        vote.leader != self.me || !members.voted.has_lost_data(id)
    }

    /// Logs why the empty servers elect no leader although they are a quorum.
    fn log_awaited_voters(&mut self, members: &Membership) {
        let awaited = self.founding.awaited(self.me, members);
        let is_absent = |id: &ServerId| !self.links.contains(id);
        let waits = awaited.iter().any(is_absent) && members.is_quorum(|id| !awaited.contains(&id));
        if waits && self.logged_awaited != awaited {
            tracing::warn!(
                "Not founding a new ensemble: this server is empty, but has served before, or has \
                 heard that a member has data. Start the servers that are missing: {awaited:?}. \
                 Start them empty only if no member or observer has data any more. See \"A \
                 majority has lost its data\" in the manual"
            );
            self.logged_awaited = awaited;
        }
    }

    /// Logs why no leader can be elected, and which servers the operator should start.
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
                "Cannot elect a leader: servers {empty:?} have no data but may have voted before, \
                 and may have acknowledged writes that this server lacks. Their votes do not \
                 count until a leader has synchronized them. Keep this server's data. {remedy} run \
                 `oxkeeper recover` on the member that has the newest data. See \"A majority has \
                 lost its data\" in the manual. oxkeeper.acceptEmptyVoters=true also lets their \
                 votes count, at the risk of losing those writes"
            );
            self.logged_empty = empty;
        }
    }

    /// This server's vote in the current round.
    pub fn own_vote(&self) -> Vote {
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
            // A LOOKING server always sends its own round.
            election_epoch: if state == ServerState::Looking { self.clock } else { vote.round },
            peer_epoch: vote.peer_epoch,
            version: NOTIFICATION_VERSION,
            config: Some(members.text().clone()),
            identity: self.identity.clone().map(Box::new),
        }
    }
}
