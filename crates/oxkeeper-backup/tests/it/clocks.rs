//! A clock that jumps neither prunes history nor makes a time mean another state.

use oxkeeper_backup::age::{Ages, idle_ms};
use oxkeeper_backup::health::Problem;
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{Position, Source, Uploader};
use oxkeeper_backup::verify::{Method, chains};
use oxkeeper_backup::{Catalog, Manifest, Until, retention};
use oxkeeper_proto::Zxid;
use oxkeeper_storage::MemDisk;
use pollster::block_on;

use crate::member::*;

const DAY_MS: i64 = 86_400_000;
const MONTH_MS: i64 = 30 * DAY_MS;
/// The runs begin this long after `START_MS`, so that a clock can be set back.
const BEGIN_MS: i64 = 3 * MONTH_MS;

/// A member whose own clock and whose leader's clock can be wrong.
struct Machine {
    server: Server,
    mono_ms: u64,
    own_error_ms: i64,
    leader_error_ms: i64,
}

impl Machine {
    fn true_ms(&self) -> i64 {
        START_MS + BEGIN_MS + self.mono_ms as i64
    }
}

impl Source for Machine {
    type Disk = MemDisk;

    fn disk(&self) -> MemDisk {
        self.server.disk()
    }

    fn position(&mut self) -> Option<Position> {
        self.server.position()
    }

    fn request_snapshot(&mut self) {
        self.server.request_snapshot();
    }

    fn keep_logs_from(&mut self, _: Zxid) {}

    fn mono_ms(&self) -> u64 {
        self.mono_ms
    }

    fn wall_ms(&self) -> i64 {
        self.true_ms() + self.own_error_ms
    }
}

/// True times, each with the last transaction before it.
type Moments = Vec<(i64, Zxid)>;

struct Run {
    store: MemoryStore,
    machine: Machine,
    uploader: Uploader,
}

impl Run {
    fn new() -> Run {
        let mut run = Run::unstarted();
        run.idle(2_000);
        run
    }

    fn unstarted() -> Run {
        let server = Server::new(1);
        let machine = Machine { server, mono_ms: 0, own_error_ms: 0, leader_error_ms: 0 };
        Run { store: MemoryStore::default(), machine, uploader: uploader(1) }
    }

    fn idle(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.machine.mono_ms += 100;
            let mut steps = 0..1_000;
            while block_on(self.uploader.step(&self.store, &mut self.machine)) == 0 {
                steps.next().expect("the uploader comes to rest");
            }
        }
    }

    /// Writes `count` transactions 400 ms apart, and returns a moment after each.
    fn work(&mut self, count: usize) -> Moments {
        let write = |_| {
            let machine = &mut self.machine;
            machine.server.now_ms = (machine.true_ms() + machine.leader_error_ms - START_MS) as u64;
            machine.server.write(1);
            self.idle(400);
            (self.machine.true_ms() - 200, self.machine.server.last())
        };
        (0..count).map(write).collect()
    }

    fn set_clocks(&mut self, (own_ms, leader_ms): (i64, i64), restarts: bool) {
        (self.machine.own_error_ms, self.machine.leader_error_ms) = (own_ms, leader_ms);
        if restarts {
            self.uploader = uploader(self.machine.mono_ms);
        }
    }

    /// Rewrites the manifests as a release before 0.3.0 does.
    fn drop_new_fields(&self) {
        for (name, bytes) in self.store.objects.borrow_mut().iter_mut() {
            if let Ok(mut manifest) = Manifest::decode(name, bytes) {
                manifest.ages_ms.clear();
                manifest.ranges.iter_mut().for_each(|range| range.clock = Default::default());
                *bytes = manifest.encode();
            }
        }
    }

    /// Asserts that no moment gets a wrong answer, and returns the number of refusals.
    fn refusals(&self, moments: &[(i64, Zxid)], case: &str) -> usize {
        let catalog = Catalog::read(&self.store).unwrap();
        let now_ms = Some(self.machine.true_ms());
        let select = |until| catalog.select_at(&self.store, None, until, now_ms);
        let is_refused = |(time_ms, zxid): &&(i64, Zxid)| {
            let choices = match select(Until::Time(*time_ms)) {
                Ok(point) => {
                    assert_eq!(point.zxid, *zxid, "{case}");
                    return false;
                }
                Err(Refusal::ClockJump { choices, .. }) => choices,
                Err(Refusal::Outside { before, after }) => {
                    before.into_iter().chain(after).collect()
                }
                Err(other) => panic!("{case}: {other:?}"),
            };
            assert!(!choices.is_empty(), "{case}");
            assert!(choices.iter().all(|it| select(Until::Zxid(it.zxid)).is_ok()), "{case}");
            true
        };
        moments.iter().filter(is_refused).count()
    }

    /// Prunes as the command does on this machine, and returns the number of removed snapshots.
    fn prune(&self, retention_ms: u64) -> usize {
        let mut ages = Ages::default();
        ages.observe(&manifest(&self.store, 1), 0);
        let window = ages.window(retention_ms, 0, self.machine.wall_ms());
        block_on(retention::prune(&self.store, 1, &window)).unwrap().snapshots
    }
}

