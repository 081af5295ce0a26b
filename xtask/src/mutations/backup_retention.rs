//! Rules that keep a wrong clock, a full store or a missing flag from ruining a backup.

use super::{Mutation, Test, edit};

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "prune-trusts-the-wall-clock",
        bugs: &[],
        rule: "A chain is pruned only if its counted age exceeds the retention.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/retention.rs",
            "self.keep_from_ms && self.is_counted_old(snapshot)",
            "self.keep_from_ms",
        )],
        blind: &[],
        test: Test("backup", "clocks", "a_jump_neither_prunes_the_window_nor_stops_pruning"),
        expected: "",
    },
    Mutation {
        name: "repeated-time-is-answered",
        bugs: &[],
        rule: "A time that the leader's clock has shown in two states selects neither.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/select/time.rs",
            "possible.iter().all(|it| it.bound.zxid",
            "possible.iter().any(|it| it.bound.zxid",
        )],
        blind: &[],
        test: Test("backup", "clocks", "a_time_that_the_clock_has_shown_twice_is_refused"),
        expected: "",
    },
    Mutation {
        name: "wrong-clock-is-believed",
        bugs: &[],
        rule: "A time selects no state from a period in which the clock was wrong.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/select/time.rs",
            "passed.min(Passed::Perhaps)",
            "passed.min(Passed::Yes)",
        )],
        blind: &[],
        test: Test(
            "backup",
            "clocks",
            "times_that_a_wrong_clock_has_shown_for_a_while_are_refused",
        ),
        expected: "",
    },
    Mutation {
        name: "full-store-loses-retained-logs",
        bugs: &[],
        rule: "A prune of a full store deletes no log that the retention needs.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/retention/full_store.rs",
            "it.after < log.last)",
            "it.after < log.last && false)",
        )],
        blind: &[],
        test: Test("backup", "full_store", "a_full_store_is_pruned_and_keeps_the_window"),
        expected: "",
    },
    Mutation {
        name: "single-snapshot-adds-plaintext",
        bugs: &[],
        rule: "A single snapshot never adds plaintext to an encrypted backup.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/upload/single.rs",
            "has_recipients || ends_encrypted",
            "has_recipients && ends_encrypted",
        )],
        blind: &[],
        test: Test(
            "backup",
            "timeline_choice",
            "a_plaintext_snapshot_is_not_added_to_an_encrypted_backup",
        ),
        expected: "",
    },
    Mutation {
        name: "restore-prefers-a-clone",
        bugs: &[],
        rule: "A timeline that may be a clone's does not replace the original in a restore.",
        edits: &[edit(
            "crates/oxkeeper-backup/src/select.rs",
            "&& !may_be_clone(manifest, older)",
            "",
        )],
        blind: &[],
        test: Test(
            "backup",
            "timeline_choice",
            "a_fork_is_chosen_without_its_number_only_after_a_restore",
        ),
        expected: "",
    },
];
