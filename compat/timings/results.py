"""The rows of the benchmark, their tables and their JSON file."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from compat.support.report import table

_LEGEND = """\
Times are in seconds, from one run each. `>` marks work that was ended at the cap, or that gave up at its own limit.
The ratio is our time divided by the baseline's, so lower is better. CPU and peak are those of the command or the
console; if the benchmark itself is the client, the peak is the server's. Round trips are counted in the rows with a
link, whose proxy adds 1 ms to each and also limits the throughput. Requests are the packets that the servers received.
"""
#: The states in which a sample has no figures, each with its text in a table.
_WITHOUT_FIGURES = {"missing": "no such command", "skipped": "not run", "failed": "FAILED"}


@dataclass
class Sample:
    """One measurement. A figure that does not apply is None."""

    seconds: float = 0
    cpu_s: float | None = None
    server_cpu_s: float | None = None
    peak_mib: float | None = None
    requests: int | None = None
    round_trips: int | None = None
    #: The time of `capped` work is a lower bound. This binary lacks a `missing` command. A `skipped` one needs the
    #: result of another, which has none.
    state: Literal["right", "capped", "missing", "skipped", "failed"] = "right"
    note: str = ""

    def __str__(self) -> str:
        if self.state in _WITHOUT_FIGURES:
            return _WITHOUT_FIGURES[self.state]
        return f"{'>' if self.state == 'capped' else ''}{self.seconds:.3f}"


@dataclass(frozen=True)
class Row:
    """A feature on one input. `baseline` says what `theirs` has measured."""

    name: str
    input: str
    ours: Sample
    baseline: str
    theirs: Sample

    @property
    def has_failed(self) -> bool:
        return "failed" in (self.ours.state, self.theirs.state)

    @property
    def ratio(self) -> float | None:
        """Our time divided by the baseline's. It is a bound if one side was capped, and unknown if both were."""
        states = {self.ours.state, self.theirs.state}
        return self.ours.seconds / self.theirs.seconds if states in ({"right"}, {"right", "capped"}) else None

    def ratio_text(self) -> str:
        bound = ">" if self.ours.state == "capped" else "<" if self.theirs.state == "capped" else ""
        return "-" if self.ratio is None else f"{bound}{self.ratio:.2f}"


Groups = Mapping[str, Sequence[Row]]


def save(file: Path, groups: Groups) -> None:
    file.write_text(json.dumps({name: list(map(asdict, rows)) for name, rows in groups.items()}, indent=1) + "\n")


def load(file: Path) -> Groups:
    return {
        name: [Row(**row | {"ours": Sample(**row["ours"]), "theirs": Sample(**row["theirs"])}) for row in rows]
        for name, rows in json.loads(file.read_text()).items()
    }


def _figure(value: float | None, form: str) -> str:
    return "-" if value is None else format(value, form)


def _figures(sample: Sample) -> list[str]:
    if sample.state in _WITHOUT_FIGURES:
        return [str(sample), *"-----"]
    cpu = [_figure(seconds, ".2f") for seconds in (sample.cpu_s, sample.server_cpu_s)]
    counts = [_figure(count, ",.0f") for count in (sample.peak_mib, sample.round_trips, sample.requests)]
    return [str(sample), *cpu, *counts]


def _cells(row: Row, earlier: Row | None) -> list[str]:
    ours = [*_figures(row.ours), row.ratio_text()]
    if earlier:
        before = [*_figures(earlier.ours), earlier.ratio_text()]
        ours = [new if old == new == "-" else f"{old} → {new}" for old, new in zip(before, ours, strict=True)]
    notes = [row.ours.note, row.theirs.note and f"baseline: {row.theirs.note}"]
    theirs = " / ".join(_figures(row.theirs)[:5])
    return [row.name, row.input, *ours, row.baseline, theirs, "; ".join(filter(None, notes))]


def show(groups: Groups, earlier: Groups) -> None:
    """Prints a table for each group, and the five worst ratios. A figure of `earlier` precedes its successor."""
    header = ["row", "input", "time", "CPU", "server CPU", "peak MiB", "round trips", "requests", "ratio"]
    header += ["baseline", "its time / CPU / server CPU / MiB / round trips", "note"]
    before = {(row.name, row.input): row for rows in earlier.values() for row in rows}
    print(_LEGEND)
    for name, rows in groups.items():
        table(f"Group `{name}`.", header, [_cells(row, before.get((row.name, row.input))) for row in rows])
    # An upper bound does not show that a row is slow.
    ranked = [row for rows in groups.values() for row in rows if row.ratio and row.theirs.state == "right"]
    ranked.sort(key=lambda row: row.ratio or 0, reverse=True)
    worst: dict[str, list[str]] = {}
    for row in ranked:
        worst.setdefault(row.name, _cells(row, before.get((row.name, row.input))))
    table("The five worst ratios, with the worst input of each feature.", header, list(worst.values())[:5])
