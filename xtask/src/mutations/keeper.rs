//! Rules of ClickHouse Keeper's extensions.

use super::{Mutation, Test, edit};

const CHILDREN: &str = "crates/oxkeeper-state/src/prepare/overlay/children.rs";
const ENTRIES: &str = "crates/oxkeeper-state/src/tree/read_view/entries.rs";
const LINKS: &str = "crates/oxkeeper-zab/src/links.rs";
const LISTING: &str = "crates/oxkeeper-state/src/serve/listing.rs";
const ROLES: &str = "crates/oxkeeper-replica/src/replica/roles.rs";
const RESULTS: &str = "crates/oxkeeper-state/src/prepare/keeper_results.rs";
const WRITES: &str = "crates/oxkeeper-state/src/prepare/keeper.rs";

const SEEDS: Test =
    Test("sim", "lib", "check::offers::tests::alternating_leaders_keep_their_promises");

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "long-list-shows-a-later-stat",
        bugs: &[],
        rule: "A list that takes several steps shows the stats and ACLs at the zxid of its header.",
        edits: &[edit(ENTRIES, "view.save_entry(tree, node);", "let _ = (view, tree, node);")],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "serve::tests::keeper::lists_in_steps_show_the_tree_as_it_was_when_they_began",
        ),
        expected: "Semantics",
    },
    Mutation {
        name: "list-reveals-a-protected-child",
        bugs: &[],
        rule: "A list with stats or data needs READ on every child.",
        edits: &[edit(
            LISTING,
            "(filter != ChildFilter::All || with_stat || with_data) && !self.may_read",
            "filter != ChildFilter::All && !self.may_read",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "serve::tests::keeper::a_child_without_read_fails_a_list_that_reveals_it_and_is_left_out_of_a_recursive_one",
        ),
        expected: "Semantics",
    },
    Mutation {
        name: "removal-misses-pending-children",
        bugs: &[],
        rule: "A recursive removal deletes the children whose creates are not applied yet.",
        edits: &[edit(
            CHILDREN,
            "let index = self.siblings",
            "if stored.is_some() { return children; }\nlet index = self.siblings",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::keeper::a_recursive_removal_sees_what_is_proposed_and_not_applied",
        ),
        expected: "Semantics",
    },
    Mutation {
        name: "removal-deletes-a-protected-child",
        bugs: &[],
        rule: "A recursive removal needs DELETE in the ACL of every znode of the subtree.",
        edits: &[edit(
            WRITES,
            "self.permit(node, perms::DELETE)?;",
            "if next == 1 { self.permit(node, perms::DELETE)?; }",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::keeper::a_subtree_stays_whole_if_a_znode_forbids_its_removal_or_it_exceeds_a_transaction",
        ),
        expected: "Semantics",
    },
    Mutation {
        name: "removal-ends-at-its-first-record",
        bugs: &[],
        rule: "The records of a recursive removal end with the one that has its path.",
        edits: &[edit(RESULTS, "path == write.path() {", "path.starts_with(&**write.path()) {")],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::keeper::a_multi_has_one_result_for_each_operation",
        ),
        expected: "Overload",
    },
    Mutation {
        name: "promised-connections-stay-open",
        bugs: &[],
        rule: "A leader without Keeper's writes ends the connections that were promised them.",
        edits: &[edit(ROLES, "in promised {", "in promised.into_iter().take(0) {")],
        blind: &[],
        test: SEEDS,
        expected: "KeeperOffer",
    },
    Mutation {
        name: "observer-master-promises-for-itself",
        bugs: &[],
        rule: "An observer master passes on whether its leader serves Keeper's writes.",
        edits: &[edit(
            LINKS,
            "core.leader.up_to_date",
            "crate::LeaderCapabilities { keeper_writes: core.config.keeper_writes, \
             ..core.leader }.up_to_date",
        )],
        blind: &[],
        test: SEEDS,
        expected: "KeeperOffer",
    },
    Mutation {
        name: "read-only-mode-offers-writes",
        bugs: &[],
        rule: "Read-only mode does not offer Keeper's writes, whatever the last leader served.",
        edits: &[edit(
            ROLES,
            "self.offer_keeper_writes(false);",
            "self.update_keeper_offer(false);",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "read_only::read_only_mode_does_not_offer_the_keeper_writes_of_the_last_leader",
        ),
        expected: "KeeperOffer",
    },
];
