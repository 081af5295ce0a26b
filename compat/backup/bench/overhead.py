"""Compares throughput, latency and memory with the backup off, on, and on with a store that never answers.

Each round runs the three setups by turns, on new ensembles with the default backup settings. The ratios compare runs of
the same round. The S3 server shares the machine with the ensemble, so its CPU time counts against the throughput.
"""

import argparse
import shutil
import statistics
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from compat.backup.bench.measure import SERVER_SETTINGS, write
from compat.backup.s3 import Proxy, S3Server
from compat.backup.site import LIMIT_S, Backup, Ensemble, last_zxid
from compat.support import harness
from compat.support.measure import cpu_seconds, memory_mib
from compat.support.report import progress, spread, table, verdict

SETUPS = ("off", "on", "on, store unreachable")


class Run(NamedTuple):
    per_second: float
    p99_ms: float
    #: The highest peak of any member's resident memory.
    memory_mib: float
    #: The CPU time of all three members for one write at saturation.
    cpu_us: float


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=3, help="runs of each setup")
    parser.add_argument("--seconds", type=float, default=15, help="duration of each of a run's two measurements")
    parser.add_argument("--rate", type=int, default=5000, help="writes a second while the latency is measured")
    parser.add_argument("--store", choices=["s3", "folder"], default="s3", help="the store of the setup `on`")


def measure(args: argparse.Namespace, setup: str, s3: S3Server, directory: Path) -> Run:
    with Proxy(s3.bucket.port) as proxy:
        backup = Backup.in_s3(s3.bucket, directory.name, None if setup == "on" else proxy.port)
        if setup == "on" and args.store == "folder":
            backup = Backup(str(directory / "store"))
        if setup == "off":
            group = Ensemble(["oxkeeper"] * 3, directory, SERVER_SETTINGS).start()
        else:
            group = backup.ensemble(directory, SERVER_SETTINGS, interval=None)
            backup.wait_for(0)
            proxy.switch("hang")
        p99_ms = write(group, args.seconds, args.rate).p99_ms
        leader = harness.until(group.leader, LIMIT_S, "one server leads")
        cpu, first = sum(cpu_seconds(server.process.pid) for server in group), last_zxid(leader)
        per_second = write(group, args.seconds).per_second
        cpu, last = sum(cpu_seconds(server.process.pid) for server in group) - cpu, last_zxid(leader)
        assert first >> 32 == last >> 32, "an election has disturbed the measurement"
        if setup == "on":
            # An uploader that does not keep up would make the comparison meaningless.
            backup.wait_for(last)
        elif setup != "off":
            assert backup.end() < first, "the store was reachable"
        memory = max(memory_mib(server, "VmHWM") for server in group)
        group.kill_all()
    shutil.rmtree(directory)
    return Run(per_second, p99_ms, memory, cpu * 1e6 / (last - first))


def run(args: argparse.Namespace, directory: Path) -> None:
    runs: dict[str, list[Run]] = {setup: [] for setup in SETUPS}
    with S3Server(directory / "s3") as s3:
        for number in range(args.rounds):
            for turn in range(len(SETUPS)):
                setup = SETUPS[(number + turn) % len(SETUPS)]
                runs[setup].append(measure(args, setup, s3, directory / f"run-{number}-{turn}"))
                progress(f"round {number + 1}, {setup}: {runs[setup][-1]}")

    def compared(setup: str, compare: Callable[[Run, Run], float]) -> list[float]:
        return [compare(on, off) for on, off in zip(runs[setup], runs["off"], strict=True)]

    forms = (",.0f", ".2f", ".0f", ".1f")
    table(
        f"Three servers, store: {args.store}, rounds: {args.rounds}, {args.seconds:g} s for each measurement. Each "
        "cell has the median and the range.",
        ["backup", "writes a second", f"p99 at {args.rate:,} a second, ms", "peak memory, MiB", "CPU per write, µs"],
        [[setup, *map(spread, zip(*runs[setup], strict=True), forms, strict=True)] for setup in SETUPS],
    )
    rows = []
    for setup in SETUPS[1:]:
        throughput = compared(setup, lambda on, off: on.per_second / off.per_second)
        p99 = compared(setup, lambda on, off: on.p99_ms / off.p99_ms)
        memory = compared(setup, lambda on, off: on.memory_mib - off.memory_mib)
        figures = [
            ("throughput", spread(throughput, ".3f"), verdict("at least 0.95", statistics.median(throughput) >= 0.95)),
            ("p99", spread(p99, ".2f"), verdict("at most 1.10", statistics.median(p99) <= 1.1)),
            ("peak memory, MiB", spread(memory, "+.0f"), verdict("at most +64", statistics.median(memory) <= 64)),
        ]
        rows += [[setup, *figure] for figure in figures]
    table("Compared with the backup off in the same round:", ["backup", "figure", "result", "target"], rows)
