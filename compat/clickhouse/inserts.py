"""Measures ClickHouse's inserts into many replicated tables, on one server whose disk is so slow that it decides.

All tables share one session, in which writes and multiReads alternate. It needs root, and the chDB releases that
`cargo xtask test clickhouse` installs.
"""

import argparse
import itertools
import statistics
import tempfile
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from compat.clickhouse.cluster import replicated
from compat.clickhouse.server import ClickHouse
from compat.support import harness, report, testbed
from compat.support.servers import APACHE, PRODUCTION

#: The kind and the settings of each server that is measured.
SERVERS: dict[str, tuple[str, dict[str, str]]] = {
    "Apache ZooKeeper": (APACHE, {}),
    "Oxkeeper": ("oxkeeper", {}),
    "Oxkeeper without Keeper's extensions": ("oxkeeper", {"oxkeeper.keeperExtensions": "false"}),
}


def insert(clickhouse: ClickHouse, seconds: float, table: str) -> float:
    """Inserts single rows, one after the other. Returns the inserts per second."""
    began = time.monotonic()
    for count in itertools.count(1):
        clickhouse.query(f"INSERT INTO {table} VALUES ({time.monotonic_ns()})")
        if began + seconds < time.monotonic():
            return count / (time.monotonic() - began)
    raise AssertionError("the count has no end")


def measure(kind: str, settings: Mapping[str, str], args: argparse.Namespace, directory: Path) -> list[float]:
    """Returns the inserts per second of each round."""
    tables = [f"t{number}" for number in range(args.tables)]
    clickhouse = ClickHouse("25.8", directory / "clickhouse")
    (directory / "volume").mkdir()
    with testbed.Volume(directory / "volume", "ext4") as volume:
        server = harness.standalone(kind, directory / "server", **PRODUCTION, **settings, dataLogDir=volume.path)
        try:
            server.start().wait_serving()
            with clickhouse.running([server], [clickhouse]), ThreadPoolExecutor(len(tables)) as pool:
                for table in tables:
                    clickhouse.query(f"CREATE TABLE {table} (id UInt64) {replicated(table)}")
                list(pool.map(partial(insert, clickhouse, 1), tables))
                volume.set_speed(args.latency)
                return [sum(pool.map(partial(insert, clickhouse, args.seconds), tables)) for _ in range(args.rounds)]
        finally:
            server.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", type=int, default=32, help="number of tables, each with one writer")
    parser.add_argument("--latency", type=float, default=100, help="latency of the disk in ms")
    parser.add_argument("--seconds", type=float, default=8, help="length of a round")
    parser.add_argument("--rounds", type=int, default=3, help="number of rounds for each server")
    args = parser.parse_args()
    rows = []
    for title, (kind, settings) in SERVERS.items():
        with tempfile.TemporaryDirectory() as directory:
            rates = measure(kind, settings, args, Path(directory))
        rows.append([title, f"{statistics.median(rates):.1f}", f"{min(rates):.1f} to {max(rates):.1f}"])
    report.table("ClickHouse's inserts per second.", ["server", "median", "range"], rows)


if __name__ == "__main__":
    main()
