//! Rules of sessions that end in steps.

use super::{Mutation, Test, edit};

const ENDING: &str = "crates/oxkeeper-state/src/ending.rs";
const PARKED: &str = "crates/oxkeeper-replica/src/replica/leading/backlog/parked.rs";
const STEPS: &str = "crates/oxkeeper-state/src/prepare/close_steps.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "reads-see-an-ending-session",
        bugs: &[],
        rule: "No read shows the children of a parent that has lost only some of a session's ephemerals.",
        edits: &[edit(
            ENDING,
            "Scope::Children => self.may_have_ending_child(node),",
            "Scope::Children => self.may_have_ending_child(node) && path.is_empty(),",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::close_steps::only_reads_that_show_an_ephemeral_wait",
        ),
        expected: "Ephemerals",
    },
    Mutation {
        name: "writes-see-an-ending-session",
        bugs: &[],
        rule: "No write depends on a remaining ephemeral of an ending session.",
        edits: &[edit(
            STEPS,
            "state.has_ending_sessions() && parse(op, body)",
            "!state.has_ending_sessions() && parse(op, body)",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::close_steps::only_writes_that_depend_on_an_ephemeral_wait",
        ),
        expected: "Ephemerals",
    },
    Mutation {
        name: "a-session-overtakes-its-parked-write",
        bugs: &[],
        rule: "A session's requests wait behind its write that waits for an ending session.",
        edits: &[edit(
            PARKED,
            "session.map(Sequence::Session)",
            "session.filter(|_| false).map(Sequence::Session)",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "ending_sessions::later_writes_of_the_same_session_keep_their_order",
        ),
        expected: "Fifo",
    },
    Mutation {
        name: "a-sync-overtakes-a-parked-sync",
        bugs: &[],
        rule: "A learner's syncs are answered in order, also while one of them waits behind a write.",
        edits: &[edit(PARKED, "Class::Ordered", "Class::Resume")],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "ending_sessions::the_syncs_of_one_learner_keep_their_order",
        ),
        expected: "Fifo",
    },
];
