//! Scripted runs: fixed settings and faults, so that only the timing depends on the seed.
//!
//! A script for an excuse shows that the run breaks a rule if the excuse is refused, and no other.

use oxkeeper_zab::Limits;

use crate::backup::BackupAction;
use crate::check::excuses::Excuse;
use crate::faults::{self, DiskFault, Fault, NetworkFault, ProcessFault, leader_of};
use crate::features::Feature;
use crate::grey::faults::{GreyFault, SlowDisks};
use crate::grey::plan::Activity;
use crate::plan::{Plan, Wishes};
use crate::run::{Summary, run_plan};
use crate::trace::Trace;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// One second in µs.
pub const SECOND: u64 = 1_000_000;
/// The seeds within which a script must produce its situation.
const SEEDS: u64 = 60;
/// The features of a server with the default settings, and the bystanders.
const FAILOVER: &[Feature] = &[Feature::GreyFaults, Feature::LeaderTimeout, Feature::ElectionHold];

/// A healthy installation, and what happens to it.
pub struct Script {
    pub voters: usize,
    pub features: &'static [Feature],
    pub tick_ms: u64,
    pub adjust: fn(&mut Plan),
    /// It begins when the installation has run for three seconds.
    pub play: fn(&mut World<'_>) -> Result<(), Violation>,
}

impl Script {
    /// Returns `None` if the seed has another tick, or members that change.
    fn run(&self, seed: u64, refused: &[Excuse]) -> Option<Result<Summary, Violation>> {
        let wishes = Wishes {
            servers: Some(self.voters),
            features: self.features.iter().copied().collect(),
            no_other_features: true,
            refused: refused.iter().copied().collect(),
            ..Wishes::default()
        };
        let mut plan = Plan::of(seed, &wishes);
        let has_bystanders = plan.features.has(Feature::GreyFaults);
        if plan.shape.joiners.is_some() || has_bystanders && plan.tick_ms != self.tick_ms {
            return None;
        }
        plan.tick_ms = self.tick_ms;
        (plan.heritage, plan.strikes) = (None, Vec::new());
        (plan.disk.force_sync, plan.disk.apache, plan.disk.autocreate) = (true, false, true);
        let shape = &mut plan.shape;
        (shape.leader_serves, shape.fast_election) = (true, true);
        (shape.force_snapshot_sync, shape.large_values) = (false, false);
        (shape.limits, shape.outbox, shape.last_zxid) = (Limits::default(), 512 << 20, None);
        shape.old_voices.clear();
        shape.drifts.fill(0);
        plan.faults_end = 40 * SECOND;
        plan.work_end = plan.faults_end + SECOND;
        (self.adjust)(&mut plan);
        plan.give_up = plan.work_end + plan.quiet_within_us();
        let script =
            |world: &mut World<'_>| world.pass(3 * SECOND).and_then(|()| (self.play)(world));
        Some(run_plan(seed, plan, &wishes, &mut Trace::new(false, false), script))
    }

    /// Checks that the script breaks `rule` without `excuse`, and no rule with it.
    pub fn needs(&self, excuse: Excuse, rule: Rule) {
        for seed in 0..SEEDS {
            let Some(result) = self.run(seed, &[]) else { continue };
            let summary = result.unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
            if summary.excuses[excuse.row().name] > 0 {
                let violation = self.run(seed, &[excuse]).unwrap().unwrap_err();
                if violation.rule == rule {
                    return;
                }
            }
        }
        panic!("no seed breaks {rule:?} without {excuse:?}");
    }

    /// Checks that the first few runs break no rule, and need no excuse.
    fn passes(&self) {
        self.passes_with(&[]);
    }

    /// Checks that the first few runs break no rule, and need no excuse but the `accepted` ones.
    /// Returns the sum of their summaries.
    pub fn passes_with(&self, accepted: &[Excuse]) -> Summary {
        let refused: Vec<_> =
            Excuse::ALL.iter().copied().filter(|it| !accepted.contains(it)).collect();
        let runs = (0..SEEDS).filter_map(|seed| Some((seed, self.run(seed, &refused)?)));
        let mut all = Summary::default();
        for (seed, run) in runs.take(4) {
            all += &run.unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        }
        assert_eq!(all.seeds, 4);
        all
    }
}

impl World<'_> {
    /// Lets `us` pass.
    pub fn pass(&mut self, us: u64) -> Result<(), Violation> {
        let end = self.cluster.now + us;
        while self.cluster.now < end {
            self.step()?;
        }
        Ok(())
    }

