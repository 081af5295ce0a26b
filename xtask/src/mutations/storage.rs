//! Rules of the log, of snapshots and of the small files beside them.

use super::{Edit, Mutation, Test, edit};

const LOAD: &str = "crates/oxkeeper-storage/src/load.rs";
const INSTALLATION: &str = "crates/oxkeeper-storage/src/installation.rs";
const PURGE: &str = "crates/oxkeeper-storage/src/purge.rs";
const LOG_WRITER: &str = "crates/oxkeeper-storage/src/log_writer.rs";
const LOG_FILE: &str = "crates/oxkeeper-storage/src/log_file.rs";
const LOG_READER: &str = "crates/oxkeeper-storage/src/log_reader.rs";
const LOG_RANGE: &str = "crates/oxkeeper-storage/src/log_range.rs";
const TRUNCATION: &str = "crates/oxkeeper-storage/src/truncation.rs";
const LOST_TAIL: &str = "crates/oxkeeper-storage/src/lost_tail.rs";
const EPOCHS: &str = "crates/oxkeeper-storage/src/epochs.rs";
const CONTINUITY: &str = "crates/oxkeeper-storage/src/continuity.rs";
const REPLAY: &str = "crates/oxkeeper-storage/src/replay.rs";
const SNAPSHOT_READER: &str = "crates/oxkeeper-storage/src/snapshot_reader.rs";
const SNAPSHOT_WRITER: &str = "crates/oxkeeper-storage/src/snapshot_writer.rs";

const fn rules(name: &'static str) -> Test {
    Test("storage", "rules", name)
}

