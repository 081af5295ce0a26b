"""The command line, the working directory and the clean-up of the benchmarks and campaigns."""

import argparse
import contextlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from types import ModuleType
from typing import Literal

from compat.support import harness
from compat.support.report import progress


def new_parser(module: str, description: str | None) -> argparse.ArgumentParser:
    """Returns a parser for `python -m compat.MODULE`, with the option `--tmp` for `workspace`."""
    parser = argparse.ArgumentParser(prog=f"python -m compat.{module}", description=description)
    parser.add_argument("--tmp", type=Path, default=tempfile.gettempdir(), help="folder for all files")
    return parser


def parse_subcommand(common: argparse.ArgumentParser, benchmarks: Mapping[str, ModuleType]) -> argparse.Namespace:
    """Parses the subcommand `name`, with the options of `common` and those of its module's `add_arguments`."""
    parser = argparse.ArgumentParser(prog=common.prog, description=common.description)
    subcommands = parser.add_subparsers(dest="name", required=True)
    for name, module in benchmarks.items():
        summary = (module.__doc__ or "").splitlines()[0]
        own = subcommands.add_parser(name, help=summary, description=module.__doc__, parents=[common], add_help=False)
        own.formatter_class = argparse.ArgumentDefaultsHelpFormatter
        module.add_arguments(own)
    return parser.parse_args()


@contextlib.contextmanager
def workspace(
    name: str, tmp: Path, kinds: Iterable[str], keep: Literal["always", "on failure", "never"] = "on failure"
) -> Iterator[Path]:
    """Provides a new directory below `tmp` for one run, and ends all servers after it.

    The program exits with code 1 if one of the `kinds` of server is not installed, or if the run raises an exception.
    """
    for kind in kinds:
        if reason := harness.unavailable(kind):
            sys.exit(reason)
    # The servers have process groups of their own, so they must be ended here.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=tmp)).resolve()
    progress(f"{name}: {harness.binary()}, files in {directory}")
    began, is_kept = time.monotonic(), keep != "never"
    try:
        yield directory
        is_kept = keep == "always"
    except Exception:
        for server in harness.RUNNING:
            progress(f"--- {server}\n{server.log_tail()}")
        traceback.print_exc()
        sys.exit(f"{name} has failed." + (f" Its files are in {directory}." if is_kept else ""))
    finally:
        harness.end_all()
        if not is_kept:
            shutil.rmtree(directory)
    progress(f"{name} took {time.monotonic() - began:.0f} s.")
