"""Makes the store unreachable under writes, and measures latency, memory and the time to catch up.

In the first half of the outage the store refuses connections. In the second half it accepts them and never answers.
Those connections stay silent when the store returns, so the time to catch up includes the uploader's timeout.
"""

import argparse
import time
from pathlib import Path

from compat.backup import trees
from compat.backup.bench.measure import SERVER_SETTINGS, write
from compat.backup.s3 import Mode, Proxy, S3Server
from compat.backup.site import Backup, last_zxid
from compat.support.measure import memory_mib
from compat.support.report import progress, table

#: Each half of the outage is measured in this many parts.
PARTS = 3
PHASES: tuple[tuple[Mode, str], ...] = (("refuse", "refuses"), ("hang", "never answers"))


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=600, help="duration of the outage")
    parser.add_argument("--rate", type=int, default=1000, help="writes a second")


def run(args: argparse.Namespace, directory: Path) -> None:
    part_seconds = args.seconds / len(PHASES) / PARTS
    rows: list[list[str]] = []

    def add_row(store: str, *figures: str) -> None:
        memory = (f"{max(memory_mib(server, field) for server in group):.0f}" for field in ("VmRSS", "VmHWM"))
        rows.append([store, *figures, *memory])
        progress(", ".join(rows[-1]))

    def measure(store: str, seconds: float) -> None:
        writes = write(group, seconds, args.rate, warmup_s=0)
        add_row(store, f"{writes.per_second:,.0f}", f"{writes.p50_ms:.2f}", f"{writes.p99_ms:.2f}")

    with S3Server(directory / "s3") as s3, Proxy(s3.bucket.port) as proxy:
        backup = Backup.in_s3(s3.bucket, "outage", proxy.port)
        group = backup.ensemble(directory, SERVER_SETTINGS, interval=None)
        backup.wait_for(0)
        measure("reachable", min(20, part_seconds))
        began = time.monotonic()
        for mode, store in PHASES:
            proxy.switch(mode)
            for _ in range(PARTS):
                since = time.monotonic() - began
                measure(f"{store}, {since:.0f} to {since + part_seconds:.0f} s", part_seconds)
        leader = group.leader()
        last, reached = last_zxid(leader), backup.end()
        proxy.mode, began = "forward", time.monotonic()
        backup.wait_for(last, seconds=600)
        catch_up = time.monotonic() - began
        add_row("reachable, after catching up", "", "", "")
        expected, gaps = trees.served(leader), len(backup.manifest()["ranges"]) - 1
        group.kill_all()
        backup.run("restore", "--to", directory / "restored", seconds=600).ok()
    table(
        f"Three servers, S3 on loopback, unreachable for {args.seconds:.0f} s. The backup caught up with "
        f"{last - reached:,} transactions in {catch_up:.1f} s, and has {gaps} gaps. "
        "Memory is the highest of any member.",
        ["store", "writes a second", "p50, ms", "p99, ms", "memory, MiB", "peak memory, MiB"],
        rows,
    )
    trees.assert_equal(trees.restored(directory / "restored"), expected, "the restore after the outage")
    assert gaps == 0, "the outage has left a gap"
