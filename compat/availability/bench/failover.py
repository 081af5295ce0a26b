"""The figures that `kills` and `silent` share."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass, field

from compat.support.oracle import Defects, longest_gap_s
from compat.support.writers import Writer


@dataclass
class Failovers:
    """The effects of several faults of one sort on the clients of the surviving members."""

    clients: int = 0
    disconnects: int = 0
    #: For each fault, the longest time in which no client had a write acknowledged.
    gaps_ms: list[float] = field(default_factory=list)
    #: For each fault, the longest time in which one client had none.
    client_gaps_ms: list[float] = field(default_factory=list)

    def add(self, survivors: Sequence[Writer], since: float, earlier_disconnects: int) -> None:
        self.clients += len(survivors)
        self.disconnects += disconnects(survivors) - earlier_disconnects
        self.gaps_ms.append(1000 * longest_gap_s([writer.ledger for writer in survivors], since))
        self.client_gaps_ms.append(1000 * max(longest_gap_s([writer.ledger], since) for writer in survivors))

    def cells(self) -> dict[str, object]:
        return {
            "disconnects at surviving members": f"{self.disconnects} of {self.clients}",
            "gap in acknowledged writes, median": f"{statistics.median(self.gaps_ms):,.0f} ms",
            "gap in acknowledged writes, longest": f"{max(self.gaps_ms):,.0f} ms",
            "gap of the slowest client, median": f"{statistics.median(self.client_gaps_ms):,.0f} ms",
            "gap of the slowest client, longest": f"{max(self.client_gaps_ms):,.0f} ms",
        }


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
