//! Translates a [`ServerConfig`] into the settings of the node, the disk and the peers.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_api::settings::GuardMode;
use oxkeeper_node::{LoadSettings, NodeSettings, SnapshotSettings, StoreSettings};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_replica::shared::MaintenanceLimits;
use oxkeeper_replica::{Audit, ClientPortSettings, EnsembleRules, NewSessions, ReplicaConfig};
use oxkeeper_state::prepare::PrepareSettings;
use oxkeeper_state::{Options, OwnerRules};
use oxkeeper_storage::{LoadOptions, LogOptions, OnDamage, OnLostTail, RollSettings};
use oxkeeper_zab::ObserverRules;

use super::buffers::{BufferLimits, Memory};
use super::disk::{DiskSettings, NoteMembers};
use super::member_files::MemberFiles;
use super::voters_file::VotersFile;
use crate::auth::peer_access::PeerAccess;
use crate::base::random::random;
use crate::config::{QuorumConfig, ServerConfig};
use crate::net::listen::IpStack;
use crate::quorum::election_links::ElectionConfig;
use crate::quorum::heartbeats::Heartbeats;
use crate::quorum::peers::PeerConfig;
use crate::quorum::quorum_links::LinkLimits;

/// Pause after each 256 KiB of a periodic snapshot.
const SNAPSHOT_PACE: Duration = Duration::from_millis(2);

/// Returns the settings of the election port.
pub fn election_config(
    config: &ServerConfig,
    quorum: &QuorumConfig,
    access: PeerAccess,
) -> ElectionConfig {
    ElectionConfig {
        me: quorum.me,
        access,
        members: quorum.members.clone(),
        listen_on_all: quorum.listen_on_all,
        ip_stack: IpStack::of(config),
        multi_address: quorum.multi_address,
        connect_timeout: Duration::from_millis(quorum.election_connect_ms),
        handshake_timeout: Duration::from_millis(quorum.election_handshake_ms),
        bind_retries: quorum.election_bind_retries,
        keepalive: quorum.election_keepalive,
    }
}

/// Returns the settings of the node, with `audit` as the receiver of audit events.
pub fn node_settings(
    config: &ServerConfig,
    buffers: BufferLimits,
    store: StoreSettings,
    audit: Option<Arc<dyn Audit>>,
) -> NodeSettings {
    NodeSettings {
        store,
        clients: client_port_settings(config, buffers),
        replica: replica_config(config, buffers, audit),
        zab: config.quorum.as_ref().map(|quorum| zab_config(config, quorum, buffers)),
        guard: guard_mode(config),
        watch_seed: random(),
        random: Box::new(random),
    }
}

fn zab_config(
    config: &ServerConfig,
    quorum: &QuorumConfig,
    buffers: BufferLimits,
) -> oxkeeper_zab::Config {
    let last_counter = oxkeeper_zab::Limits::default().last_counter;
    oxkeeper_zab::Config {
        me: quorum.me,
        members: quorum.members.clone(),
        tick_ms: config.tick_ms,
        init_limit: quorum.init_limit,
        sync_limit: quorum.sync_limit,
        commit_log_count: config.storage.commit_log_count,
        force_snapshot_sync: quorum.force_snapshot_sync,
        observers: ObserverRules {
            masters: quorum.observers.master_port.is_some(),
            in_memory: !quorum.observers.sync_enabled,
            seed: random(),
            election_delay_ms: quorum.observers.election_delay_ms,
            reconnect_delay_ms: quorum.observers.reconnect_delay_ms,
        },
        fast_election: true,
        failover: quorum.failover,
        keeper_writes: config.keeper.enabled,
        limits: oxkeeper_zab::Limits {
            queued_bytes: buffers.queue,
            cached_bytes: buffers.cache,
            last_counter: quorum.last_zxid_counter.map_or(last_counter, |it| it.min(last_counter)),
        },
    }
}

