//! Rules of the order of a session's requests, across transfers and reconnects.

use super::{Mutation, Test, edit};

const IN_FLIGHT: &str = "crates/oxkeeper-replica/src/replica/in_flight.rs";
const MOVES: &str = "crates/oxkeeper-replica/src/replica/moves.rs";
const CLIENT_REQUESTS: &str = "crates/oxkeeper-replica/src/replica/requests.rs";
const ROLES: &str = "crates/oxkeeper-replica/src/replica/roles.rs";
const SEQUENCER: &str = "crates/oxkeeper-replica/src/replica/sequencer.rs";
const SESSIONS: &str = "crates/oxkeeper-replica/src/replica/sessions.rs";
const REQUESTS: &str = "crates/oxkeeper-zab/src/leader/requests.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "syncs-are-resent-after-writes",
        bugs: &[],
        rule: "A leadership transfer keeps the order of syncs and writes.",
        edits: &[edit(
            ROLES,
            "            let is_connected = |request: &InFlight|",
            "            let mut requests = Vec::from(requests);\n            requests.sort_by_key(|request| matches!(request.kind, InFlightKind::Sync { .. }));\n            let is_connected = |request: &InFlight|",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "pipelines::requests_that_the_old_leader_never_got_keep_their_order",
        ),
        expected: "Assertion",
    },
    Mutation {
        name: "a-write-overtakes-a-waiting-sync",
        bugs: &[],
        rule: "A sync is answered before a later write of its connection.",
        edits: &[
            edit(REQUESTS, "|sync| sync.after < zxid", "|sync| sync.after < zxid.min(Zxid::ZERO)"),
            edit(
                CLIENT_REQUESTS,
                "            if reports_moved_session(&payload.txn) {\n",
                "            if matches!(request.kind, InFlightKind::Sync { .. }) {\n                // The sync is forgotten.\n            } else if reports_moved_session(&payload.txn) {\n",
            ),
        ],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "pipelines::a_write_does_not_overtake_a_sync_that_waits_for_a_quorum",
        ),
        expected: "Assertion",
    },
    Mutation {
        name: "a-draining-leader-takes-requests",
        bugs: &[],
        rule: "A leader that drops forwarded writes answers no later sync.",
        edits: &[
            edit(
                REQUESTS,
                "        if self.is_draining() || self.is_retiring() || self.is_restoring() {\n",
                "        let drops = self.is_draining() || self.is_retiring() || self.is_restoring();\n        if drops && request.op != OpCode::Sync.code() {\n",
            ),
            // The session's single queue is a second guard, which would hide the first from clients.
            edit(
                IN_FLIGHT,
                "queue.pop_front_if(|request| request.is_ready(self.syncs_done))",
                "queue.iter().enumerate().position(|(at, request)| request.is_ready(self.syncs_done) && (at == 0 || matches!(request.kind, InFlightKind::Sync { .. }))).and_then(|at| queue.remove(at))",
            ),
        ],
        blind: &[],
        test: Test(
            "zab",
            "sync_order",
            "a_draining_leader_does_not_answer_a_sync_after_a_write_that_it_drops",
        ),
        expected: "",
    },
    Mutation {
        name: "no-barrier-after-a-reconnect",
        bugs: &[],
        rule: "A learner answers no write with the transaction of an earlier connection.",
        edits: &[edit(
            MOVES,
            "let needs_barrier = may_have_writes && self.serving.service() == Service::Full;",
            "let needs_barrier = may_have_writes && self.is_leader();",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_write_never_gets_the_result_of_an_earlier_connection",
        ),
        expected: "Fifo",
    },
    Mutation {
        name: "an-earlier-proposal-answers-a-write",
        bugs: &[],
        rule: "A leader answers no write with a transaction that was proposed before it.",
        edits: &[edit(IN_FLIGHT, "zxid.0 <= header.zxid", "zxid.0 != i64::MAX")],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_write_never_gets_the_result_of_an_earlier_connection",
        ),
        expected: "Fifo",
    },
    Mutation {
        name: "an-expiry-answers-xid-0",
        bugs: &[],
        rule: "A session expiry answers no write, whatever its xid.",
        edits: &[edit(
            IN_FLIGHT,
            "(closes == write.request.closes_session() || failed)",
            "(closes == write.request.closes_session() || failed || closes)",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_session_expiry_does_not_answer_a_write_with_xid_0",
        ),
        expected: "Sessions",
    },
    Mutation {
        name: "a-learner-is-not-told-of-a-move",
        bugs: &[],
        rule: "The connection that a session has left gets no result of the new connection.",
        edits: &[edit(
            MOVES,
            "learner != to && from.is_none_or(|from| from == learner)",
            "learner != to && from.is_none_or(|from| from == learner) && session == 0",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_connection_that_its_session_has_left_never_gets_the_result_of_the_new_one",
        ),
        expected: "Fifo, Linearizability",
    },
    Mutation {
        name: "an-ended-connection-serves-a-session",
        bugs: &[],
        rule: "A connection that ends during its handshake does not shorten its session.",
        edits: &[edit(
            SESSIONS,
            "        if client.session() == session {\n",
            "        if client.session() == session || client.is_closing() {\n",
        )],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_connection_that_ends_during_its_handshake_does_not_shorten_the_session",
        ),
        expected: "Sessions",
    },
    Mutation {
        name: "the-leader-holds-nothing-back",
        bugs: &[],
        rule: "A leader holds requests back instead of exceeding its queue limit.",
        edits: &[edit(
            SEQUENCER,
            "                full || limit / 2 < lag_bytes\n",
            "                (full || limit / 2 < lag_bytes) && limit == 0\n",
        )],
        blind: &[],
        test: Test("replica", "order", "congestion::a_burst_waits_for_slow_disks"),
        expected: "Overload",
    },
    Mutation {
        name: "read-only-mode-serves-a-fuzzy-tree",
        bugs: &[],
        rule: "Read-only mode serves only an exact tree.",
        edits: &[edit(
            ROLES,
            "self.zab().is_none_or(Zab::has_exact_tree) && self.shared.state.read().is_exact()",
            "self.zab().is_some() || self.shared.state.read().is_exact()",
        )],
        blind: &[],
        test: Test("replica", "order", "read_only::a_server_without_a_leader_serves_no_fuzzy_tree"),
        expected: "ExactTree",
    },
    Mutation {
        name: "closed-link-disconnects-session",
        bugs: &[],
        rule: "A late write on a closed link leaves the session's current connection open.",
        edits: &[edit(MOVES, "if learner.is_none_or(", "if learner.is_some_and(")],
        blind: &[],
        test: Test(
            "replica",
            "order",
            "reconnects::a_late_write_on_a_closed_link_does_not_disconnect_the_session_at_an_observer_master",
        ),
        expected: "",
    },
];
