"""The oracle finds each sort of defect."""

import pytest

from compat.support import harness
from compat.support.oracle import Defects, audit
from compat.support.rawclient import ops
from compat.support.sessions import connect
from compat.support.writers import Writers

ACKNOWLEDGED = ["8-0000000000", "9-0000000001"]


@pytest.mark.parametrize(
    "acknowledged, children, expected",
    [
        (ACKNOWLEDGED, ["10-0000000002", *ACKNOWLEDGED], Defects()),
        (ACKNOWLEDGED, ["9-0000000001"], Defects(lost=1)),
        (ACKNOWLEDGED, ["8-0000000000", "9-0000000002"], Defects(lost=1)),
        (ACKNOWLEDGED, [*ACKNOWLEDGED, "8-0000000002"], Defects(repeated=1)),
        ([], ["8-0000000001", "9-0000000000"], Defects(reordered=1)),
    ],
    ids=["unacknowledged", "missing", "renumbered", "twice", "swapped"],
)
def test_the_audit_counts_defects(acknowledged, children, expected):
    assert audit(acknowledged, children) == expected


def test_lost_and_wrong_writes_are_found_on_a_server(tmp_path):
    server, empty = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab")
    with Writers.pinned([server]) as writers:
        (ledger,) = writers.ledgers
    writers.assert_sound([server])
    assert writers.defects([server, empty]) == Defects(lost=writers.acknowledged())

    deleted, changed, replaced, early, *_ = ledger.acknowledged
    ledger.acknowledged[early] = 1
    faults = [
        ops.delete(f"{ledger.parent}/{deleted}"),
        ops.set_data(f"{ledger.parent}/{changed}", b"1"),
        ops.delete(f"{ledger.parent}/{replaced}"),
        ops.create(f"{ledger.parent}/{replaced}", b"other data"),
        ops.create(f"{ledger.parent}/5-", b"5", flags=ops.SEQUENTIAL),
        ops.create(f"{ledger.parent}/{ledger.sent}-", b"%d" % ledger.sent, flags=ops.SEQUENTIAL),
    ]
    with connect(server) as client:
        replies = client.call_all(faults)
    assert not any(reply.err for reply in replies)
    # Only the data gives this znode away.
    ledger.acknowledged[replaced] = replies[-1].zxid
    assert writers.defects([server]) == Defects(lost=1, repeated=1, wrong_znodes=4)


def test_a_refused_write_is_a_defect(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    with Writers.pinned([server]) as writers, connect(server) as client:
        (ledger,) = writers.ledgers
        client.call(*ops.set_acl(ledger.parent, [ops.ACL(1, "world", "anyone")])).ok()
        harness.until(lambda: ledger.wrong_replies, 30, "a create is refused")
    with pytest.raises(AssertionError, match="wrong_replies=[1-9]"):
        writers.assert_sound([server])
