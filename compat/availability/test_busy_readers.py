"""Many clients with long pipelines of reads delay neither the other members nor a light client."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.measure import bench, percentile
from compat.support.servers import LIMIT_S
from compat.support.sessions import connect

pytestmark = pytest.mark.slow

READERS = 800


def test_a_sync_through_a_busy_leader_is_faster_than_one_round_of_its_readers(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, {"maxClientCnxns": 0}).start(LIMIT_S)
    leader = group.leader()
    follower = next(server for server in group if server is not leader)
    waits_s = []
    with ThreadPoolExecutor() as pool, connect(follower, timeout_ms=60_000) as client:
        load = ["--connections", READERS, "--outstanding", 500, "--size", 20, "--timeout", "120s"]
        readers = pool.submit(bench, leader.address, 6, *load)
        while not readers.done():
            began = time.monotonic()
            client.call(*wire.sync("/")).ok()
            waits_s.append(time.monotonic() - began)
            time.sleep(0.05)
    # The readers' own latency is about one round, however fast the machine is.
    round_s = readers.result()["overall_latency"]["p50_us"] / 1e6
    assert percentile(waits_s, 0.98) < round_s / 2, (sorted(waits_s)[-5:], round_s)
