"""Finds every pause above 50 ms under clients that wait for each reply, and attributes it to its cause.

The servers take turns in each round. A probe writes a znode through each member, another one flushes a file of its
own, and a third only sleeps. A pause counts for the disk or the CPU if that probe waited too, and otherwise for the
server. A server can also make the disk slow, so each pause is printed with the files that changed during it.
"""

import argparse
import contextlib
import time
from collections import Counter, defaultdict
from functools import partial
from pathlib import Path
from typing import NamedTuple

from compat.availability.bench.equal_load import wait_until_idle
from compat.availability.probes import Span, machine_probes, pauses, probe, znode_write
from compat.support import harness
from compat.support.measure import bench
from compat.support.report import progress, spread, table, title
from compat.support.servers import LIMIT_S, is_apache, production

CAUSES = ("server", "disk", "CPU")
#: A file that was last written within this many seconds of a pause is printed with it.
NEARBY_S = 0.2


class Run(NamedTuple):
    per_second: float
    p999_ms: float
    longest_ms: float
    causes: list[str]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    workloads = ["write", "create-delete", "lock", "session"]
    parser.add_argument("--workloads", nargs="+", default=workloads, help="workloads of `oxkeeper bench`")
    parser.add_argument("--connections", type=int, default=64, help="number of clients")
    parser.add_argument("--seconds", type=float, default=5, help="duration of each measurement")
    parser.add_argument("--rounds", type=int, default=5, help="measurements of each server under each load")
    parser.add_argument("--warmup", type=float, default=25, help="seconds for which each load warms a JVM")


def files_finished_near(pause: Span, group: harness.Ensemble) -> list[str]:
    """A log's last write marks a log roll, and a snapshot's last write marks its end."""
    offset = time.time() - time.monotonic()
    return [
        f"{server.sid}/{path.name}"
        for server in group
        for pattern in ("log.*", "snapshot.*")
        for path in (server.data / "version-2").glob(pattern)
        if pause.begin - NEARBY_S <= path.stat().st_mtime - offset <= pause.end + NEARBY_S
    ]


def measure(group: harness.Ensemble, seconds: float, words: list[str], directory: Path) -> Run:
    with contextlib.ExitStack() as stack:
        wait_until_idle()
        machine = stack.enter_context(machine_probes(directory))
        members = [stack.enter_context(probe(partial(znode_write, server.client_port))) for server in group]
        report = bench(group.hosts, seconds, *words, warmup_s=0.5)
    assert not report["errors"], f"requests have failed: {report['errors']}"
    found = pauses([span for slow in members for span in slow])
    for pause in found:
        progress(f"  {group[0].kind}: {machine.describe(pause)}; files: {files_finished_near(pause, group)}")
    p999_ms, longest_ms = (report["overall_latency"][name] / 1000 for name in ("p999_us", "max_us"))
    return Run(report["throughput"], p999_ms, longest_ms, [machine.cause(pause) for pause in found])


def cells(runs: list[Run]) -> list[object]:
    causes = Counter(cause for one in runs for cause in one.causes)
    return [
        spread([one.per_second for one in runs], ",.0f"),
        spread([one.p999_ms for one in runs], ".0f"),
        f"{max(one.longest_ms for one in runs):.0f}",
        *(causes[cause] for cause in CAUSES),
    ]


def run(args: argparse.Namespace, directory: Path) -> None:
    groups = {kind: production(kind, directory / kind).start(LIMIT_S) for kind in args.kinds}
    runs: dict[tuple[str, str], list[Run]] = defaultdict(list)
    for workload in args.workloads:
        words = ["--workload", workload, "--connections", str(args.connections)]
        for kind in filter(is_apache, args.kinds):
            bench(groups[kind].hosts, args.warmup, *words)
        for number in range(args.rounds):
            for kind in reversed(args.kinds) if number % 2 else args.kinds:
                runs[workload, kind].append(measure(groups[kind], args.seconds, words, directory))
                progress(f"{workload}, {kind}: {runs[workload, kind][-1]}")
    table(
        f"{args.connections} clients of three servers. Rounds: {args.rounds}, of {args.seconds:g} s.",
        ["workload", "server", "a second", "p99.9 in ms", "longest in ms", *(f"pauses: {cause}" for cause in CAUSES)],
        [[workload, title(kind), *cells(each)] for (workload, kind), each in runs.items()],
    )
