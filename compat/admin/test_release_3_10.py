"""What is new for monitoring in Apache ZooKeeper 3.10."""

import pytest

from compat.support import harness
from compat.support.rawclient import ops
from compat.support.sessions import connect

NEWEST = "apache-3.10.0"


def used(kind, directory):
    """A server on which one TTL znode has expired, one was deleted, and one is left."""
    server = harness.standalone(kind, directory)
    server.jvm_flags = ["-Dznode.container.checkIntervalMs=100", "-Doxkeeper.compat=3.10"]
    with connect(server.start().wait_serving()) as client:
        for path, ttl_ms in [("/expires", 1), ("/deleted", 600_000), ("/stays", 600_000)]:
            client.call(*ops.create_ttl(path, ttl=ttl_ms)).ok()
        client.call(*ops.delete("/deleted")).ok()
        harness.until(lambda: client.call(*ops.exists("/expires")).err, 30, "the znode expires")
    return server


@pytest.mark.parametrize("server_kind", ["oxkeeper", pytest.param(NEWEST, marks=pytest.mark.slow)])
def test_ttl_znodes_are_counted(server_kind, tmp_path):
    metrics = used(server_kind, tmp_path).metrics()
    assert (metrics["zk_ttl_node_created_count"], metrics["zk_ttl_node_deleted_count"]) == ("3", "2")


@pytest.mark.slow
def test_mntr_has_every_metric_of_the_newest_release(tmp_path):
    ours, apache = (used(kind, tmp_path / kind).metrics() for kind in ("oxkeeper", NEWEST))
    assert sorted(apache.keys() - ours.keys()) == []
