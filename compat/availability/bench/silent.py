"""Stops the leader or cuts it off under pipelined writes, and measures the time until writes are acknowledged again.

The settings are tickTime=2000 and syncLimit=5. The members reach each other through proxies. When a new leader has
committed a write, a client of the old leader sends a sync and a read, which must show that write or fail. A round takes
over ten seconds with Apache ZooKeeper.
"""

import argparse
import random
import statistics
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from compat.availability.bench.failover import audit_cells, disconnects
from compat.support import links
from compat.support.checks import StaleReadCheck
from compat.support.oracle import Defects, longest_gap_s
from compat.support.report import progress, table_by_kind
from compat.support.servers import LIMIT_S, leader_of, production
from compat.support.writers import Writer, Writers

FAULTS = {"stop": "stopped", "cut": "cut off"}
#: The time in which a leader that is cut off can give a stale answer before its links are restored.
STALE_ANSWER_S = 0.05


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


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=50, help="number of faults")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="faults, which take turns")
    parser.add_argument("--depth", type=int, default=8, help="most writes that each writer has in flight")


def measure(args: argparse.Namespace, kind: str, directory: Path) -> tuple[dict[str, object], bool]:
    """Returns the cells of the table, and whether all answers were right."""
    group = production(kind, directory)
    failovers: dict[str, Failovers] = {}
    reads: Counter[str] = Counter()
    with links.between(group) as proxies, Writers.pinned(group.start(LIMIT_S), args.depth) as writers:
        for number in range(args.rounds):
            fault = args.faults[number % len(args.faults)]
            leader = leader_of(group)
            survivors, check = writers.without(leader), StaleReadCheck(leader)
            # The fault must fall at any point between two heartbeats.
            time.sleep(random.uniform(0.05, 0.3))
            earlier, since = disconnects(survivors), time.monotonic()
            leader.pause() if fault == "stop" else proxies.cut_off(leader)
            writers.wait_for_progress(survivors)
            found = failovers.setdefault(fault, Failovers())
            found.add(survivors, since, earlier)
            writers.pause()
            check.send(survivors[0].home)
            time.sleep(STALE_ANSWER_S)
            leader.resume() if fault == "stop" else proxies.restore()
            outcome = check.outcome()
            reads[outcome] += 1
            progress(f"{kind}, round {number + 1}, {FAULTS[fault]}: {found.gaps_ms[-1]:.0f} ms, read {outcome}")
            writers.resume()
        defects = writers.defects(group)
        group.kill_all()
    cells = {f"{FAULTS[fault]}: {name}": cell for fault, it in failovers.items() for name, cell in it.cells().items()}
    cells |= {f"sync and read at the old leader: {name}": reads[name] for name in ("stale", "current", "refused")}
    return cells | audit_cells(writers, defects), defects == Defects() and not reads["stale"]


def run(args: argparse.Namespace, directory: Path) -> None:
    results = {kind: measure(args, kind, directory / kind) for kind in args.kinds}
    faults = " or ".join(FAULTS[fault] for fault in args.faults)
    table_by_kind(
        f"The leader of three servers is {faults} {args.rounds} times, with tickTime=2000 and syncLimit=5.",
        {kind: cells for kind, (cells, _) in results.items()},
    )
    if "oxkeeper" in results:
        assert results["oxkeeper"][1], "a read was stale, or writes were lost, repeated, reordered or answered wrongly"