/// The errors of the uploader's and the leader's clock, and whether the uploader restarts.
fn faults(size_ms: i64) -> impl Iterator<Item = ((i64, i64), bool)> {
    let errors = [size_ms, -size_ms].into_iter().flat_map(|it| [(it, it), (it, 0), (0, it)]);
    errors.flat_map(|errors| [(errors, false), (errors, true)])
}

#[test]
fn times_around_a_brief_jump_are_answered_and_none_is_answered_wrongly() {
    let watched = faults(3_600_000).filter(|(_, restarts)| !restarts);
    for (errors, restarts) in faults(MONTH_MS).chain(watched) {
        for length in [1, 9] {
            let (case, mut run) = (format!("{errors:?} {restarts} {length}"), Run::new());
            let before = run.work(6);
            run.set_clocks(errors, restarts);
            let during = run.work(length);
            run.set_clocks((0, 0), restarts);
            let after = run.work(9);
            run.work(4);
            assert_eq!(run.refusals(&[&before[..5], &after].concat(), &case), 0, "{case}");
            let refused = run.refusals(&[&before[5..], &during].concat(), &case);
            assert!(errors.1 != 0 || refused == 0, "{case}");
            let to_ms = manifest(&run.store, 1).ranges[0].to_ms();
            assert!((0..2_000).contains(&(run.machine.true_ms() - to_ms)), "{case}");
            run.drop_new_fields();
            run.refusals(&[before, during, after].concat(), &format!("{case}, old manifest"));
        }
    }
}

#[test]
fn times_that_a_wrong_clock_has_shown_for_a_while_are_refused() {
    for (errors, _) in faults(3_000).filter(|(_, restarts)| !restarts) {
        let (case, mut run) = (format!("{errors:?}"), Run::new());
        let before = run.work(12);
        run.set_clocks(errors, false);
        let during = run.work(20);
        run.set_clocks((0, 0), false);
        let after = run.work(20);
        assert_eq!(run.refusals(&[&before[..2], &after[12..15]].concat(), &case), 0, "{case}");
        run.refusals(&[before, during, after].concat(), &case);
    }
}

#[test]
fn a_lasting_jump_keeps_earlier_times_and_those_of_the_new_clock() {
    for (errors, restarts) in faults(MONTH_MS) {
        let (case, mut run) = (format!("{errors:?} {restarts}"), Run::new());
        let before = run.work(6);
        run.set_clocks(errors, restarts);
        let after = run.work(12);
        run.work(4);
        assert_eq!(run.refusals(&before[..5], &case), 0, "{case}");
        run.refusals(&after, &case);
        let shown: Moments = after.iter().map(|(at_ms, zxid)| (at_ms + errors.1, *zxid)).collect();
        assert_eq!(run.refusals(&shown, &case), 0, "{case}");
    }
}

