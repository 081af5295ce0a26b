//! Rules of a quick change of leader.

use super::{Mutation, Test, edit};

const APPLY: &str = "crates/oxkeeper-replica/src/replica/apply.rs";
const CONNECTIONS: &str = "crates/oxkeeper-replica/src/replica/connections.rs";
const ROLES: &str = "crates/oxkeeper-replica/src/replica/roles.rs";
const CORE: &str = "crates/oxkeeper-zab/src/core.rs";
const FAILOVER: &str = "crates/oxkeeper-zab/src/zab/failover.rs";
const HEARTBEATS: &str = "crates/oxkeeper-zab/src/leader/heartbeats.rs";

const fn test(path: &'static str) -> Test {
    Test("replica", "order", path)
}

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "held-clients-see-uncommitted-writes",
        bugs: &[],
        rule: "While clients are held through an election, nothing uncommitted reaches the tree.",
        edits: &[edit(APPLY, "is_empty() || self.holds_clients() {", "is_empty() {")],
        blind: &[],
        test: test(
            "failover::a_write_that_survives_is_answered_once_and_only_when_it_is_committed",
        ),
        expected: "Durability",
    },
    Mutation {
        name: "committed-write-is-sent-again",
        bugs: &[],
        rule: "After an election, only the writes that were not committed are sent again.",
        edits: &[edit(
            ROLES,
            "let held = self.holds_clients();\n",
            "let held = self.holds_clients();\nif held { self.requeue_unanswered(now); }\n",
        )],
        blind: &[],
        test: test(
            "failover::a_write_that_survives_is_answered_once_and_only_when_it_is_committed",
        ),
        expected: "Fifo",
    },
    Mutation {
        name: "hold-resumes-in-the-same-epoch",
        bugs: &[],
        rule: "Held clients are served again only in the next epoch.",
        edits: &[edit(
            "crates/oxkeeper-zab/src/clients.rs",
            "held + 1 != epoch ||",
            "held + 1 < epoch ||",
        )],
        blind: &[],
        test: test("failover::clients_are_disconnected_after_a_snapshot_and_by_the_same_leader"),
        expected: "",
    },
    Mutation {
        name: "move-record-is-ignored",
        bugs: &[],
        rule: "The write of a connection that its session has left is not sent to the next leader.",
        edits: &[edit(
            APPLY,
            "} else if is_move_record(payload)",
            "} else if is_move_record(payload) && false",
        )],
        blind: &[],
        test: test(
            "failover::the_write_of_a_connection_that_its_session_has_left_is_not_sent_again",
        ),
        expected: "",
    },
    Mutation {
        name: "unconfirmed-move-is-held",
        bugs: &[],
        rule: "A connection whose move record may be lost is not held.",
        edits: &[edit(
            CONNECTIONS,
            "records.unconfirmed(last_applied).chain",
            "records.unconfirmed(last_applied).take(0).chain",
        )],
        blind: &[],
        test: test("failover::a_connection_whose_move_record_may_be_lost_is_closed"),
        expected: "",
    },
    Mutation {
        name: "one-learner-gives-up-the-leader",
        bugs: &[],
        rule: "A learner leaves a silent leader early only if a quorum has lost it.",
        edits: &[edit(
            FAILOVER,
            "core.members.is_quorum(has_lost) {",
            "has_lost(core.config.me) {",
        )],
        blind: &[],
        test: test("failover::one_member_that_hears_nothing_disturbs_nobody"),
        expected: "",
    },
    Mutation {
        name: "joining-member-ignores-suspicions",
        bugs: &[],
        rule: "A member that is still joining helps to replace a silent leader.",
        edits: &[edit(FAILOVER, "learner.join_suspicion(&self.core);", "")],
        blind: &[],
        test: test(
            "failover::a_leader_that_freezes_while_it_synchronizes_members_is_replaced_as_quickly",
        ),
        expected: "",
    },
    Mutation {
        name: "joining-member-gets-no-heartbeats",
        bugs: &[],
        rule: "A leader sends heartbeats during the synchronization.",
        edits: &[edit(HEARTBEATS, "link.stage != Stage::UpToDate", "link.stage == Stage::New")],
        blind: &[],
        test: test(
            "failover::a_leader_that_freezes_while_it_synchronizes_members_is_replaced_as_quickly",
        ),
        expected: "",
    },
    Mutation {
        name: "observer-needs-election-connections",
        bugs: &[],
        rule: "An observer holds its clients before it has connected to the voters.",
        edits: &[edit(FAILOVER, "!members.is_voter(me) || ", "")],
        blind: &[],
        test: test("failover::an_observer_holds_its_clients_without_election_connections"),
        expected: "",
    },
    Mutation {
        name: "synchronized-member-counts-as-empty",
        bugs: &[],
        rule: "A member with the ensemble's id has a vote.",
        edits: &[edit(CORE, "has_id && theirs.id", "has_id && false && theirs.id")],
        blind: &[],
        test: Test("zab", "lost_disk", "a_member_with_the_ensemble_id_is_not_empty_any_more"),
        expected: "",
    },
    Mutation {
        name: "leader-waits-for-an-observer",
        bugs: &[],
        rule: "A leader steps down if a proposed configuration needs an observer's ACK.",
        edits: &[edit(
            "crates/oxkeeper-zab/src/leader.rs",
            "!(is_changing &&",
            "!(false && is_changing &&",
        )],
        blind: &[],
        test: Test(
            "zab",
            "members",
            "a_change_that_needs_an_observer_does_not_block_writes_for_ever",
        ),
        expected: "",
    },
];
