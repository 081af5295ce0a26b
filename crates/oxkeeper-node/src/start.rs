//! Assembles a node and its disk queue from a loaded data directory.

use std::sync::Arc;

use oxkeeper_api::settings::GuardMode;
use oxkeeper_backup::restore::EPOCH_MARGIN;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::{Epoch, Epochs, Zxid};
use oxkeeper_replica::lineage::has_client_znodes;
use oxkeeper_replica::{ClientPortSettings, Now, Replica, ReplicaConfig, Shared};
use oxkeeper_state::State;
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_storage::identity::{self, RecoveryRequest, Stored};
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{ClosedDirectory, Damage, Dir, Disk, RollPolicy, StorageError};
use oxkeeper_zab::{IdentityAtStart, Membership};

use crate::damaged::{DamagedStore, DiskQueue};
use crate::loading::LoadedState;
use crate::node::Node;
use crate::snapshot::{Purpose, SnapshotJob};
use crate::space::SpaceKeeper;
use crate::store::{Found, HistoryId, Store, StoreSettings};

/// The lowest zxid of a history that is not empty.
const FIRST_ZXID: Zxid = Zxid(1);

/// The settings with which a server starts.
pub struct NodeSettings {
    /// Settings of the disk queue.
    pub store: StoreSettings,
    /// Settings of the client port.
    pub clients: ClientPortSettings,
    /// Settings of the replica.
    pub replica: ReplicaConfig,
    /// Settings of an ensemble member, or `None` for a standalone server.
    pub zab: Option<oxkeeper_zab::Config>,
    /// `oxkeeper.guard` at the start.
    pub guard: GuardMode,
    /// The hash seed of the watch table. Clients must not know it, or they could force collisions.
    pub watch_seed: u64,
    /// Returns random numbers, for a new ensemble id and to vary the members' snapshot thresholds.
    pub random: Box<dyn FnMut() -> u64 + Send>,
}

impl NodeSettings {
    fn share(&self, state: State) -> Arc<Shared> {
        let shared = Shared::new(state, self.clients.clone(), self.watch_seed);
        shared.guard.set_memory_limit(self.store.memory_bytes);
        shared.guard.set_mode(self.guard);
        Arc::new(shared)
    }
}

/// The parts of a server that is ready for its first event.
#[derive(Debug)]
pub struct Started<D: Disk> {
    /// The data that connections share with the replica.
    pub shared: Arc<Shared>,
    /// The node that runs the replica.
    pub node: Node,
    /// The disk queue.
    pub store: DiskQueue<D>,
    /// The stored epochs of an ensemble member, or `None` for a standalone server.
    pub epochs: Option<Epochs>,
}

/// Assembles a server from the result of [`load_state`](crate::load_state).
pub fn start<D: Disk>(
    disk: D,
    loaded: LoadedState,
    settings: NodeSettings,
    now: Now,
) -> Result<Started<D>, StorageError> {
    if let Some(damage) = loaded.damage.clone() {
        return start_damaged(disk, loaded, damage, settings, now);
    }
    let LoadedState {
        mut state,
        mut history,
        mut contiguous_from,
        mut needs_snapshot,
        replayed,
        replayed_bytes,
        snapshot_bytes,
        log_tail,
        ..
    } = loaded;
    let is_unnumbered = history.last_zxid == Zxid::ZERO && history.lost_tail.is_none();
    if settings.zab.is_some() && is_unnumbered && has_client_znodes(&state) {
        // Scripts restore a downloaded snapshot as `snapshot.0`. Peers take zxid 0 for an empty
        // member, so this tree continues like a standalone server's, with a zxid of epoch 0.
        history.last_zxid = FIRST_ZXID;
        contiguous_from = FIRST_ZXID;
        state.set_last_zxid(FIRST_ZXID);
        needs_snapshot = true;
    }
    let directory = ClosedDirectory::new(disk.clone());
    let shared = settings.share(state);
    let NodeSettings { store, replica, mut zab, mut random, .. } = settings;
    let mut space = SpaceKeeper::new(
        disk.clone(),
        shared.clone(),
        store.clone(),
        zab.is_some(),
        replayed_bytes,
        snapshot_bytes,
    );
    space.start(history.last_zxid, log_tail)?;
    if needs_snapshot {
        if zab.is_some() && history.last_zxid == Zxid::ZERO && history.lost_tail.is_none() {
            directory.forget_current_epoch()?;
        }
        let job = SnapshotJob::new(
            disk.clone(),
            shared.clone(),
            store.snapshot,
            HistoryId::default(),
            Purpose::Periodic,
        );
        let Some(complete) = job.finish()? else {
            let reason = "the directory was removed while the server was starting".to_owned();
            return Err(StorageError::Directory { path: disk.path(Dir::Snapshots, ""), reason });
        };
        directory.publish(complete)?;
    }
    let last = history.last_zxid;
    let epochs = match &zab {
        Some(_) => Some(directory.load_epochs(last)?),
        None => None,
    };
    if let Some((zab, epochs)) = zab.as_mut().zip(epochs) {
        zab.members.has_znodes = has_client_znodes(&shared.state.read());
        let restored = is_restored(&disk, &shared, epochs.current)?.then_some(epochs.current);
        read_identity(&disk, EnsembleId(random()), restored, now, &mut zab.members)?;
    } else {
        fork_identity(&disk, last)?;
    }
    let found = Found {
        proven_from: contiguous_from,
        last: last.max(Zxid::ZERO),
        is_ahead_of_snapshot: replayed > 0 && !needs_snapshot,
        epochs,
    };
    let roll = RollPolicy::new(store.roll, snapshot_bytes, random());
    let store = Store::new(disk, store, found, shared.clone(), space, roll, random)?;
    let store = DiskQueue::Open(Box::new(store));
    let mut outputs = Vec::new();
    let replica = match (zab, epochs) {
        (Some(mut zab), Some(epochs)) => {
            if let Some(logged) = logged_members(&shared) {
                zab.members.recover(logged);
            }
            Replica::member(shared.clone(), replica, zab, epochs, history, now, &mut outputs)
        }
        _ => Replica::standalone(shared.clone(), replica, now, &mut outputs),
    };
    Ok(Started { shared, node: Node::new(replica, outputs), store, epochs })
}

