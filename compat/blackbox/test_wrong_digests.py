"""Directories in which Apache ZooKeeper has begun an epoch with a wrong digest, although no transaction is missing."""

import pytest

from compat.support import harness
from compat.support.commands import oxkeeper
from compat.support.rawclient import ops
from compat.support.sessions import connect

pytestmark = pytest.mark.slow

LIMIT_S = 60


def after_apache(directory, later_writes):
    """Returns a stopped, single voter of the kind Oxkeeper, and the children of the root that it must have."""
    settings = {"standaloneEnabled": "false", "maxSessionTimeout": LIMIT_S * 1000}
    group = harness.Ensemble(["apache-3.9.7"], directory, settings).start()
    server = group[0]
    with connect(server, retry=True, timeout_ms=LIMIT_S * 1000) as client:
        client.call(*ops.create("/first")).ok()
        session = {"session": client.session, "passwd": client.passwd}
    server.kill()
    group.start()
    # A new session would be the epoch's first transaction.
    with connect(server, retry=True, timeout_ms=LIMIT_S * 1000, **session) as client:
        reply = client.call(*ops.multi([ops.set_data("/", b"root"), ops.create("/second")]))
        assert reply.err == ops.OK and reply.zxid & 0xFFFFFFFF == 1
        for name in later_writes:
            client.call(*ops.create(f"/{name}")).ok()
        server.kill()
    server.kind = "oxkeeper"
    return server, {"zookeeper", "first", "second", *later_writes}


def children(server):
    with connect(server.wait_serving(), retry=True) as client:
        return set(client.call(*ops.get_children("/")).ok())


def test_a_later_digest_confirms_the_tree(tmp_path):
    server, expected = after_apache(tmp_path, ["third"])
    oxkeeper("snapshot", "summary", server.data).ok()
    assert children(server.start()) == expected
    assert "Digest mismatch at zxid 0x200000001" in server.log_text()


def test_without_a_later_digest_the_start_is_refused_and_the_runbook_keeps_the_tree(tmp_path):
    server, expected = after_apache(tmp_path, [])
    assert server.start().wait_exit(LIMIT_S) == 1
    assert 'If no file is missing, see "Digests do not match"' in server.log_text()

    server.jvm_flags = ["-Dzookeeper.digest.enabled=false"]
    assert children(server.start()) == expected
    oxkeeper("save", server.config).ok()
    server.stop()
    server.jvm_flags = []
    assert children(server.start()) == expected
