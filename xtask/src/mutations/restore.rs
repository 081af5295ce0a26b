//! Rules of restoring a backup.

use super::{Mutation, Test, edit};

const RESTORE: &str = "crates/oxkeeper-backup/src/restore.rs";
const REPLAY: &str = "crates/oxkeeper-backup/src/replay.rs";
const SUMMARY: &str = "crates/oxkeeper-backup/src/summary.rs";
const TOLERANT: &str = "crates/oxkeeper-backup/src/tolerant.rs";
const CHARSET: &str = "crates/oxkeeper-state/src/charset.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "different-restores-share-a-zxid",
        bugs: &[],
        rule: "Members that were restored with different sequence counters have different zxids.",
        edits: &[edit(RESTORE, "hash.update(&next.to_be_bytes());", "let _ = next;")],
        blind: &[],
        test: Test(
            "backup",
            "restore",
            "members_that_miss_different_logs_get_different_and_lower_zxids",
        ),
        expected: "",
    },
    Mutation {
        name: "restore-passes-over-an-outage",
        bugs: &[],
        rule: "An outage of the store fails a restore, and does not change its result.",
        edits: &[edit(TOLERANT, ".map(drop).map_err(Error::Store)", ".map(drop).or(Ok(()))")],
        blind: &[],
        test: Test(
            "backup",
            "restore",
            "a_transient_error_changes_nothing_and_an_outage_fails_the_restore",
        ),
        expected: "",
    },
    Mutation {
        name: "restore-skips-the-highest-sequence-number",
        bugs: &[],
        rule: "A restore skips a log only if later ones have sequence numbers at least as high.",
        edits: &[edit(
            SUMMARY,
            "if next <= *known => return false",
            "if 0 <= *known => return false",
        )],
        blind: &[],
        test: Test("backup", "restore", "skipping_superseded_logs_loses_no_sequence_number"),
        expected: "",
    },
    Mutation {
        name: "restore-drops-old-ttl-znodes",
        bugs: &[],
        rule: "A restore keeps TTL znodes in the format of Apache ZooKeeper 3.5.3.",
        edits: &[edit(REPLAY, "self.tree.state.infer_owner_rules();", "")],
        blind: &[],
        test: Test(
            "backup",
            "restore",
            "ttl_znodes_of_both_formats_are_restored_from_logs_and_snapshots",
        ),
        expected: "",
    },
    Mutation {
        name: "non-ascii-path-excuses-any-digest",
        bugs: &[],
        rule: "A digest that matches in no character set is a mismatch.",
        edits: &[edit(
            CHARSET,
            "else { return false };",
            "else { return self.digest_depends_on_charset() };",
        )],
        blind: &[],
        test: Test(
            "state",
            "other_writers",
            "digests_in_ascii_and_latin1_match_unless_the_data_differs",
        ),
        expected: "",
    },
];
