"""Runs the campaign: two of three disks are lost, and `oxkeeper recover` must bring the survivor's writes back."""

import argparse
import random
import shutil
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.lost_disks.campaign import Run
from compat.support import harness


def play(run: Run) -> bool:
    """Plays one run and prints its result. The files of a failed run are kept."""
    directory = Path(tempfile.mkdtemp(prefix=f"lost-disks-{run.seed}-{run.number}-"))
    start = time.monotonic()
    try:
        run.play(directory)
    except Exception:  # noqa: BLE001  (every failure is reported, and the other runs go on)
        steps = "; ".join(run.steps)
        print(f"run {run.number} FAILED, see {directory}: {steps}\n{traceback.format_exc()}", flush=True)
        return False
    shutil.rmtree(directory)
    print(f"run {run.number} ok in {time.monotonic() - start:.1f} s: {'; '.join(run.steps)}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="compat.lost_disks", description=__doc__)
    parser.add_argument("--runs", type=int, default=50)
    parser.add_argument("--seed", type=int, help="default: a new one, which is printed")
    parser.add_argument("--run", type=int, action="append", help="only this run; may be repeated")
    parser.add_argument("--jobs", type=int, default=2, help="runs at the same time")
    args = parser.parse_args()
    if reason := harness.unavailable("oxkeeper"):
        sys.exit(reason)
    seed = random.SystemRandom().randrange(10**6) if args.seed is None else args.seed
    runs = [Run(seed, number) for number in args.run or range(args.runs)]
    print(f"seed {seed}, {len(runs)} runs", flush=True)
    pool = ThreadPoolExecutor(args.jobs)
    try:
        passed = list(pool.map(play, runs))
    finally:
        pool.shutdown(cancel_futures=True)
    failed = [run.number for run, ok in zip(runs, passed, strict=True) if not ok]
    print(f"seed {seed}: {len(runs) - len(failed)} of {len(runs)} runs served the survivor's writes; failed: {failed}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
