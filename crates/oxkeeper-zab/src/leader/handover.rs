//! The leader transfers leadership to another member, without an election.
//!
//! The leader asks which learners support HANDOVER, stops taking requests, commits the outstanding
//! proposals, and names the next leader (the transferee). Every write's outcome is known then, so
//! clients may stay connected. Apache ZooKeeper ignores HANDOVER, and finds the new leader through
//! an election. Source: `docs/spec/quorum-protocol.md` 15.8.

use std::cmp::Reverse;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{ServerId, Zxid};

use super::Leader;
use crate::core::Core;
use crate::error::Lost;
use crate::links::{Link, Stage};
use crate::{Effect, Output};

/// How long learners have to confirm that they support HANDOVER. The leader serves meanwhile.
const ANSWER_MS: u64 = 50;

/// The stages of a leadership transfer.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) enum Handover {
    /// Waiting for the learners to confirm that they support HANDOVER.
    Asking { wanted: Option<ServerId>, until_ms: u64 },
    /// Waiting for the outstanding proposals to be committed.
    Draining { wanted: Option<ServerId> },
    /// The next leader has been announced. With `None`, the other members hold an election.
    Announced(Option<ServerId>),
}

impl Leader {
    /// Begins to transfer leadership to `wanted`, or with `None` to the follower that has logged
    /// the most. If `wanted` cannot take over, the transfer is cancelled. If this leader has
    /// already stopped taking requests by then, another member takes over instead.
    pub fn hand_over(&mut self, core: &Core, wanted: Option<ServerId>, out: &mut Vec<Output>) {
        let leads_already = wanted == Some(core.config.me);
        let busy = self.is_retiring() || self.handover.is_some() || self.is_restoring();
        if leads_already || !self.serving() || busy {
            return;
        }
        for (id, link) in self.links.iter() {
            if link.stage == Stage::UpToDate && !link.capabilities.handover {
                let question = Packet::bare(PacketKind::Handover, Zxid::ZERO);
                out.push(Output::to_learner(*id, question));
            }
        }
        self.handover = Some(Handover::Asking { wanted, until_ms: core.now_ms + ANSWER_MS });
        self.advance_handover(core, out);
    }

    /// Whether a leadership transfer has begun.
    pub fn is_transferring(&self) -> bool {
        self.handover.is_some()
    }

    /// Whether this leader has stopped taking requests in order to transfer leadership.
    pub(super) fn is_draining(&self) -> bool {
        matches!(self.handover, Some(Handover::Draining { .. } | Handover::Announced(_)))
    }

    /// The server that was announced as the next leader.
    pub fn transferee(&self) -> Option<ServerId> {
        match self.handover {
            Some(Handover::Announced(transferee)) => transferee,
            _ => None,
        }
    }

    /// Whether this leader has given up leadership without naming a transferee.
    pub fn steps_down(&self) -> bool {
        matches!(self.handover, Some(Handover::Announced(None)))
    }

    /// The deadline for the learners to confirm that they support HANDOVER.
    pub(super) fn handover_timeout_ms(&self) -> Option<u64> {
        match self.handover {
            Some(Handover::Asking { until_ms, .. }) => Some(until_ms),
            _ => None,
        }
    }

    /// Advances the transfer if possible. Call it after an answer, a commit or a timeout.
    pub(super) fn advance_handover(&mut self, core: &Core, out: &mut Vec<Output>) {
        if let Some(Handover::Asking { wanted, until_ms }) = self.handover {
            let mut serving = self.links.values().filter(|link| link.stage == Stage::UpToDate);
            let answered = serving.all(|link| link.capabilities.handover);
            if !answered && core.now_ms < until_ms {
                return;
            }
            if let Err(why) = self.check_successor(core, wanted) {
                tracing::info!(
                    "Cannot transfer leadership, so this server remains the leader: {why}"
                );
                self.handover = None;
                return;
            }
            self.handover = Some(Handover::Draining { wanted });
            out.push(Output::Replica(Effect::Drain));
        }
        if let Some(Handover::Draining { wanted }) = self.handover
            && self.outstanding.is_empty()
            && !self.is_retiring()
        {
            self.announce_transferee(core, wanted, out);
        }
    }

