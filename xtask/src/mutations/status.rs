//! Rules of `oxkeeper status`.

use super::{Mutation, Test, edit};

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "split-ensemble-looks-healthy",
        bugs: &[],
        rule: "The summary of a split ensemble never says that a member may fail.",
        edits: &[edit(
            "crates/oxkeeper-admin/src/health.rs",
            "_ => (availability, situation.summary),",
            "_ => (availability, summary),",
        )],
        blind: &[],
        test: Test(
            "admin",
            "lib",
            "situation::tests::each_situation_has_a_next_command_and_no_reassuring_summary",
        ),
        expected: "",
    },
    Mutation {
        name: "stale-member-hides-a-lost-backup",
        bugs: &[],
        rule: "Status shows no restorable time if a member has found that there is none.",
        edits: &[edit(
            "crates/oxkeeper-admin/src/backup.rs",
            "best.upload_age_ms.filter(|_| is_restorable)",
            "best.upload_age_ms",
        )],
        blind: &[],
        test: Test(
            "admin",
            "lib",
            "backup::tests::a_stale_member_does_not_make_a_backup_restorable",
        ),
        expected: "",
    },
];
