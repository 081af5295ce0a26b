"""The audit of `history` finds each sort of defect."""

import pytest

from compat.availability.history import Defects, audit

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