fn replica_config(
    config: &ServerConfig,
    buffers: BufferLimits,
    audit: Option<Arc<dyn Audit>>,
) -> ReplicaConfig {
    let (rules, quorum) = (&config.rules, config.quorum.as_ref());
    ReplicaConfig {
        awaits_founding: false,
        prepare: PrepareSettings {
            inherits_acls: true,
            auth: config.security.auth.clone(),
            extended_types: rules.extended_types,
            enforce_quota: rules.enforce_quota,
            digests: config.storage.digests,
            multi_create2_as_create: false,
            nothing_to_reconfigure: rules.reconfig && config.quorum.is_none(),
            reap_never_used_ms: rules.container_never_used_ms,
            versions_skip_any: config.compat.versions_skip_any,
            max_txn_bytes: config.max_record(),
            max_repeated_bytes: buffers.repeated_deletes(),
            close_session_lists_paths: rules.close_session_lists_paths,
        },
        reap_interval_ms: rules.container_check_ms,
        reap_per_minute: rules.container_max_per_minute,
        leader_serves: config.quorum.as_ref().is_none_or(|quorum| quorum.leader_serves),
        ensemble: EnsembleRules {
            new_sessions: new_sessions(config),
            read_only_mode: rules.read_only_mode,
            standalone_enabled: quorum.is_none_or(|quorum| quorum.standalone_enabled),
            multi_address: quorum.is_some_and(|quorum| quorum.multi_address),
        },
        audit,
    }
}

/// Decides whether new sessions are global or local. A standalone server has only global ones.
pub fn new_sessions(config: &ServerConfig) -> NewSessions {
    match (config.rules.local_sessions && config.quorum.is_some(), config.rules.upgraded_sessions) {
        (false, _) => NewSessions::Global,
        (true, false) => NewSessions::Local,
        (true, true) => NewSessions::LocalAtFirst,
    }
}

/// Returns `oxkeeper.guard`.
pub fn guard_mode(config: &ServerConfig) -> GuardMode {
    config.guard
}

fn client_port_settings(config: &ServerConfig, buffers: BufferLimits) -> ClientPortSettings {
    let mut limits = config.clients.limits.clone();
    limits.unsent_output_bytes = limits.unsent_output_bytes.min(buffers.output);
    ClientPortSettings {
        // A standalone server is 0 to operators, but its session ids carry a 1.
        server: config.quorum.as_ref().map_or(1, |quorum| quorum.me),
        tick_ms: config.tick_ms,
        min_session_timeout_ms: config.min_session_timeout_ms,
        max_session_timeout_ms: config.max_session_timeout_ms,
        auth: config.security.auth.clone(),
        activity: config.activity,
        limits,
        flow: buffers.flow,
        maintenance: MaintenanceLimits::DEFAULT,
        keeper: config.keeper.clone(),
    }
}

/// Returns the settings of the disk's threads.
pub fn disk_settings(config: &ServerConfig) -> DiskSettings {
    DiskSettings {
        slow_sync: Duration::from_millis(config.storage.fsync_warning_ms),
        snapshot_pace: SNAPSHOT_PACE,
        purge_retain: config.storage.purge_retain,
        purge_interval: config.storage.purge_interval,
    }
}

/// Returns the options of every tree that this server builds.
pub fn state_options(config: &ServerConfig) -> Options {
    let owners = OwnerRules {
        extended_types: config.rules.extended_types,
        emulate_353_ttl: config.rules.emulate_353_ttl,
    };
    Options { digests: config.storage.digests, owners }
}

/// Returns the settings of the log, of snapshots and of loading.
pub fn store_settings(config: &ServerConfig, buffers: BufferLimits) -> StoreSettings {
    let storage = &config.storage;
    let record_limit = config.read_limit();
    let kib = |limit: Option<u64>| limit.and_then(|kib| i64::try_from(kib).ok()).unwrap_or(-1);
    StoreSettings {
        log: LogOptions {
            preallocate_kib: storage.preallocate_kib,
            force_sync: storage.force_sync,
            record_limit,
        },
        roll: RollSettings {
            snap_count: i64::try_from(storage.snap_count).unwrap_or(i64::MAX),
            // Without autopurge, a purge job and a disk were sized for Apache ZooKeeper's counts.
            follows_tree: !config.sets_snap_count() && !storage.purge_interval.is_zero(),
            snap_size_kib: kib(storage.snap_size_limit_kib),
            log_size_kib: kib(storage.log_size_limit_kib),
        },
        purge_retain: (!storage.purge_interval.is_zero()).then_some(storage.purge_retain),
        snapshot_size_factor: storage.snapshot_size_factor,
        max_diff_bytes: buffers.diff,
        memory_bytes: buffers.memory,
        snapshot: SnapshotSettings {
            compression: storage.compression,
            last_zxid_section: storage.last_zxid_section,
        },
        load: LoadSettings {
            options: LoadOptions {
                trust_empty: storage.trust_empty_snapshot,
                autocreate: config.data.create_database,
                record_limit,
                recent: storage.commit_log_count,
                on_lost_tail: on_lost_tail(config),
                on_damage: on_damage(config),
                skip_lone_checks: storage.skip_lone_checks,
            },
            seed: random(),
            state: state_options(config),
        },
    }
}

