"""Checks the memory rule of `docs/sizing.md` under a real limit. It needs root and cgroups.

Three members get the limit that the rule gives for their znodes. They are filled and take saturating writes. Then a
follower with all of its old data receives a snapshot under that load, and finally the leader is killed and returns.
"""

import argparse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.support import harness, memory_limit
from compat.support.measure import bench
from compat.support.report import progress, table
from compat.support.servers import LIMIT_S, production, start_led_by_last

#: The manual's figure for the data of a million znodes of 100 bytes.
MIB_PER_MILLION = 160
#: What the rule adds to twice the data.
BASE_MIB = 128
LOAD = ("--workload", "write", "--connections", 64, "--outstanding", 8)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--millions", type=int, nargs="+", default=[1, 10], help="millions of znodes")
    parser.add_argument("--seconds", type=float, default=20, help="duration of the load during each restart")


def restart_under_load(group: harness.Ensemble, server: harness.Server, seconds: float) -> None:
    others = [other for other in group if other is not server]
    hosts = ",".join(other.address for other in others)
    server.kill()
    group.wait_serving(LIMIT_S)
    bench(hosts, 2, *LOAD)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(bench, hosts, seconds, *LOAD)
        server.start().wait_serving(5 * LIMIT_S)
        load.result()


def measure(millions: int, seconds: float, directory: Path) -> list[int]:
    parent = memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    limit = 2 * MIB_PER_MILLION * millions + BASE_MIB
    settings = {"forceSnapshotSync": "true", "initLimit": 60, "autopurge.purgeInterval": "5s"}
    group = production("oxkeeper", directory, settings)
    peaks = []

    def note_peak() -> None:
        assert all(server.alive() for server in group), "a member was killed"
        assert not any("The memory of member" in server.log_text() for server in group), "the guard has warned"
        peaks.append(max(map(memory_limit.peak_mebibytes, group)))
        progress(f"{millions} million znodes: {peaks[-1]} of {limit} MiB")

    with memory_limit.limited(group, parent, limit):
        start_led_by_last(group)
        for number in range(millions):
            bench(group.hosts, 1, *LOAD, "--znodes", 1_000_000, "--keep", "--root", f"/million-{number}")
        note_peak()
        for server in (group[0], group[2]):
            restart_under_load(group, server, seconds)
            note_peak()
    return [millions, limit, *peaks]


def run(args: argparse.Namespace, directory: Path) -> None:
    table(
        "The highest resident memory of any member, in MiB.",
        ["millions of znodes", "limit", "filled", "a follower has returned", "the leader has returned"],
        [measure(millions, args.seconds, directory / str(millions)) for millions in args.millions],
    )