#[test]
fn a_time_that_the_clock_has_shown_twice_is_refused() {
    let mut run = Run::new();
    let first = run.work(20);
    run.set_clocks((-4_000, -4_000), false);
    run.work(20);
    for _ in 0..2 {
        assert_eq!(
            (run.refusals(&first[..8], "once"), run.refusals(&first[11..19], "twice")),
            (0, 8)
        );
        run.drop_new_fields();
    }
}

#[test]
fn ordinary_skew_between_leaders_refuses_nothing() {
    let (mut run, mut moments) = (Run::new(), Vec::new());
    for error_ms in [0, 150, -150, 5, -5] {
        run.set_clocks((-error_ms, error_ms), error_ms == 5);
        moments.extend(run.work(5));
        run.idle(14_000);
    }
    assert_eq!(run.refusals(&moments, "skew"), 0);
    assert_eq!(manifest(&run.store, 1).ranges[0].clock.jumps, []);
}

#[test]
fn an_idle_server_recovers_from_a_jump_and_stops_reporting_it() {
    for (error_ms, writes) in [(MONTH_MS, 0), (MONTH_MS, 2), (-MONTH_MS, 0), (-MONTH_MS, 2)] {
        let mut run = Run::new();
        run.work(3);
        run.set_clocks((error_ms, error_ms), false);
        run.work(writes);
        run.idle(14_000);
        assert!(run.uploader.problems().contains_key(&Problem::ClockJump));
        run.set_clocks((0, 0), false);
        let moment = (run.machine.true_ms() + 500, run.machine.server.last());
        run.idle(14_000);
        assert!(!run.uploader.problems().contains_key(&Problem::ClockJump));
        assert!(manifest(&run.store, 1).ranges[0].to_ms() <= run.machine.true_ms());
        assert_eq!(run.refusals(&[moment], "idle"), 0, "{error_ms} {writes}");
    }
}

#[test]
fn a_jump_neither_prunes_the_window_nor_stops_pruning() {
    for (errors, restarts) in faults(MONTH_MS).filter(|((own, leader), _)| own == leader) {
        for (lasts, is_old_manifest) in [(false, false), (true, false), (false, true)] {
            let (case, mut run) = (format!("{errors:?} {restarts} {lasts}"), Run::new());
            let early = run.work(3)[0].1;
            run.idle(22_000);
            run.set_clocks(errors, restarts);
            assert_eq!(run.prune(30_000), 0, "{case}");
            run.work(10);
            if is_old_manifest {
                run.drop_new_fields();
            }
            assert_eq!(run.prune(30_000), 0, "{case}");
            run.set_clocks(if lasts { errors } else { (0, 0) }, restarts);
            run.work(10);
            assert_eq!(run.prune(30_000), 0, "{case}");
            tree(&run.store, Until::Zxid(early)).unwrap();
            run.idle(45_000);
            assert!(run.prune(30_000) >= 2, "{case}");
        }
    }
}

#[test]
fn a_timeline_without_ages_or_without_servers_is_still_pruned() {
    let mut run = Run::new();
    for _ in 0..5 {
        run.work(1);
        run.idle(21_000);
    }
    run.drop_new_fields();
    assert_eq!(run.prune(55_000), 2);
    run.machine.server = Server::new(2);
    run.set_clocks((0, 0), true);
    run.idle(60_000);
    let timelines = Catalog::read(&run.store).unwrap().timelines;
    assert!((45_000..=60_000).contains(&idle_ms(&timelines, &timelines[0])));
    assert_eq!(idle_ms(&timelines, &timelines[1]), 0);
}

#[test]
fn a_first_snapshot_that_is_dated_back_does_not_answer_for_earlier_times() {
    let mut run = Run::unstarted();
    let earlier = (run.machine.true_ms() - 60_000, Zxid(-1));
    run.set_clocks((-DAY_MS, 0), false);
    let moments = run.work(12);
    assert_eq!((run.refusals(&[earlier], "earlier"), run.refusals(&moments[..6], "later")), (1, 0));
}

