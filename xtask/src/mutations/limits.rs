//! Rules of size limits and back-pressure.

use super::{Mutation, Test, edit};

const ADMISSION: &str = "crates/oxkeeper-replica/src/admission.rs";
const QUEUE: &str = "crates/oxkeeper-replica/src/client/queue.rs";
const REPLIES: &str = "crates/oxkeeper-replica/src/client/replies.rs";
const SIZE: &str = "crates/oxkeeper-state/src/prepare/size.rs";
const CLOSE: &str = "crates/oxkeeper-state/src/prepare/close.rs";
const ATTEMPT: &str = "crates/oxkeeper-state/src/prepare/attempt.rs";
const PREPARE: &str = "crates/oxkeeper-state/src/prepare.rs";
const OVERLAY: &str = "crates/oxkeeper-state/src/prepare/overlay.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "requests-are-not-limited-by-bytes",
        bugs: &[],
        rule: "The bytes of the requests in flight on a server are bounded.",
        edits: &[
            edit(
                ADMISSION,
                "(used < limits.server_bytes).then_some(used + bytes)",
                "(0 < limits.server_bytes).then_some(used + bytes)",
            ),
            edit(
                QUEUE,
                "limits.connection_bytes <= self.totals.bytes",
                "limits.connection_bytes == usize::MAX",
            ),
        ],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "client::tests::back_pressure::light_connections_are_bounded_together",
        ),
        expected: "",
    },
    Mutation {
        name: "reads-behind-a-write-are-answered-at-once",
        bugs: &[],
        rule: "Reads behind a write are answered as fast as the client reads, and no faster.",
        edits: &[
            edit(
                REPLIES,
                "if self.out.is_full(limits) && !self.pending.has_in_flight() {",
                "if self.out.is_full(limits) && self.pending.is_empty() {",
            ),
            edit(
                REPLIES,
                "if !was_full || bytes <= expected {\n                    self.out.note_paced(bytes);",
                "if !was_full || expected < usize::MAX {\n                    self.out.note_paced(0);",
            ),
        ],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "client::tests::back_pressure::large_reads_behind_a_write_are_answered_as_the_client_reads",
        ),
        expected: "Bounds",
    },
    Mutation {
        name: "notification-overtakes-a-long-read",
        bugs: &[],
        rule: "The reply to a long read precedes the notifications of later changes.",
        edits: &[edit(
            "crates/oxkeeper-replica/src/client/reads.rs",
            "}\n        self.out.hold_notifications();\n",
            "}\n",
        )],
        blind: &[],
        test: Test(
            "replica",
            "lib",
            "client::tests::turns::a_long_reply_shows_the_state_at_its_beginning_and_precedes_the_notification_of_its_watch",
        ),
        expected: "",
    },
    Mutation {
        name: "long-read-misses-a-deleted-child",
        bugs: &[],
        rule: "The reply to a long read is exact at one zxid.",
        edits: &[edit(
            "crates/oxkeeper-state/src/tree/read_view.rs",
            "        self.save(tree, Source::Children(parent), node);\n",
            "",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "serve::tests::steps::a_reply_in_steps_shows_the_state_in_which_it_began_whatever_changes_meanwhile",
        ),
        expected: "",
    },
    Mutation {
        name: "transaction-size-is-not-checked",
        bugs: &[],
        rule: "No transaction is longer than the record limit.",
        edits: &[edit(
            SIZE,
            "        if self.try_reserve(bytes) { Ok(()) } else { Err(self.refuse(Excess::Txn)) }\n",
            "        self.used += bytes;\n        self.limit = self.limit.max(self.used);\n        Ok(())\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::sizes::a_request_succeeds_exactly_if_its_transaction_fits",
        ),
        expected: "Bounds",
    },
    Mutation {
        name: "close-session-lists-every-path",
        bugs: &[],
        rule: "A session closes with a record that fits, however many ephemerals it has.",
        edits: &[edit(
            CLOSE,
            "        if self.size.try_reserve(size::INT + deleted.list_bytes) {\n",
            "        self.size = Size::new(usize::MAX);\n        if self.size.try_reserve(size::INT + deleted.list_bytes) {\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::close::a_large_session_ends_in_one_transaction_that_fits",
        ),
        expected: "Bounds",
    },
    Mutation {
        name: "acls-have-a-constant-limit",
        bugs: &[],
        rule: "The ACLs of a request are limited only by the size of its transaction.",
        edits: &[edit(
            ATTEMPT,
            "entries, ids, self.size.left())?;\n",
            "entries, ids, self.size.left().min(oxkeeper_proto::jute::DEFAULT_MAX_BUFFER.saturating_sub(self.size.used())))?;\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::sizes::the_acls_of_a_multi_are_limited_only_by_the_transaction",
        ),
        expected: "",
    },
    Mutation {
        name: "unlisted-deletes-are-not-repeated",
        bugs: &[],
        rule: "A close without a path list is replayed exactly over a fuzzy snapshot.",
        edits: &[edit(PREPARE, "        self.repeated = unlisted;\n", "        drop(unlisted);\n")],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::close::a_large_close_is_replayed_exactly_wherever_the_snapshot_was",
        ),
        expected: "",
    },
    Mutation {
        name: "overlay-keeps-its-peak-size",
        bugs: &[],
        rule: "The overlay frees its memory after a burst.",
        edits: &[edit(
            OVERLAY,
            "        let capacity = KEPT_CAPACITY.max(2 * self.traces.len());\n",
            "        let capacity = usize::MAX;\n",
        )],
        blind: &[],
        test: Test("state", "lib", "prepare::tests::sizes::buffers_shrink_after_a_burst"),
        expected: "",
    },
    Mutation {
        name: "close-session-txn-setting-is-ignored",
        bugs: &[],
        rule: "With closeSessionTxn.enabled=false a closeSession record has no path list.",
        edits: &[edit(
            CLOSE,
            "        if !self.settings.close_session_lists_paths {\n",
            "        if !self.settings.close_session_lists_paths && session == 0 {\n",
        )],
        blind: &[],
        test: Test(
            "state",
            "lib",
            "prepare::tests::close::without_close_session_txn_the_digest_follows_the_header",
        ),
        expected: "",
    },
];
