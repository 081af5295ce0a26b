"""Measures the pages Load and Data on a znode with very many children."""

import contextlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlencode

from compat.console.bench.servers import DEEP, WIDE, child
from compat.console.bench.tab import Tab, rows
from compat.console.processes import Console
from compat.support import bulk, harness, report
from compat.support.rawclient import ops
from compat.support.servers import connect

#: One request in this many reads the deep path.
DEEP_EVERY = 5
SAMPLE_S = 10
PAGE_ROWS = 200
_PIPELINE = 500
_REPEATS = 5


def hot_path(ensemble: harness.Ensemble, children: int, log: Path) -> None:
    is_done = threading.Event()

    def read(server: harness.Server) -> int:
        sent = 0
        with connect(server) as client:
            while not is_done.is_set():
                paths = [child(random.randrange(children)) for _ in range(_PIPELINE - _PIPELINE // DEEP_EVERY)]
                paths += [DEEP] * (_PIPELINE // DEEP_EVERY)
                random.shuffle(paths)
                sent += len(bulk.call_all(client, map(ops.get_data, paths)))
        return sent

    with Console(ensemble, log) as console, contextlib.closing(Tab(console)) as tab, ThreadPoolExecutor() as pool:
        counts = pool.map(read, ensemble)
        try:
            table = rows(tab.get(f"load?seconds={SAMPLE_S}"), "paths")
        finally:
            is_done.set()
        sent = sum(counts)
    rank = next((rank for rank, row in enumerate(table, 1) if row[0] == DEEP), None)
    report.table(
        f"Load, while {100 // DEEP_EVERY}% of {sent:,} reads go to one deep path, and the others to any of "
        f"{children:,} znodes. {report.verdict('The deep path is first', rank == 1)}.",
        ["rank", "path", "share"],
        [[place, *row[:2]] for place, row in enumerate(table, 1) if place <= 3 or place == rank],
    )


def many_children(ensemble: harness.Ensemble, children: int, log: Path) -> None:
    with Console(ensemble, log) as console, contextlib.closing(Tab(console)) as tab:

        def time_ms(expected: str, **parameters: object) -> float:
            began = time.monotonic()
            page = tab.get(f"data?{urlencode({'path': WIDE, **parameters})}")
            took_ms = (time.monotonic() - began) * 1000
            assert rows(page, "children")[0][0].startswith(expected), page
            return took_ms

        def name(number: int) -> str:
            return child(number).rpartition("/")[2]

        idle_mib = console.memory_mib("VmRSS")
        first = [time_ms("node-")]
        listing = [time_ms(name(0), listed=0)]
        numbers = random.choices(range(children), k=_REPEATS)
        pages = [time_ms(name(it - it % PAGE_ROWS), listed=0, page=it // PAGE_ROWS + 1) for it in numbers]
        filters = [time_ms(name(it), listed=0, filter=bulk.name(it)) for it in numbers]
        peak_mib = console.memory_mib("VmHWM")
    figures = [
        ("first page, which is a preview above 100,000 children", first, 3000),
        ("first page of the full listing", listing, 3000),
        ("a later page", pages, 200),
        ("a filter", filters, 200),
    ]
    lines = [
        [what, f"{report.spread(times, '.0f')} ms", report.verdict(f"under {limit} ms", max(times) < limit)]
        for what, times, limit in figures
    ]
    memory = f"{peak_mib:.0f} MiB, from {idle_mib:.0f} MiB"
    lines.append(["the console's peak memory", memory, report.verdict("under 300 MiB", peak_mib < 300)])
    report.table(f"Data, for a znode with {children:,} children.", ["", "measured", "target"], lines)
