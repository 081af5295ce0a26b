"""python3 -m compat.migration: see the package."""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
from functools import partial

from compat.migration import cells, chaos, table
from compat.migration.final import OURS
from compat.migration.judge import BROKEN_OFF, FINDINGS
from compat.migration.steps import Migration
from compat.support import harness


def arguments():
    parser = argparse.ArgumentParser(prog="compat.migration", description=__doc__)
    parser.add_argument("--cells", default="*", help="names with *, by commas; --list shows all")
    parser.add_argument("--list", action="store_true", help="only print the names of the cells")
    parser.add_argument("--load-seconds", type=float, default=1, help="between two steps")
    parser.add_argument("--seed", type=int, default=None, help="default: a new one, which is printed")
    parser.add_argument("--waits", action="store_true", help="print how long clients waited in each step")
    parser.add_argument("--keep", action="store_true", help="keep logs and data also where nothing is found")
    parser.add_argument("--chaos", type=float, metavar="MINUTES", help="the long run instead of the matrix")
    parser.add_argument("--with", dest="partner", default="apache-3.9.7", choices=harness.KINDS, help="its partner")
    return parser.parse_args()


def attempt(name, make_group, action, args, seed, order=cells.LEADER_LAST):
    """Does this to a new group in a directory of its own, which is kept if anything is found. Returns what was done."""
    directory = tempfile.mkdtemp(prefix=f"migration-{name.replace('/', '-')}-")
    with harness.borrowed_ports():
        run = Migration(make_group(directory), f"{seed}:{name}", args.load_seconds, order)
        try:
            action(run)
        except Exception:
            run.judge.find(BROKEN_OFF, traceback.format_exc())
        finally:
            harness.end_all()
    if run.judge.sound() and not args.keep:
        shutil.rmtree(directory)
    else:
        print(f"kept: {directory}")
    return run


def report(run, args):
    for wait in run.waits if args.waits else []:
        print(f"   {table.step(wait)}")
    for text in run.judge.texts():
        print(f"   {text}")
    sys.stdout.flush()


def matrix(args, seed):
    began = time.monotonic()
    chosen = cells.chosen(args.cells.split(","))
    print(table.EXPLAINED + table.head(), flush=True)
    failed = []
    for cell in chosen:
        run = attempt(str(cell), cell.group, lambda run: run.run([OURS, cell.kind]), args, seed, cell.order)
        print(table.line(str(cell), run))
        report(run, args)
        if not run.judge.sound():
            failed.append(str(cell))
    took = time.monotonic() - began
    print(f"{len(chosen)} cells in {took:.0f} s, {len(failed)} with findings: {', '.join(failed) or '-'}")
    return 1 if failed else 0


def long_run(args, seed):
    name = f"chaos-{args.partner}"
    run = attempt(name, partial(chaos.make_group, args.partner), lambda run: chaos.run(run, args.chaos), args, seed)
    found = {what: run.judge.count(what) for what in FINDINGS}
    print(f"{args.partner}: {len(run.waits)} kills, {run.acknowledged()} writes; found {found}")
    report(run, args)
    return 0 if run.judge.sound() else 1


def main():
    args = arguments()
    if args.list:
        print("\n".join(str(cell) for cell in cells.ALL))
        return 0
    partners = {args.partner} if args.chaos else {cell.kind for cell in cells.chosen(args.cells.split(","))}
    for kind in [OURS, *partners]:
        if reason := harness.unavailable(kind):
            sys.exit(reason)
    seed = random.SystemRandom().randrange(10**6) if args.seed is None else args.seed
    print(f"seed {seed}", flush=True)
    # So that no server outlives a run that is stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    return long_run(args, seed) if args.chaos else matrix(args, seed)


if __name__ == "__main__":
    sys.exit(main())
