"""Compares latencies under the production mix at equal rates, which are fractions of Apache ZooKeeper's highest rate.

Apache ZooKeeper is always measured. The kind `etcd` is built from `compat/etcd` and needs Go. The servers take turns
in each round, and a figure is the median of the rounds. Each client has one request in flight. If a reply is so late
that the next request is overdue, that request's latency counts from when it was due.

Each measurement waits until the machine is idle, because a JVM goes on compiling and collecting after its load. On a
virtual machine the tail also follows the CPU time that the host withholds, so the table shows that steal time.
"""

import argparse
import json
import os
import statistics
import subprocess
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from compat.support import harness
from compat.support.charts import line_charts
from compat.support.measure import bench
from compat.support.report import progress, table, title
from compat.support.servers import APACHE, LIMIT_S, production

ETCD = "etcd"
#: The machine counts as idle when its CPUs do nothing for this share of `IDLE_S` seconds.
IDLE_SHARE, IDLE_S = 0.9, 0.25
#: A measurement begins after this many seconds even if the machine is not idle.
IDLE_LIMIT_S = 10


class Point(NamedTuple):
    per_second: float
    p50_ms: float
    p99_ms: float
    p999_ms: float


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--percent", type=int, nargs="+", default=[25, 50, 75], help="of Apache ZooKeeper's rate")
    parser.add_argument("--connections", type=int, default=64, help="number of clients")
    parser.add_argument("--seconds", type=float, default=5, help="duration of each measurement")
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each server at each rate")
    parser.add_argument("--warmups", type=int, default=16, help="runs that warm the JVM and find its highest rate")
    parser.add_argument("--svg", type=Path, help="file for a plot of the latencies against the rate")


class CpuTicks(NamedTuple):
    """The time of all CPUs since the machine's start."""

    total: int
    idle: int
    stolen: int


def cpu_ticks() -> CpuTicks:
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return CpuTicks(sum(ticks), ticks[3], ticks[7])


def wait_until_idle() -> None:
    for _ in range(round(IDLE_LIMIT_S / IDLE_S)):
        before = cpu_ticks()
        time.sleep(IDLE_S)
        after = cpu_ticks()
        if after.idle - before.idle >= IDLE_SHARE * (after.total - before.total):
            return


def build_etcd() -> Path:
    program = harness.CACHE / "etcd"
    subprocess.run(["go", "build", "-o", program, "."], cwd=harness.COMPAT / "etcd", check=True)
    return program


def load_etcd(args: argparse.Namespace, program: Path, directory: Path, rate: int) -> Point:
    """The program starts three servers of its own."""
    with harness.borrowed_ports():
        ports = ",".join(str(harness.free_port()) for _ in range(6))
        words = ["--ports", ports, "--connections", args.connections, "--rate", rate, "--duration", f"{args.seconds}s"]
        command = [str(program), "--mix", "production", "--warmup", "1s", *map(str, words)]
        report = json.loads(subprocess.check_output(command, env=os.environ | {"TMPDIR": str(directory)}))
    return Point(report["throughput"], report["p50_ms"], report["p99_ms"], report["p999_ms"])


def load(args: argparse.Namespace, group: harness.Ensemble, rate: int | None = None) -> Point:
    words = ["--mix", "production", "--connections", args.connections, *(["--rate", rate] if rate else [])]
    report = bench(group.hosts, args.seconds, *words, warmup_s=0.5)
    assert not report["errors"], f"requests have failed: {report['errors']}"
    latency = report["overall_latency"]
    return Point(report["throughput"], *(latency[name] / 1000 for name in ("p50_us", "p99_us", "p999_us")))


def highest_rate(args: argparse.Namespace, group: harness.Ensemble) -> float:
    """Repeats a saturating load and returns the best rate. The JVM's rate can stall and then rise again."""
    rates: list[float] = []
    for _ in range(args.warmups):
        rates.append(load(args, group).per_second)
        progress(f"{group[0].kind} at saturation: {rates[-1]:,.0f} a second")
    return max(rates)


def run(args: argparse.Namespace, directory: Path) -> None:
    kinds = list(dict.fromkeys([APACHE, *args.kinds]))
    etcd = build_etcd() if ETCD in kinds else Path()
    groups = {kind: production(kind, directory / kind).start(LIMIT_S) for kind in kinds if kind != ETCD}
    highest = highest_rate(args, groups[APACHE])
    rates = {percent: round(highest * percent / 100) for percent in args.percent}
    runs: dict[tuple[int, str], list[Point]] = defaultdict(list)
    stolen: dict[tuple[int, str], list[float]] = defaultdict(list)
    for _ in range(args.rounds):
        for percent, rate in rates.items():
            for kind in kinds:
                wait_until_idle()
                before = cpu_ticks()
                point = load_etcd(args, etcd, directory, rate) if kind == ETCD else load(args, groups[kind], rate)
                after = cpu_ticks()
                runs[percent, kind].append(point)
                stolen[percent, kind].append((after.stolen - before.stolen) / (after.total - before.total))
                progress(f"{kind} at {percent} %: {point}, steal time {stolen[percent, kind][-1]:.1%}")
    medians = {key: Point(*map(statistics.median, zip(*points, strict=True))) for key, points in runs.items()}
    rows = []
    for (percent, kind), point in medians.items():
        apache = medians[percent, APACHE]
        figures = (*point[1:], point.p99_ms / apache.p99_ms, point.p999_ms / apache.p999_ms)
        offered = f"{rates[percent]:,} ({percent} %)"
        cells = [*(f"{figure:,.2f}" for figure in figures), f"{statistics.median(stolen[percent, kind]):.1%}"]
        rows.append([offered, title(kind), f"{point.per_second:,.0f}", *cells])
    ratios = ["p99 over Apache's", "p99.9 over Apache's"]
    table(
        f"The production mix on three servers, from {args.connections} clients. Apache ZooKeeper's highest rate is "
        f"{highest:,.0f} requests a second. Rounds: {args.rounds}, of {args.seconds:g} s. Times are in milliseconds.",
        ["offered a second", "server", "answered", "p50", "p99", "p99.9", *ratios, "steal time"],
        rows,
    )
    if args.svg:
        charts = {
            f"{name} in ms": {title(kind): [medians[percent, kind][index] for percent in rates] for kind in kinds}
            for index, name in enumerate(("p50", "p99", "p99.9"), 1)
        }
        args.svg.write_text(line_charts(charts, [f"{rate:,}" for rate in rates.values()], "offered requests a second"))
