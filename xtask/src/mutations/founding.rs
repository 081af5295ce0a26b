//! Rules that keep empty pods from founding a second ensemble: see `docs/spec/kubernetes.md` 8.6.

use super::{Mutation, Test, edit};

const DECISION: &str = "crates/oxkeeper-node/src/founding.rs";
const ELECTION: &str = "crates/oxkeeper-zab/src/election.rs";
const SURVEY: &str = "crates/oxkeeper-server/src/driver/founding/survey.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "emptied-minority-founds",
        bugs: &[],
        rule: "Empty pods that may be a minority of the members found no ensemble.",
        edits: &[edit(
            DECISION,
            " || !is_majority || may_be_minority",
            " || (!is_majority && may_be_minority)",
        )],
        blind: &[],
        test: Test("node", "lib", "founding::tests::an_emptied_minority_never_founds_an_ensemble"),
        expected: "",
    },
    Mutation {
        name: "silent-pod-is-ignored",
        bugs: &[],
        rule: "No ensemble is founded while a running pod has not answered.",
        edits: &[edit(DECISION, "pods.contains(&Pod::Silent) || ", "")],
        blind: &[],
        test: Test(
            "node",
            "lib",
            "founding::tests::one_pod_that_has_data_or_is_silent_stops_any_majority",
        ),
        expected: "",
    },
    Mutation {
        name: "waiting-pod-elects",
        bugs: &[],
        rule: "An empty pod elects no empty leader before it has asked the other pods.",
        edits: &[edit(
            ELECTION,
            "!members.may_found && self.proposal.is_for_empty_server()",
            "false",
        )],
        blind: &[],
        test: Test("zab", "founding", "empty_servers_elect_no_leader_until_they_may"),
        expected: "",
    },
    Mutation {
        name: "waiting-pod-follows",
        bugs: &[],
        rule: "An empty pod follows no empty leader before it has asked the other pods.",
        edits: &[edit(
            ELECTION,
            "vote.is_for_empty_server() { !looks }",
            "vote.is_for_empty_server() { false }",
        )],
        blind: &[],
        test: Test("zab", "founding", "a_waiting_server_does_not_follow_an_empty_leader"),
        expected: "",
    },
    Mutation {
        name: "old-vote-proves-emptiness",
        bugs: &[],
        rule: "The vote that a server repeats on a new connection does not show it to be empty.",
        edits: &[edit(SURVEY, "link.has_voted && !has_data", "!has_data")],
        blind: &[],
        test: Test(
            "server",
            "lib",
            "driver::founding::survey::tests::a_repeated_vote_does_not_prove_that_a_pod_is_empty",
        ),
        expected: "",
    },
];