    /// Performs a fault, and lets `us` pass.
    pub fn suffer(&mut self, fault: Fault, us: u64) -> Result<(), Violation> {
        faults::strike_again(self, fault);
        self.pass(us)
    }

    /// The server that leads now.
    pub fn leader(&self) -> usize {
        leader_of(&self.cluster.servers).expect("the script expects a leader")
    }
}

fn pause_leader(us: u64) -> Fault {
    Fault::Grey(GreyFault::PauseLeader { us, times: 1, every: 0 })
}

#[test]
fn a_follower_whose_hung_disk_fills_its_queue_can_cost_its_only_client_the_session() {
    let play = |world: &mut World<'_>| {
        let fault = GreyFault::PauseWithHungDisk { us: 2 * SECOND, hang_us: 9 * SECOND };
        world.suffer(Fault::Grey(fault), 2 * SECOND)?;
        world.write_in_bulk(world.leader(), 60, 500);
        Ok(())
    };
    let adjust = |plan: &mut Plan| {
        plan.shape.limits.queued_bytes = 6_000;
        plan.bystanders[0].timeout_ms = 4_000;
        // Any longer timeout would break the rule about connections first.
        plan.bystanders.retain(|it| it.timeout_ms == 4_000 || it.activity == Activity::Bulk);
    };
    let features = &[Feature::GreyFaults, Feature::ElectionHold];
    Script { voters: 5, features, tick_ms: 2_000, adjust, play }
        .needs(Excuse::FullQueue, Rule::ReachableQuorum);
}

#[test]
fn a_leader_whose_slow_disk_fills_its_queue_after_a_pause_disconnects_clients() {
    let play = |world: &mut World<'_>| {
        let fault = GreyFault::PauseOnSlowDisks {
            us: SECOND / 2,
            slow: SlowDisks::Leader,
            fsync_us: SECOND,
        };
        world.suffer(Fault::Grey(fault), 10 * SECOND)?;
        world.write_in_bulk(world.leader(), 60, 500);
        Ok(())
    };
    let adjust = |plan: &mut Plan| plan.shape.limits.queued_bytes = 6_000;
    Script { voters: 3, features: FAILOVER, tick_ms: 2_000, adjust, play }
        .needs(Excuse::FullQueue, Rule::ShortPause);
}

#[test]
fn a_paused_leader_that_is_elected_again_and_sends_a_snapshot_disconnects_clients() {
    let play = |world: &mut World<'_>| {
        let paused = world.leader();
        world.suffer(pause_leader(1_050_000), 3 * SECOND)?;
        if world.leader() != paused || world.ledger.committed.epoch() < 2 {
            // Only a run with that election counts.
            world.ledger.excuses = Default::default();
            world.checks.grey.end_pause();
        }
        Ok(())
    };
    let adjust = |plan: &mut Plan| {
        (plan.shape.fast_election, plan.shape.force_snapshot_sync) = (false, true);
    };
    Script { voters: 3, features: FAILOVER, tick_ms: 2_000, adjust, play }
        .needs(Excuse::SnapshotEndsHold, Rule::ShortPause);
}

#[test]
fn a_paused_leader_without_room_for_its_uncommitted_tail_needs_a_snapshot_and_disconnects() {
    let play = |world: &mut World<'_>| {
        let paused = world.leader();
        world.cluster.plan.disk.space.total = 1 << 10;
        world.pass(SECOND)?;
        world.write_in_bulk(paused, 3, 100);
        world.pass(SECOND)?;
        world.suffer(pause_leader(2_300_000), 1_500_000)?;
        world.write_in_bulk(paused, 3, 100);
        // The clients are disconnected only a few ms before the snapshot begins.
        let end = world.cluster.now + SECOND;
        while world.cluster.now < end {
            world.step()?;
            world.checks.sample(&world.cluster, &mut world.ledger, &mut world.summary)?;
        }
        Ok(())
    };
    let adjust = |plan: &mut Plan| plan.disk.space.retain = None;
    let features =
        &[Feature::GreyFaults, Feature::LeaderTimeout, Feature::ElectionHold, Feature::SmallDisks];
    Script { voters: 3, features, tick_ms: 2_000, adjust, play }
        .needs(Excuse::SnapshotEndsHold, Rule::ShortPause);
}

