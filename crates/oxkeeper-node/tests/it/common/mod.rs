//! A server on an in-memory disk, and a driver that only records calls.

use std::sync::Arc;

use oxkeeper_node::{
    Driver, LoadSettings, NodeSettings, RoleId, SnapshotSettings, Started, StoreSettings,
    TreeStream, load_at_start, start,
};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::Notification;
use oxkeeper_replica::{Client, Now};
use oxkeeper_state::Options;
use oxkeeper_state::prepare::PrepareSettings;
use oxkeeper_storage::{
    Compression, Dir, Disk, LoadOptions, LogOptions, MemDisk, RollSettings, StorageError,
};
use oxkeeper_zab::{CloseReason, DiskRequest, LinkId, LogRead, Membership};

pub fn store_settings() -> StoreSettings {
    StoreSettings {
        log: LogOptions { preallocate_kib: 4, ..LogOptions::default() },
        roll: RollSettings {
            snap_count: 4,
            follows_tree: false,
            snap_size_kib: -1,
            log_size_kib: -1,
        },
        purge_retain: None,
        snapshot_size_factor: 0.33,
        max_diff_bytes: 256 << 20,
        memory_bytes: usize::MAX,
        snapshot: SnapshotSettings { compression: Compression::None, last_zxid_section: true },
        load: LoadSettings { options: LoadOptions::default(), seed: 1, state: Options::default() },
    }
}

pub const NOW: Now = Now::from_ms(1, 1_700_000_000_000);

/// A standalone server on `disk`.
pub fn standalone(disk: &MemDisk) -> Started<MemDisk> {
    server(disk, None)
}

/// A server on `disk`, which is a member of an ensemble if it has `zab`.
pub fn server(disk: &MemDisk, zab: Option<oxkeeper_zab::Config>) -> Started<MemDisk> {
    server_with(disk, zab, store_settings()).unwrap()
}

pub fn server_with(
    disk: &MemDisk,
    zab: Option<oxkeeper_zab::Config>,
    store: StoreSettings,
) -> Result<Started<MemDisk>, StorageError> {
    let loaded = load_at_start(disk, &store, &|_| {})?;
    let settings = NodeSettings {
        store,
        clients: oxkeeper_replica::ClientPortSettings::default(),
        replica: oxkeeper_replica::ReplicaConfig {
            awaits_founding: false,
            prepare: PrepareSettings::default(),
            reap_interval_ms: 60_000,
            reap_per_minute: 10_000,
            leader_serves: true,
            ensemble: oxkeeper_replica::EnsembleRules::default(),
            audit: None,
        },
        zab,
        guard: Default::default(),
        watch_seed: 1,
        random: Box::new(|| 0),
    };
    start(disk.clone(), loaded, settings, NOW)
}

pub fn names(disk: &MemDisk, prefix: &str) -> Vec<String> {
    let names = disk.list(Dir::Snapshots).unwrap().into_iter();
    names.filter(|name| name.starts_with(prefix)).collect()
}

/// Records the node's connection attempts and disk requests.
#[derive(Default)]
pub struct Calls {
    pub dialed: Vec<(RoleId, ServerId)>,
    pub hung_up: usize,
    pub requests: Vec<DiskRequest>,
}

impl Driver for Calls {
    fn notify(&mut self, _: ServerId, _: Notification) {}
    fn connect_election(&mut self) {}
    fn members(&mut self, _: &Membership) {}
    fn dial(&mut self, role: RoleId, leader: ServerId) {
        self.dialed.push((role, leader));
    }
    fn hang_up(&mut self) {
        self.hung_up += 1;
    }
    fn send_to_leader(&mut self, _: Vec<u8>) {}
    fn listen(&mut self, _: RoleId) {}
    fn dial_master(&mut self, role: RoleId, master: ServerId) {
        self.dial(role, master);
    }
    fn listen_for_observers(&mut self, _: RoleId) {}
    fn stop_listening(&mut self) {}
    fn send_to_learner(&mut self, _: LinkId, _: Vec<u8>) {}
    fn stream(&mut self, _: LinkId, _: TreeStream) {}
    fn close_learner(&mut self, _: LinkId, _: &CloseReason) {}
    fn disk(&mut self, requests: &mut Vec<DiskRequest>) {
        self.requests.append(requests);
    }
    fn read_log(&mut self, _: LogRead) {}
    fn reply(&mut self, _: &Arc<Client>) {}
    fn reply_later(&mut self, _: Arc<Client>) {}
}
