//! The reasons for which a role may end, and the bounds of its queues.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_replica::guard::Pressure;
use oxkeeper_zab::{Lost, Misbehaved, Zab};

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::steps::Step;
use crate::violation::{Rule, Violation};

/// The bytes of the longest request, with what a proposal adds to it.
const LONGEST: usize = 1 << 20;

/// After a step no role holds more than it may. One that has ended may still wait for the disk, for
/// what a learner had kept until the leader's history was its own, too.
fn check_queues(server: usize, zab: &Zab, limit: usize) -> Result<(), Violation> {
    let may = match zab.state() {
        ServerState::Looking => limit.saturating_mul(2).saturating_add(LONGEST),
        _ => limit,
    };
    let bytes = zab.queued_bytes();
    if bytes <= may {
        return Ok(());
    }
    Err(Rule::Bounds.broken(format!("s{}: {bytes} bytes wait in one queue; {may} may", server + 1)))
}

/// Why a leader ends its role that has given out all zxids of its epoch.
pub const ZXIDS_USED_UP: &str = "zxids used up";

/// Why a learner ends its role whose queue is too small for what it lacks; the next time it gets a
/// snapshot.
const TOO_MUCH_QUEUED: &str = "too much queued";

/// Why a learner leaves a silent leader before `syncLimit`.
pub const LEADER_GIVEN_UP: &str = "leader given up by a majority";

/// The ends of roles that a short pause of the leader can cause.
const AFTER_A_PAUSE: [&str; 3] = [LEADER_GIVEN_UP, NO_QUORUM, LEADER_CLOSED];

const CANNOT_TRUNCATE: &str = "cannot cut";
const NO_QUORUM: &str = "no quorum";
const LEADER_CLOSED: &str = "leader closed";
const DISK_TOO_SLOW: &str = "disk too slow";
const QUORUM_TOO_SLOW: &str = "quorum too slow";

/// The ends of roles that are caused by the bytes in a queue.
const FULL_QUEUES: [&str; 3] = [DISK_TOO_SLOW, QUORUM_TOO_SLOW, TOO_MUCH_QUEUED];

/// What the end of a role is counted as.
pub fn name_of(lost: &Lost) -> &'static str {
    match lost {
        Lost::NoQuorumInTime { .. } => "no quorum in time",
        Lost::NoQuorum => NO_QUORUM,
        Lost::PromisedNewer { .. } => "newer epoch promised",
        Lost::ZxidsUsedUp => ZXIDS_USED_UP,
        Lost::HandedOver(_) => "handed over",
        Lost::SteppedDown => "stepped aside",
        Lost::Restored => "restored",
        Lost::Recovering => "recovering",
        Lost::Overruled => "overruled",
        Lost::Superseded(_) => "superseded",
        Lost::MembersChanged => "members changed",
        Lost::DiskHangs { .. } => "disk hangs",
        Lost::DiskTooSlow { .. } => DISK_TOO_SLOW,
        Lost::QuorumTooSlow { .. } => QUORUM_TOO_SLOW,
        Lost::TooMuchQueued { .. } => TOO_MUCH_QUEUED,
        Lost::LeaderClosed(_) => LEADER_CLOSED,
        Lost::Leader { error: Misbehaved::Silent(_), .. } => "leader silent",
        Lost::LeaderSilent { .. } => LEADER_GIVEN_UP,
        Lost::Leader { .. } => "leader refused",
        Lost::NoRoomToReplace => "no room to replace damaged files",
        Lost::TruncateFailed(_) => CANNOT_TRUNCATE,
    }
}

/// Whether a step has ended a role for a reason that no short pause of the leader can cause.
pub fn is_outage(step: Step) -> bool {
    // A reconfig can replace the leader without an election.
    let has_lost_role =
        step.election_cause().is_some() || step.before.serving && !step.seen.serving;
    has_lost_role && step.loss.is_some_and(|loss| !AFTER_A_PAUSE.contains(&loss))
}

/// Checks that a server that served has not left its role over a full queue while nothing was
/// wrong. Back-pressure must keep the traffic of clients below the limits of the queues.
fn check_overload(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    why: &str,
) -> Result<(), Violation> {
    // A shortage has given this server a sample that shrinks its queues to a quarter.
    let process = cluster.servers[server].process.as_ref();
    let is_scarce = process.is_some_and(|it| it.replica().memory_pressure() == Pressure::Scarce);
    if !FULL_QUEUES.contains(&why)
        || !ledger.is_overdue(cluster.now, 0, cluster.plan.sync_limit_us())
        || is_scarce && ledger.excuses.accept(Excuse::ScarceMemory)
    {
        return Ok(());
    }
    let healthy_us = cluster.now - ledger.disturbed_at;
    Err(Rule::Overload.broken(format!(
        "nothing was wrong for {} ms, and s{} leaves its role: {why}",
        healthy_us / 1000,
        server + 1
    )))
}

/// Checks why a member has left its role, and the bytes in its queues.
pub fn check_role(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    zab: &Zab,
    step: Step,
) -> Result<(), Violation> {
    let damaged = cluster.faults.damaged.contains(&(server, cluster.servers[server].incarnation));
    if let Some(lost) = zab.last_loss().filter(|lost| lost.breaks_protocol() && !damaged) {
        return Err(Rule::Accusation.broken(format!("s{} has left its role: {lost}", server + 1)));
    }
    // Only the runs with shortages measure the memory, and spare memory doubles a queue.
    let factor = if cluster.plan.features.has(Feature::Guard) { 2 } else { 1 };
    check_queues(server, zab, cluster.plan.shape.limits.queued_bytes.saturating_mul(factor))?;
    ledger.have_pauses_overlapped |= step.seen.serving
        && !step.before.serving
        && zab.epochs_since_leadership().is_some_and(|epochs| epochs != 1);
    let Some(cause) = step.election_cause() else { return Ok(()) };
    // A leader waits only for voters, so a burst may overrun the queues of other learners.
    if step.before.serving && ledger.members.newest().is_voter(server as ServerId + 1) {
        check_overload(cluster, ledger, server, cause)?;
    }
    if FULL_QUEUES.contains(&cause) {
        ledger.full_queue_at = Some(cluster.now);
    }
    match cause {
        // An epoch with few zxids is a fault that the plan has set up.
        ZXIDS_USED_UP => ledger.disturb(cluster.now),
        TOO_MUCH_QUEUED => ledger.hindered.note(Excuse::FullQueue, cluster.now),
        // The hold ends now, a few ms before the snapshot begins.
        CANNOT_TRUNCATE => _ = ledger.snapshot_at.insert(server, cluster.now),
        _ => {}
    }
    Ok(())
}