#[test]
fn restores_into_a_standalone_server_restart_the_timeout_of_a_dead_session() {
    let play = |world: &mut World<'_>| {
        world.suffer(Fault::Backup(BackupAction::Backup { server: 0 }), SECOND / 2)?;
        let restore = Fault::Backup(BackupAction::Restore { foreign: false, overlapping: 0 });
        world.suffer(Fault::Grey(GreyFault::KillClient), 0)?;
        (0..25).try_for_each(|_| world.suffer(restore, SECOND))
    };
    let features = &[Feature::GreyFaults, Feature::Backups, Feature::Restores];
    Script { voters: 1, features, tick_ms: 500, adjust: |_| {}, play }
        .needs(Excuse::RestoreRestartsTimeouts, Rule::DeadSession);
}

#[test]
fn a_short_pause_of_the_leader_costs_no_connection() {
    let play = |world: &mut World<'_>| world.suffer(pause_leader(1_500_000), 0);
    Script { voters: 3, features: FAILOVER, tick_ms: 2_000, adjust: |_| {}, play }.passes();
}

#[test]
fn a_leader_that_freezes_after_slow_fsyncs_costs_no_session() {
    let play = |world: &mut World<'_>| {
        let (us, slow) = (12 * SECOND, SlowDisks::All);
        world.suffer(
            Fault::Grey(GreyFault::FreezeAfterSlowFsyncs { us, slow, fsync_us: 600_000 }),
            0,
        )
    };
    Script { voters: 3, features: FAILOVER, tick_ms: 2_000, adjust: |_| {}, play }.passes();
}

#[test]
fn a_frozen_leader_costs_short_sessions_if_the_election_needs_a_busy_disk() {
    let play = |world: &mut World<'_>| {
        let busy = (world.leader() + 1) % 3;
        world.cluster.servers[busy].slow_fsync_us = 8 * SECOND;
        while world.cluster.servers[busy].slow_operation_until < world.cluster.now + SECOND {
            world.step()?;
        }
        world.cluster.servers[busy].slow_fsync_us = 0;
        world.suffer(pause_leader(12 * SECOND), 0)
    };
    Script { voters: 3, features: FAILOVER, tick_ms: 2_000, adjust: |_| {}, play }
        .needs(Excuse::BusyDisk, Rule::ReachableQuorum);
}

#[test]
fn a_frozen_leader_costs_short_sessions_if_the_followers_wait_for_sync_limit() {
    let play = |world: &mut World<'_>| world.suffer(pause_leader(12 * SECOND), 0);
    let features = &[Feature::GreyFaults, Feature::ElectionHold];
    Script { voters: 3, features, tick_ms: 2_000, adjust: |_| {}, play }
        .needs(Excuse::WaitsForSyncLimit, Rule::ReachableQuorum);
}

#[test]
fn without_the_quick_failover_a_leader_that_is_cut_off_expires_live_sessions() {
    let play = |world: &mut World<'_>| {
        world.pass(5 * SECOND)?;
        let loss = GreyFault::LosePackets { at_leader: true, percent: 100, us: 5_500_000 };
        world.suffer(Fault::Grey(loss), 0)
    };
    // The rule does not cover a client that waits long for the leader's answer.
    let adjust = |plan: &mut Plan| plan.shape.leader_serves = false;
    Script { voters: 3, features: &[Feature::GreyFaults], tick_ms: 2_000, adjust, play }
        .needs(Excuse::NoQuickFailover, Rule::ReachableQuorum);
}

