//! Rules of sessions, and of the order of replies.

use super::{Mutation, Test, edit};

const SESSION: &str = "crates/oxkeeper-replica/src/session.rs";
const REQUEST: &str = "crates/oxkeeper-replica/src/client/request.rs";
const REPLIES: &str = "crates/oxkeeper-replica/src/client/replies.rs";
const APPLY: &str = "crates/oxkeeper-replica/src/replica/apply.rs";
const CONNECTIONS: &str = "crates/oxkeeper-replica/src/replica/connections.rs";
const IN_FLIGHT: &str = "crates/oxkeeper-replica/src/replica/in_flight.rs";
const SEQUENCER: &str = "crates/oxkeeper-replica/src/replica/sequencer.rs";
const TOUCHES: &str = "crates/oxkeeper-replica/src/replica/touches.rs";

/// All recorded courses: the one that differs is named in the output.
const COURSES: Test = Test("replica", "scenarios", "every_scenario_matches_its_recording");

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "session-expires-early",
        bugs: &[],
        rule: "A session does not expire before its timeout is over.",
        edits: &[
            edit(
                SESSION,
                "        ((now_ms + timeout_ms) / self.tick_ms + 1) * self.tick_ms\n",
                "        ((now_ms + timeout_ms) / self.tick_ms).max(1) * self.tick_ms\n",
            ),
            edit(
                SESSION,
                "        let deadline_ms = ((heard_ms + session.timeout_ms) / tick_ms + 1) * tick_ms;\n",
                "        let deadline_ms = ((heard_ms + session.timeout_ms) / tick_ms).max(1) * tick_ms;\n",
            ),
        ],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "session::tests::a_silent_session_expires_within_one_tick_after_its_timeout_not_sooner",
        ),
        expected: "Sessions",
    },
    Mutation {
        name: "a-new-session-answers-any-request",
        bugs: &[],
        rule: "The transaction that makes a local session global answers no request, whatever its number.",
        edits: &[edit(IN_FLIGHT, "let kind_fits = !opens && (", "let kind_fits = opens || (")],
        blind: &[],
        test: COURSES,
        expected: "",
    },
    Mutation {
        name: "session-never-expires",
        bugs: &[],
        rule: "A silent session expires.",
        edits: &[edit(
            SESSION,
            "                        session.closing = true;\n                        expired.push(id);\n",
            "                        session.closing = true;\n",
        )],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "session::tests::a_silent_session_expires_within_one_tick_after_its_timeout_not_sooner",
        ),
        expected: "Sessions, Ephemerals",
    },
    Mutation {
        name: "sessions-of-a-follower-are-not-reported",
        bugs: &[],
        rule: "A follower reports its clients' signs of life.",
        edits: &[edit(
            TOUCHES,
            "|client| self.is_active(client)",
            "|client| self.is_active(client) && false",
        )],
        blind: &[],
        test: COURSES,
        expected: "Sessions",
    },
    Mutation {
        name: "moved-session-is-served",
        bugs: &[],
        rule: "A request of a session that has moved to another server has no effect.",
        edits: &[edit(
            SESSION,
            "                Some(owner) if owner != from => Err(ErrorCode::SessionMoved),\n",
            "                Some(owner) if owner != from => Ok(()),\n",
        )],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "session::tests::a_request_from_another_server_than_the_owner_has_moved",
        ),
        expected: "Fifo",
    },
    Mutation {
        name: "read-overtakes-a-write",
        bugs: &[],
        rule: "A read behind a write of its session shows that write.",
        edits: &[edit(
            REQUEST,
            "        let is_next = inner.pending.is_empty();\n",
            "        let is_next = inner.pending.len() < 9;\n",
        )],
        blind: &[],
        test: COURSES,
        expected: "Fifo, Linearizability",
    },
    Mutation {
        name: "told-after-seen",
        bugs: &[],
        rule: "A watcher is told of a change before it sees the change.",
        edits: &[
            edit(
                APPLY,
                "self.connections.notify(shared, watcher, zxid, kind, path);",
                "LATE.with_borrow_mut(|late| late.push((watcher, zxid, kind, path.to_owned())));",
            ),
            edit(
                APPLY,
                "            self.answer_in_turn(now, state, header.client_id);\n        }\n        \
                 if header.kind == OpCode::CloseSession.code() {\n",
                "            self.answer_in_turn(now, state, header.client_id);\n        }\n        \
                 for (client, zxid, kind, path) in LATE.take() {\n            \
                 self.connections.notify(&self.shared, client, zxid, kind, &path);\n        }\n        \
                 if header.kind == OpCode::CloseSession.code() {\n",
            ),
            edit(
                APPLY,
                "const SLICE: usize = 64;\n",
                "const SLICE: usize = 64;\n\ntype Late = (oxkeeper_state::watch::WatcherId, oxkeeper_proto::Zxid, EventKind, String);\n\
                 thread_local! {\n    static LATE: std::cell::RefCell<Vec<Late>> = const { \
                 std::cell::RefCell::new(Vec::new()) };\n}\n",
            ),
        ],
        blind: &[],
        test: COURSES,
        expected: "Watches",
    },
    Mutation {
        name: "client-of-the-future-is-served",
        bugs: &[],
        rule: "A client that has seen more than this server is turned away.",
        edits: &[edit(
            REQUEST,
            "        if request.last_zxid_seen > last_zxid.0 {\n",
            "        if request.last_zxid_seen > last_zxid.0.max(request.last_zxid_seen) {\n",
        )],
        blind: &[],
        test: COURSES,
        expected: "MonotonicRead",
    },
    Mutation {
        name: "standalone-answers-before-its-flush",
        bugs: &[],
        rule: "A standalone server answers a write when it is durable.",
        edits: &[edit(
            SEQUENCER,
            "        let durable = self.pending.partition_point(|proposal| proposal.zxid <= zxid);\n",
            "        let durable = self.pending.partition_point(|proposal| proposal.zxid.0 <= zxid.0 + 1);\n",
        )],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "replica::sequencer::tests::nothing_is_released_before_it_is_durable",
        ),
        // The simulator runs ensembles.
        expected: "",
    },
    Mutation {
        name: "replies-behind-the-end",
        bugs: &[],
        rule: "Nothing follows the reply that ends a connection.",
        edits: &[edit(
            REPLIES,
            "        while !self.is_closing() && !self.pending.is_empty() {\n",
            "        while !self.pending.is_empty() {\n",
        )],
        blind: &[],
        test: COURSES,
        expected: "",
    },
    Mutation {
        name: "clients-outlive-the-role",
        bugs: &[],
        rule: "The end of a role ends the connections of its clients.",
        edits: &[edit(CONNECTIONS, "|client| self.close(client)", "|client| self.wake(client)")],
        blind: &[],
        test: COURSES,
        expected: "Liveness, Fifo",
    },
];
