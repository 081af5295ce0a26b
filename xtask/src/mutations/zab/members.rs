//! Who belongs to the ensemble, and whose vote counts.

use super::{DISCOVERY, ELECTION, LEADER, MEMBERSHIP};
use crate::mutations::{Mutation, Test, edit};

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "change-without-the-new-members",
        bugs: &[],
        rule: "A change of members is in force once a quorum of the old and one of the new has it.",
        edits: &[edit(
            LEADER,
            "            if !core.members.is_quorum(logged) {\n",
            "            if !core.members.committed().is_quorum(logged) {\n",
        )],
        blind: &[],
        test: Test("zab", "members", "a_change_is_committed_by_both_sides_or_not_at_all"),
        expected: "Members",
    },
    Mutation {
        name: "old-members-forgotten-in-a-crash",
        bugs: &[],
        rule: "While a change is under way, a restart still needs a quorum of the old members, too.",
        edits: &[edit(
            MEMBERSHIP,
            "        if self.committed.version != 0 {\n            self.propose(logged);\n",
            "        if self.committed.version != 0 {\n            self.activate(logged);\n",
        )],
        blind: &[],
        test: Test("zab", "lib", "membership::tests::a_change_found_in_the_log_needs_both_sides"),
        expected: "Members",
    },
    Mutation {
        name: "outdated-members-decide-alone",
        bugs: &[],
        rule: "Members that the log has seen replaced elect nobody without those who came after them.",
        edits: &[edit(
            MEMBERSHIP,
            "            self.logged = Some(Arc::new(logged));\n",
            "            drop(logged);\n",
        )],
        blind: &[],
        test: Test("zab", "members", "members_that_the_log_has_seen_replaced_do_not_decide_alone"),
        expected: "AckedIsDurable",
    },
    Mutation {
        name: "empty-disk-votes",
        bugs: &[],
        rule: "A member that has lost its disk does not make another lead who knows that it had one.",
        edits: &[
            edit(
                ELECTION,
                "        vote.leader != self.me || !members.voted.has_lost_data(id)\n",
                "        vote.leader != self.me || !members.voted.has_lost_data(id) || id > 0\n",
            ),
            edit(
                DISCOVERY,
                "            let lost_data = core.members.voted.has_lost_data(server);\n",
                "            let lost_data = false;\n",
            ),
        ],
        blind: &[],
        test: Test("zab", "lost_disk", "the_vote_of_a_member_that_lost_its_data_elects_no_leader"),
        expected: "CommittedHistory, Durability",
    },
];