/// Assembles a member whose files are damaged. It changes no file.
fn start_damaged<D: Disk>(
    disk: D,
    LoadedState { state, history, .. }: LoadedState,
    Damage { epochs, has_standalone_logs, .. }: Damage,
    settings: NodeSettings,
    now: Now,
) -> Result<Started<D>, StorageError> {
    let shared = settings.share(state);
    let NodeSettings { store, replica, zab, mut random, .. } = settings;
    let mut zab = zab.expect("only a member starts with damaged files");
    let fresh = EnsembleId(random());
    let stored = stored_identity(&disk, fresh, None)?;
    zab.members.identity = Some(IdentityAtStart { stored, fresh, recover: false });
    // Without a tree, nothing else can prove that the data is older than the leader's ensemble.
    zab.members.has_znodes = has_standalone_logs;
    let store = DiskQueue::Damaged(Box::new(DamagedStore {
        disk,
        settings: store,
        shared: shared.clone(),
        history: history.clone(),
        identity: None,
        random: Some(random),
    }));
    let mut outputs = Vec::new();
    let replica = Replica::member(shared.clone(), replica, zab, epochs, history, now, &mut outputs);
    Ok(Started { shared, node: Node::new(replica, outputs), store, epochs: Some(epochs) })
}

/// Whether the directory is as `oxkeeper backup restore` writes it, and has had no leader since.
/// A leader would have raised the `current` epoch, and a member's own snapshots name the members.
fn is_restored<D: Disk>(disk: &D, shared: &Shared, current: Epoch) -> Result<bool, StorageError> {
    Ok(EPOCH_MARGIN <= current
        && logged_members(shared).is_none_or(|members| members.servers.is_empty())
        && snapshot_files(disk)?.last().is_some_and(|(oldest, _)| oldest.epoch() == current))
}

/// Reads the ensemble id.
///
/// A directory that was `restored` in an epoch begins another history, so it proposes an id of its
/// own. Otherwise its high epoch would let it replace the data of members that were not restored.
fn stored_identity<D: Disk>(
    disk: &D,
    fresh: EnsembleId,
    restored: Option<Epoch>,
) -> Result<Identity, StorageError> {
    Ok(match identity::read(disk)? {
        Stored::Identity(identity) => identity,
        Stored::Missing => restored.map_or_else(Identity::default, |epoch| Identity {
            id: EnsembleId(fresh.0.max(1)),
            standing: Standing::Proposed(epoch),
            ..Identity::default()
        }),
        Stored::Damaged => {
            tracing::warn!(
                "The file `{}` in the data directory is damaged. This server will take the \
                 ensemble id from its next leader",
                identity::ENSEMBLE
            );
            Identity::default()
        }
    })
}

/// Reads the ensemble id and any pending request of `oxkeeper recover` into `members`.
fn read_identity<D: Disk>(
    disk: &D,
    fresh: EnsembleId,
    restored: Option<Epoch>,
    now: Now,
    members: &mut Membership,
) -> Result<(), StorageError> {
    let stored = stored_identity(disk, fresh, restored)?;
    let request = identity::read_request(disk, now.wall_ms)?;
    if request == RecoveryRequest::Expired {
        tracing::error!(
            "Ignoring the request of `oxkeeper recover`, because it is damaged or older than 24 \
             hours. Run the command again if the ensemble still needs to be recovered. If it \
             serves meanwhile, see \"A recovery was dropped\" in the manual"
        );
        identity::remove_request(disk)?;
    }
    members.recover_above = request.pending().unwrap_or(0);
    members.identity =
        Some(IdentityAtStart { stored, fresh, recover: request.pending().is_some() });
    Ok(())
}

/// Returns the members in `/zookeeper/config` after the whole log was replayed. They may come from
/// an uncommitted reconfig, whose quorum must still be respected after a restart.
fn logged_members(shared: &Shared) -> Option<EnsembleConfig> {
    let state = shared.state.read();
    let node = state.tree.lookup(CONFIG_NODE)?;
    EnsembleConfig::parse(std::str::from_utf8(state.tree.data(node)?).ok()?).ok()
}

/// Marks the directory of a member that now runs standalone as forked from its ensemble.
///
/// A standalone server acknowledges writes that the other members lack, under zxids that they may
/// use too. So it stores a distinct `Identity::recovery` number. If it rejoins, the mismatch makes
/// the leader send a snapshot, and the replaced history is kept until an operator removes it. The
/// number depends only on the epoch, so a restart does not change it.
fn fork_identity<D: Disk>(disk: &D, last: Zxid) -> Result<(), StorageError> {
    const STANDALONE: u64 = u64::from_be_bytes(*b"solo\0\0\0\0");
    let recovery = STANDALONE | u64::from(last.epoch());
    match identity::read(disk) {
        Ok(Stored::Identity(own)) if own.confirmed().is_some() && own.recovery != recovery => {
            identity::save(disk, &Identity { recovery, ..own })
        }
        _ => Ok(()),
    }
}