#[test]
fn a_verified_chain_with_a_jump_does_not_answer_for_pruned_times() {
    for error_ms in [DAY_MS, -DAY_MS] {
        let mut run = Run::new();
        run.work(3);
        run.set_clocks((0, error_ms), false);
        run.work(2);
        run.set_clocks((0, 0), false);
        run.work(5);
        let verified = manifest(&run.store, 1);
        block_on(chains(&verified)[0].record(&run.store, 1, (Method::Stream, 0), None)).unwrap();
        let moments = run.work(130);
        assert_eq!(run.prune(1), 1);
        assert_eq!(run.refusals(&moments[30..40], "pruned"), 10);
    }
}

#[test]
fn a_prune_does_not_move_the_start_of_a_range_back() {
    let mut run = Run::new();
    let earlier = (run.machine.true_ms() - 60_000, Zxid(-1));
    let from_ms = manifest(&run.store, 1).ranges[0].from_ms();
    // No log ends before this snapshot, so only the first snapshot shows that its time is wrong.
    run.machine.server.snapshot();
    run.set_clocks((-DAY_MS, 0), false);
    let moments = run.work(6);
    run.set_clocks((0, 0), false);
    let snapshots = manifest(&run.store, 1).ranges[0].snapshots.clone();
    assert!(snapshots.len() == 2 && snapshots[1].taken_ms < earlier.0, "{snapshots:?}");

    assert_eq!(run.prune(1), 1);
    assert_eq!((run.refusals(&[earlier], "earlier"), run.refusals(&moments[..3], "later")), (1, 0));
    assert_eq!(manifest(&run.store, 1).ranges[0].from_ms(), from_ms);
}

#[test]
fn a_verified_chain_that_is_dated_back_does_not_answer_for_pruned_times() {
    let mut run = Run::new();
    let moments = run.work(6);
    run.idle(2_000);
    run.set_clocks((-DAY_MS, 0), false);
    run.idle(14_000);
    run.set_clocks((0, 0), false);
    run.work(3);
    let verified = manifest(&run.store, 1);
    let chain = chains(&verified)[1];
    assert!(chain.snapshot.taken_ms < moments[0].0);
    block_on(chain.record(&run.store, 1, (Method::Stream, 0), None)).unwrap();
    run.work(6);

    assert_eq!(run.prune(1), 1);
    assert_eq!(run.refusals(&moments[..5], "pruned"), 5);
    let ranges = manifest(&run.store, 1).ranges;
    let [kept, _] = &ranges[..] else { panic!("the verified chain is a range: {ranges:?}") };
    assert!(moments[4].0 < kept.from_ms(), "{kept:?}");
    tree(&run.store, Until::Zxid(moments[5].1)).unwrap();
}

#[test]
fn a_small_or_lasting_step_never_gives_another_state_without_a_warning() {
    for errors_ms in [(0, -4_000), (3_000, 3_000)] {
        let mut run = Run::new();
        let early = run.work(3)[0];
        run.idle(6_000);
        let mut moments = vec![(run.machine.true_ms() - 1_000, run.machine.server.last())];
        run.set_clocks(errors_ms, false);
        moments.extend(run.work(20));
        run.idle(15_000);
        let catalog = Catalog::read(&run.store).unwrap();
        let answer = |(time_ms, zxid): (i64, Zxid)| {
            let point = catalog.select(&run.store, None, Until::Time(time_ms)).ok()?;
            Some((point.zxid == zxid, point.range.clock.doubt(time_ms, point.zxid).is_some()))
        };
        assert_eq!(answer(early), Some((true, false)));
        let answers: Vec<_> = moments.into_iter().filter_map(answer).collect();
        assert!(answers.contains(&(false, true)) && !answers.contains(&(false, false)));
    }
}

