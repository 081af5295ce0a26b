"""The counts of disconnects and wrong writes that `kills` and `silent` share."""

from collections.abc import Sequence

from compat.support.oracle import Defects
from compat.support.writers import Writer


def disconnects(writers: Sequence[Writer]) -> int:
    return sum(writer.disconnects for writer in writers)


def audit_cells(writers: Sequence[Writer], defects: Defects) -> dict[str, object]:
    return {
        "acknowledged writes": f"{sum(len(writer.ledger.times) for writer in writers):,}",
        "lost writes": defects.lost,
        "repeated writes": defects.repeated,
        "reordered writes": defects.reordered,
        "wrong replies": defects.wrong_replies,
        "wrong znodes": defects.wrong_znodes,
        "expired sessions": sum(len(writer.expired) for writer in writers),
    }
