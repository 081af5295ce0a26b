//! Replaces the whole state: with a leader's snapshot, or with a tree that an operator restores.
//!
//! A restore closes all connections, and clients can resume the sessions that the restored tree
//! contains. It does not change the membership. Source: `docs/spec/operations.md` 3.5.

use oxkeeper_proto::Zxid;
use oxkeeper_state::State;
use oxkeeper_zab::{DiskRequest, HistoryRelation, Zab};

use super::{Now, Output, Replica, Sequencer, Serving, Standalone};

/// The progress of the latest restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Restored {
    /// No restore was requested.
    #[default]
    Never,
    /// The leader is committing its outstanding proposals before it installs the tree.
    Waiting,
    /// The tree is installed in memory, and is being written to disk.
    Saving,
    /// The tree is on disk, and has replaced this server's history.
    Done,
    /// Nothing was changed, usually because this server is not the leader or has lost that role.
    GivenUp,
}

impl Replica {
    /// Replaces the tree, if this server is standalone or leads. Every later zxid is in an epoch
    /// above all zxids of the new tree, because applications use zxids as fencing tokens.
    ///
    /// While one restore is in progress, a second restore is ignored. [`Replica::restored`] keeps
    /// reporting the first.
    pub(super) fn restore(&mut self, now: Now, mut state: Box<State>, out: &mut Vec<Output>) {
        if matches!(self.restored, Restored::Waiting | Restored::Saving) {
            tracing::info!("Ignoring a restore, because another one is in progress");
            return;
        }
        let highest = state.highest_zxid().max(Zxid::ZERO).epoch();
        if !self.is_serving() || !self.is_leader() || i32::MAX as u32 - 1 <= highest {
            self.restored = Restored::GivenUp;
            return;
        }
        self.restored = Restored::Waiting;
        let Sequencer::Standalone(standalone) = &self.sequencer else {
            self.received = Some(state);
            self.zab_input(now, oxkeeper_zab::Input::Restore { above: highest }, out);
            return self.check_restore();
        };
        let zxid = standalone.next_zxid().max(Zxid::new(highest + 1, 0));
        self.stop_serving(now);
        state.set_last_zxid(zxid);
        self.replace_state(now, *state);
        self.sequencer = Sequencer::Standalone(Standalone::new(zxid));
        self.restored = Restored::Saving;
        out.push(Output::Disk(DiskRequest::Replacing(HistoryRelation::Foreign)));
        out.push(Output::Disk(DiskRequest::SaveSnapshot));
    }

    /// Replaces the state with `self.received`, and sets its last zxid to `zxid`.
    pub(super) fn install_snapshot(&mut self, now: Now, zxid: Zxid) {
        self.apply_committed(now);
        let mut state =
            self.received.take().expect("a snapshot is received before it is installed");
        state.set_last_zxid(zxid);
        if self.restored == Restored::Waiting {
            self.restored = Restored::Saving;
            self.write_config_node(now, &mut state);
        }
        self.replace_state(now, *state);
    }

    /// Sets `/zookeeper/config` in `state` to the current membership.
    pub(super) fn write_config_node(&self, now: Now, state: &mut State) {
        if let Some(members) = self.zab().map(Zab::members) {
            let version = members.committed().version;
            state.set_config_node(members.text(), version, now.wall_ms, &mut ());
        }
    }

    pub(super) fn replace_state(&mut self, now: Now, state: State) {
        // Disconnect the clients. They would miss the changes between the two states, and the new
        // state may come from a fuzzy snapshot.
        if !matches!(self.serving, Serving::No) {
            self.stop_serving(now);
        }
        self.dropped_tree = None;
        self.session_ends.state_replaced(&state);
        self.last_applied = state.last_zxid();
        let old = {
            let mut current = self.shared.state.write();
            self.shared.next_state_id();
            std::mem::replace(&mut *current, state)
        };
        // Freeing a large tree takes a while, so it happens after the lock is released.
        drop(old);
        self.to_apply.clear();
    }

    /// Completes the restore whose tree was being written, if there is one.
    pub(super) fn on_snapshot_saved(&mut self, now: Now) {
        if self.restored == Restored::Saving {
            self.restored = Restored::Done;
            if self.zab().is_none() {
                self.start_serving(now, None, true);
            }
        }
    }

    /// Gives up a waiting restore if Zab has refused it or the role has ended.
    pub(super) fn check_restore(&mut self) {
        let restores = self.zab().is_some_and(Zab::is_restoring);
        if self.restored == Restored::Waiting && !restores {
            self.restored = Restored::GivenUp;
            self.received = None;
        }
    }

    /// The progress of the latest restore.
    pub fn restored(&self) -> Restored {
        self.restored
    }
}
