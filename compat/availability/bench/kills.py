"""Kills the leader under pipelined writes, and counts disconnects and wrong writes.

Half of the kills are early: each hits a new ensemble in its first seconds. The others all hit one ensemble.
Each member has its own writers, which resume their session on the same member at once after a disconnect.
They rest while the killed server restarts. At the end, every member's tree is compared with the acknowledged writes.
`cargo xtask compare --rows failover` measures how long the writes pause.
"""

import argparse
import contextlib
import operator
import random
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from compat.availability.bench.failover import audit_cells, disconnects
from compat.availability.bench.steady import LOAD
from compat.support import harness
from compat.support.measure import bench
from compat.support.oracle import Defects
from compat.support.report import progress, table_by_kind
from compat.support.servers import LIMIT_S, leader_of, production
from compat.support.writers import Writer, Writers

#: The duration of the saturating load around each kill.
BUSY_S = 1
#: An early kill comes within this time after the first writes of a new ensemble.
EARLY_S = 3


@dataclass
class Results:
    """The results of all ensembles of one kind."""

    survivors: int = 0
    disconnects: int = 0
    writers: list[Writer] = field(default_factory=list)
    defects: Defects = field(default_factory=Defects)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=100, help="number of kills")
    parser.add_argument("--early", type=int, help="how many of the kills hit a new ensemble each (default: half)")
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


def kill_leaders(
    args: argparse.Namespace, kind: str, directory: Path, delays_s: Sequence[float], results: Results
) -> None:
    """Starts a new ensemble, and kills its leader after each of `delays_s`."""
    group = production(kind, directory, members=args.voters + args.observers)
    for server in group[args.voters :]:
        server.role = "observer"
    group.start(LIMIT_S)
    with Writers.pinned(group.servers * args.writers, args.depth) as writers:
        for delay_s in delays_s:
            leader = leader_of(group)
            survivors = writers.without(leader)
            time.sleep(delay_s)
            with saturated(group.followers()) if args.busy else contextlib.nullcontext():
                earlier = disconnects(survivors)
                leader.kill()
                writers.wait_for_progress(survivors)
                results.survivors += len(survivors)
                results.disconnects += disconnects(survivors) - earlier
            progress(f"{kind}, {directory.name}, kill after {delay_s:.2f} s: {results.disconnects} disconnects so far")
            writers.pause()
            leader.start().wait_serving(LIMIT_S)
            writers.resume()
    results.writers += writers
    results.defects = Defects(*map(operator.add, results.defects, writers.defects(group), strict=True))
    group.kill_all()
    for server in group:
        server.release_ports()
        if results.defects == Defects():
            server.wipe()


def measure(args: argparse.Namespace, kind: str, directory: Path) -> tuple[dict[str, object], Defects]:
    results = Results()
    early = args.rounds // 2 if args.early is None else min(args.early, args.rounds)
    directory.mkdir(parents=True, exist_ok=True)
    for number in range(1, early + 1):
        # The square puts half of the kills into the first quarter of the time.
        kill_leaders(args, kind, directory / f"early-{number}", [EARLY_S * random.random() ** 2], results)
    if delays_s := [random.uniform(0.02, 0.1) for _ in range(args.rounds - early)]:
        kill_leaders(args, kind, directory / "later", [EARLY_S, *delays_s[1:]], results)
    cells = {"disconnects at surviving members": f"{results.disconnects} of {results.survivors}"}
    return cells | audit_cells(results.writers, results.defects), results.defects


def run(args: argparse.Namespace, directory: Path) -> None:
    results = {kind: measure(args, kind, directory / kind) for kind in args.kinds}
    table_by_kind(
        f"The leader of {args.voters + args.observers} servers is killed {args.rounds} times. Writers on each member: "
        f"{args.writers}, with up to {args.depth} writes in flight each.",
        {kind: cells for kind, (cells, _) in results.items()},
    )
    if "oxkeeper" in results:
        assert results["oxkeeper"][1] == Defects(), "writes were lost, repeated, reordered or answered wrongly"