/// Decides what a start does if the end of the log is lost. A member can copy the lost transactions
/// from another voter, even if it observes an ensemble with only one. A standalone server or a sole
/// voter cannot.
fn on_lost_tail(config: &ServerConfig) -> OnLostTail {
    let alone = |quorum: &QuorumConfig| is_alone(quorum.me, quorum.members.last_seen());
    if config.storage.accept_lost_tail {
        OnLostTail::Accept
    } else if config.quorum.as_ref().is_none_or(alone) {
        OnLostTail::Refuse
    } else {
        OnLostTail::Report
    }
}

/// Decides what a start does if the files are damaged. A member waits for a leader only if the
/// other voters can elect one.
fn on_damage(config: &ServerConfig) -> OnDamage {
    match &config.quorum {
        Some(quorum) if quorum.members.is_quorum(|id| id != quorum.me) => OnDamage::Report,
        _ => OnDamage::Refuse,
    }
}

fn is_alone(me: ServerId, ensemble: &EnsembleConfig) -> bool {
    ensemble.voters().all(|id| id == me)
}

/// Returns the settings of the quorum connections.
pub fn peer_config(
    config: &ServerConfig,
    quorum: &QuorumConfig,
    access: PeerAccess,
    load: &LoadSettings,
    heartbeats: Heartbeats,
    Memory { meter: memory, buffers }: Memory,
) -> PeerConfig {
    let ticks = |ticks: u64| Duration::from_millis(ticks.saturating_mul(config.tick_ms));
    PeerConfig {
        me: quorum.me,
        ensemble: quorum.members.committed().clone(),
        listen_on_all: quorum.listen_on_all,
        ip_stack: IpStack::of(config),
        access,
        observers: quorum.observers,
        limits: LinkLimits { max_len: config.read_limit(), queue: buffers.queue },
        memory,
        init_limit: ticks(quorum.init_limit),
        connect_limit: ticks(quorum.connect_limit),
        heartbeats,
        state_seed: load.seed,
        state_options: load.state,
    }
}

/// Returns the callback that writes membership changes to `voters` and the configuration files.
pub fn note_members(config: &ServerConfig) -> NoteMembers {
    let mut files = member_files(config);
    let mut voters = config
        .quorum
        .as_ref()
        .map(|quorum| VotersFile::new(&config.data.data_dir, quorum.members.voted.ids().clone()));
    Box::new(move |members| {
        voters.iter_mut().for_each(|file| file.changed(members));
        files.iter_mut().for_each(|files| files.changed(members));
    })
}

/// Keeps the configuration files in step with the members, if these can change.
fn member_files(config: &ServerConfig) -> Option<MemberFiles> {
    let (quorum, file) = (config.quorum.as_ref()?, config.file.as_ref()?);
    let version = (!quorum.members_in_file).then(|| quorum.members.committed().version);
    let own = quorum.members.committed().servers.get(&quorum.me);
    let secure_client = own.and_then(|spec| spec.secure_client.clone());
    let files = || MemberFiles::new(file, quorum.me, version).with_secure_client(secure_client);
    quorum.members.is_dynamic().then(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_single_voter_has_nobody_to_copy_from() {
        let parse = |text| EnsembleConfig::parse(text).unwrap();
        let observed = parse("server.1=a:1:2:participant\nserver.2=b:1:2:observer");
        assert!(is_alone(1, &observed) && !is_alone(2, &observed));
        let two = parse("server.1=a:1:2:participant\nserver.2=b:1:2:participant");
        assert!(!is_alone(1, &two) && !is_alone(2, &two));
    }
}