/// An older snapshot is taken wherever the log ends.
const NO_BRIDGE: Edit =
    edit(LOAD, "    self.check_skipped(&replay, replayed)?;\n", "    replayed?;\n");

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "repeated-transactions-are-given-again",
        bugs: &[],
        rule: "A transaction that stands twice in the log counts once.",
        edits: &[edit(LOG_READER, "if self.from <= zxid && !again {", "if self.from <= zxid {")],
        blind: &[],
        test: rules("transactions_that_apache_has_logged_again_count_once"),
        expected: "",
    },
    Mutation {
        name: "purge-takes-the-log-of-the-oldest-snapshot",
        bugs: &[2574],
        rule: "A purge keeps the log that has the records after the oldest snapshot it keeps.",
        edits: &[edit(
            PURGE,
            ".take_while(|(first, _)| *first <= zxid).count().saturating_sub(1)",
            ".take_while(|(first, _)| *first <= zxid).count()",
        )],
        blind: &[],
        test: rules("zookeeper_2574_purge_keeps_the_log_that_the_oldest_kept_snapshot_needs"),
        expected: "Storage",
    },
    Mutation {
        name: "purge-counts-broken-snapshots",
        bugs: &[3231],
        rule: "A purge counts only snapshots that can be read.",
        edits: &[edit(
            PURGE,
            "if (kept < retain.max(MIN_RETAIN) || !has_intact) && looks_valid(disk, name)? {\n",
            "if kept < retain.max(MIN_RETAIN) || !has_intact {\n",
        )],
        blind: &[],
        test: rules("zookeeper_3231_purge_counts_only_valid_snapshots"),
        expected: "Storage",
    },
    Mutation {
        name: "log-has-its-name-before-its-header",
        bugs: &[1621],
        rule: "No crash and no full disk leaves a log with half a header.",
        edits: &[edit(
            LOG_WRITER,
            "        let open = match self.spare.take() {\n            Some(open) => open,\n",
            "        self.disk.create(Dir::Logs, &names::log(self.batch_first))?.write_at(&HEADER[..8], 0)?;\n        \
             let open = match self.spare.take() {\n            Some(open) => open,\n",
        )],
        blind: &[],
        test: rules("zookeeper_1621_a_full_disk_leaves_a_directory_that_starts"),
        expected: "Storage",
    },
    Mutation {
        name: "announced-epoch-is-ignored",
        bugs: &[4269],
        rule: "A crash between the first record of an epoch and currentEpoch leaves a directory that starts.",
        edits: &[edit(
            EPOCHS,
            "            Some(current) if current < of_history => self.take_over_temporary(current, last)?,\n",
            "            Some(current) if current < of_history => {\n                return \
             Err(self.problem(CURRENT, EpochProblem::BehindHistory { current, last }));\n            }\n",
        )],
        blind: &[],
        test: rules("zookeeper_4269_the_epoch_about_to_be_entered_is_taken_over_after_a_crash"),
        expected: "Storage",
    },
    Mutation {
        name: "start-trusts-names-that-are-not-durable",
        bugs: &[],
        rule: "A start builds only on names that are durable.",
        edits: &[edit(LOAD, "    sync_both(disk)?;\n", "    let _ = sync_both::<D>;\n")],
        blind: &[],
        test: Test(
            "storage",
            "crash",
            "what_a_start_has_read_is_still_there_after_a_loss_of_power",
        ),
        expected: "Storage, Leadership",
    },
    Mutation {
        name: "snapshots-share-a-temporary-name",
        bugs: &[],
        rule: "An adopted and a periodic snapshot of one zxid do not share a file.",
        edits: &[edit(
            SNAPSHOT_WRITER,
            "        Self::create_as(names::TEMPORARY_INSTALL, disk, zxid, compression)\n",
            "        Self::create_as(names::TEMPORARY, disk, zxid, compression)\n",
        )],
        blind: &[],
        test: Test(
            "storage",
            "installation",
            "an_installed_and_a_periodic_snapshot_of_one_zxid_do_not_share_a_file",
        ),
        expected: "Storage",
    },
    Mutation {
        name: "accepted-epoch-is-not-durable",
        bugs: &[2307],
        rule: "After any crash acceptedEpoch is what was saved last, and never behind currentEpoch.",
        edits: &[edit(
            EPOCHS,
            "replace_file(&self.disk, Dir::Snapshots, \"acceptedEpoch.tmp\", ACCEPTED, &text(epoch))?;",
            "        let file = self.disk.create(Dir::Snapshots, ACCEPTED)?;\n        \
             return Ok(crate::DiskFile::write_at(&file, &text(epoch), 0)?);\n",
        )],
        blind: &[],
        test: Test("storage", "crash", "a_saved_epoch_survives_and_never_mixes"),
        expected: "Storage, Leadership",
    },
    Mutation {
        name: "prepared-epoch-is-not-durable",
        bugs: &[],
        rule: "An epoch file that is written in advance is durable before an election can use it.",
        edits: &[edit(
            "crates/oxkeeper-storage/src/epochs/prepared.rs",
            "        file.sync()?;\n",
            "",
        )],
        blind: &[],
        test: Test(
            "storage",
            "prepared_epochs",
            "a_loss_of_power_leaves_the_old_epoch_or_the_new_one",
        ),
        expected: "Storage",
    },
    Mutation {
        name: "failed-write-is-passed-over",
        bugs: &[4882],
        rule: "After a failed write or sync nothing is acknowledged and nothing is logged any more.",
        edits: &[edit(
            LOG_WRITER,
            "            took = self.write_batch().map_err(|error| self.poison(error.into()))?;\n",
            "            took = self.write_batch().unwrap_or_default();\n",
        )],
        blind: &[],
        test: rules("zookeeper_4882_a_failed_sync_poisons_the_log_for_ever"),
        expected: "CommittedHistory, Durability",
    },
    Mutation {
        name: "hole-is-replayed",
        bugs: &[3642],
        rule: "A start refuses a log in which a transaction is missing.",
        edits: &[edit(
            REPLAY,
            "Continuity::Proven => true,",
            "Continuity::Proven | Continuity::Gap(None) => true,",
        )],
        blind: &[],
        test: rules("zookeeper_3642_a_hole_anywhere_in_what_is_replayed_is_fatal"),
        // No log of ours has one, unless a disk loses it.
        expected: "Durability, where logs are damaged",
    },
    Mutation {
        name: "hole-is-logged",
        bugs: &[4925, 3642],
        rule: "A record that does not follow the last one is not logged.",
        edits: &[edit(
            LOG_WRITER,
            "        if !zxid.may_follow(self.appended) {\n",
            "        if zxid <= self.appended {\n",
        )],
        blind: &[],
        test: rules("zookeeper_4925_a_record_that_does_not_follow_is_never_logged"),
        // Nobody above sends one.
        expected: "",
    },
    Mutation {
        name: "older-snapshot-without-a-bridge",
        bugs: &[3642],
        rule: "An older snapshot is taken only if the log leads past every newer one that cannot be read.",
        edits: &[NO_BRIDGE],
        blind: &[],
        test: Test(
            "storage",
            "installation",
            "an_older_snapshot_is_taken_only_if_the_log_leads_past_the_newer_one",
        ),
        expected: "Durability, where snapshots rot",
    },
    Mutation {
        name: "adoption-leaves-the-old-history",
        bugs: &[3642],
        rule: "A snapshot from the leader replaces all that was there.",
        edits: &[edit(
            INSTALLATION,
            "        for name in &self.obsolete {\n",
            "        for name in self.obsolete.iter().take(0) {\n",
        )],
        blind: &[NO_BRIDGE],
        test: Test(
            "storage",
            "installation",
            "a_damaged_installed_snapshot_does_not_bring_back_the_old_history",
        ),
        expected: "Durability, where snapshots rot",
    },
    Mutation {
        name: "adoption-without-a-marker",
        bugs: &[],
        rule: "A crash amid an adoption leaves the old history or the new one, whole.",
        edits: &[edit(
            INSTALLATION,
            "        text_file::write(disk, Dir::Snapshots, ADOPTING, TITLE, &lines)?;\n",
            "        drop(lines);\n",
        )],
        blind: &[],
        test: Test(
            "storage",
            "installation",
            "a_crash_anywhere_in_an_installation_leaves_the_old_history_or_the_new_one",
        ),
        expected: "Storage",
    },
    Mutation {
        name: "diff-across-a-snap",
        bugs: &[4925],
        rule: "The log from before a SNAP is not joined to the log behind it in a DIFF.",
        edits: &[edit(
            LOG_RANGE,
            "Continuity::Proven => true,",
            "Continuity::Proven => true,\n\
             _ if before < proven_from || !in_log => zxid.may_follow(before),",
        )],
        blind: &[],
        test: Test(
            "storage",
            "continuity",
            "the_log_from_before_a_snap_is_not_joined_to_the_log_after_it",
        ),
        expected: "Digest",
    },
    Mutation {
        name: "memory-across-an-unproven-seam",
        bugs: &[],
        rule: "What is kept for learners begins behind the last seam that nothing proves.",
        edits: &[
            edit(REPLAY, "        self.contiguous_from = Zxid(record.zxid.0 - 1);\n", ""),
            edit(REPLAY, "                self.recent.clear();\n", ""),
            edit(
                REPLAY,
                "                self.recent_skipped = number;\n",
                "                let _ = number;\n",
            ),
        ],
        blind: &[],
        test: Test(
            "storage",
            "continuity",
            "recent_proposals_begin_after_the_last_unproven_epoch_change",
        ),
        expected: "",
    },
    Mutation {
        name: "log-begins-later-than-its-name",
        bugs: &[],
        rule: "A log whose first record is not the one in its name has lost what was there.",
        edits: &[edit(
            CONTINUITY,
            "record.file_zxid < record.zxid",
            "record.zxid < record.file_zxid",
        )],
        blind: &[],
        test: Test(
            "storage",
            "continuity",
            "a_log_that_begins_later_than_its_name_says_has_lost_what_was_there",
        ),
        expected: "",
    },
    Mutation {
        name: "purged-log-is-bridged",
        bugs: &[],
        rule: "What was purged since the log was proven is not bridged by its numbers.",
        edits: &[edit(
            LOG_RANGE,
            "proven_from <= before && (in_log || zxid.is_next(before)),",
            "proven_from <= before,",
        )],
        blind: &[],
        test: Test("storage", "continuity", "what_was_purged_since_the_proof_is_not_bridged"),
        expected: "Digest",
    },
    Mutation {
        name: "lost-tail-is-not-noticed",
        bugs: &[],
        rule: "A start notices that acknowledged transactions are gone from the end of the log.",
        edits: &[edit(
            LOST_TAIL,
            "        let lost = self.lost_to(stranded.as_ref());\n",
            "        let lost = self.lost_to(stranded.as_ref()).filter(|_| self.options.recent == usize::MAX);\n",
        )],
        blind: &[],
        test: Test("storage", "lost_tail", "four_zero_bytes_do_not_hide_what_was_acknowledged"),
        expected: "Durability, where logs lose their end",
    },
    Mutation {
        name: "lost-tail-is-told-once",
        bugs: &[],
        rule: "A lost tail is told at each start until the member is synchronized.",
        edits: &[edit(
            LOST_TAIL,
            "            OnLostTail::Report => self.set_watermark(to)?,\n",
            "            OnLostTail::Report => self.set_watermark(self.last)?,\n",
        )],
        blind: &[],
        test: Test(
            "storage",
            "lost_tail",
            "a_member_goes_on_without_a_vote_and_says_so_again_until_it_is_synchronized",
        ),
        expected: "Durability, where logs lose their end",
    },
    Mutation {
        name: "mark-is-not-written",
        bugs: &[],
        rule: "The mark says how far the log was acknowledged, before anybody is told.",
        edits: &[edit(LOG_WRITER, "            self.watermark.advance(self.appended)?;\n", "")],
        blind: &[],
        test: Test(
            "storage",
            "lost_tail",
            "the_watermark_is_exact_after_a_kill_and_not_below_its_last_sync_after_a_loss_of_power",
        ),
        expected: "Durability, where logs lose their end",
    },
    Mutation {
        name: "cut-before-the-mark-is-lowered",
        bugs: &[],
        rule: "A cut lowers the mark before anything goes from the log.",
        edits: &[edit(
            TRUNCATION,
            "    watermark.set(acknowledged.zxid.min(zxid), acknowledged.epoch)?;\n",
            "    watermark.set(acknowledged.zxid, acknowledged.epoch)?;\n",
        )],
        blind: &[],
        test: Test("storage", "lost_tail", "a_truncation_lowers_the_watermark_before_the_log"),
        expected: "Liveness",
    },
    Mutation {
        name: "sync-without-fdatasync",
        bugs: &[],
        rule: "What was synced is there after any loss of power.",
        edits: &[edit(
            LOG_WRITER,
            "                took += open.file.append_durably(bytes, open.position)?;\n",
            "                open.file.write_at(bytes, open.position)?;\n",
        )],
        blind: &[],
        test: Test("storage", "crash", "a_start_finds_all_that_was_synced_and_no_hole"),
        expected: "CommittedHistory, Durability",
    },
    Mutation {
        name: "log-begins-without-a-durable-name",
        bugs: &[],
        rule: "A new log's name is durable before a record in it is acknowledged.",
        edits: &[edit(
            LOG_WRITER,
            "        self.disk.rename(Dir::Logs, SPARE, &names::log(self.batch_first))?;\n        \
             self.disk.sync_dir(Dir::Logs)?;\n",
            "        self.disk.rename(Dir::Logs, SPARE, &names::log(self.batch_first))?;\n",
        )],
        blind: &[],
        test: Test("storage", "crash", "a_start_finds_all_that_was_synced_and_no_hole"),
        expected: "CommittedHistory, Durability",
    },
    Mutation {
        name: "start-votes-with-what-it-does-not-own",
        bugs: &[],
        rule: "A start makes the end of the log its own before the server votes with it.",
        edits: &[edit(
            LOG_READER,
            "    file.write_at(&bytes[..len], start)?;\n    file.sync()?;\n    disk.sync_dir(Dir::Logs)?;\n",
            "    file.write_at(&bytes[..len], start)?;\n",
        )],
        blind: &[],
        test: Test("storage", "crash", "a_start_finds_all_that_was_synced_and_no_hole"),
        expected: "CommittedHistory, Durability",
    },
    Mutation {
        name: "checksum-of-a-record-is-ignored",
        bugs: &[],
        rule: "A record with a wrong checksum is no data.",
        edits: &[edit(
            LOG_FILE,
            "        if stored == u64::from(computed) {\n",
            "        if stored == u64::from(computed) || stored != 0 {\n",
        )],
        blind: &[],
        test: rules("a_record_torn_in_sectors_ends_the_newest_log_and_is_truncated"),
        expected: "Digest, where logs are torn",
    },
    Mutation {
        name: "epoch-that-was-never-accepted",
        bugs: &[],
        rule: "A start refuses epoch files that contradict each other.",
        edits: &[edit(
            EPOCHS,
            "        if accepted < current {\n",
            "        if accepted < current && current == 0 {\n",
        )],
        blind: &[edit(
            "crates/oxkeeper-zab/src/core.rs",
            "            epochs.current <= epochs.accepted,\n",
            "            epochs.current <= epochs.accepted.max(epochs.current),\n",
        )],
        test: rules("contradicting_epoch_files_are_refused"),
        expected: "Storage",
    },
    Mutation {
        name: "torn-end-stays",
        bugs: &[],
        rule: "The torn end of the newest log is cut off before anything is logged behind it.",
        edits: &[edit(
            LOG_READER,
            "    if truncate {\n        file.set_len(end)?;\n    }\n",
            "    let _ = truncate;\n",
        )],
        blind: &[],
        test: rules("a_record_torn_in_sectors_ends_the_newest_log_and_is_truncated"),
        expected: "Storage",
    },
    Mutation {
        name: "seal-of-a-snapshot-is-ignored",
        bugs: &[],
        rule: "A snapshot without its seal, or with a wrong one, is no snapshot.",
        edits: &[edit(
            SNAPSHOT_READER,
            "        if stored != u64::from(computed) || window[8..] != END {\n",
            "        if stored != u64::from(computed) && window[8..] != END {\n",
        )],
        blind: &[],
        test: Test("storage", "golden", "every_byte_of_a_snapshot_is_guarded"),
        expected: "Digest, where snapshots rot",
    },
    Mutation {
        name: "snapshot-has-its-name-before-its-bytes",
        bugs: &[],
        rule: "A snapshot is durable before it has its name.",
        edits: &[edit(
            SNAPSHOT_WRITER,
            "            file.sync().map_err(StorageError::SnapshotWrite)?;\n",
            "",
        )],
        blind: &[],
        test: Test("storage", "crash", "a_snapshot_is_there_whole_or_not_at_all"),
        expected: "Storage",
    },
];
