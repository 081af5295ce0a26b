"""Kills the leader under pipelined writes, and counts disconnects, wrong writes and the gaps in acknowledgements.

Each member has its own writers, which resume their session on the same member at once after a disconnect.
They rest while the killed server restarts. At the end, every member's tree is compared with the acknowledged writes.
"""

import argparse
import contextlib
import random
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.availability.bench.failover import Failovers, audit_cells, disconnects
from compat.availability.bench.steady import LOAD
from compat.availability.probes import Span, machine_probes, pauses
from compat.availability.servers import LIMIT_S, leader_of, production
from compat.support import harness
from compat.support.measure import bench
from compat.support.oracle import Defects
from compat.support.report import progress, table_by_kind
from compat.support.writers import Writers

#: The duration of the saturating load around each kill.
BUSY_S = 1


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=100, help="number of kills")
    parser.add_argument("--writers", type=int, default=1, help="writers on each member")
    parser.add_argument("--depth", type=int, default=8, help="most writes that each writer has in flight")
    parser.add_argument("--voters", type=int, default=3, help="number of voting members")
    parser.add_argument("--observers", type=int, default=0, help="number of observers")
    parser.add_argument("--busy", action="store_true", help="add a saturating write load during each kill")


@contextlib.contextmanager
def saturated(servers: Sequence[harness.Server]) -> Iterator[None]:
    """Writes to `servers` as fast as possible from before the `with` block, for `BUSY_S` seconds."""
    with ThreadPoolExecutor() as pool:
        load = pool.submit(bench, ",".join(server.address for server in servers), BUSY_S, *LOAD)
        time.sleep(BUSY_S / 2)
        yield
        load.result()


def measure(args: argparse.Namespace, kind: str, directory: Path) -> tuple[dict[str, object], Defects]:
    group = production(kind, directory, members=args.voters + args.observers)
    for server in group[args.voters :]:
        server.role = "observer"
    group.start(LIMIT_S)
    failovers = Failovers()
    gaps = []
    with machine_probes(directory) as machine, Writers.pinned(group.servers * args.writers, args.depth) as writers:
        for number in range(1, args.rounds + 1):
            leader = leader_of(group)
            survivors = writers.without(leader)
            with saturated(group.followers()) if args.busy else contextlib.nullcontext():
                time.sleep(random.uniform(0.02, 0.1))
                earlier, since = disconnects(survivors), time.monotonic()
                leader.kill()
                writers.wait_for_progress(survivors)
                failovers.add(survivors, since, earlier)
            gaps.append(Span(since, since + failovers.gaps_ms[-1] / 1000))
            progress(f"{kind}, kill {number}: {failovers.gaps_ms[-1]:.0f} ms, {failovers.disconnects} disconnects")
            writers.pause()
            leader.start().wait_serving(LIMIT_S)
            writers.resume()
    for pause in pauses(gaps):
        progress(f"{kind}: {machine.describe(pause)}")
    defects = writers.defects(group)
    group.kill_all()
    return failovers.cells() | audit_cells(writers, defects), defects


def run(args: argparse.Namespace, directory: Path) -> None:
    results = {kind: measure(args, kind, directory / kind) for kind in args.kinds}
    table_by_kind(
        f"The leader of {args.voters + args.observers} servers is killed {args.rounds} times. Writers on each member: "
        f"{args.writers}, with up to {args.depth} writes in flight each.",
        {kind: cells for kind, (cells, _) in results.items()},
    )
    if "oxkeeper" in results:
        assert results["oxkeeper"][1] == Defects(), "writes were lost, repeated, reordered or answered wrongly"
