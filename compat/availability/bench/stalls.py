"""Measures how long other clients wait while the server works on one large request or background job.

One client reads and another one writes, each with a pause of 1 ms between its requests. Unless a row says otherwise,
the server is standalone. The first row shows the waits that the machine causes by itself.
"""

import argparse
import shutil
import traceback
from pathlib import Path

from compat.availability.bench.stall_causes import CAUSES, Setup
from compat.support import harness
from compat.support.measure import percentile
from compat.support.report import progress, table, title
from compat.support.servers import is_apache


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--scale", type=float, default=1, help="factor for all sizes")
    parser.add_argument("--only", nargs="+", choices=CAUSES, default=list(CAUSES), help="groups of rows to measure")


def measure(cause: str, setup: Setup, rows: list[list[str]]) -> None:
    for what, waits in CAUSES[cause](setup):
        times = (max(waits.reads_s), max(waits.writes_s), percentile(waits.reads_s, 0.99), waits.took_s)
        rows.append([what, title(setup.kind), *(f"{1000 * seconds:,.1f}" for seconds in times)])
        progress(" | ".join(rows[-1]))


def run(args: argparse.Namespace, directory: Path) -> None:
    rows: list[list[str]] = []
    failed = []
    for cause in args.only:
        for kind in args.kinds:
            setup = Setup(kind, directory / f"{cause}-{kind}", args.scale)
            setup.directory.mkdir()
            try:
                with harness.borrowed_ports():
                    measure(cause, setup, rows)
            except Exception:
                # The other rows are still worth having.
                traceback.print_exc()
                rows.append([cause, title(kind), *["failed"] * 4])
                if not is_apache(kind):
                    failed.append(setup.directory.name)
            harness.end_all()
            if setup.directory.name not in failed:
                shutil.rmtree(setup.directory)
    table(
        "The waits of two other clients, and the duration of the cause, in milliseconds:",
        ["cause", "server", "longest read", "longest write", "p99 of reads", "duration"],
        rows,
    )
    assert not failed, f"these measurements have failed: {', '.join(failed)}"
