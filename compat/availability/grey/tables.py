"""Prints the comparisons: one row for each cell, and a summary for the manual."""

import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import get_args

from compat.availability.grey.cells import ACCEPTED_LOSSES, CELLS
from compat.availability.grey.results import Run
from compat.availability.grey.verdict import Comparison, Measure, Verdict
from compat.support.report import table


def _number(value: float, unit: str = "") -> str:
    return "never freed" if value == math.inf else f"{round(value, 1):g}{unit}"


def losses(comparison: Comparison) -> str:
    """The lost measures with both medians, or the reason why there is no verdict."""
    if comparison.verdict == "no verdict":
        return "; ".join(dict.fromkeys(comparison.problems))

    def describe(measure: Measure) -> str:
        sides = (comparison.oxkeeper, comparison.apache)
        is_typical = measure.exceeds(*sides)
        values = [[measure.of(run) for run in runs] for runs in sides]
        ours, theirs = (_number(statistics.median(it) if is_typical else max(it), measure.unit) for it in values)
        return f"{measure.name} {ours} against {theirs}" + ("" if is_typical else " in the worst run")

    lost, won = ", ".join(map(describe, comparison.lost)), ", ".join(measure.name for measure in comparison.won)
    return f"{lost} (better: {won})" if lost and won else lost


def print_details(comparisons: Mapping[str, Comparison]) -> None:
    def values(measure: Measure, runs: Sequence[Run]) -> str:
        return ", ".join("?" if run.problem else _number(measure.of(run)) for run in runs)

    def both(measure: Measure, it: Comparison) -> str:
        text = f"{values(measure, it.oxkeeper)} / {values(measure, it.apache)}"
        return f"**{text}**" if it.verdict == "worse" and measure in it.lost else text

    table(
        "Each run of Oxkeeper / of Apache ZooKeeper. Times are in seconds, and lost measures are bold.",
        ["cell", "verdict", *(measure.name for measure in next(iter(comparisons.values())).measures)],
        ([name, it.verdict, *(both(measure, it) for measure in it.measures)] for name, it in comparisons.items()),
    )


def print_summary(comparisons: Mapping[str, Comparison]) -> None:
    found = {it.verdict for it in comparisons.values()}
    verdicts = [verdict for verdict in get_args(Verdict) if verdict != "no verdict" or verdict in found]

    def counts(names: Iterable[str]) -> list[int]:
        return list(map([comparisons[name].verdict for name in names].count, verdicts))

    def explain(name: str) -> str:
        if comparisons[name].verdict == "no verdict":
            return f"`{name}` has no verdict ({losses(comparisons[name])})."
        reason = f" {ACCEPTED_LOSSES[name].reason}" if name in ACCEPTED_LOSSES else ""
        return f"`{name}`: {losses(comparisons[name])}.{reason}"

    families: dict[str, list[str]] = {}
    for name in comparisons:
        families.setdefault(CELLS[name].fault.family, []).append(name)
    rows = [
        [family, *counts(names), "<br>".join(explain(name) for name in names if losses(comparisons[name]))]
        for family, names in families.items()
    ]
    table(
        "The number of cells in which Oxkeeper's clients fare better than Apache ZooKeeper's, equally, or worse. "
        "The lock delay is the time by which a dead client's lock outlives its session timeout.",
        ["fault", *verdicts, "cells that Oxkeeper loses"],
        [*rows, ["All", *counts(comparisons), ""]],
    )
