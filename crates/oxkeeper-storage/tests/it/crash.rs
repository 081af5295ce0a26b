//! After any crash, startup must find all synced records, only written ones, and no gap.

use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_storage::HistoryRelation::Unknown;
use oxkeeper_storage::{ClosedDirectory, Dir, Disk, LogOptions, MemDisk, TxnLog, names};
use proptest::prelude::*;

use crate::common::{Rng, initialized_disk, load_state, open_log, payload, put_snapshot};

#[derive(Clone, Debug)]
enum Step {
    Append {
        len: usize,
        fill: u8,
    },
    Sync,
    /// Asks for a preallocation, which runs only at the next `Preallocate`.
    Prepare,
    Preallocate,
    Roll,
    /// Kills the process. `Crash` also cuts the power.
    Kill,
    Crash,
    FailWrite,
    FailSync,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let append =
        (prop_oneof![8 => 0..400_usize, 1 => 400..6000_usize], prop_oneof![0..3_u8, Just(0x42)])
            .prop_map(|(len, fill)| Step::Append { len, fill });
    let step = prop_oneof![
        12 => append,
        5 => Just(Step::Sync),
        3 => Just(Step::Prepare),
        2 => Just(Step::Preallocate),
        1 => Just(Step::Roll),
        1 => Just(Step::Kill),
        2 => Just(Step::Crash),
        1 => Just(Step::FailWrite),
        1 => Just(Step::FailSync),
    ];
    proptest::collection::vec(step, 1..60)
}

/// A log, with a model of its expected contents.
struct Server {
    disk: MemDisk,
    options: LogOptions,
    log: TxnLog<MemDisk>,
    jobs: Vec<oxkeeper_storage::Preallocation<MemDisk>>,
    /// The payloads appended so far, without those that a crash has lost.
    history: Vec<Vec<u8>>,
    /// Number of payloads in `history` that were acknowledged.
    synced: usize,
    dead: bool,
}

impl Server {
    fn new(preallocate_kib: i64) -> Self {
        let disk = initialized_disk();
        let options = LogOptions { preallocate_kib, ..LogOptions::default() };
        let log = TxnLog::open(disk.clone(), options.clone(), Zxid::ZERO).unwrap();
        Server { disk, options, log, jobs: Vec::new(), history: Vec::new(), synced: 0, dead: false }
    }

    fn append(&mut self, len: usize, fill: u8) {
        let zxid = Zxid(self.history.len() as i64 + 1);
        let payload = payload(zxid, len, fill);
        match self.log.append(zxid, &payload) {
            Ok(()) => self.history.push(payload),
            Err(_) => assert!(self.dead),
        }
    }

    fn synced(&mut self, result: Result<oxkeeper_storage::Synced, oxkeeper_storage::StorageError>) {
        match result {
            Ok(synced) => {
                assert!(!self.dead, "a failed log never says that something is durable");
                assert_eq!(synced.zxid.0 as usize, self.history.len());
                self.synced = self.history.len();
            }
            Err(_) => self.dead = true,
        }
    }

    fn restart(&mut self) {
        let (_, loaded) = load_state(&self.disk).unwrap();
        let last = loaded.last_zxid.0 as usize;
        assert!(self.synced <= last, "lost {} of {}", self.synced - last, self.synced);
        assert!(last <= self.history.len(), "{last} was never written");
        let skip = last - loaded.recent.len();
        for (found, written) in loaded.recent.iter().zip(&self.history[skip..]) {
            assert_eq!(found.payload, written[..]);
        }
        self.history.truncate(last);
        // Startup makes everything that it loads durable, because the server will vote with it.
        self.synced = last;
        self.log = TxnLog::open(self.disk.clone(), self.options.clone(), loaded.last_zxid).unwrap();
        self.dead = false;
    }

