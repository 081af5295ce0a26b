//! The files of the next epoch are written before the election.

use oxkeeper_proto::{Epoch, Epochs, Zxid};
use oxkeeper_storage::{ClosedDirectory, Dir, Disk, EpochPreparer, MemDisk, StorageError, TxnLog};

use crate::common::{Rng, load_state, open_log};

struct Member {
    disk: MemDisk,
    log: TxnLog<MemDisk>,
    preparer: EpochPreparer<MemDisk>,
}

impl Member {
    /// A member in epoch 9.
    fn new() -> Member {
        let disk = MemDisk::new("server");
        let preparer = EpochPreparer::new(disk.clone());
        let mut member = Member { log: open_log(&disk, Zxid::ZERO), disk, preparer };
        member.enter(9).unwrap();
        member
    }

    /// Saves both epochs, and returns the number of syncs.
    fn enter(&mut self, epoch: Epoch) -> Result<u64, StorageError> {
        let before = self.disk.counters().syncs;
        self.log.save_accepted_epoch(epoch)?;
        self.log.save_current_epoch(epoch)?;
        Ok(self.disk.counters().syncs - before)
    }

    fn temporary_files(&self) -> Vec<String> {
        let names = self.disk.list(Dir::Snapshots).unwrap().into_iter();
        names.filter(|name| name.starts_with("tmp-")).collect()
    }

    fn assert_durably_in(&mut self, epoch: &str) {
        self.disk.crash(|n| n - 1);
        for name in ["acceptedEpoch", "currentEpoch"] {
            assert_eq!(self.disk.bytes(Dir::Snapshots, name).unwrap(), epoch.as_bytes());
        }
    }
}

#[test]
fn a_prepared_epoch_is_entered_with_three_syncs_instead_of_five() {
    let mut member = Member::new();
    assert_eq!(member.enter(10).unwrap(), 5);
    member.preparer.prepare().unwrap();
    let work = member.disk.counters();
    member.preparer.prepare().unwrap();
    assert_eq!(member.disk.counters(), work, "the files are written once");
    assert_eq!(member.enter(11).unwrap(), 3);
    member.assert_durably_in("11");
}

#[test]
fn the_files_of_a_skipped_epoch_are_not_used_and_are_removed() {
    let mut member = Member::new();
    member.preparer.prepare().unwrap();
    member.enter(12).unwrap();
    member.preparer.prepare().unwrap();
    let prepared = ["tmp-acceptedEpoch.13", "tmp-currentEpoch.13", "tmp-currentEpoch.tmp.13"];
    assert_eq!(member.temporary_files(), prepared);
    member.assert_durably_in("12");
}

#[test]
fn a_damaged_prepared_file_is_not_used() {
    let mut member = Member::new();
    member.preparer.prepare().unwrap();
    member.disk.flip(Dir::Snapshots, "tmp-acceptedEpoch.10", 0, 1);
    member.disk.flip(Dir::Snapshots, "tmp-currentEpoch.10", 1, 1);
    member.enter(10).unwrap();
    member.assert_durably_in("10");
}

#[test]
fn nothing_is_prepared_during_an_election_or_without_epoch_files() {
    let mut member = Member::new();
    member.log.save_accepted_epoch(10).unwrap();
    member.preparer.prepare().unwrap();
    assert!(member.temporary_files().is_empty());
    let standalone = MemDisk::new("standalone");
    EpochPreparer::new(standalone.clone()).prepare().unwrap();
    assert!(standalone.list(Dir::Snapshots).unwrap().is_empty());
}

#[test]
fn a_loss_of_power_leaves_the_old_epoch_or_the_new_one() {
    for (nth, seed) in (1..27).flat_map(|nth| (0..30).map(move |seed| (nth, seed))) {
        let (mut member, mut rng) = (Member::new(), Rng(seed));
        member.disk.lose_power_at(nth);
        let prepared = member.preparer.prepare().is_ok();
        let accepted = prepared && member.log.save_accepted_epoch(10).is_ok();
        let current = accepted && member.log.save_current_epoch(10).is_ok();
        member.disk.crash(|n| rng.below(n));
        load_state(&member.disk).unwrap();
        let found: Epochs =
            ClosedDirectory::new(member.disk.clone()).load_epochs(Zxid::ZERO).unwrap();
        let allowed = |saved, begun| 9 + Epoch::from(saved)..=9 + Epoch::from(begun);
        assert!(allowed(accepted, prepared).contains(&found.accepted), "{nth}: {found:?}");
        assert!(allowed(current, accepted).contains(&found.current), "{nth}: {found:?}");
        assert!(member.temporary_files().is_empty());
    }
}
