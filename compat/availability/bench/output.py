"""Tables with one column for each kind of server."""

from collections.abc import Mapping

from compat.availability.servers import title
from compat.backup.bench.measure import progress, table

__all__ = ["progress", "table", "table_by_kind"]


def table_by_kind(sentence: str, columns: Mapping[str, Mapping[str, object]]) -> None:
    """Prints a table. `columns` maps each kind to its cells by the name of their row."""
    names = dict.fromkeys(name for cells in columns.values() for name in cells)
    rows = [[name, *(cells.get(name, "not measured") for cells in columns.values())] for name in names]
    table(sentence, ["", *map(title, columns)], rows)
