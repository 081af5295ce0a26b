"""Measures the console on a large tree, and what it costs the servers. It prints Markdown tables.

Use an optimized binary and an otherwise idle machine.
"""

import argparse
from pathlib import Path

from compat.console.bench import large_tree, overhead, pauses, servers
from compat.support.report import progress

ON_A_LARGE_TREE = ("hot-path", "children", "pauses")
PARTS = (*ON_A_LARGE_TREE, "requests", "throughput")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the measurements to run")
    parser.add_argument("--scale", type=float, default=1, help="multiplies 1,000,000 znodes and 200,000 watches")
    parser.add_argument("--rounds", type=int, default=5, help="rounds of the pauses and of the throughput")
    parser.add_argument("--seconds", type=int, default=3, help="length of each run of the throughput")
    parser.add_argument("--workloads", nargs="+", default=["read", "mixed"], help="workloads of `oxkeeper bench`")


def run(arguments: argparse.Namespace, directory: Path) -> None:
    children, log = max(1, round(1_000_000 * arguments.scale)), directory / "console.log"
    if set(ON_A_LARGE_TREE) & set(arguments.only):
        with servers.running(directory / "large") as ensemble:
            progress(f"Creating {children:,} znodes.")
            servers.fill(ensemble, children)
            if "hot-path" in arguments.only:
                large_tree.hot_path(ensemble, children, log)
            if "children" in arguments.only:
                large_tree.many_children(ensemble, children, log)
            if "pauses" in arguments.only:
                pauses.measure(ensemble, children, children // 5, arguments.rounds)
    if "requests" in arguments.only:
        # This is a multiple of the console's polling interval, so that each case has the same number of polls.
        overhead.requests(directory, 4 * arguments.seconds)
    if "throughput" in arguments.only:
        for workload in arguments.workloads:
            overhead.throughput(directory, workload, arguments.seconds, arguments.rounds)
