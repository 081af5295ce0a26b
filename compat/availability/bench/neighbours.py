"""Measures a quiet client's p99 latency on an idle ensemble, and beside each of seven noisy neighbours.

The neighbour is connected to a follower. It first runs alone, which also warms a JVM. A quiet reader and a quiet writer
then join it on the same member, and afterwards on the other follower. The large writes leave several GB of logs.
"""

import argparse
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from compat.availability.bystanders import bystanders
from compat.support import bulk, harness, report
from compat.support.measure import bench, percentile
from compat.support.rawclient import ops
from compat.support.rawclient.client import request
from compat.support.servers import APACHE, connect, production, start_led_by_last

#: Loads a server for this many seconds, and returns its requests per second.
Neighbour = Callable[[harness.Server, float], float]

IDLE = "none"
PLACES = ("same member", "other member")
CHILDREN = 80_000
MEGABYTE = 1_000_000
#: The quiet clients join this long after the neighbour has begun.
LEAD_S = 0.3
#: Oxkeeper limits a heavy client for up to this long after the last request of another one.
HOLD_S = 5


def pipeline(repeated: bulk.Request, depth: int, server: harness.Server, seconds: float) -> float:
    """Keeps `depth` equal requests in flight on one connection. It counts the replies by their size, to be cheap."""
    with connect(server, sync=True) as client:
        reply_bytes = 20 + len(bulk.call_all(client, [repeated])[0])
        frames = [request(*repeated, xid) for xid in range(2, 2 + depth)] * 2
        sent, received, buffer, began = 0, 0, bytearray(1 << 20), time.monotonic()
        while (goes_on := time.monotonic() < began + seconds) or received < sent * reply_bytes:
            if goes_on and (free := depth - sent + received // reply_bytes):
                client.send_raw(b"".join(frames[sent % depth : sent % depth + free]))
                sent += free
            count = client.sock.recv_into(buffer)
            assert count, "the server has closed the neighbour's connection"
            received += count
        assert received == sent * reply_bytes, "a request has failed"
        return sent / (time.monotonic() - began)


def reconnects(server: harness.Server, seconds: float) -> float:
    return float(bench(server.address, seconds, "--workload", "session", "--connections", 32)["throughput"])


def nothing(_server: harness.Server, seconds: float) -> float:
    time.sleep(seconds)
    return 0


#: The large writes come last, because the disk is busy for a while after them.
NEIGHBOURS: dict[str, Neighbour] = {
    "large-reads": partial(pipeline, ops.get_data("/large"), 16),
    "child-list": partial(pipeline, ops.get_children("/list"), 4),
    "syncs": partial(pipeline, ops.sync(), 2000),
    "small-writes": partial(pipeline, ops.set_data("/small", bytes(100)), 2000),
    "multis": partial(pipeline, ops.multi([ops.set_data("/small", bytes(100))] * 1000), 8),
    "reconnects": reconnects,
    "large-writes": partial(pipeline, ops.set_data("/large", bytes(MEGABYTE)), 16),
}


@dataclass
class Results:
    #: The quiet client's p99 by neighbour, place and operation.
    p99_ms: dict[tuple[str, str, str], float] = field(default_factory=dict)
    #: The neighbour's requests per second, by the name of the table's row.
    rates: dict[str, str] = field(default_factory=dict)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=4, help="length of each measurement")
    parser.add_argument("--only", nargs="+", choices=NEIGHBOURS, default=list(NEIGHBOURS), help="the neighbours to run")


def measure(group: harness.Ensemble, names: list[str], seconds: float) -> Results:
    with connect(group[0]) as client:
        bulk.call_all(client, [ops.create("/small"), ops.create("/large", bytes(MEGABYTE)), ops.create("/list")])
        bulk.create_many(client, CHILDREN, ops.create("/list/########"))
    bench(group.hosts, seconds, "--workload", "mixed", "--outstanding", 8, "--keep")
    results = Results()
    time.sleep(HOLD_S)
    for name in reversed(names):
        # A single earlier client counts for a second.
        time.sleep(1.2)
        results.rates[f"{name}, alone"] = f"{NEIGHBOURS[name](group[0], seconds / 2):,.0f}"
    for name in [IDLE, *names]:
        for place, server in zip(PLACES, group, strict=False):
            report.progress(f"{server.kind}: {name}, {place}")
            with ThreadPoolExecutor(1) as pool:
                rate = pool.submit(NEIGHBOURS.get(name, nothing), group[0], LEAD_S + seconds)
                time.sleep(LEAD_S)
                with bystanders(server, after_s=0) as waits:
                    assert not rate.done(), f"{name} ended before the quiet clients began: {rate.exception()}"
                    rate.result()
            if name != IDLE:
                results.rates[f"{name}, quiet client on the {place}"] = f"{rate.result():,.0f}"
            for operation, latencies in [("read", waits.reads_s), ("write", waits.writes_s)]:
                results.p99_ms[name, place, operation] = 1000 * percentile(latencies, 0.99)
    return results


def show(results: dict[str, Results]) -> None:
    def cell(of: Results, key: tuple[str, str, str]) -> str:
        return f"{of.p99_ms[key]:.2f} ms ({of.p99_ms[key] / of.p99_ms[IDLE, key[1], key[2]]:.1f}x)"

    keys = list(next(iter(results.values())).p99_ms)
    report.table(
        "The p99 latency of a quiet client, and its ratio to that without a neighbour.",
        ["neighbour", "quiet client on the", "operation", *map(report.title, results)],
        [[*key, *(cell(it, key) for it in results.values())] for key in keys],
    )
    rates = {kind: dict(sorted(it.rates.items())) for kind, it in results.items()}
    report.table_by_kind("The neighbour's requests per second.", rates)
    if {"oxkeeper", APACHE} <= results.keys():
        above = [", ".join(key) for key in keys if results["oxkeeper"].p99_ms[key] > results[APACHE].p99_ms[key]]
        print("\n".join([report.verdict("Never above Apache ZooKeeper", not above), *above]))


def run(args: argparse.Namespace, directory: Path) -> None:
    results = {}
    for kind in args.kinds:
        group = production(kind, directory / kind)
        for server in group:
            # Apache ZooKeeper keeps its last 500 transactions in the heap.
            server.jvm_flags.append("-Xmx3g")
        results[kind] = measure(start_led_by_last(group), args.only, args.seconds)
        group.kill_all()
        for server in group:
            shutil.rmtree(server.data)
    show(results)
