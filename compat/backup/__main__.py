"""The benchmark of continuous backup. Each subcommand prints a Markdown table.

It measures $OXKEEPER_BIN, or else target/release/oxkeeper, and needs `cargo xtask install`. The exit code is 1 if a
restore is wrong or fails, and the files of that run are kept. A missed performance target is only shown in the table.
All ports are free ones on loopback, so several subcommands can run at the same time.
"""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import traceback
from pathlib import Path

from compat.backup.bench import damage, detection, into_memory, lost_disks, outage, overhead, points, size
from compat.support import harness

BENCHMARKS = {
    "points": points,
    "lost-disks": lost_disks,
    "overhead": overhead,
    "outage": outage,
    "size": size,
    "into-memory": into_memory,
    "damage": damage,
    "detection": detection,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m compat.backup", description=__doc__)
    subcommands = parser.add_subparsers(dest="name", required=True)
    for name, module in BENCHMARKS.items():
        summary = (module.__doc__ or "").splitlines()[0]
        subcommand = subcommands.add_parser(
            name, help=summary, description=module.__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
        )
        module.add_arguments(subcommand)
        subcommand.add_argument("--seed", type=int, default=random.randrange(10**6), help="seed of the random choices")
        subcommand.add_argument("--tmp", type=Path, default=tempfile.gettempdir(), help="folder for all files")
    args = parser.parse_args()
    if reason := harness.unavailable("oxkeeper"):
        sys.exit(reason)
    # The servers have process groups of their own, so they must be ended here.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix=f"backup-{args.name}-", dir=args.tmp)).resolve()
    print(f"{args.name}: seed {args.seed}, {harness.binary()}, files in {directory}", file=sys.stderr)
    try:
        BENCHMARKS[args.name].run(args, directory)
    except Exception:
        traceback.print_exc()
        print(f"{args.name} has failed with seed {args.seed}. Its files are in {directory}.", file=sys.stderr)
        return 1
    finally:
        harness.end_all()
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