#[test]
fn only_the_states_around_a_step_of_either_clock_are_doubted() {
    for (errors, restarts) in faults(DAY_MS) {
        let (case, mut run) = (format!("{errors:?} {restarts}"), Run::new());
        let before = run.work(9);
        run.set_clocks(errors, false);
        let during = run.work(9);
        run.set_clocks((0, 0), restarts);
        let after = run.work(30);
        let verified = manifest(&run.store, 1);
        block_on(chains(&verified)[0].record(&run.store, 1, (Method::Stream, 0), None)).unwrap();
        if errors == (DAY_MS, 0) && restarts {
            run.work(130);
            assert!(run.prune(1) > 0);
        }
        for manifest in [verified, manifest(&run.store, 1)] {
            let is_doubted =
                |it: &(i64, Zxid)| manifest.ranges[0].clock.doubt(it.0, it.1).is_some();
            assert!(before[8..].iter().chain(&during).all(is_doubted), "{case}");
            assert!(!before[..3].iter().any(is_doubted), "{case}");
            let runs = &manifest.ranges[0].clock.unsteady;
            assert!(runs.iter().all(|it| it.before <= after[24].1), "{case}");
            // A forward correction during a restart looks like a pause, so the jump seems to last.
            let seems_to_last = restarts && errors.1 < 0;
            assert!(seems_to_last || !after[24..].iter().any(is_doubted), "{case}");
        }
    }
}

#[test]
fn the_status_names_a_time_of_its_zxid_if_the_leader_is_slightly_ahead() {
    let mut run = Run::new();
    run.set_clocks((0, 450), false);
    for _ in 0..9 {
        run.work(1);
        let status = run.uploader.status();
        let moment = (status.complete_ms.unwrap(), status.zxid.unwrap());
        assert_eq!(run.refusals(&[moment], "skew"), 0);
    }
}

#[test]
fn a_leader_that_is_behind_during_the_first_snapshot_is_noticed() {
    let mut run = Run::unstarted();
    run.machine.server.write(1);
    block_on(run.uploader.step(&run.store, &mut run.machine));
    assert!(manifest(&run.store, 1).snapshot_since.is_some());
    let before_ms = run.machine.true_ms() - 5_000;
    run.machine.server.now_ms += 1;
    run.machine.server.write(1);
    run.idle(3_000);
    let clock = &manifest(&run.store, 1).ranges[0].clock;
    assert!(clock.doubt(before_ms, run.machine.server.last()).is_some());
}

#[test]
fn a_member_that_replaces_an_uploader_whose_clock_is_behind_doubts_the_skipped_times() {
    for error_ms in [0, -DAY_MS] {
        let mut run = Run::unstarted();
        run.set_clocks((error_ms, error_ms), false);
        let (mut standby, mut moments) = (uploader(2), Vec::new());
        for _ in 0..30 {
            run.machine.own_error_ms = error_ms;
            moments.extend(run.work(1));
            run.machine.own_error_ms = 0;
            block_on(standby.step(&run.store, &mut run.machine));
        }
        run.uploader = standby;
        run.work(1);
        run.idle(8_000);
        let range = &manifest(&run.store, 1).ranges[0];
        assert!(moments[29].0 < range.complete_ms);
        assert_eq!(range.clock.doubt(moments[9].0, range.end.last).is_some(), error_ms != 0);
    }
}

#[test]
fn a_missing_log_with_a_jump_does_not_make_a_time_mean_another_state() {
    // With few writes after the jump, it lies in the range's last log or index.
    for ((errors, restarts), count) in faults(MONTH_MS).flat_map(|it| [(it, 2), (it, 3), (it, 8)]) {
        let (case, mut run) = (format!("{errors:?} {restarts} {count}"), Run::new());
        let mut moments = run.work(6);
        run.set_clocks(errors, restarts);
        moments.extend(run.work(count).iter().map(|(at_ms, zxid)| (at_ms + errors.1, *zxid)));
        run.idle(2_000);
        let catalog = Catalog::read(&run.store).unwrap();
        let select = |time_ms| catalog.select(&run.store, None, Until::Time(time_ms));
        let answers = || moments.iter().map(|it| select(it.0).ok().map(|point| point.zxid));
        let whole: Vec<_> = answers().collect();
        assert!(whole.iter().any(Option::is_some), "{case}");
        let names: Vec<_> = run.store.objects.borrow().keys().cloned().collect();
        for name in names {
            let bytes = run.store.objects.borrow_mut().remove(&name).unwrap();
            for (answer, whole) in answers().zip(&whole) {
                assert!(answer.is_none() || answer == *whole, "{case} {name}: {answer:?}");
            }
            run.store.objects.borrow_mut().insert(name, bytes);
        }
    }
}
