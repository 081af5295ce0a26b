//! Rules that keep a timeline to one history, and its status true.

use super::{Mutation, Test, edit};

const AUDIT: &str = "crates/oxkeeper-backup/src/audit.rs";
const CATALOG: &str = "crates/oxkeeper-backup/src/catalog.rs";
const FOLLOW: &str = "crates/oxkeeper-backup/src/upload/follow.rs";
const PROOF: &str = "crates/oxkeeper-backup/src/upload/proof.rs";
const ROUND: &str = "crates/oxkeeper-backup/src/upload/round.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "claim-is-not-answered",
        bugs: &[],
        rule: "A live uploader refuses the claim of a clone.",
        edits: &[edit(ROUND, "|| timeline.is_claimed()", "")],
        blind: &[],
        test: Test(
            "backup",
            "clones",
            "a_clone_never_takes_the_timeline_of_a_live_server_and_both_report_it",
        ),
        expected: "",
    },
    Mutation {
        name: "addresses-are-ignored",
        bugs: &[],
        rule: "An ensemble at other addresses never continues a timeline.",
        edits: &[edit(PROOF, "|| is_separate {", "|| is_separate && false {")],
        blind: &[],
        test: Test(
            "backup",
            "clones",
            "a_clone_at_other_addresses_leaves_the_timeline_to_an_ensemble_that_is_down",
        ),
        expected: "",
    },
    Mutation {
        name: "ensemble-id-is-proof",
        bugs: &[],
        rule: "An equal ensemble id does not prove the same history.",
        edits: &[edit(
            PROOF,
            "_ if has_same_tree(",
            "_ if kinship == Kinship::Same || has_same_tree(",
        )],
        blind: &[],
        test: Test(
            "backup",
            "clones",
            "an_ensemble_that_is_restored_from_older_files_begins_a_timeline",
        ),
        expected: "",
    },
    Mutation {
        name: "proof-outlives-the-history",
        bugs: &[],
        rule: "A replaced history needs new proof.",
        edits: &[edit(FOLLOW, "*proven != history", "*proven != history && false")],
        blind: &[],
        test: Test(
            "backup",
            "clones",
            "a_history_that_was_replaced_while_the_server_ran_needs_new_proof",
        ),
        expected: "",
    },
    Mutation {
        name: "audit-ignores-missing-objects",
        bugs: &[],
        rule: "A time is restorable only if its objects exist.",
        edits: &[edit(AUDIT, "store.get(&name).await?;", "let _ = store.get(&name).await;")],
        blind: &[],
        test: Test(
            "backup",
            "health",
            "the_loss_of_any_object_of_the_newest_chain_is_reported_and_repaired",
        ),
        expected: "",
    },
    Mutation {
        name: "unanswered-manifest-is-forgotten",
        bugs: &[],
        rule: "One process never sends two manifests with one name.",
        edits: &[edit(CATALOG, "*earlier != name", "*earlier != name || true")],
        blind: &[],
        test: Test("backup", "health", "a_manifest_that_arrives_late_does_not_undo_a_prune"),
        expected: "",
    },
];
