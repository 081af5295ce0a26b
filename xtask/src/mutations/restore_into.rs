//! Rules of `backup restore --into`.

use super::{Mutation, Test, edit};

const APPLY: &str = "crates/oxkeeper-trees/src/restore/apply.rs";
const DIFF: &str = "crates/oxkeeper-trees/src/restore/diff.rs";
const SPOOL: &str = "crates/oxkeeper-trees/src/restore/spool.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "recreated-znode-is-overwritten",
        bugs: &[],
        rule: "A restore overwrites a recreated znode only on request.",
        edits: &[edit(DIFF, "&& !self.options.overwrite_recreated", "&& false")],
        blind: &[],
        test: Test(
            "backup-cli",
            "lib",
            "into::server_tests::a_recreated_znode_is_overwritten_only_on_request",
        ),
        expected: "",
    },
    Mutation {
        name: "signal-leaves-temporary-acl",
        bugs: &[],
        rule: "An interrupted restore removes its temporary ACL entries.",
        edits: &[edit(
            APPLY,
            "if !granted.is_empty() {",
            "if !granted.is_empty() && applied.signal.is_none() {",
        )],
        blind: &[],
        test: Test(
            "backup-cli",
            "lib",
            "into::server_tests::a_signal_leaves_no_temporary_entry_and_a_second_run_completes_the_restore",
        ),
        expected: "",
    },
    Mutation {
        name: "earlier-temporary-acl-stays",
        bugs: &[],
        rule: "A restore removes the temporary ACL entries of a killed one.",
        edits: &[edit(
            APPLY,
            "shown.has_temporary_entry(*at)",
            "shown.has_temporary_entry(*at) && false",
        )],
        blind: &[],
        test: Test(
            "backup-cli",
            "lib",
            "into::server_tests::entries_of_a_killed_run_are_removed_from_znodes_that_otherwise_stay",
        ),
        expected: "",
    },
    Mutation {
        name: "older-data-is-restored",
        bugs: &[],
        rule: "A restore writes only the data that a znode had at the point.",
        edits: &[edit(SPOOL, ".matches(Some(data))", ".length() == Some(data.len())")],
        blind: &[],
        test: Test(
            "backup-cli",
            "lib",
            "into::server_tests::data_that_is_not_in_memory_comes_back_as_it_was_at_the_point",
        ),
        expected: "",
    },
];
