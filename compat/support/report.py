"""The progress lines and Markdown tables of the benchmarks."""

import statistics
import sys
from collections.abc import Iterable, Mapping, Sequence

from compat.support import harness


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def table(sentence: str, header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Prints a sentence and a Markdown table."""
    lines = [f"| {' | '.join(map(str, row))} |" for row in [header, *rows]]
    print("\n".join([sentence, "", lines[0], "|" + "---|" * len(header), *lines[1:], ""]), flush=True)


def spread(values: Sequence[float], form: str) -> str:
    """The median, with the lowest and the highest value if there are several."""
    median = format(statistics.median(values), form)
    return median if len(values) == 1 else f"{median} ({min(values):{form}} to {max(values):{form}})"


def verdict(target: str, is_met: bool) -> str:
    return f"{target}: {'met' if is_met else 'missed'}"


def title(kind: str) -> str:
    """The name of a kind of server in a table."""
    names = {"oxkeeper": "Oxkeeper", harness.PREVIOUS: "Oxkeeper, previous"}
    return names.get(kind, kind.replace("apache-", "Apache "))


def table_by_kind(sentence: str, columns: Mapping[str, Mapping[str, object]]) -> None:
    """Prints a table. `columns` maps each kind to its cells by the name of their row."""
    names = dict.fromkeys(name for cells in columns.values() for name in cells)
    rows = [[name, *(cells.get(name, "not measured") for cells in columns.values())] for name in names]
    table(sentence, ["", *map(title, columns)], rows)
