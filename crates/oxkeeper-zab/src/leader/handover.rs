//! The leader gives leadership to another member, without an election.
//!
//! It asks who would heed it, takes no more requests, commits what is under way, and then tells everyone whom to
//! follow. Nothing is lost and nothing is open by then, so that clients may stay connected meanwhile. Apache's
//! servers do not understand it; they find the new leader by the votes of the others, or elect one.
//! Source: `docs/spec/quorum-protocol.md` 15.8.

use std::cmp::Reverse;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{ServerId, Zxid};

use super::Leader;
use crate::core::Core;
use crate::error::Lost;
use crate::links::{Link, Stage};
use crate::{Effect, Output};

/// How long a learner may take to say that it heeds a handover. Until then the leader goes on as before.
const ANSWER_MS: u64 = 50;

/// How far a leader has come in giving leadership away.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) enum Handover {
    /// Who would follow whom this leader names?
    Asking { wanted: Option<ServerId>, until_ms: u64 },
    /// What is proposed must be committed first.
    Draining { wanted: Option<ServerId> },
    /// The others know. `None`: nobody could be told, so they elect.
    Told(Option<ServerId>),
}

impl Leader {
    /// Begins to give leadership away: to `wanted`, if that can have it, or to the best.
    pub fn hand_over(&mut self, core: &Core, wanted: Option<ServerId>, out: &mut Vec<Output>) {
        let leads_already = wanted == Some(core.config.me);
        let busy = self.retires() || self.handover.is_some() || self.restores();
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
        self.go_on_with_handover(core, out);
    }

    /// Does it give leadership away, or has it?
    pub fn gives_way(&self) -> bool {
        self.handover.is_some()
    }

    /// Whether it has stopped taking requests in order to transfer leadership.
    pub(super) fn is_draining(&self) -> bool {
        matches!(self.handover, Some(Handover::Draining { .. } | Handover::Told(_)))
    }

    /// Whom the others were told to follow.
    pub fn heir(&self) -> Option<ServerId> {
        match self.handover {
            Some(Handover::Told(heir)) => heir,
            _ => None,
        }
    }

    /// Did it give leadership away, to whomever the others elect?
    pub fn steps_aside(&self) -> bool {
        matches!(self.handover, Some(Handover::Told(None)))
    }

    /// When it waits no longer for answers.
    pub(super) fn handover_timeout_ms(&self) -> Option<u64> {
        match self.handover {
            Some(Handover::Asking { until_ms, .. }) => Some(until_ms),
            _ => None,
        }
    }

    /// Something was answered or committed, or time has passed.
    pub(super) fn go_on_with_handover(&mut self, core: &Core, out: &mut Vec<Output>) {
        if let Some(Handover::Asking { wanted, until_ms }) = self.handover {
            let mut serving = self.links.values().filter(|link| link.stage == Stage::UpToDate);
            let answered = serving.all(|link| link.capabilities.handover);
            if !answered && core.now_ms < until_ms {
                return;
            }
            if let Err(why) = self.check_others(core, wanted) {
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
            && !self.retires()
        {
            self.tell_heir(core, wanted, out);
        }
    }

    /// Can another member lead?
    fn check_others(&self, core: &Core, wanted: Option<ServerId>) -> Result<(), String> {
        // Before, some say that they have the epoch's start, and would not follow one that has less.
        if self.proposed.epoch() != self.epoch {
            return Err("it has not proposed a transaction in this epoch yet".to_owned());
        }
        let mut heirs = self.heirs(core);
        match wanted {
            Some(wanted) if !heirs.any(|id| id == wanted) => Err(format!(
                "server {wanted} has not confirmed that it can take over. It must be a \
                 synchronized voting follower that runs Oxkeeper"
            )),
            None if heirs.next().is_none() => {
                let others = |id| id != core.config.me && self.is_with(core, id);
                let can = core.members.is_quorum(others);
                can.then_some(()).ok_or_else(|| {
                    "the other connected members do not form a quorum without it".to_owned()
                })
            }
            _ => Ok(()),
        }
    }

    fn tell_heir(&mut self, core: &Core, wanted: Option<ServerId>, out: &mut Vec<Output>) {
        // Ties go to the lowest id, because rolling restarts usually begin with the highest.
        let logged = |id| self.acked.get(&id).copied().unwrap_or_default();
        let heir = self.heirs(core).max_by_key(|&id| (wanted == Some(id), logged(id), Reverse(id)));
        self.handover = Some(Handover::Told(heir));
        let Some(heir) = heir else {
            self.retires_ms = Some(core.now_ms);
            return;
        };
        let data = Bytes::copy_from_slice(&heir.to_be_bytes());
        let packet = Packet::with(PacketKind::Handover, self.committed, data);
        let told = self.links.iter().filter(|(_, link)| link.was_told()).map(|(id, _)| *id);
        out.extend(told.clone().map(|link| Output::Replica(Effect::SendMovedSessions(link))));
        out.extend(told.map(|link| Output::to_learner(link, packet.clone())));
        self.retires_ms = Some(core.now_ms + core.config.tick_ms);
    }

    /// Voters that serve, with their links.
    fn voters<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = (&'a Link, ServerId)> {
        let follows = |link: &&Link| link.stage == Stage::UpToDate && link.alive(core.now_ms);
        self.links.values().filter(follows).filter_map(|link| {
            let voter = |id: &ServerId| core.members.committed().is_voter(*id) && !link.observer;
            Some((link, link.server.filter(voter)?))
        })
    }

    /// The voters that can take over at once.
    fn heirs<'a>(&'a self, core: &'a Core) -> impl Iterator<Item = ServerId> {
        let suffice = self.heeding_suffice(core);
        let ready =
            self.voters(core).filter(move |(link, _)| suffice && link.capabilities.handover);
        ready.map(|(_, id)| id)
    }

    /// Can an heir lead without those that do not heed a handover? They follow nobody who has no quorum yet, so an
    /// heir that needs them would wait for them, and they for a vote of its.
    fn heeding_suffice(&self, core: &Core) -> bool {
        let heeds =
            |id| self.voters(core).any(|(link, voter)| voter == id && link.capabilities.handover);
        self.voters(core).all(|(link, _)| link.capabilities.handover)
            || core.members.is_quorum(heeds)
    }

    /// Everyone who was told has left: it has nothing more to wait for.
    pub(super) fn check_told(&self) -> Result<(), Lost> {
        match self.heir() {
            Some(heir) if !self.links.values().any(Link::was_told) => Err(Lost::HandedOver(heir)),
            _ => Ok(()),
        }
    }
}

impl Link {
    /// Does it go where the leader sends it?
    fn was_told(&self) -> bool {
        self.stage == Stage::UpToDate && self.capabilities.handover
    }
}
