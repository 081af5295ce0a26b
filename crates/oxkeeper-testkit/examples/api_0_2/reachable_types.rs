//! The types of internal crates that the offered API names. cargo-semver-checks does not see them.
#![allow(dead_code, reason = "the functions only have to compile")]

use std::collections::BTreeSet;
use std::sync::Arc;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_replica::limits::LimitSettings;
use oxkeeper_server::config::{QuorumConfig, ServerConfig};
use oxkeeper_state::auth::DigestAlgorithm;
use oxkeeper_state::serve::MultiReadLimits;
use oxkeeper_storage::{Compression, DiskError, StorageError};
use oxkeeper_zab::{Failover, IdentityAtStart, Membership, Voted};

exhaustive! {
    in oxkeeper_replica;
    struct limits::LimitSettings = { max_buffer, global_outstanding, throttle_max_requests,
        throttled_op_wait_ms, large_threshold, large_max_bytes, connection_tokens,
        connection_fill_ms, connection_fill_count, connection_weights, connection_weight_new,
        connection_weight_renewed, multi_read, unsent_output_bytes }
    struct summary::Distribution = { count, sum, min, max, quantiles }
}

exhaustive! {
    in oxkeeper_state::auth;
    struct AuthSettings = { skip_acl, digest_enabled, digest_algorithm, super_digest, sasl_enabled,
        sasl_logins, any_sasl_user, failed_sasl_goes_on, x509_enabled, x509_super, ensemble_names,
        enforced_schemes }
    enum DigestAlgorithm = { Sha1, Sha224, Sha256, Sha384, Sha512, Sha3_224, Sha3_256, Sha3_384,
        Sha3_512 }
}

exhaustive! {
    in oxkeeper_storage;
    enum Compression = { None, Gzip, Snappy }
    struct DiskError = { op, path, source }
    enum error::EpochProblem = { NotANumber { found }, BehindHistory { current, last },
        AcceptedBehindCurrent { accepted, current } }
    enum error::LogProblem = { ShortHeader { len }, Magic { found }, Length { found, limit },
        TooLong { len, limit }, Checksum { stored, computed }, LoneCheck, Record(_), Apply(_) }
    struct LostTail = { file, offset, found, last, to }
    enum error::SnapshotProblem = { Header { magic, version }, Cut, Checksum { stored, computed },
        Sections { len }, Body(_), TooLong { len, limit }, State(_), Node(_), Compressed(_) }
    enum StorageError = { Disk(_), SnapshotWrite(_), Directory { path, reason },
        Log { file, offset, problem }, Hole { file, offset, found, previous, known },
        Unbridged { snapshot, why, zxid, base, reached, next }, LostTail(_),
        Snapshot { file, offset, problem }, AllSnapshotsBad { directory, problems },
        NoSnapshot { directory, log }, Epoch { file, problem }, OutOfOrder { offered, previous },
        BadRecord { zxid, reason }, CannotTruncate { zxid, reason } }
}

exhaustive! {
    in oxkeeper_backup;
    enum StoreError = { NotFound(_), AlreadyExists(_), Failed(_) }
    enum upload::Role = { Waiting, Standby, Uploading }
    struct upload::Status = { role, timeline, zxid, complete_ms, snapshot_ms, verified_ms,
        damaged_chains, gap_ms, stored_bytes, uploaded_bytes, failures, error }
}

fn change_the_members(quorum: &mut QuorumConfig, ensemble: EnsembleConfig) {
    quorum.failover = Failover { hold_ms: 0_u64, leader_timeout_ms: 0_u32 };
    let members = &mut quorum.members;
    *members = Membership::fixed(ensemble.clone());
    *members = Membership::dynamic(ensemble.clone(), None);
    members.recover(ensemble);
    members.voted = Voted::new(members.voters().collect(), members.is_dynamic());
    let _: Option<bool> =
        members.identity.take().map(|IdentityAtStart { stored, fresh, recover }| recover);
    let _: (&BTreeSet<ServerId>, &[u8]) = (members.voted.ids(), members.text());
    let _: [&Arc<EnsembleConfig>; 2] = [members.committed(), members.last_seen()];
    let _: Option<&Arc<EnsembleConfig>> = members.proposed();
    let _: bool = members.is_quorum(|id| members.is_voter(id) || members.observes(id));
    let _: bool = members.is_quorum_of_either(|id| members.contains(id));
}

fn change_the_settings(config: &mut ServerConfig, state: &oxkeeper_state::State) -> Option<bool> {
    let multi_read = MultiReadLimits { max_ops: 1_i64, max_response_bytes: 1_i64 };
    let _: usize = multi_read.reply_limit() + MultiReadLimits::DEFAULT.estimate_reply(state, b"");
    config.clients.limits = LimitSettings { multi_read, ..LimitSettings::DEFAULT };
    config.storage.compression = Compression::of_name(Compression::of_setting("gz")?.extension());
    config.keeper = oxkeeper_replica::KeeperSettings::default();
    (config.keeper.enabled, config.keeper.availability_zone) = (true, String::new());
    config.keeper.max_read_ops = Some(1_i64);
    let auth = &mut config.security.auth;
    auth.digest_algorithm = DigestAlgorithm::parse(DigestAlgorithm::NAMES)?;
    Some(auth.has_scheme("ip") && auth.enforces("ip") && auth.enforcement_met(&[]))
}

fn inspect_an_error(cause: std::io::Error) -> (bool, i32, bool) {
    let disk = DiskError::new("read", "log.1", cause);
    let storage = StorageError::from(disk.clone());
    (disk.is_not_found(), storage.exit_code(), oxkeeper_backup::Error::from(storage).is_damage())
}

fn inspect_a_backup(status: oxkeeper_backup::upload::Status) {
    use oxkeeper_backup::Error::{Conflict, Local, Mismatch, Object, Store};
    match status.error {
        Some(Store(_) | Local(_) | Conflict { timeline: _ } | Object { name: _, problem: _ }) => {}
        Some(Mismatch { zxid, what, recorded, restored }) => {}
        _ => {}
    }
}

fn inspect_a_histogram(times: &oxkeeper_replica::histogram::Times) {
    let _: (u64, f64, [(&str, u64); 5]) = (times.count(), times.sum(), times.in_short());
    let _: Vec<(f64, u64)> = times.cumulative().collect();
}
