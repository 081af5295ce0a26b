"""A session's requests keep their order and get their own replies, also next to Apache ZooKeeper.

Each ensemble has five voters, so that pausing three followers delays commits while the leader and
one follower go on answering.
"""

import time
from contextlib import contextmanager

import pytest

from compat.support import rawclient
from compat.support.harness import Ensemble, unavailable

PARTNER = "apache-3.9.7"
TICK_S = 0.5
BAD_VERSION = -103
# Without fsync, a follower acknowledges a write sooner than it answers a second ping.
SETTINGS = {"syncLimit": 40, "forceSync": "no"}


@pytest.fixture(scope="module", params=["apache leads", "apache follows"])
def group(request, kind, tmp_path_factory):
    """The first server follows and the last one leads. One of the two is Apache ZooKeeper."""
    if reason := unavailable(PARTNER):
        pytest.fail(reason)
    kinds = [kind] * 5
    kinds[4 if request.param == "apache leads" else 0] = PARTNER
    group = Ensemble(kinds, tmp_path_factory.mktemp("order"), SETTINGS)
    # The first three servers need each other for a quorum, and the highest id among them wins.
    for batch in [(4, 3, 2), (1, 0)]:
        for index in batch:
            group[index].start()
        group.wait_serving(90)
    assert group.leader() is group[4]
    yield group
    group.kill_all()


def address(server):
    return ("127.0.0.1", server.client_port)


@contextmanager
def no_commits(group):
    for server in group[1:4]:
        server.pause()
    try:
        yield
    finally:
        for server in group[1:4]:
            server.resume()


def test_a_write_does_not_overtake_a_sync_while_followers_lag(group):
    with rawclient.Client.connect(address(group[0])) as client:
        client.call(*rawclient.create("/lag", b"old")).ok()
        with no_commits(group):
            time.sleep(TICK_S * 1.5)
            # This sync makes the leader ping, so the next one has to wait for another ping.
            xids = [client.send(*rawclient.sync())]
            time.sleep(0.05)
            pipeline = [rawclient.sync(), rawclient.get_data("/lag"), rawclient.set_data("/lag", b"new")]
            xids += client.send_all(pipeline)
            time.sleep(0.05)
        while len(client.replies) < len(xids):
            client.recv(20)
        assert [(reply.xid, reply.err) for reply in client.replies] == [(xid, 0) for xid in xids]
        assert client.replies[2].value[0] == b"old"


def test_a_write_after_a_reconnect_gets_its_own_result(group):
    # An Apache ZooKeeper server confuses the two writes, so the client moves to the other server.
    old, new = (group[4], group[0]) if group[4].kind == PARTNER else (group[0], group[4])
    first = rawclient.Client.connect(address(old))
    first.call(*rawclient.create("/moved", b"old")).ok()
    with no_commits(group):
        first.send(*rawclient.set_data("/moved", b"new"), xid=7)
        time.sleep(0.3)
        first.drop()
        second = first.resume(address(new))
        second.send(*rawclient.set_data("/moved", b"wrong", version=77), xid=7)
        time.sleep(0.1)
    with second:
        assert second.reply(7, timeout=20).err == BAD_VERSION
