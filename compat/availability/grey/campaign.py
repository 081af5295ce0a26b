"""Puts the same seeded grey faults on Apache ZooKeeper and on Oxkeeper, and compares what the clients suffer.

It needs root, nftables and iproute2, and ignores --kinds. A cell in which the servers differ is repeated with further
seeds. The exit code is 1 if a cell has no verdict, or is worse and not an accepted loss.
"""

import argparse
import fnmatch
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from compat.availability.grey import network, tables
from compat.availability.grey.cells import ACCEPTED_LOSSES, CELLS, SAMPLE, Cell
from compat.availability.grey.results import Run
from compat.availability.grey.scene import archive_classes
from compat.availability.grey.verdict import Comparison, measures
from compat.support import harness, testbed
from compat.support.report import progress
from compat.support.servers import APACHE

#: How often a run is tried if it proves nothing.
ATTEMPTS = 2
#: The time limit of a run, which includes the wait for its turn to start.
RUN_LIMIT_S = 600


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--cells", nargs="+", default=["*"], metavar="PATTERN", help="cells to run, such as 'loss-*/leader/*'")
    add("--sample", action="store_true", help="run one cell of each family, or skip if the machine cannot")
    add("--list", action="store_true", help="only print the names of the cells")
    add("--results", type=Path, help="folder for results and logs; the runs that it already has are reused")
    add("--again", action="store_true", help="replace the stored runs of this Oxkeeper binary in the chosen cells")
    add("--seed", type=int, default=1, help="seed of each cell's first run")
    add("--runs", type=int, default=1, help="least number of runs of each cell on each server")
    add("--jobs", type=int, default=20, help="runs of Oxkeeper at a time, beside half as many of Apache ZooKeeper")


class Side:
    """Runs cells on one kind of server, and stores each run in `results/CELL/SEED`."""

    def __init__(self, kind: str, results: Path, scratch: Path, jobs: int, reuses: bool = True) -> None:
        self.kind, self.results, self.scratch, self.reuses = kind, results, scratch, reuses
        self._pool = ThreadPoolExecutor(jobs)
        self._processes: list[subprocess.Popen[bytes]] = []
        self._is_closed = False

    def request(self, cell: Cell, seed: int) -> Future[Run]:
        output = self.results / cell.name / str(seed)
        if self.reuses and (output / "run.json").exists():
            stored = Run.load(output / "run.json")
            if stored.cell == repr(cell) and not stored.problem:
                done: Future[Run] = Future()
                done.set_result(stored)
                return done
        return self._pool.submit(self._run, cell, seed, output)

    def close(self) -> None:
        """Cancels the runs that wait, and ends those in progress."""
        self._is_closed = True
        self._pool.shutdown(wait=False, cancel_futures=True)
        for process in self._processes:
            process.terminate()
        self._pool.shutdown()

    def _run(self, cell: Cell, seed: int, output: Path) -> Run:
        for _ in range(ATTEMPTS):
            result = self._attempt(cell, seed, output)
            if not result.problem or self._is_closed:
                break
            progress(f"{cell.name}, seed {seed}, proves nothing on {self.kind}: {result.problem}")
        return result

    def _attempt(self, cell: Cell, seed: int, output: Path) -> Run:
        output.mkdir(parents=True, exist_ok=True)
        Run(repr(cell), f"the run did not finish; see {output / 'trial.log'}").save(output / "run.json")
        with tempfile.TemporaryDirectory(dir=self.scratch) as directory, (output / "trial.log").open("w") as log:
            trial = ["compat.availability.grey.trial", cell.name, self.kind, str(seed), directory, str(output)]
            process = subprocess.Popen(
                ["timeout", "--foreground", str(RUN_LIMIT_S), *network.ISOLATED, sys.executable, "-m", *trial],
                # With a TMPDIR of its own, a run reserves none of the ports that other tests share.
                env=os.environ | {"TMPDIR": directory, "OXKEEPER_BIN": str(self.scratch / "oxkeeper")},
                cwd=harness.COMPAT.parent,
                stderr=log,
                start_new_session=True,
            )
            self._processes.append(process)
            process.wait()
        return Run.load(output / "run.json")


def _compare(cell: Cell, sides: tuple[Side, Side], first_seed: int, runs: int) -> Comparison:
    """Adds runs on both sides until the cell has a verdict, or a run proves nothing."""
    requested: tuple[list[Future[Run]], ...] = ([], [])
    while True:
        for side, futures in zip(sides, requested, strict=True):
            futures += [side.request(cell, first_seed + index) for index in range(len(futures), runs)]
        oxkeeper, apache = ([future.result() for future in futures] for futures in requested)
        comparison = Comparison(oxkeeper, apache, measures(cell.configuration.tick_s))
        if comparison.problems or comparison.runs_needed <= runs:
            progress(f"{cell.name}: {comparison.verdict}. {tables.losses(comparison)}".strip())
            return comparison
        if comparison.lost:
            progress(f"{cell.name} is repeated, as it looks worse in: {', '.join(it.name for it in comparison.lost)}")
        runs = comparison.runs_needed


def _compare_all(names: list[str], args: argparse.Namespace, results: Path, scratch: Path) -> dict[str, Comparison]:
    # The copy stays the same if the binary is built again during the campaign.
    binary = Path(shutil.copy(harness.binary(), scratch / "oxkeeper"))
    own_results = results / f"oxkeeper-{hashlib.sha256(binary.read_bytes()).hexdigest()[:12]}"
    progress(f"The runs of this binary are in {own_results}.")
    archive_classes(scratch)
    sides = (
        Side("oxkeeper", own_results, scratch, args.jobs, reuses=not args.again),
        Side(APACHE, results / APACHE, scratch, max(1, args.jobs // 2)),
    )
    with ThreadPoolExecutor(len(names)) as pool:
        try:
            futures = {name: pool.submit(_compare, CELLS[name], sides, args.seed, args.runs) for name in names}
            return {name: future.result() for name, future in futures.items()}
        finally:
            for side in sides:
                side.close()


def passes(name: str, comparison: Comparison) -> bool:
    accepted = ACCEPTED_LOSSES[name].measures if name in ACCEPTED_LOSSES else ()
    return comparison.verdict != "no verdict" and all(measure.name in accepted for measure in comparison.lost)


def run(args: argparse.Namespace, directory: Path) -> None:
    offered = SAMPLE if args.sample else list(CELLS)
    for pattern in args.cells:
        if not fnmatch.filter(offered, pattern):
            sys.exit(f"No cell matches {pattern!r}. --list prints the names.")
    names = [name for name in offered if any(fnmatch.fnmatch(name, pattern) for pattern in args.cells)]
    if args.list:
        print("\n".join(names))
        return
    needs_volumes = any(CELLS[name].configuration.device_latency_ms for name in names)
    reason = testbed.unavailable("ext4") if needs_volumes else None
    if reason := reason or network.unavailable() or harness.unavailable(APACHE):
        if not args.sample:
            sys.exit(f"The campaign cannot run: {reason}.")
        print(f"skipped: {reason}")
        return
    results = (args.results or directory).resolve()
    with tempfile.TemporaryDirectory(dir=directory) as scratch:
        comparisons = _compare_all(names, args, results, Path(scratch))
    tables.print_details(comparisons)
    tables.print_summary(comparisons)
    if failed := [name for name, comparison in comparisons.items() if not passes(name, comparison)]:
        sys.exit(f"These cells are worse or have no verdict: {', '.join(failed)}. Their logs are in {results}.")
