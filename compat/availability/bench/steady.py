"""Counts elections and disconnects under a saturating write load, without and with a CPU limit. There must be none.

The servers take a snapshot after at most 100,000 writes, which is the default. The CPU limit applies to each server.
Each member also has an idle and a busy client with a 4 s session. They count as disconnected when the server closes
the connection, or is silent for two thirds of that time.
"""

import argparse
import contextlib
import shutil
import time
from pathlib import Path

from compat.availability import cpu_limit
from compat.availability.short_sessions import ShortSession
from compat.support import harness, rawclient
from compat.support.bulk import create_many
from compat.support.measure import bench
from compat.support.report import progress, table, title
from compat.support.servers import LIMIT_S, connect, epoch, is_apache, leader_of, production

#: The load runs in parts of this length, between which the progress is shown.
PART_S = 30
LOAD = ["--workload", "write", "--connections", 64, "--outstanding", 8, "--root", "/load", "--keep"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=float, default=30, help="duration of the load for each limit")
    parser.add_argument("--cores", type=float, nargs="+", default=[0, 0.5], help="CPU limits, where 0 is none")
    parser.add_argument("--plain", action="store_true", help="run only without a CPU limit, like --cores 0")
    parser.add_argument("--znodes", type=int, default=1_000_000, help="znodes that each snapshot has to write")
    parser.add_argument("--signals", action="store_true", help="limit the CPU with signals even if cgroups work")


def purge(server: harness.Server) -> None:
    """Deletes all but the newest files of an Apache ZooKeeper server, whose shortest purge interval is one hour."""
    for pattern in ("log.*", "snapshot.*"):
        files = sorted((server.data / "version-2").glob(pattern), key=lambda path: int(path.suffix[1:], 16))
        for path in files[:-4]:
            path.unlink()


def snapshots(group: harness.Ensemble) -> int:
    return sum(int(harness.until(it.metrics, LIMIT_S, f"{it} serves")["zk_cnt_snapshottime"]) for it in group)


def disconnects(sessions: list[ShortSession]) -> list[str]:
    """The table cells for the idle and for the busy clients."""
    return [
        f"{sum(it.closes for it in part)} closed, {sum(it.timeouts for it in part)} timed out, "
        f"{sum(it.expiries for it in part)} expired"
        for part in ([it for it in sessions if it.is_busy == busy] for busy in (False, True))
    ]


def measure(args: argparse.Namespace, kind: str, cores: float, directory: Path) -> list[object]:
    group = production(kind, directory, {} if is_apache(kind) else {"autopurge.purgeInterval": "5s"})
    for server in group:
        server.jvm_flags.append("-Xmx2000m")
    with connect(leader_of(group.start(LIMIT_S))) as client:
        create_many(client, args.znodes, rawclient.create("/znode-########", bytes(100)))
        client.close()
    first_epoch, earlier_snapshots = epoch(leader_of(group)), snapshots(group)
    reports = []
    end = time.monotonic() + 60 * args.minutes
    with contextlib.ExitStack() as stack:
        describe = stack.enter_context(cpu_limit.limited(group, cores, args.signals)) if cores else lambda: "none"
        sessions = [stack.enter_context(ShortSession([server], busy)) for server in group for busy in (False, True)]
        while (left_s := end - time.monotonic()) > 0:
            reports.append(bench(group.hosts, min(PART_S, max(1, left_s)), *LOAD))
            elections = epoch(leader_of(group)) - first_epoch
            counts = f"{elections} elections, {sum(it.disconnects for it in sessions)} disconnects of 4 s sessions"
            progress(f"{kind}, limit {cores:g}: {reports[-1]['throughput']:,.0f} a second, {counts}")
            for server in group if is_apache(kind) else []:
                purge(server)
        limit = describe()
    taken = snapshots(group) - earlier_snapshots
    group.kill_all()
    shutil.rmtree(directory)
    rate = sum(report["operations"] for report in reports) / sum(report["duration_s"] for report in reports)
    gap_ms = max(report["longest_gap_ms"] for report in reports)
    reconnects = sum(report["reconnects"] for report in reports)
    return [title(kind), limit, elections, reconnects, *disconnects(sessions), taken, f"{rate:,.0f}", f"{gap_ms:,} ms"]


def run(args: argparse.Namespace, directory: Path) -> None:
    limits = [0] if args.plain else args.cores
    clients = ["client reconnects", "idle 4 s clients", "busy 4 s clients"]
    table(
        f"Three servers with {args.znodes:,} znodes under a saturating write load, for {args.minutes:g} minutes each.",
        ["server", "CPU limit", "elections", *clients, "snapshots", "writes a second", "longest gap"],
        [measure(args, kind, cores, directory / f"{kind}-{cores:g}") for cores in limits for kind in args.kinds],
    )
