//! Tracks whether clients are connected, from one role to the next.
//!
//! Source: `docs/spec/failover.md` 3, `docs/spec/quorum-protocol.md` 15.8.

use oxkeeper_proto::Epoch;

use crate::{Effect, LeaderCapabilities, Output};

/// How long clients may stay connected after a role has ended.
#[derive(Clone, Copy, Debug)]
pub struct Hold {
    /// When the replica must disconnect the clients, if it does not serve again by then.
    pub until_ms: u64,
    /// Whether the role ended because of a silence, which Apache ZooKeeper would have waited out
    /// until `until_ms`. Only the lease may then disconnect a client sooner.
    pub follows_silence: bool,
}

/// The state of this server's clients. Each change is sent to the replica as an [`Effect`].
///
/// Two disconnections are not recorded here: the replica drops clients that have waited too long,
/// and a restore sends [`Effect::StopServing`] before the leader's role ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Clients {
    Disconnected,
    Served,
    /// Clients that were served in `epoch` wait for the target of a leadership transfer, but not
    /// for an election.
    Paused {
        epoch: Epoch,
    },
    /// Clients that were served in `epoch` stay connected and wait, even through several elections.
    Held {
        epoch: Epoch,
        /// Whether they were served over a link to the leader itself, not to an observer master.
        was_direct: bool,
    },
}

impl Clients {
    /// Whether held clients could stay connected under the leader of `epoch`.
    pub fn may_stay_in(self, epoch: Epoch) -> bool {
        matches!(self, Clients::Held { epoch: held, was_direct }
            if held + 1 == epoch || held == epoch && was_direct)
    }

    /// Begins to serve `epoch`. Clients that stayed connected while the leader changed are
    /// disconnected first, unless it is safe to keep them.
    pub fn serve(
        &mut self,
        epoch: Epoch,
        leading: bool,
        leader: LeaderCapabilities,
        out: &mut Vec<Output>,
    ) {
        // Keeping the waiting clients is unsafe in these cases:
        // - The epoch is unchanged, and writes sent on the old link may still be committed.
        // - An epoch was skipped, or an elected leader does not log session moves: a session may
        //   have moved to another server unnoticed.
        let is_unsafe = match *self {
            Clients::Held { epoch: held, .. } => {
                let has_open_writes = held == epoch && leader.old_link_ends_at.is_none();
                !self.may_stay_in(epoch) || has_open_writes || !leader.move_records
            }
            Clients::Paused { epoch: paused } => paused + 1 != epoch,
            Clients::Disconnected | Clients::Served => false,
        };
        if is_unsafe {
            self.disconnect(out);
        }
        *self = Clients::Served;
        out.push(Output::Replica(Effect::StartServing { epoch, leading }));
    }

    pub fn hold(&mut self, epoch: Epoch, was_direct: bool, hold: Hold, out: &mut Vec<Output>) {
        *self = Clients::Held { epoch, was_direct };
        out.push(Output::Replica(Effect::Hold(hold)));
    }

    pub fn pause(&mut self, epoch: Epoch, out: &mut Vec<Output>) {
        *self = Clients::Paused { epoch };
        out.push(Output::Replica(Effect::Pause));
    }

    pub fn disconnect(&mut self, out: &mut Vec<Output>) {
        if std::mem::replace(self, Clients::Disconnected) != Clients::Disconnected {
            out.push(Output::Replica(Effect::StopServing));
        }
    }
}
