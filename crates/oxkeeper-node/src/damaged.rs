//! The disk queue of a member whose files are damaged.
//!
//! It changes no file until Zab asks it to replace all of them by a leader's snapshot. It then
//! opens the directory as a start does, and becomes an ordinary [`Store`].
//! Source: `docs/spec/storage-formats.md` 7.3.

use std::sync::Arc;

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::{Epoch, Epochs};
use oxkeeper_replica::{Input, Shared};
use oxkeeper_state::{State, Walk};
use oxkeeper_storage::damage::{self, NewHistory};
use oxkeeper_storage::{Dir, Disk, RollPolicy, StorageError};
use oxkeeper_zab::{DiskRequest, History, Input as Z};

use crate::loading::LoadSettings;
use crate::snapshot::{Purpose, SnapshotJob};
use crate::space::{SpaceKeeper, room_beside_old_files};
use crate::store::{Done, Found, HistoryId, Op, Store, StoreSettings, log_published};

/// The disk queue with which a server starts.
#[derive(Debug)]
pub enum DiskQueue<D: Disk> {
    /// The directory is loaded, and its log is open.
    Open(Box<Store<D>>),
    /// The directory is damaged.
    Damaged(Box<DamagedStore<D>>),
}

impl<D: Disk> DiskQueue<D> {
    /// Returns the store, unless the directory is damaged.
    pub fn open(&mut self) -> Option<&mut Store<D>> {
        match self {
            DiskQueue::Open(store) => Some(store),
            DiskQueue::Damaged(_) => None,
        }
    }

    /// The directory, for reading small files in parallel with the queue.
    pub fn disk(&self) -> D {
        match self {
            DiskQueue::Open(store) => store.disk(),
            DiskQueue::Damaged(store) => store.disk.clone(),
        }
    }

    /// Executes `ops` in order; see [`Store::execute`]. One of them may open a damaged directory.
    pub fn execute(
        &mut self,
        ops: impl IntoIterator<Item = Op<D>>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let mut ops = ops.into_iter();
        loop {
            let damaged = match self {
                DiskQueue::Open(store) => return store.execute(ops, done),
                DiskQueue::Damaged(damaged) => damaged,
            };
            let Some(op) = ops.next() else { return Ok(()) };
            if let Some(store) = damaged.execute(op, done)? {
                *self = DiskQueue::Open(Box::new(store));
            }
        }
    }
}

/// A damaged directory, with everything that its [`Store`] will need.
pub struct DamagedStore<D: Disk> {
    pub(crate) disk: D,
    pub(crate) settings: StoreSettings,
    pub(crate) shared: Arc<Shared>,
    /// The empty history of the start, which is also the result of a reload.
    pub(crate) history: History,
    /// The last identity that Zab has saved. It is written with the leader's snapshot.
    pub(crate) identity: Option<Identity>,
    /// Passed on to the store.
    pub(crate) random: Option<Box<dyn FnMut() -> u64 + Send>>,
}

impl<D: Disk> std::fmt::Debug for DamagedStore<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DamagedStore").finish_non_exhaustive()
    }
}

impl<D: Disk> DamagedStore<D> {
    /// Returns the store if `op` has replaced the files.
    fn execute(
        &mut self,
        op: Op<D>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<Option<Store<D>>, StorageError> {
        match op {
            Op::Request(DiskRequest::ReplaceDamaged(epoch)) => return self.replace(epoch, done),
            Op::Request(DiskRequest::SaveIdentity(identity)) => {
                self.identity = Some(identity);
                done(Done::Input(Input::Zab(Z::IdentitySaved)));
            }
            Op::Request(DiskRequest::Reload) => {
                let LoadSettings { seed, state: options, .. } = self.settings.load;
                let state = Box::new(State::with_options(seed, options));
                done(Done::Input(Input::Reloaded(state, self.history.clone())));
            }
            // The request for a recovery is reported again, until the open store removes it.
            Op::Request(DiskRequest::Replacing(_) | DiskRequest::EndRecovery) | Op::RollLog => {}
            Op::Snapshot | Op::BackupSnapshot => {
                let reason = "this server's files are damaged, so it has no data to save. It gets \
                              the data from a leader";
                let path = self.disk.path(Dir::Snapshots, "");
                done(Done::NotBegun(Some(StorageError::Directory { path, reason: reason.into() })));
            }
            Op::Request(request) => unreachable!("a damaged member must not {request:?}"),
            Op::Publish { .. } => unreachable!("a damaged member begins no snapshot"),
        }
        Ok(None)
    }

    fn replace(
        &mut self,
        epoch: Epoch,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<Option<Store<D>>, StorageError> {
        let DamagedStore { disk, settings, shared, identity, random, history: _ } = self;
        let (zxid, bytes) = {
            let state = shared.state.read();
            (state.last_zxid(), Walk::snapshot_bytes(&state))
        };
        let write = || {
            let (history, purpose) = (HistoryId::default(), Purpose::Install);
            SnapshotJob::new(disk.clone(), shared.clone(), settings.snapshot, history, purpose)
                .within(Some(room_beside_old_files(disk, settings, bytes)))
                .finish()
        };
        let new = NewHistory { epoch, identity: identity.clone() };
        done(Done::SnapshotBegun);
        let Some(name) = damage::replace(disk, &new, write)? else {
            tracing::error!(
                "Cannot rejoin the ensemble, because {} has no room for the leader's snapshot, of \
                 up to {bytes} bytes, next to the damaged files. Enlarge the volume or free some \
                 space. The server keeps trying. See \"A member has damaged files\" in the manual",
                disk.path(Dir::Snapshots, "")
            );
            done(Done::Input(Input::Zab(Z::NoRoomToReplace)));
            return Ok(None);
        };
        log_published(zxid, &name);

        let mut random = random.take().expect("the files are replaced only once");
        let roll = RollPolicy::new(settings.roll, bytes, random());
        let space =
            SpaceKeeper::new(disk.clone(), shared.clone(), settings.clone(), true, 0, bytes);
        let epochs = Some(Epochs { accepted: epoch, current: epoch });
        let found = Found { proven_from: zxid, last: zxid, is_ahead_of_snapshot: false, epochs };
        let store =
            Store::new(disk.clone(), settings.clone(), found, shared.clone(), space, roll, random)?;
        done(Done::Published { zxid, name });
        done(Done::Input(Input::Zab(Z::DamagedReplaced(epoch))));
        Ok(Some(store))
    }
}