    /// Checks that another member can take over as the leader. The error is a message to log.
    fn check_successor(&self, core: &Core, wanted: Option<ServerId>) -> Result<(), String> {
        // Before the epoch's first proposal, some learners report the epoch's start as their last
        // zxid. They would refuse a transferee whose last zxid is lower.
        if self.proposed.epoch() != self.epoch {
            return Err("it has not proposed a transaction in this epoch yet".to_owned());
        }
        let mut candidates = self.candidates(core);
        match wanted {
            Some(wanted) if !candidates.any(|id| id == wanted) => Err(format!(
                "server {wanted} has not confirmed that it can take over. It must be a \
                 synchronized voting follower that runs Oxkeeper"
            )),
            None if candidates.next().is_none() => {
                let others = |id| id != core.config.me && self.is_alive(core, id);
                let can = core.members.is_quorum(others);
                can.then_some(()).ok_or_else(|| {
                    "the other connected members do not form a quorum without it".to_owned()
                })
            }
            _ => Ok(()),
        }
    }

    fn announce_transferee(
        &mut self,
        core: &Core,
        wanted: Option<ServerId>,
        out: &mut Vec<Output>,
    ) {
        // Ties go to the lowest id, because rolling restarts usually begin with the highest.
        let logged = |id| self.acked.get(&id).copied().unwrap_or_default();
        let transferee =
            self.candidates(core).max_by_key(|&id| (wanted == Some(id), logged(id), Reverse(id)));
        self.handover = Some(Handover::Announced(transferee));
        let Some(transferee) = transferee else {
            self.retires_ms = Some(core.now_ms);
            return;
        };
        let data = Bytes::copy_from_slice(&transferee.to_be_bytes());
        let packet = Packet::with(PacketKind::Handover, self.committed, data);
        let notified =
            self.links.iter().filter(|(_, link)| link.follows_handover()).map(|(id, _)| *id);
        out.extend(notified.clone().map(|link| Output::Replica(Effect::SendMovedSessions(link))));
        out.extend(notified.map(|link| Output::to_learner(link, packet.clone())));
        self.retires_ms = Some(core.now_ms + core.config.tick_ms);
    }

    /// The live, up-to-date voting followers, with their links.
    fn voters<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = (&'a Link, ServerId)> {
        let follows = |link: &&Link| link.stage == Stage::UpToDate && link.alive(core.now_ms);
        self.links.values().filter(follows).filter_map(|link| {
            let voter = |id: &ServerId| core.members.committed().is_voter(*id) && !link.observer;
            Some((link, link.server.filter(voter)?))
        })
    }

    /// The voters that can take over at once.
    fn candidates<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = ServerId> {
        let has_quorum = self.handover_has_quorum(core);
        let ready =
            self.voters(core).filter(move |(link, _)| has_quorum && link.capabilities.handover);
        ready.map(|(_, id)| id)
    }

    /// Whether the next leader would have a quorum without the voters that ignore HANDOVER. Such
    /// voters join only a leader that already has a quorum, so waiting for them would never end.
    fn handover_has_quorum(&self, core: &Core) -> bool {
        let counts =
            |id| self.voters(core).any(|(link, voter)| voter == id && link.capabilities.handover);
        self.voters(core).all(|(link, _)| link.capabilities.handover)
            || core.members.is_quorum(counts)
    }

    /// Ends the role once all learners that were told the next leader have disconnected.
    pub(super) fn check_learners_left(&self) -> Result<(), Lost> {
        match self.transferee() {
            Some(transferee) if !self.links.values().any(Link::follows_handover) => {
                Err(Lost::HandedOver(transferee))
            }
            _ => Ok(()),
        }
    }
}

impl Link {
    /// Whether the learner will follow the transferee that this leader names.
    fn follows_handover(&self) -> bool {
        self.stage == Stage::UpToDate && self.capabilities.handover
    }
}