    fn step(&mut self, step: &Step, rng: &mut Rng) {
        match step {
            Step::Append { len, fill } => self.append(*len, *fill),
            Step::Sync => {
                let result = self.log.sync();
                self.synced(result);
            }
            Step::Prepare => match self.log.prepare(std::time::Duration::ZERO) {
                Ok(job) => {
                    assert!(!self.dead);
                    self.jobs.extend(job);
                }
                Err(_) => self.dead = true,
            },
            Step::Preallocate => self.jobs.drain(..).for_each(|job| job.run()),
            Step::Roll => {
                let result = self.log.roll();
                self.synced(result);
            }
            Step::Kill => {
                self.disk.kill();
                self.restart();
            }
            Step::Crash => {
                self.disk.crash(|n| rng.below(n));
                self.restart();
            }
            Step::FailWrite => self.disk.fail_write(1 + rng.below(3)),
            Step::FailSync => self.disk.fail_sync(1 + rng.below(4)),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn a_start_finds_all_that_was_synced_and_no_hole(
        steps in steps(),
        seed in any::<u64>(),
        preallocate_kib in prop_oneof![Just(0), Just(1), Just(4), Just(64)],
    ) {
        let mut server = Server::new(preallocate_kib);
        let mut rng = Rng(seed);
        for step in steps.iter().chain([&Step::Sync, &Step::Crash, &Step::Crash]) {
            server.step(step, &mut rng);
        }
    }

    #[test]
    fn a_truncation_can_be_repeated_after_a_crash(
        seed in any::<u64>(),
        count in 4..40_i64,
        target in 2..40_i64,
    ) {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        let mut log = TxnLog::open(disk.clone(), LogOptions::default(), Zxid::ZERO).unwrap();
        for zxid in (1..=count).map(Zxid) {
            log.append(zxid, &payload(zxid, 100, 1)).unwrap();
            if rng.below(4) == 0 {
                log.roll().unwrap();
            }
            if rng.below(10) == 0 {
                log.sync().unwrap();
                put_snapshot(&disk, zxid);
            }
        }
        log.sync().unwrap();
        let target = Zxid(target.min(count));
        // A random sync of the truncation fails, and then the power does.
        disk.fail_sync(1 + rng.below(6));
        let finished = log.truncate(target, Unknown).is_ok();
        disk.crash(|n| rng.below(n));
        let (_, loaded) = load_state(&disk).unwrap();
        prop_assert!(target <= loaded.last_zxid && loaded.last_zxid.0 <= count);
        if finished {
            prop_assert_eq!(loaded.last_zxid, target);
        }
        let again = open_log(&disk, loaded.last_zxid).truncate(target, Unknown).unwrap();
        prop_assert_eq!(again.last, target);
        disk.crash(|n| rng.below(n));
        prop_assert_eq!(load_state(&disk).unwrap().1.last_zxid, target);
        prop_assert!(disk.list(Dir::Snapshots).unwrap().iter().all(
            |name| names::snapshot_zxid(name).is_none_or(|zxid| zxid <= target)
        ));
    }

    #[test]
    fn a_snapshot_is_there_whole_or_not_at_all(seed in any::<u64>(), fault in 1..6_u64) {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        disk.fail_sync(fault);
        let done = std::panic::catch_unwind(|| put_snapshot(&disk, Zxid(9))).is_ok();
        disk.crash(|n| rng.below(n));
        let (_, loaded) = load_state(&disk).unwrap();
        prop_assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
        prop_assert!(loaded.last_zxid == Zxid(9) || (!done && loaded.last_zxid == Zxid::ZERO));
        let left = disk.list(Dir::Snapshots).unwrap();
        prop_assert!(left.iter().all(|name| name.starts_with("snapshot.")), "{left:?}");
    }

    /// ZOOKEEPER-2307: a crash left acceptedEpoch below currentEpoch, which prevented a restart.
    #[test]
    fn a_saved_epoch_survives_and_never_mixes(seed in any::<u64>(), fault in 1..15_u64) {
        let mut rng = Rng(seed);
        let mut disk = MemDisk::new("server");
        let files = ClosedDirectory::new(disk.clone());
        files.load_epochs(Zxid::ZERO).unwrap();
        let mut log = open_log(&disk, Zxid::ZERO);
        disk.fail_sync(fault);
        let (mut accepted, mut current) = (0, 0);
        for epoch in 1..5 {
            if log.save_accepted_epoch(epoch).is_err() {
                break;
            }
            accepted = epoch;
            if log.save_current_epoch(epoch).is_err() {
                break;
            }
            current = epoch;
        }
        disk.crash(|n| rng.below(n));
        let found = ClosedDirectory::new(disk).load_epochs(Zxid::ZERO).unwrap();
        prop_assert!(accepted <= found.accepted && found.accepted <= accepted + 1);
        prop_assert!(current <= found.current && found.current <= current + 1);
    }
}

/// Simulator seed 288: a second power loss, while startup was using `currentEpoch.tmp`, destroyed
/// that file.
#[test]
fn an_announced_epoch_survives_a_crash_in_whatever_happens_to_the_epoch_files_next() {
    type Next = fn(&ClosedDirectory<MemDisk>, &mut TxnLog<MemDisk>);
    let start: Next = |files, _| drop(files.load_epochs(Zxid::new(2, 5)));
    let enter: Next = |_, log| drop(log.save_current_epoch(3));
    let announce: Next = |_, log| drop(log.announce_current_epoch(4));
    for (case, next) in [start, enter, announce].into_iter().enumerate() {
        for seed in 0..600 {
            let mut rng = Rng(seed);
            let mut disk = MemDisk::new("server");
            let files = ClosedDirectory::new(disk.clone());
            let mut log = open_log(&disk, Zxid::new(2, 5));
            log.save_current_epoch(1).unwrap();
            log.save_accepted_epoch(4).unwrap();
            log.announce_current_epoch(3).unwrap();
            match rng.below(4) {
                0 => disk.fail_write(1 + rng.below(2)),
                _ => disk.fail_sync(1 + rng.below(4)),
            }
            next(&files, &mut log);
            disk.crash(|n| rng.below(n));
            let epochs = ClosedDirectory::new(disk).load_epochs(Zxid::new(2, 5));
            let current = epochs.map(|epochs| epochs.current);
            assert!(current.is_ok(), "case {case}, seed {seed}: {current:?}");
        }
    }
}

/// Simulator seed 6010428: the directory sync for a new currentEpoch failed and ended the process.
/// The next one logged transactions of that epoch, and then a power loss restored the old file.
#[test]
fn what_a_start_has_read_is_still_there_after_a_loss_of_power() {
    let load_both = |disk: &MemDisk| -> (Zxid, Epochs) {
        let last = load_state(disk).unwrap().1.last_zxid;
        (last, ClosedDirectory::new(disk.clone()).load_epochs(last).unwrap())
    };
    for fault in 1..20 {
        for seed in 0..50 {
            let mut rng = Rng(seed);
            let mut disk = initialized_disk();
            load_both(&disk);
            let mut log = open_log(&disk, Zxid::ZERO);
            disk.fail_sync(fault);
            let mut work = || -> Result<(), oxkeeper_storage::StorageError> {
                for epoch in [1, 2] {
                    log.save_accepted_epoch(epoch)?;
                    log.announce_current_epoch(epoch)?;
                    log.save_current_epoch(epoch)?;
                    let zxid = Zxid::new(epoch, 1);
                    log.append(zxid, &payload(zxid, 60, 1))?;
                    log.roll()?;
                }
                Ok(())
            };
            drop(work());
            disk.kill();
            let read = load_both(&disk);
            disk.crash(|n| rng.below(n));
            assert_eq!(load_both(&disk), read, "sync {fault} fails, seed {seed}");
        }
    }
}