#[test]
fn a_leader_that_freezes_after_overlapping_pauses_costs_short_sessions() {
    let play = |world: &mut World<'_>| {
        world.suffer(pause_leader(5 * SECOND), 2 * SECOND)?;
        let epoch = world.ledger.committed.epoch();
        let successor = (0..5).find(|at| {
            let zab = world.cluster.servers[*at].zab();
            zab.is_some_and(|zab| zab.epoch() == epoch && zab.leader() == Some(*at as i64 + 1))
        });
        let server = successor.expect("the others have elected a leader");
        let freeze = ProcessFault::Freeze { server, us: 4 * SECOND, stands: false };
        world.suffer(Fault::Process(freeze), 10 * SECOND)?;
        world.suffer(pause_leader(12 * SECOND), 0)
    };
    Script { voters: 5, features: FAILOVER, tick_ms: 2_000, adjust: |_| {}, play }
        .needs(Excuse::OverlappingPauses, Rule::ReachableQuorum);
}

#[test]
fn a_replaced_leader_with_a_slow_clock_keeps_its_clients() {
    let play = |world: &mut World<'_>| {
        let transfer = ProcessFault::Handover { to: Some(2) };
        world.suffer(Fault::Process(transfer), 3 * SECOND)?;
        world.suffer(pause_leader(960_000), 0)
    };
    let adjust = |plan: &mut Plan| plan.shape.drifts = vec![90_000, 90_000, -90_000];
    Script { voters: 3, features: FAILOVER, tick_ms: 500, adjust, play }.passes();
}

#[test]
fn a_member_behind_a_narrow_line_gets_a_diff_that_takes_longer_than_init_limit() {
    let play = |world: &mut World<'_>| {
        let leader = world.leader();
        let far = (leader + 1) % 3;
        world.cluster.servers[far].down_until = world.cluster.now + 3 * SECOND;
        world.suffer(Fault::Process(ProcessFault::Stop { server: far }), SECOND)?;
        world.write_in_bulk(leader, 30, 17_000);
        (0..3).for_each(|from| world.cluster.net.lines.set_rate(from, far, 40_000));
        let snapshots = world.summary.streams;
        world.pass(30 * SECOND)?;
        let serves = world.cluster.accepts_clients(far) && world.summary.streams == snapshots;
        serves.then_some(()).ok_or_else(|| Rule::Liveness.broken("it has not joined".to_owned()))
    };
    let adjust = |plan: &mut Plan| plan.commit_log_count = 500;
    Script { voters: 3, features: FAILOVER, tick_ms: 500, adjust, play }.passes();
}

#[test]
fn a_leader_with_deleted_logs_refuses_writes_while_a_follower_is_down() {
    let play = |world: &mut World<'_>| {
        let server = world.leader();
        world.suffer(Fault::Disk(DiskFault::DeleteFiles { server }), 0)?;
        let down = (server + 1) % 3;
        world.cluster.servers[down].down_until = world.cluster.now + 5 * SECOND;
        world.suffer(Fault::Process(ProcessFault::Stop { server: down }), 4 * SECOND)
    };
    let adjust = |plan: &mut Plan| {
        // No regular snapshot saves the data again.
        (plan.disk.may_corrupt, plan.snap_count) = (true, 100_000);
        plan.snapshot_size_factor = 100.0;
        (plan.faults_end, plan.work_end) = (12 * SECOND, 13 * SECOND);
    };
    for features in [&[][..], &[Feature::Recipes]] {
        let all = Script { voters: 3, features, tick_ms: 200, adjust, play }
            .passes_with(&[Excuse::GuardCloses]);
        assert!(all.events.keys().any(|it| it.contains("write refused by")), "{:?}", all.events);
    }
}

#[test]
fn a_healthy_majority_must_replace_a_leader_that_is_cut_off() {
    let play = |world: &mut World<'_>| {
        let (server, us) = (world.leader(), 20 * SECOND);
        world.suffer(Fault::Network(NetworkFault::Isolate { server, us, clients: false }), 0)?;
        let since = world.cluster.now;
        for _ in 0..10 {
            world.suffer(Fault::Network(NetworkFault::ResetSome { server }), SECOND)?;
        }
        // The rules count from the election, whatever has happened to the old leader since.
        let counts_from = |at: usize| world.ledger.member_disturbed_at(at) - since;
        assert!((0..3).all(|at| (at == server) == (3 * SECOND < counts_from(at))));
        Ok(())
    };
    let adjust = |plan: &mut Plan| (plan.faults_end, plan.work_end) = (14 * SECOND, 15 * SECOND);
    Script { voters: 3, features: &[], tick_ms: 200, adjust, play }.passes();
}
