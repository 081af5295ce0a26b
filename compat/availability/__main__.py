"""The benchmarks of failover, stalls and tail latency. Each subcommand prints a Markdown table.

They measure $OXKEEPER_BIN, or else target/release/oxkeeper, and need `cargo xtask install`. The kind
`oxkeeper-previous` is $OXKEEPER_PREVIOUS_BIN. The exit code is 1 if a run fails or Oxkeeper gives a wrong answer, and
the files of that run are kept. A missed performance target is only shown in the table.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from compat.availability.bench import applications, equal_load, kills, lone_write, silent, stalls, steady
from compat.support import harness

BENCHMARKS = {
    "kills": kills,
    "silent": silent,
    "stalls": stalls,
    "steady": steady,
    "clients": applications,
    "lone-write": lone_write,
    "equal-load": equal_load,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m compat.availability", description=__doc__)
    subcommands = parser.add_subparsers(dest="name", required=True)
    for name, module in BENCHMARKS.items():
        summary = (module.__doc__ or "").splitlines()[0]
        subcommand = subcommands.add_parser(
            name, help=summary, description=module.__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
        )
        subcommand.add_argument(
            "--kinds",
            type=lambda text: text.split(","),
            default="oxkeeper",
            help="comma-separated kinds of server, such as oxkeeper,apache-3.9.7",
        )
        subcommand.add_argument("--tmp", type=Path, default=tempfile.gettempdir(), help="folder for all files")
        module.add_arguments(subcommand)
    args = parser.parse_args()
    for kind in {"oxkeeper", *args.kinds} - ({equal_load.ETCD} if args.name == "equal-load" else set()):
        if reason := harness.unavailable(kind):
            sys.exit(reason)
    # The servers have process groups of their own, so they must be ended here.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix=f"availability-{args.name}-", dir=args.tmp)).resolve()
    print(f"{args.name}: {harness.binary()}, files in {directory}", file=sys.stderr)
    began = time.monotonic()
    try:
        BENCHMARKS[args.name].run(args, directory)
    except Exception:
        traceback.print_exc()
        print(f"{args.name} has failed. Its files are in {directory}.", file=sys.stderr)
        return 1
    finally:
        harness.end_all()
    shutil.rmtree(directory)
    print(f"{args.name} took {time.monotonic() - began:.0f} s.", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
