//! What a start must find.
//!
//! A disk that kept its promises holds all that it told durable, and no more is said to be lost.
//! After damage a start may say that acknowledged transactions are gone, or refuse; but what it
//! gives is the history as it was, never less without a word.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};

use oxkeeper_node::LoadedState;
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_replica::guard::Level;
use oxkeeper_state::State;
use oxkeeper_storage::{Damage, Dir, Disk, DiskError, StorageError};
use oxkeeper_zab::Proposal;

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::tree;
use crate::cluster::Cluster;
use crate::disk::space::PLENTY;
use crate::disk::trust::{CorruptionKind, UnderWay};
use crate::violation::{Rule, Violation};

/// Checks the files of a server that says that they are complete again.
pub fn check_complete(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<(), Violation> {
    let corruption = cluster.servers[server].trust.corruption.as_ref();
    let is_only_deleted =
        corruption.is_some_and(|it| it.kind == CorruptionKind::Forgot && it.files.is_empty());
    // A member that has never logged a transaction has no history that could be missing.
    let has_history = Zxid::ZERO < cluster.servers[server].durable;
    if is_only_deleted
        && has_history
        && !loads_whole(cluster, ledger, server)?
        && !keeps_lost_tail(cluster, server)
    {
        let found = cluster.load_copy(server).map(|loaded| loaded.history.last_zxid);
        return Err(Rule::Storage.broken(format!(
            "s{} calls its files complete, but a start would find {found:?}",
            server + 1
        )));
    }
    Ok(())
}

/// Whether a member has reloaded its deleted files, and a start would find the same lost tail.
fn keeps_lost_tail(cluster: &Cluster, server: usize) -> bool {
    let zab = cluster.servers[server].process.as_ref().and_then(|it| it.replica().zab());
    zab.is_some_and(|zab| zab.lost_tail().is_some())
        && cluster.load_copy(server).is_ok_and(|loaded| {
            loaded.history.lost_tail.is_some()
                && cluster.servers[server].durable <= loaded.history.last_zxid
        })
}

/// Checks the level that a server has after it has looked at its disk.
pub fn check_disk_level(cluster: &Cluster, server: usize, level: Level) -> Result<(), Violation> {
    let Some(space) = cluster.servers[server].disk.space(Dir::Logs) else { return Ok(()) };
    if space.free == 0 && level != Level::Full || PLENTY < space.free && level != Level::Normal {
        return Err(Rule::Storage.broken(format!("s{} is {level:?} with {space:?}", server + 1)));
    }
    Ok(())
}

/// Checks that a fault explains an error that ends the process, and that it names its file.
pub fn check_error(
    cluster: &Cluster,
    server: usize,
    error: &StorageError,
) -> Result<(), Violation> {
    let struck = match error {
        StorageError::Disk(error) | StorageError::SnapshotWrite(error) => was_injected(error),
        _ => false,
    };
    let corrupt = cluster.servers[server].trust.corruption.is_some();
    if !corrupt {
        return match struck {
            true => Ok(()),
            false => Err(Rule::Storage.broken(format!("s{}: {error}", server + 1))),
        };
    }
    let named = error.to_string().contains(&format!("s{}/", server + 1));
    if !named {
        return Err(Rule::Storage
            .broken(format!("s{}: damage without the name of a file: {error}", server + 1)));
    }
    Ok(())
}

/// A start has loaded its directory.
pub fn check_loaded(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    loaded: &LoadedState,
) -> Result<(), Violation> {
    let last = loaded.history.last_zxid.max(Zxid::ZERO);
    let me = &cluster.servers[server];
    let reported = me.reported_durable();
    let enough = reported <= last
        || match me.trust.under_way {
            None => false,
            Some(UnderWay::Down(zxid)) => zxid <= last,
            Some(UnderWay::Adoption(zxid)) => last == zxid,
        };
    let lost = loaded.history.lost_tail;
    let whom = format!("s{}", server + 1);
    match (me.trust.corruption.as_ref().map(|corruption| corruption.kind), lost) {
        (None | Some(CorruptionKind::Lying), Some(to)) => {
            return Err(Rule::Storage.broken(format!(
                "{whom} says that it has lost what follows {last} up to {to}; its disk has lost nothing"
            )));
        }
        (None | Some(CorruptionKind::Lying | CorruptionKind::Damaged), None) if !enough => {
            return Err(Rule::Storage.broken(format!(
                "{whom} loads only {last} without a word, and {reported} was durable"
            )));
        }
        _ => {}
    }
    if loaded.damage.is_some() { Ok(()) } else { check_history(cluster, ledger, server, loaded) }
}

/// Checks that a damaged member which claims to know its acceptedEpoch does know it.
pub fn check_promise(cluster: &Cluster, server: usize, damage: &Damage) -> Result<(), Violation> {
    let trust = &cluster.servers[server].trust;
    let forgot = trust.corruption.as_ref().is_some_and(|it| it.kind == CorruptionKind::Forgot);
    if forgot || !damage.has_accepted_epoch || trust.accepted <= damage.epochs.accepted {
        return Ok(());
    }
    Err(Rule::Storage.broken(format!(
        "s{} starts damaged and trusts {:?}, but has accepted epoch {}",
        server + 1,
        damage.epochs,
        trust.accepted
    )))
}

/// A start has read these epochs; the disk had called `reported` durable. A server that forgets one
/// could follow an old leader, and one that is in an epoch without having been could outrank those
/// who were.
pub fn check_epochs(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    reported: Epochs,
) -> Result<(), Violation> {
    let trust = &cluster.servers[server].trust;
    let forgot = trust
        .corruption
        .as_ref()
        .is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot);
    let (accepted, current) = (trust.accepted, trust.current);
    // A start resets currentEpoch if damage has taken the only file of an empty history.
    let may_reset =
        trust.corruption.as_ref().is_some_and(|corruption| corruption.reported <= Zxid::ZERO);
    let keeps_current = || {
        reported.current <= current
            || may_reset && current == 0 && ledger.excuses.accept(Excuse::ResetEpoch)
    };
    let keeps_accepted = reported.accepted <= accepted && current <= reported.accepted;
    if forgot || cluster.servers[server].incarnation == 1 || keeps_accepted && keeps_current() {
        return Ok(());
    }
    Err(Rule::Storage.broken(format!(
        "s{} starts with acceptedEpoch {accepted}, currentEpoch {current}; durable was {reported:?}",
        server + 1
    )))
}

