//! Derives the events about elections and members from Zab's state and outputs.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_proto::ensemble::{EnsembleConfig, ServerSpec};
use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_proto::{Epoch, ServerId};
use oxkeeper_zab::{CloseReason, LinkId, Lost, Misbehaved, Output, PortRequest, SyncKind, Zab};

use super::Now;
use crate::Metrics;
use crate::observe::events::{Event, EventLog, Kind};

/// The history of a server, and the state that is needed to notice what belongs into it.
#[derive(Debug)]
pub(super) struct RoleEvents {
    pub log: Arc<EventLog>,
    me: ServerId,
    /// [`Zab::ended_roles`] at the last call.
    ended_roles: u64,
    /// [`Zab::leader`] at the last call.
    leader: Option<ServerId>,
    /// When this member started or stopped serving, in monotonic ms. `None` while it serves.
    election_since_ms: Option<u64>,
    /// The learners that this leader or observer master has brought up to date.
    learners: BTreeMap<LinkId, ServerId>,
    /// The active configuration at the last call. `None` on a standalone server.
    members: Option<Arc<EnsembleConfig>>,
    /// Whether a reconfig has made this leader give up leadership.
    is_replaced: bool,
    /// [`Zab::is_retiring`] at the last call.
    was_retiring: bool,
    /// The epoch in which this voter lost its role without notice, until it serves again.
    failed_epoch: Option<Epoch>,
    /// The last role that ended before it served, until this member serves.
    pub failed_join: Option<FailedJoin>,
}

/// An attempt to lead, follow or observe that has ended before the member served.
#[derive(Clone, Debug)]
pub struct FailedJoin {
    /// The server that the member wanted to follow, or `None` if it wanted to lead.
    pub leader: Option<ServerId>,
    /// Why the role has ended.
    pub lost: Lost,
    /// When the first attempt in a row failed, in monotonic ms.
    pub since_ms: u64,
    /// When this attempt failed, in monotonic ms.
    pub at_ms: u64,
}

impl RoleEvents {
    /// Begins the history of a server. A member has just started its first election.
    pub fn new(now: Now, me: ServerId, zab: Option<&Zab>) -> RoleEvents {
        let log = Arc::new(EventLog::new(now));
        let epoch = zab.map(Zab::epoch);
        let message = if zab.is_some() { "Started." } else { "Started as a standalone server." };
        log.record(now, Event { epoch, ..Event::new(Kind::Started, message) });
        if let Some(zab) = zab {
            let cause = Some("The server has started.".to_owned());
            let event = Event::new(Kind::ElectionStarted, election_message(zab, me));
            log.record(now, Event { epoch, cause, ..event });
        }
        RoleEvents {
            log,
            me,
            ended_roles: 0,
            leader: None,
            election_since_ms: Some(now.mono_ms),
            learners: BTreeMap::new(),
            members: zab.map(|zab| zab.members().committed().clone()),
            is_replaced: false,
            was_retiring: false,
            failed_epoch: None,
            failed_join: None,
        }
    }

    /// Records the events of one call of Zab, which has produced `outputs`.
    pub fn observe(&mut self, now: Now, zab: &Zab, outputs: &[Output], metrics: &Metrics) {
        let has_ended = self.ended_roles != zab.ended_roles();
        if !has_ended
            && zab.serving()
            && let Some(since_ms) = self.election_since_ms.take()
        {
            self.failed_join = None;
            let duration_ms = Some(now.mono_ms.saturating_sub(since_ms));
            self.record(now, zab, Event { duration_ms, ..serving_event(zab) });
            if let Some(epoch) = self.failed_epoch.take() {
                let counter = match epoch == zab.epoch() {
                    true => &metrics.unplanned_rejoins_total,
                    false => &metrics.unplanned_elections_total,
                };
                counter.fetch_add(1, Ordering::Relaxed);
            }
        }
        for output in outputs {
            match output {
                Output::Port(PortRequest::ToLearner(link, packet))
                    if packet.kind == PacketKind::UpToDate as i32 =>
                {
                    self.learner_joined(now, zab, *link);
                }
                Output::Port(PortRequest::CloseLearner { link, reason }) => {
                    self.learner_lost(now, zab, *link, Some(reason));
                }
                Output::Members(members) => self.members_changed(now, zab, members.committed()),
                _ => {}
            }
        }
        if has_ended && let Some(lost) = zab.last_loss() {
            self.role_ended(now, zab, lost);
        }
        (self.ended_roles, self.leader) = (zab.ended_roles(), zab.leader());
        self.was_retiring = zab.is_retiring();
    }

    fn learner_joined(&mut self, now: Now, zab: &Zab, link: LinkId) {
        let Some(learner) = zab.learner(link) else { return };
        self.learners.insert(link, learner.server);
        let role = if learner.observer { "an observer" } else { "a follower" };
        let message = format!("Server {} joined as {role}.", learner.server);
        let event = Event::new(Kind::MemberJoined, message);
        self.record(now, zab, Event { peer: Some(learner.server), leader: zab.leader(), ..event });
    }

