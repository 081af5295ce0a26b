"""Measures one client's writes with delayed links and slow fsyncs, and compares them with the lowest possible latency.

A write at the leader needs one round trip between members and one fsync. A write at a follower needs a second round
trip. The proxies and the delay of fsync add some time of their own, so the limit is calculated from the shortest
measured round trip and fsync. The data is in memory, so that the real disk adds nothing.
"""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

from compat.availability import links, slow_fsync
from compat.availability.servers import LIMIT_S, is_apache, leader_of, production
from compat.support.measure import bench
from compat.support.report import progress, table, title

#: Prints the shortest duration of a small write and its fdatasync, in seconds.
FSYNC_PROBE = """
import os, sys, timeit
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT, 0o600)
print(min(timeit.repeat(lambda: (os.write(file, bytes(200)), os.fdatasync(file)), number=1, repeat=200)))
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--round-trip-ms", type=float, nargs="+", default=[1, 2], help="round trips between members")
    parser.add_argument("--fsync-ms", type=float, default=2, help="duration of each fsync")
    parser.add_argument("--seconds", type=float, default=4, help="duration of each measurement")
    parser.add_argument("--jvm-warmup", type=float, default=10, help="seconds of load before a JVM is measured")
    parser.add_argument("--data", type=Path, default="/dev/shm", help="folder for the servers' data")


def measure(args: argparse.Namespace, kind: str, round_trip_ms: float, directory: Path) -> list[list[object]]:
    delay_s, slowly = round_trip_ms / 2000, slow_fsync.command(args.fsync_ms / 1000)
    probe = subprocess.check_output([*slowly, sys.executable, "-c", FSYNC_PROBE, directory / "probe"])
    fsync_ms, measured_trip_ms = 1000 * float(probe), 1000 * links.round_trip_s(delay_s)
    group = production(kind, directory, {"preAllocSize": 16384})
    for server in group:
        server.wrapper = slowly
    rows: list[list[object]] = []
    with links.between(group, delay_s):
        leader = leader_of(group.start(LIMIT_S))
        if is_apache(kind):
            bench(group.hosts, args.jvm_warmup, "--workload", "write", "--connections", 16, "--outstanding", 4)
        for role, server, trips in (("leader", leader, 1), ("follower", group.followers()[0], 2)):
            load = ["--workload", "write", "--connections", 1, "--znodes", 10]
            latency = bench(server.address, args.seconds, *load, warmup_s=0.3)["latency"]["write"]
            p50_ms, limit_ms = latency["p50_us"] / 1000, trips * measured_trip_ms + fsync_ms
            assert p50_ms > limit_ms, "the writes have escaped the delay of the links or of fsync"
            nominal_ms = trips * round_trip_ms + args.fsync_ms
            figures = (p50_ms, latency["p99_us"] / 1000, limit_ms, p50_ms / limit_ms, p50_ms / nominal_ms)
            rows.append([f"{round_trip_ms:g}", role, title(kind), *(f"{figure:.2f}" for figure in figures)])
            progress(f"{rows[-1]}: round trip {measured_trip_ms:.2f} ms, fsync {fsync_ms:.2f} ms")
        group.kill_all()
    return rows


def run(args: argparse.Namespace, _directory: Path) -> None:
    rows = []
    for round_trip_ms in args.round_trip_ms:
        for kind in args.kinds:
            with tempfile.TemporaryDirectory(prefix="availability-lone-write-", dir=args.data) as directory:
                rows += measure(args, kind, round_trip_ms, Path(directory))
    table(
        f"One client writes 100 bytes at a time. Each fsync takes {args.fsync_ms:g} ms. Times are in milliseconds.",
        ["round trip", "client of", "server", "p50", "p99", "limit", "p50 over limit", "p50 over nominal delays"],
        sorted(rows, key=lambda row: (float(str(row[0])), row[1] != "leader")),
    )