/// Whether a start has loaded a wrong tree with an excuse. The operator then replaces the disk.
///
/// Names are durable in any order on a disk that lies about everything, so it may keep files of
/// two histories. A start then counts that their digests do not fit (`digest_mismatches_count`).
pub fn is_mixture(cluster: &Cluster, ledger: &Ledger, server: usize, loaded: &LoadedState) -> bool {
    if cluster.has_unproven_log(server) && differs_in_sessions(ledger, loaded) {
        return ledger.excuses.accept(Excuse::UnprovenApacheLog);
    }
    let is_mixed = loaded.state.last_digest_mismatch().is_some() || hides_gap(ledger, loaded);
    let corruption = cluster.servers[server].trust.corruption.as_ref();
    let forgot = corruption.is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot);
    forgot && is_mixed && ledger.excuses.accept(Excuse::LyingDisk)
}

/// Whether the tree is wrong, and its last epoch has only failed transactions. These carry no
/// digest, so the server finds the mismatch only at the next transaction that succeeds.
fn hides_gap(ledger: &Ledger, loaded: &LoadedState) -> bool {
    let (last, recent) = (loaded.state.last_zxid(), &loaded.history.recent);
    let has_failed = |it: &&Proposal| {
        Payload::decode(&it.payload).is_ok_and(|payload| matches!(payload.txn, Txn::Error(_)))
    };
    let failed = recent.iter().rev().take_while(has_failed).count();
    (1..=failed).contains(&(last.counter() as usize))
        && ledger.digest_at(last).is_some_and(|it| it != tree::digest(&loaded.state))
}

/// Whether the znodes are those of the other servers at the same zxid, but the sessions are not.
fn differs_in_sessions(ledger: &Ledger, loaded: &LoadedState) -> bool {
    let last = loaded.state.last_zxid();
    let difference = tree::difference_at(&loaded.state, &ledger.clients.model, last.0);
    ledger.digest_at(last).is_some() && difference.as_deref() == Some(tree::SESSIONS_DIFFER)
}

/// What was loaded is what was proposed, and the tree is the one that all others have there.
fn check_history(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    loaded: &LoadedState,
) -> Result<(), Violation> {
    if cluster.servers[server].foreign {
        return Ok(());
    }
    let whom = format!("s{}", server + 1);
    for proposal in &loaded.history.recent {
        let mut hasher = DefaultHasher::new();
        proposal.payload.hash(&mut hasher);
        if ledger.deliveries.hash_of(proposal.zxid) != Some(hasher.finish()) {
            return Err(Rule::Storage
                .broken(format!("{whom} loads a {} that nobody proposed", proposal.zxid)));
        }
    }
    if let Some(mismatch) = loaded.state.last_digest_mismatch() {
        return Err(Rule::Storage.broken(format!("{whom} loads a wrong tree: digest {mismatch:?}")));
    }
    let (last, digest) = (loaded.state.last_zxid(), tree::digest(&loaded.state));
    // A leader's tree that no client has written to counts as exact, although it can have
    // sessions that were opened or closed after the zxid of its SNAP.
    if last < cluster.servers[server].fuzzy_until
        && loaded.state.digest() == State::new(0).digest()
        && differs_in_sessions(ledger, loaded)
        && ledger.excuses.accept(Excuse::FuzzySessions)
    {
        return Ok(());
    }
    match ledger.digest_at(last).filter(|_| loaded.state.is_verified()) {
        Some(known) if known != digest => Err(Rule::Storage.broken(format!(
            "{whom} loads a wrong tree: digest {digest:x} at {last}, others have {known:x}"
        ))),
        _ => Ok(()),
    }
}

/// Would a start find everything now?
pub fn loads_whole(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<bool, Violation> {
    let me = &cluster.servers[server];
    let Ok(loaded) = cluster.load_copy(server) else { return Ok(false) };
    let whole = me.durable <= loaded.history.last_zxid && loaded.history.lost_tail.is_none();
    if cluster.has_unproven_log(server) && differs_in_sessions(ledger, &loaded) {
        return Ok(false);
    }
    if whole {
        check_history(cluster, ledger, server, &loaded)?;
    }
    Ok(whole)
}

/// Was the operation made to fail?
fn was_injected(error: &DiskError) -> bool {
    error.source.kind() == std::io::ErrorKind::StorageFull
        || error.source.to_string().contains("injected")
}
