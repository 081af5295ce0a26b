//! A simulated disk, with its durable content and its queue of operations.

use std::collections::VecDeque;

use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_state::State;
use oxkeeper_zab::{History, Input as Z, Proposal};

pub enum DiskOp {
    Append(Proposal),
    SaveAccepted(Epoch),
    SaveCurrent(Epoch),
    /// The transactions whose effects are in the snapshot.
    SaveSnapshot(Vec<Proposal>),
    Truncate(Zxid),
    TruncateLog(Zxid),
    Reload,
    SaveIdentity,
}

#[derive(Default)]
pub struct Disk {
    pub accepted: Epoch,
    pub current: Epoch,
    /// All durable transactions, whether a real server would have them in a snapshot or a log.
    pub log: Vec<Proposal>,
    pub queue: VecDeque<DiskOp>,
    /// Whether the disk is stalled, so that its queue is not executed.
    pub held: bool,
}

/// Builds a state by applying `proposals`.
pub fn tree(proposals: &[Proposal]) -> Box<State> {
    let mut state = State::new(1);
    for proposal in proposals {
        let payload = Payload::decode(&proposal.payload).expect("a payload of our own making");
        state.apply(&payload, &mut (), false);
    }
    Box::new(state)
}

impl Disk {
    pub fn history(&self) -> History {
        let last_zxid = self.log.last().map_or(Zxid::ZERO, |last| last.zxid);
        History { last_zxid, recent: self.log.clone(), lost_tail: None, damage: None }
    }

    /// Returns the logged and the queued proposals up to `to`.
    pub fn known(&self, to: Zxid) -> Vec<Proposal> {
        let queued = self.queue.iter().filter_map(|op| match op {
            DiskOp::Append(proposal) => Some(proposal),
            _ => None,
        });
        self.log.iter().chain(queued).filter(|proposal| proposal.zxid <= to).cloned().collect()
    }

    /// Returns the logged proposals up to `to`, starting with the last one at or before `from`.
    pub fn read(&self, from: Zxid, to: Zxid) -> Option<Vec<Proposal>> {
        let first = self.log.iter().rposition(|proposal| proposal.zxid <= from)?;
        let read = self.log[first..].iter().take_while(|proposal| proposal.zxid <= to);
        Some(read.cloned().collect())
    }

    pub fn execute(&mut self, op: DiskOp) -> Input {
        match op {
            DiskOp::Append(proposal) => {
                let zxid = proposal.zxid;
                self.log.push(proposal);
                Input::Zab(Z::Flushed(zxid))
            }
            DiskOp::SaveIdentity => Input::Zab(Z::IdentitySaved),
            DiskOp::SaveAccepted(epoch) => {
                self.accepted = epoch;
                Input::Zab(Z::AcceptedEpochSaved(epoch))
            }
            DiskOp::SaveCurrent(epoch) => {
                self.current = epoch;
                Input::Zab(Z::CurrentEpochSaved(epoch))
            }
            DiskOp::SaveSnapshot(log) => {
                self.log = log;
                Input::Zab(Z::SnapshotSaved)
            }
            DiskOp::Truncate(zxid) => {
                self.log.retain(|proposal| proposal.zxid <= zxid);
                Input::Reloaded(tree(&self.log), self.history())
            }
            DiskOp::TruncateLog(zxid) => {
                self.log.retain(|proposal| proposal.zxid <= zxid);
                Input::Zab(Z::LogTruncated(zxid))
            }
            DiskOp::Reload => Input::Reloaded(tree(&self.log), self.history()),
        }
    }
}
