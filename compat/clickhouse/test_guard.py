"""ClickHouse keeps working beside a leak, also one below its own top-level znode."""

import itertools
import os

import pytest

from compat.applications import shortages
from compat.clickhouse.cluster import Cluster
from compat.clickhouse.server import VERSIONS
from compat.hostile import leaks, limited
from compat.support import memory_limit

pytestmark = pytest.mark.limit(900)


def test_clickhouse_works_beside_a_leak(tmp_path):
    if not memory_limit.own_cgroup():
        pytest.skip(memory_limit.NEEDS_CGROUP)
    if not VERSIONS["25.8"].exists():
        pytest.skip("chDB is not installed; run `cargo xtask test clickhouse`")
    cluster, ids = Cluster("oxkeeper", "25.8", tmp_path), itertools.count()
    group = cluster.ensemble

    def insert(times):
        return [cluster.first.refusal(f"INSERT INTO events VALUES ({next(ids)}, 1)") for _ in range(times)]

    with limited.small_memory(group), cluster.running(), cluster.table("events"):
        with leaks.Leak(group, leaks.values) as other:
            other.wait_until_refused()
            with cluster.table("created_meanwhile"):
                assert insert(100) == [None] * 100
            cluster.kill_member_of(cluster.first)
            assert insert(100) == [None] * 100
            assert cluster.totals("events") == [[200, 200]] * 2
            finding = limited.memory_finding(group)
            assert other.root in finding and "/clickhouse" not in finding
        with leaks.Leak(group, leaks.values, "/clickhouse/leak") as own:
            own.wait_until_refused(100)
            assert insert(30) == [None] * 30
            rows = 230
            assert cluster.first.query("SELECT count() FROM events") == [[rows]]
        for leak in (own, other):
            limited.prune(group, leak.root)
        limited.wait_until_lifted(group)
        cluster.wait_until_writable()
        assert insert(10) == [None] * 10
        assert cluster.totals("events") == [[rows + 10, rows + 10]] * 2


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root")
def test_clickhouse_starts_a_session_in_a_shortage(tmp_path, summary):
    if not VERSIONS["25.8"].exists():
        pytest.skip("chDB is not installed; run `cargo xtask test clickhouse`")
    cluster, ids, errors = Cluster("oxkeeper", "25.8", tmp_path), itertools.count(), set()
    group = cluster.ensemble

    def end_session():
        [[port]] = cluster.first.query("SELECT port FROM system.zookeeper_connection")
        member = next(member for member in group if member.client_port == port)
        member.kill()
        member.start()
        group.wait_serving()

    def inserts():
        error = cluster.first.refusal(f"INSERT INTO events VALUES ({next(ids)}, 1)", insert_keeper_max_retries=0)
        errors.add(error)
        return error is None

    with shortages.prepared(group), cluster.running(), cluster.table("events"):
        for resource in shortages.RESOURCES:
            errors.clear()
            outcome = shortages.survive(group, resource, end_session, inserts)
            summary(f"ClickHouse's inserts, {resource}: {outcome}; errors: {sorted(errors - {None})}")
            cluster.wait_until_writable()
            first, second = cluster.totals("events")
            assert first == second
