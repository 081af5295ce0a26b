//! Ensemble ids, recovery from a lost majority, restores, and trees that came by SNAP.

use super::{ELECTION, LEARNER_BROADCAST, ROLES};
use crate::mutations::{Mutation, Test, edit};

const IDENTITY: &str = "crates/oxkeeper-zab/src/identity.rs";
const LEADER_IDENTITY: &str = "crates/oxkeeper-zab/src/leader/identity.rs";
const LEARNER_IDENTITY: &str = "crates/oxkeeper-zab/src/learner/identity.rs";
const LINK_IDENTITY: &str = "crates/oxkeeper-zab/src/links/identity.rs";
const RESTORE: &str = "crates/oxkeeper-zab/src/leader/restore.rs";
const REPLICA_RESTORE: &str = "crates/oxkeeper-replica/src/replica/restore.rs";
const STORE: &str = "crates/oxkeeper-node/src/store.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "survivor-follows-another-ensemble",
        bugs: &[],
        rule: "A member with data never votes with another ensemble, or synchronizes from it.",
        edits: &[
            edit(IDENTITY, "            Relation::Foreign\n", "            Relation::Compatible\n"),
            edit(
                LEARNER_IDENTITY,
                "            && ![EnsembleId::NONE, ours].contains(&theirs.id)\n",
                "            && ours == EnsembleId::NONE\n",
            ),
            edit(LINK_IDENTITY, "&& ours != theirs =>", "&& theirs == EnsembleId::NONE =>"),
        ],
        blind: &[],
        test: Test(
            "zab",
            "identity",
            "a_survivor_never_follows_the_ensemble_that_empty_servers_formed",
        ),
        expected: "Identity",
    },
    Mutation {
        name: "ensemble-id-is-chosen-without-a-quorum",
        bugs: &[],
        rule: "A leader chooses an id only after a quorum has reported the ids that it knows.",
        edits: &[edit(
            LEADER_IDENTITY,
            "        core.members.is_quorum(|id| {\n            id == core.config.me\n",
            "        core.members.is_quorum(|id| {\n            id > 0\n",
        )],
        blind: &[],
        test: Test("zab", "identity", "two_ids_are_never_confirmed_for_one_history"),
        expected: "",
    },
    Mutation {
        name: "recovery-does-not-overrule",
        bugs: &[],
        rule: "After `oxkeeper recover`, the members of another ensemble take the survivor's data.",
        edits: &[edit(
            IDENTITY,
            "            Relation::Overrules\n",
            "            Relation::Foreign\n",
        )],
        blind: &[],
        test: Test("zab", "identity", "recover_brings_the_ensemble_back_in_any_order"),
        expected: "Liveness",
    },
    Mutation {
        name: "standalone-data-yields-to-new-members",
        bugs: &[],
        rule: "A server that ran alone refuses an ensemble that its new members have founded.",
        edits: &[edit(
            "crates/oxkeeper-zab/src/core.rs",
            "theirs.founded && theirs.recovery == 0;",
            "theirs.founded && theirs.recovery == 1;",
        )],
        blind: &[],
        test: Test(
            "zab",
            "identity",
            "a_server_that_ran_alone_refuses_new_members_that_began_empty_until_it_is_recovered",
        ),
        expected: "Identity",
    },
    Mutation {
        name: "recovery-reuses-epochs-of-the-backup",
        bugs: &[],
        rule: "A recovered ensemble continues above every epoch that the backup has seen.",
        edits: &[edit(
            ROLES,
            "self.core.accepted < self.core.identities.used_epoch {",
            "self.core.accepted < self.core.identities.used_epoch.min(1) {",
        )],
        blind: &[],
        test: Test(
            "zab",
            "identity",
            "a_recovery_continues_above_the_epoch_of_the_backup_whichever_survivor_leads",
        ),
        expected: "Recovery",
    },
    Mutation {
        name: "replaced-history-is-deleted",
        bugs: &[],
        rule: "A history that a SNAP replaces is set aside if it may hold the last copy of a write.",
        edits: &[edit(
            super::LOG_WRITER,
            "self.set_aside_for(&snapshot, relation).map_err(|error| self.poison(error))?",
            "true",
        )],
        blind: &[],
        test: Test(
            "storage",
            "set_aside",
            "a_leader_with_a_different_tree_is_noticed_whatever_its_zxid",
        ),
        expected: "Kept",
    },
    Mutation {
        name: "candidate-without-weight-is-never-supported",
        bugs: &[],
        rule: "A candidate that gets its weight by a pending change can be elected.",
        edits: &[edit(ELECTION, "members.is_dynamic() && from != vote.leader;", "from < 0;")],
        blind: &[],
        test: Test(
            "zab",
            "members",
            "a_candidate_without_weight_is_supported_if_another_member_votes_for_it",
        ),
        expected: "",
    },
    Mutation {
        name: "fuzzy-tree-is-served",
        bugs: &[],
        rule: "A learner serves a snapshot only after the commits within it are applied.",
        edits: &[edit(
            LEARNER_BROADCAST,
            "        if core.fuzzy {\n",
            "        if core.fuzzy && epoch == 0 {\n",
        )],
        blind: &[],
        test: Test(
            "zab",
            "slow_snapshots",
            "a_follower_serves_a_snapshot_only_once_the_commits_within_it_are_applied",
        ),
        expected: "Accusation",
    },
    Mutation {
        name: "restore-stays-in-a-low-epoch",
        bugs: &[],
        rule: "After a restore the ensemble goes on in an epoch above the backup's.",
        edits: &[edit(RESTORE, "if core.accepted < above {", "if core.accepted < above.min(1) {")],
        blind: &[],
        test: Test("zab", "restore", "the_ensemble_goes_on_in_an_epoch_above_the_backups"),
        expected: "Restore",
    },
    Mutation {
        name: "second-restore-disturbs-the-first",
        bugs: &[],
        rule: "A restore that overlaps another leaves it alone.",
        edits: &[edit(
            REPLICA_RESTORE,
            "matches!(self.restored, Restored::Waiting | Restored::Saving) {",
            "matches!(self.restored, Restored::Waiting) {",
        )],
        blind: &[],
        test: Test("node", "restore", "a_second_restore_does_not_disturb_the_one_in_progress"),
        expected: "Liveness",
    },
    Mutation {
        name: "snapshot-is-ahead-of-the-epoch-files",
        bugs: &[],
        rule: "An observer that keeps its history in memory starts again after a backup.",
        edits: &[edit(STORE, "            self.epochs.cover(zxid.epoch())?;\n", "")],
        blind: &[],
        test: Test(
            "node",
            "restore",
            "a_snapshot_that_is_ahead_of_the_log_and_the_epoch_files_does_not_prevent_a_start",
        ),
        expected: "Storage",
    },
];
