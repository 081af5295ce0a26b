//! Rules of the continuous backup.

use super::{Mutation, Test, edit};

const POSITION: &str = "crates/oxkeeper-node/src/backup.rs";
const LOG_TAIL: &str = "crates/oxkeeper-backup/src/upload/log_tail.rs";
const SNAPSHOT_FILE: &str = "crates/oxkeeper-backup/src/upload/snapshot_file.rs";
const RETENTION: &str = "crates/oxkeeper-backup/src/retention.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "uncommitted-transactions-are-uploaded",
        bugs: &[],
        rule: "A backup holds only transactions that are committed.",
        edits: &[
            edit(LOG_TAIL, "            if committed < zxid {\n", "            if false {\n"),
            edit(
                LOG_TAIL,
                "self.committed <= end.through && (",
                "false && self.committed <= end.through && (",
            ),
            edit(POSITION, "(is_serving && state", "((is_serving || true) && state"),
        ],
        blind: &[],
        test: Test("backup", "upload", "only_committed_transactions_are_uploaded"),
        expected: "Uploaded",
    },
    Mutation {
        name: "backup-crosses-a-snap",
        bugs: &[],
        rule: "A backup never continues its log across transactions that only a snapshot has.",
        edits: &[
            edit(LOG_TAIL, "Gap(_) => false,", "Gap(known) => known.is_some(),"),
            edit(
                LOG_TAIL,
                "self.snapshots.iter().any(|zxid| after < *zxid && *zxid <= until)",
                "self.snapshots.iter().any(|zxid| after < *zxid && *zxid <= until) && false",
            ),
            edit(
                LOG_TAIL,
                "self.has_end && evidence.never_had",
                "(self.has_end || true) && evidence.never_had",
            ),
        ],
        blind: &[],
        test: Test("backup", "upload", "transactions_that_only_a_snapshot_has_brought_are_a_gap"),
        expected: "Uploaded",
    },
    Mutation {
        name: "uploaded-snapshot-is-not-checked",
        bugs: &[],
        rule: "A snapshot whose seal is wrong does not become part of a backup.",
        edits: &[edit(SNAPSHOT_FILE, "if self.seals.after_seal(0).is_none() {", "if false {")],
        blind: &[],
        test: Test("backup", "upload", "a_damaged_local_snapshot_is_not_uploaded"),
        expected: "Uploaded",
    },
    Mutation {
        name: "prune-deletes-listed-objects",
        bugs: &[],
        rule: "A prune keeps the objects that the manifest names through an index.",
        edits: &[edit(
            RETENTION,
            "open.extend(named.listed_by(&segment.object, listed)?);",
            "named.listed_by(&segment.object, listed)?;",
        )],
        blind: &[],
        test: Test(
            "backup",
            "retention",
            "every_time_in_the_window_stays_restorable_and_the_store_stops_growing",
        ),
        expected: "Uploaded",
    },
];
