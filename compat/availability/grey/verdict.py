"""Decides whether Oxkeeper is better than Apache ZooKeeper in a cell, equal to it, or worse.

One server loses a measure if its median exceeds the other's median by more than the measure's resolution, and also
exceeds every run of the other server. An expired session or a crash is never noise: Oxkeeper also loses if any of its
runs has one and no run of Apache ZooKeeper does. The same holds for a lock that is never freed.

A cell is worse if Oxkeeper loses any measure, whatever it wins. It is better if Oxkeeper only wins.
"""

import math
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Literal

from compat.availability.grey.results import BULK, OTHERS, VICTIM, Run

Verdict = Literal["better", "equal", "worse", "no verdict"]
#: The runs on each side before a cell may be called better, and after any run has looked worse.
RUNS_IF_BETTER, RUNS_IF_WORSE = 2, 3
#: Two values that differ by no more than this share of the smaller one are equal.
RELATIVE_RESOLUTION = 0.2


@dataclass(frozen=True)
class Measure:
    """One kind of harm. A smaller value is better."""

    name: str
    of: Callable[[Run], float]
    unit: str = ""
    #: The difference that the phases of timers can cause between two runs of the same server.
    resolution: float = 0
    #: A single run with at least this value counts.
    grave: float = math.inf

    def exceeds(self, these: Sequence[Run], those: Sequence[Run]) -> bool:
        high, low = (statistics.median(map(self.of, runs)) for runs in (these, those))
        return high > low + max(self.resolution, RELATIVE_RESOLUTION * low) and high > max(map(self.of, those))

    def is_lost(self, oxkeeper: Sequence[Run], apache: Sequence[Run]) -> bool:
        return self.exceeds(oxkeeper, apache) or max(map(self.of, oxkeeper)) >= self.grave > max(map(self.of, apache))


def _gap(group: str, run: Run) -> float:
    return max((client.gap_s for client in run.clients if client.group == group), default=0)


def _lock_delay(run: Run) -> float:
    return max([0, *(math.inf if delay is None else delay for delay in run.locks.values())])


def measures(tick_s: float) -> list[Measure]:
    """The gap is judged for each group of clients, or the victim's own wait would hide a wait of everybody else."""
    return [
        Measure("disconnects", lambda run: sum(client.disconnects for client in run.clients)),
        Measure("expired sessions", lambda run: sum(client.expiries for client in run.clients), grave=1),
        # It is chance whether a request is in flight at a disconnect, which is counted in any case.
        Measure("failed requests", lambda run: sum(client.failures for client in run.clients), resolution=1),
        # A client pauses for up to a second before it reconnects.
        Measure("gap at the victim", partial(_gap, VICTIM), " s", resolution=1),
        Measure("gap elsewhere", partial(_gap, OTHERS), " s", resolution=1),
        Measure("gap of bulk clients", partial(_gap, BULK), " s", resolution=1),
        # Sessions expire at whole ticks.
        Measure("lock delay", _lock_delay, " s", resolution=max(1, tick_s)),
        Measure("crashes", lambda run: run.crashes, grave=1),
    ]


@dataclass(frozen=True)
class Comparison:
    """The runs of one cell. Those at the same index have the same seed."""

    oxkeeper: Sequence[Run]
    apache: Sequence[Run]
    measures: Sequence[Measure]

    @property
    def problems(self) -> list[str]:
        sides = {"Oxkeeper": self.oxkeeper, "Apache ZooKeeper": self.apache}
        return [f"{side}: {run.problem}" for side, runs in sides.items() for run in runs if run.problem]

    @property
    def lost(self) -> list[Measure]:
        return [measure for measure in self.measures if measure.is_lost(self.oxkeeper, self.apache)]

    @property
    def won(self) -> list[Measure]:
        return [measure for measure in self.measures if measure.exceeds(self.apache, self.oxkeeper)]

    @property
    def runs_needed(self) -> int:
        pairs = list(zip(self.oxkeeper, self.apache, strict=True))
        if any(measure.is_lost([ours], [theirs]) for measure in self.measures for ours, theirs in pairs):
            return RUNS_IF_WORSE
        return RUNS_IF_BETTER if pairs and self.won else 1

    @property
    def verdict(self) -> Verdict:
        if self.problems or len(self.oxkeeper) < self.runs_needed:
            return "no verdict"
        return "worse" if self.lost else "better" if self.won else "equal"
