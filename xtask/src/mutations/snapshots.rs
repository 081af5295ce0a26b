//! Rules of exact snapshots.

use super::{Mutation, Test, edit};

const WALK: &str = "crates/oxkeeper-state/src/walk.rs";
const FROZEN: &str = "crates/oxkeeper-state/src/tree/frozen.rs";
const STATE: &str = "crates/oxkeeper-state/src/state.rs";
const LOAD: &str = "crates/oxkeeper-state/src/load.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "snapshot-skips-znodes-above-its-zxid",
        bugs: &[],
        rule: "A snapshot has every znode, also those whose czxid is above the state's zxid.",
        edits: &[edit(
            WALK,
            "            self.nodes += put_with_ancestors(&mut view, &state.tree, node, &mut parent, out);\n",
            "            let live = state.tree.at_slot(node.slot()).filter(|_| view.saved_bytes() == 0);\n            if live.is_some_and(|node| state.tree.persisted(node).czxid > self.zxid.0) && view.contains(&state.tree, node) {\n                view.take_stat(&state.tree, node);\n            }\n            self.nodes += put_with_ancestors(&mut view, &state.tree, node, &mut parent, out);\n",
        )],
        blind: &[],
        test: Test("state", "walk", "znodes_whose_zxids_are_above_the_states_are_written"),
        expected: "Digest",
    },
    Mutation {
        name: "backup-opens-an-acl",
        bugs: &[],
        rule: "A znode whose ACL changes during a snapshot is written with the ACL that it had before.",
        edits: &[edit(
            FROZEN,
            "                    (tree.persisted(node), tree.acl(node))\n                });\n",
            "                    (tree.persisted(node), tree.acl(node))\n                });\n                if mutation == Mutation::Acl {\n                    self.stats.entry(node).and_modify(|saved| saved.1 = crate::OPEN_ACL);\n                }\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "walk",
            "an_acl_that_changes_during_a_snapshot_is_never_written_as_open",
        ),
        expected: "Backup",
    },
    Mutation {
        name: "backup-is-fuzzy",
        bugs: &[],
        rule: "A snapshot is exactly the state at its beginning, with every multi whole or absent.",
        edits: &[edit(
            FROZEN,
            "            open: true,\n",
            "            open: true,\n            fuzzy: true,\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "walk",
            "a_snapshot_taken_amid_transactions_is_exactly_the_state_at_its_beginning",
        ),
        expected: "Storage",
    },
    Mutation {
        name: "digest-mismatch-is-not-logged",
        bugs: &[],
        rule: "The first digest mismatch is logged at ERROR with the zxid and both digests.",
        edits: &[edit(STATE, "            tracing::error!(\n", "            tracing::trace!(\n")],
        blind: &[],
        test: Test(
            "state",
            "mismatch",
            "the_first_mismatch_is_remembered_and_logged_and_few_of_the_later_ones_are_logged",
        ),
        expected: "",
    },
    Mutation {
        name: "fuzzy-file-without-digest-counts-as-exact",
        bugs: &[],
        rule: "A tree is not exact while its stats hold zxids that the replay has not reached.",
        edits: &[edit(
            LOAD,
            "Trust::Presumed { newest: self.newest };\n",
            "Trust::Presumed { newest: self.newest.min(zxid) };\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "exactness",
            "a_fuzzy_snapshot_is_exact_only_when_the_log_reaches_its_end",
        ),
        expected: "",
    },
];
