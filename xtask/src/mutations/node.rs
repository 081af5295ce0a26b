//! Rules of what servers and simulator have in common.

use super::{Mutation, Test, edit};

const STORE: &str = "crates/oxkeeper-node/src/store.rs";
const STREAM: &str = "crates/oxkeeper-node/src/stream.rs";
const SNAPSHOT: &str = "crates/oxkeeper-node/src/snapshot.rs";

const fn node(name: &'static str) -> Test {
    Test("node", "node", name)
}

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "purge-decides-long-before-it-removes",
        bugs: &[],
        rule: "A purge in progress chooses its files again after the history has changed.",
        edits: &[edit(STORE, "                self.purger.suspend();\n", "")],
        blind: &[],
        test: node("a_purge_in_progress_does_not_remove_the_snapshot_that_a_truncation_has_left"),
        expected: "Storage",
    },
    Mutation {
        name: "stream-goes-on-in-another-tree",
        bugs: &[],
        rule: "A stream whose tree is replaced under it never comes to its end.",
        edits: &[edit(
            STREAM,
            "        if self.shared.state_id() != self.state_id {\n",
            "        if self.shared.state_id() != self.state_id && bytes == 0 {\n",
        )],
        blind: &[],
        test: node("a_stream_whose_tree_is_replaced_under_it_never_comes_to_its_end"),
        expected: "Digest",
    },
    Mutation {
        name: "snapshot-of-two-trees",
        bugs: &[],
        rule: "A snapshot whose tree is replaced under it is given up.",
        edits: &[
            edit(
                SNAPSHOT,
                "            if self.shared.state_id() != begun.state {\n",
                "            if self.shared.state_id() != begun.state && size.nodes == 0 {\n",
            ),
            edit(
                SNAPSHOT,
                "            if self.shared.state_id() != began_in {\n",
                "            if self.shared.state_id() != began_in && walk.nodes() == 0 {\n",
            ),
        ],
        blind: &[],
        test: node("a_snapshot_whose_tree_is_replaced_under_it_is_given_up"),
        expected: "Digest",
    },
    Mutation {
        name: "snapshot-of-a-replaced-history",
        bugs: &[],
        rule: "A periodic snapshot of a history that was cut or replaced meanwhile gets no name.",
        edits: &[edit(
            STORE,
            "|_| history == self.history && !self.replacing",
            "|_| history == self.history || !self.snapshot_running",
        )],
        blind: &[],
        test: node("a_snapshot_of_a_replaced_history_is_not_published"),
        expected: "Digest",
    },
    Mutation {
        name: "disk-work-overtakes-appends",
        bugs: &[],
        rule: "What was appended is durable before anything behind it begins.",
        edits: &[edit(
            STORE,
            "                    if std::mem::take(&mut appended) {\n                        \
             self.sync(done)?;\n                    }\n",
            "",
        )],
        blind: &[],
        test: node("appends_are_durable_before_a_later_operation_begins"),
        expected: "CommittedHistory, Durability",
    },
];
