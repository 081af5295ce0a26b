"""Times each feature through the interface that users call, beside a baseline from the same run.

Use an optimized binary and an otherwise idle machine. The exit code is 1 if the result of a row is wrong.
"""

import argparse
import shutil
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

from compat.support import harness, runner
from compat.support.report import progress
from compat.timings import backup, data_tools, inspection, logins, monitoring, restarts, results, shell, watches
from compat.timings.results import Row
from compat.timings.sites import APACHE, Plan

GROUPS: dict[str, Callable[[Plan], Iterator[Row]]] = {
    "shell": shell.commands,
    "zkcli": shell.zkcli,
    "watches": watches.rows,
    "files": data_tools.files,
    "migrate": data_tools.migrate,
    "backup": backup.rows,
    "sizes": inspection.sizes,
    "console": inspection.console,
    "monitoring": monitoring.rows,
    "logins": logins.rows,
    "catch-up": restarts.catch_up,
    "restart": restarts.restart,
}


def group_names(text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in GROUPS]:
        raise argparse.ArgumentTypeError(f"unknown group {unknown[0]}; the groups are {', '.join(GROUPS)}")
    return names


def parse_arguments() -> argparse.Namespace:
    parser = runner.new_parser("timings", __doc__)
    parser.add_argument("--rows", type=group_names, default=list(GROUPS), help=f"some of {','.join(GROUPS)}")
    size = parser.add_mutually_exclusive_group()
    size.add_argument("--quick", dest="znodes", action="store_const", const=1000, help="only check that all rows work")
    size.add_argument("--million", dest="znodes", action="store_const", const=1_000_000, help="ten times the inputs")
    parser.set_defaults(znodes=100_000)
    parser.add_argument("--cap", type=float, help="seconds after which a command is ended (6, or 60 with --million)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the rows to this file")
    parser.add_argument("--against", type=Path, metavar="FILE", help="also show the rows of an earlier --json")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    if not shutil.which("time"):
        sys.exit("GNU time measures the peak memory of commands. Install the package `time`.")
    earlier = results.load(arguments.against) if arguments.against else {}
    cap_s = arguments.cap or max(6, arguments.znodes * 6 / 100_000)
    groups: dict[str, list[Row]] = {}
    failures = []
    with runner.workspace("timings", arguments.tmp, ["oxkeeper", APACHE], keep="never") as directory:
        for name in arguments.rows:
            began, rows = time.monotonic(), groups.setdefault(name, [])
            try:
                for row in GROUPS[name](Plan(directory, arguments.znodes, cap_s)):
                    progress(f"  {row.name}; {row.input}: {row.ours} beside {row.theirs}")
                    rows.append(row)
            except Exception:
                # The other groups are still worth their minutes.
                traceback.print_exc()
                failures.append(f"The group {name} has ended early.")
            harness.end_all()
            progress(f"{name} took {time.monotonic() - began:.0f} s.")
            if arguments.json:
                results.save(arguments.json, groups)
    results.show(groups, earlier)
    for rows in groups.values():
        failures += [f"Wrong result: {row.name}; {row.input}" for row in rows if row.has_failed]
    if failures:
        sys.exit("\n".join(failures))


if __name__ == "__main__":
    main()