    /// Records the end of a learner's link. `reason` is `None` unless this server has closed it.
    pub fn learner_lost(
        &mut self,
        now: Now,
        zab: &Zab,
        link: LinkId,
        reason: Option<&CloseReason>,
    ) {
        // A leader that has named the next leader expects all learners to leave.
        let Some(server) = self.learners.remove(&link).filter(|_| !zab.is_retiring()) else {
            return;
        };
        let cause = Some(learner_loss_cause(server, reason));
        let event = Event::new(Kind::MemberLost, format!("Lost contact with server {server}."));
        self.record(now, zab, Event { peer: Some(server), leader: self.leader, cause, ..event });
    }

    fn members_changed(&mut self, now: Now, zab: &Zab, members: &Arc<EnsembleConfig>) {
        self.is_replaced |= zab.is_retiring();
        let before = self.members.replace(members.clone());
        if let Some(message) = before.and_then(|before| membership_message(&before, members)) {
            self.record(now, zab, Event::new(Kind::MembershipChanged, message));
        }
    }

    fn role_ended(&mut self, now: Now, zab: &Zab, lost: &Lost) {
        self.learners.clear();
        // A replaced leader loses its quorum only because its followers turn to the next leader.
        let is_replaced = std::mem::take(&mut self.is_replaced);
        let lost =
            if is_replaced && *lost == Lost::NoQuorum { &Lost::MembersChanged } else { lost };
        let (leader, has_served) = (self.leader, self.election_since_ms.is_none());
        self.election_since_ms.get_or_insert(now.mono_ms);
        // A leader that cannot open its quorum port steps down.
        if !has_served && (!is_planned(lost) || *lost == Lost::SteppedDown) {
            let leader = match *lost {
                Lost::LeaderClosed(server) => Some(server),
                _ => leader.filter(|leader| *leader != self.me),
            };
            let since_ms = self.failed_join.take().map_or(now.mono_ms, |it| it.since_ms);
            self.failed_join =
                Some(FailedJoin { leader, lost: lost.clone(), since_ms, at_ms: now.mono_ms });
        }
        // An observer master does not tell its observers why it closes their links.
        if has_served && !self.was_retiring && !is_planned(lost) && zab.members().is_voter(self.me)
        {
            self.failed_epoch = Some(zab.epoch());
        }
        if let Lost::HandedOver(to) = lost
            && leader == Some(self.me)
        {
            let message = format!("Transferred leadership to server {to}.");
            let event = Event::new(Kind::LeadershipTransfer, message);
            self.record(now, zab, Event { leader, peer: Some(*to), ..event });
        }
        let event = match lost {
            _ if !has_served => Event::new(Kind::ElectionRetried, "Started the election again."),
            Lost::HandedOver(_) => Event::new(Kind::ElectionStarted, "Began a change of leader."),
            _ => Event::new(Kind::ElectionStarted, election_message(zab, self.me)),
        };
        let cause = Some(role_loss_cause(lost, leader, has_served));
        self.record(now, zab, Event { leader, cause, ..event });
    }

    fn record(&self, now: Now, zab: &Zab, event: Event) {
        self.log.record(now, Event { epoch: Some(zab.epoch()), ..event });
    }
}

/// Whether a role has ended because of an operator or the protocol, and not because of a fault.
fn is_planned(lost: &Lost) -> bool {
    matches!(
        lost,
        Lost::HandedOver(_)
            | Lost::SteppedDown
            | Lost::MembersChanged
            | Lost::Restored
            | Lost::ZxidsUsedUp
            | Lost::Recovering
            | Lost::Overruled
    )
}

fn election_message(zab: &Zab, me: ServerId) -> &'static str {
    if zab.members().is_voter(me) { "Started an election." } else { "Began to look for a leader." }
}

/// Returns the event of a role that has begun to serve.
fn serving_event(zab: &Zab) -> Event {
    let (epoch, leader) = (zab.epoch(), zab.leader());
    let learning = |kind, verb| {
        let leader = leader.map_or("the leader".to_owned(), |id| format!("server {id}"));
        let sync = match zab.last_sync_kind() {
            Some(SyncKind::Snap) => ", after receiving a snapshot",
            Some(SyncKind::Trunc) => ", after discarding uncommitted transactions",
            Some(SyncKind::Diff) | None => "",
        };
        Event::new(kind, format!("Began to {verb} {leader} in epoch {epoch}{sync}."))
    };
    let event = match zab.state() {
        ServerState::Leading => {
            Event::new(Kind::Leading, format!("Became the leader in epoch {epoch}."))
        }
        ServerState::Observing => learning(Kind::Observing, "observe"),
        ServerState::Following | ServerState::Looking => learning(Kind::Following, "follow"),
    };
    Event { leader, ..event }
}

