//! Rules on which lock recipes rely: see `docs/guarantees.md`.

use super::{Mutation, Test, edit};

const BARRIER: &str = "crates/oxkeeper-replica/src/client/barrier.rs";
const CLIENT: &str = "crates/oxkeeper-replica/src/client.rs";
const CONTACTS: &str = "crates/oxkeeper-replica/src/replica/leading/contacts.rs";
const LEADING: &str = "crates/oxkeeper-replica/src/replica/leading.rs";
const LEASES: &str = "crates/oxkeeper-replica/src/replica/leases.rs";
const MOVES: &str = "crates/oxkeeper-replica/src/replica/moves.rs";
const SESSIONS: &str = "crates/oxkeeper-replica/src/replica/sessions.rs";
const LEASE: &str = "crates/oxkeeper-replica/src/lease.rs";
const FAILOVER: &str = "crates/oxkeeper-zab/src/failover.rs";

const fn test(path: &'static str) -> Test {
    Test("replica", "order", path)
}

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "read-overtakes-the-barrier",
        bugs: &[],
        rule: "A resumed session reads the writes of its earlier connections.",
        edits: &[edit(
            BARRIER,
            "matches!(OpCode::from_code(op),",
            "OpCode::from_code(op).is_some_and(OpCode::is_read) || matches!(OpCode::from_code(op),",
        )],
        blind: &[],
        test: test("reconnects::a_resumed_session_reads_its_unanswered_write_on_every_member"),
        expected: "Fifo",
    },
    Mutation {
        name: "barrier-is-lost-in-an-election",
        bugs: &[],
        rule: "A barrier without an answer is sent to the next leader.",
        edits: &[edit(
            MOVES,
            "if client.awaits_barrier() {",
            "if client.awaits_barrier() && false {",
        )],
        blind: &[],
        test: test("reconnects::a_read_that_waits_for_its_barrier_is_answered_after_an_election"),
        expected: "Answered",
    },
    Mutation {
        name: "inherited-sessions-expire-early",
        bugs: &[],
        rule: "After a silent leader, no session expires earlier than in Apache ZooKeeper.",
        edits: &[edit(
            LEADING,
            "zab.map_or(0, Zab::expiry_start_ms)",
            "zab.map_or(0, Zab::expiry_start_ms).min(1)",
        )],
        blind: &[],
        test: test(
            "failover::after_a_silent_leader_no_session_expires_before_sync_limit_and_its_timeout",
        ),
        expected: "Sessions",
    },
    Mutation {
        name: "expiry-delay-is-not-passed-on",
        bugs: &[],
        rule: "The delay also holds under a leader that has not noticed the silence.",
        edits: &[edit(FAILOVER, "(delay_ms > 0).then", "(delay_ms == 0).then")],
        blind: &[],
        test: test(
            "failover::after_a_silent_leader_no_session_expires_before_sync_limit_and_its_timeout",
        ),
        expected: "Sessions",
    },
    Mutation {
        name: "lease-never-ends",
        bugs: &[],
        rule: "A member disconnects a client before its session can expire elsewhere.",
        edits: &[edit(
            LEASE,
            "saturating_add(self.duration_ms(timeout_ms))",
            "saturating_add(100 * self.duration_ms(timeout_ms))",
        )],
        blind: &[],
        test: test("leases::a_member_that_is_cut_off_leaves_its_client_time_to_move"),
        expected: "",
    },
    Mutation {
        name: "ping-renews-the-lease",
        bugs: &[],
        rule: "Only a round trip to the leader renews the lease.",
        edits: &[edit(
            LEASES,
            "self.send_probe(now, out);",
            "self.send_probe(now, out); self.shared.lease.renew(now.mono_ms, true);",
        )],
        blind: &[],
        test: test("leases::a_member_that_is_cut_off_leaves_its_client_time_to_move"),
        expected: "",
    },
    Mutation {
        name: "client-has-no-time-to-move",
        bugs: &[],
        rule: "A session's timeout counts from the last probe of a silent member.",
        edits: &[edit(
            CONTACTS,
            ".filter(|ms| *ms < alive_until_ms)",
            ".filter(|ms| *ms < alive_until_ms && false)",
        )],
        blind: &[],
        test: test("leases::a_member_that_is_cut_off_leaves_its_client_time_to_move"),
        expected: "",
    },
    Mutation {
        name: "leader-without-a-quorum-grants-leases",
        bugs: &[],
        rule: "A learner's lease is no newer than its leader's quorum.",
        edits: &[edit(LEASES, "probe_reply(age_ms));", "probe_reply(age_ms.min(1)));")],
        blind: &[],
        test: test("leases::a_member_of_a_leader_without_a_quorum_disconnects_its_client"),
        expected: "",
    },
    Mutation {
        name: "cut-off-leader-keeps-its-clients",
        bugs: &[],
        rule: "Only a quorum renews the leader's own lease.",
        edits: &[edit(LEASES, "renew(followed_ms, true)", "renew(now.mono_ms, true)")],
        blind: &[],
        test: test(
            "failover::a_leader_that_is_cut_off_disconnects_its_clients_before_their_sessions_can_expire",
        ),
        expected: "",
    },
    Mutation {
        name: "connection-ignores-the-lease",
        bugs: &[],
        rule: "No ping is answered after the lease, even if the replica task hangs.",
        edits: &[edit(CLIENT, "is_some_and(has_ended) &&", "is_some_and(has_ended) && false &&")],
        blind: &[],
        test: test("leases::a_connection_answers_no_ping_after_the_lease_while_the_replica_hangs"),
        expected: "",
    },
    Mutation {
        name: "locked-out-sessions-expire",
        bugs: &[],
        rule: "A time without a quorum does not count against a session.",
        edits: &[edit(CONTACTS, "gap.map(|(_, end_ms)| *end_ms)", "gap.map(|_| 0)")],
        blind: &[],
        test: test(
            "leases::a_leader_without_a_quorum_does_not_expire_the_sessions_that_it_turns_away",
        ),
        expected: "",
    },
    Mutation {
        name: "lagging-member-loses-its-lease",
        bugs: &[],
        rule: "The lease of a member that lags is renewed on the election port.",
        edits: &[edit(LEASES, "is_lagging: self.leases.is_lagging(),", "is_lagging: false,")],
        blind: &[],
        test: test("leases::members_whose_packets_wait_behind_proposals_keep_their_clients"),
        expected: "",
    },
    Mutation {
        name: "lease-ignores-the-logged-timeout",
        bugs: &[],
        rule: "The lease fits the timeout that the next leader would use.",
        edits: &[edit(
            MOVES,
            "require_lease(client, logged_ms)",
            "require_lease(client, logged_ms.max(timeout_ms))",
        )],
        blind: &[],
        test: test("leases::a_longer_timeout_at_a_reconnect_does_not_lengthen_the_lease"),
        expected: "",
    },
    Mutation {
        name: "uncommitted-expiry-is-reported",
        bugs: &[],
        rule: "A client learns of its expiry only after the commit.",
        edits: &[edit(SESSIONS, "if may_survive {", "if may_survive && false {")],
        blind: &[],
        test: test("reconnects::a_session_is_reported_as_expired_only_when_its_close_is_committed"),
        expected: "",
    },
    Mutation {
        name: "leader-that-cannot-receive-stays",
        bugs: &[],
        rule: "A leader that hears nobody counts as silent.",
        edits: &[edit(FAILOVER, " && !self.is_one_way", "")],
        blind: &[],
        test: test("failover::a_leader_that_can_send_but_not_receive_is_replaced"),
        expected: "",
    },
];