/// Returns the sentence that says why a role under `leader` has ended.
fn role_loss_cause(lost: &Lost, leader: Option<ServerId>, has_served: bool) -> String {
    let name = |server: &ServerId| match leader.is_none_or(|leader| leader == *server) {
        true => format!("leader, server {server},"),
        false => format!("observer master, server {server},"),
    };
    match lost {
        Lost::LeaderClosed(server) if has_served => {
            format!("The connection to the {} was closed.", name(server))
        }
        Lost::LeaderClosed(server) => {
            format!("The connection to the {} was closed or could not be opened.", name(server))
        }
        Lost::LeaderSilent { leader, ms } => format!(
            "The {} was silent for {ms} ms, and a majority of the members confirmed that.",
            name(leader)
        ),
        Lost::Leader { leader, error: Misbehaved::Silent(ms) } => {
            format!(
                "The {} was silent for {ms} ms, or this server was paused or cut off.",
                name(leader)
            )
        }
        Lost::Leader { leader, error } => {
            format!("The {} could not be followed: {}.", name(leader), first_sentence(error))
        }
        Lost::NoQuorum => {
            "The leader lost its quorum, because too few voting members were connected.".to_owned()
        }
        Lost::SteppedDown => "The leader stepped down so that another can be elected.".to_owned(),
        Lost::MembersChanged => {
            "A reconfiguration changed the leader, its address or the role of this member."
                .to_owned()
        }
        // The texts of the others are already clauses that operators can read.
        other => {
            let clause = first_sentence(other);
            let mut chars = clause.chars();
            let first = chars.next().unwrap_or_default().to_ascii_uppercase();
            format!("{first}{}.", chars.as_str())
        }
    }
}

/// Returns the sentence that says why the link to the learner `server` has ended.
fn learner_loss_cause(server: ServerId, reason: Option<&CloseReason>) -> String {
    let closed = format!("The connection to server {server} was closed");
    match reason {
        None => format!("{closed}."),
        Some(CloseReason::Misbehaved { error, .. }) => match error {
            Misbehaved::Silent(ms) => format!("Server {server} was silent for {ms} ms."),
            Misbehaved::Slow(ms) => {
                format!("Server {server} did not acknowledge a proposal within {ms} ms.")
            }
            other => format!("{closed}: {}.", first_sentence(other)),
        },
        Some(other) => format!("{closed}, because {other}."),
    }
}

/// Returns the text of an error without the advice that follows its first sentence.
fn first_sentence(error: &impl Display) -> String {
    error.to_string().split(". ").next().unwrap_or_default().to_owned()
}

/// Returns the sentence that describes a new configuration, or `None` if only its version is new.
fn membership_message(before: &EnsembleConfig, after: &EnsembleConfig) -> Option<String> {
    let mut changes = Vec::new();
    for (id, spec) in &after.servers {
        let role = if after.is_voter(*id) { "a participant" } else { "an observer" };
        match before.servers.get(id) {
            None => changes.push(format!("server {id} was added as {role}")),
            Some(old) if old.role != spec.role => {
                changes.push(format!("server {id} became {role}"))
            }
            Some(old) if !has_same_addresses(old, spec) => {
                changes.push(format!("server {id} has a new address"));
            }
            Some(_) => {}
        }
    }
    let removed = before.servers.keys().filter(|id| !after.servers.contains_key(id));
    changes.extend(removed.map(|id| format!("server {id} was removed")));
    if (&before.groups, &before.weights) != (&after.groups, &after.weights) {
        changes.push("the groups or weights are different".to_owned());
    }
    (!changes.is_empty()).then(|| format!("The membership changed: {}.", changes.join(", ")))
}

/// Whether two entries are equal apart from their spelling, which can differ between members.
fn has_same_addresses(one: &ServerSpec, other: &ServerSpec) -> bool {
    one.to_string() == other.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_single_sentences_that_name_the_server() {
        let cause = |lost| role_loss_cause(&lost, Some(3), true);
        assert_eq!(
            cause(Lost::LeaderClosed(3)),
            "The connection to the leader, server 3, was closed."
        );
        assert_eq!(
            cause(Lost::Leader { leader: 2, error: Misbehaved::Silent(900) }),
            "The observer master, server 2, was silent for 900 ms, or this server was paused or cut off."
        );
        assert_eq!(cause(Lost::HandedOver(1)), "Leadership was transferred to server 1.");
        assert_eq!(
            cause(Lost::DiskTooSlow { bytes: 7 }),
            "The disk is too slow: 7 bytes are waiting to be written to the transaction log."
        );
        let slow = CloseReason::Misbehaved { server: Some(2), error: Misbehaved::Slow(50) };
        assert_eq!(
            learner_loss_cause(2, Some(&slow)),
            "Server 2 did not acknowledge a proposal within 50 ms."
        );
    }

    #[test]
    fn a_change_of_members_is_described_and_a_new_version_alone_is_not() {
        let parse = |text: &str| EnsembleConfig::parse(text).unwrap();
        let before = parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.5=e:1:2");
        let after =
            parse("server.1=a:1:2\nserver.2=b:1:2:observer\nserver.4=d:1:2\nserver.5=f:1:2");
        assert_eq!(
            membership_message(&before, &after).unwrap(),
            "The membership changed: server 2 became an observer, server 4 was added as a \
             participant, server 5 has a new address, server 3 was removed."
        );
        let renumbered = EnsembleConfig { version: 7, ..before.clone() };
        assert_eq!(membership_message(&before, &renumbered), None);
    }
}
