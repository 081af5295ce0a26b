"""Members with different values of `jute.maxbuffer`, as in a rolling change, keep their leader and one tree."""

import pytest

from compat.support import harness
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, epoch

RAISED = ["-Djute.maxbuffer=80000000"]
#: A member with this memory limit has queues of 64 MiB.
SMALL = {"oxkeeper.memoryLimit": "256MiB", "oxkeeper.guard": "off"}


@pytest.fixture
def group(tmp_path):
    """Three voters, an observer of the leader or of a follower, and limits that a busy machine meets."""
    with harness.borrowed_ports():
        group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, {"tickTime": 500, "initLimit": 60, "syncLimit": 60})
        group[3].role = "observer"
        yield group
        group.kill_all()


def start(group, masters):
    """Starts all members, so that the third one leads. With `masters`, the observer follows the second."""
    if masters:
        group[1].settings["observerMasterPort"] = group[3].settings["observerMasterPort"] = harness.free_port()
    for batch in ([group[2], group[1]], [group[0], group[3]]):
        for server in batch:
            server.start()
        group.wait_serving(LIMIT_S)
    assert group.leader() is group[2]


def length_of(server, path):
    with connect(server, sync=True) as client:
        return client.call(*ops.exists(path)).ok().dataLength


def assert_no_link_was_lost(group):
    assert epoch(group[2]) == 1
    assert [server.log_text().count("Learner received UPTODATE") for server in group] == [1, 1, 0, 1]


@pytest.mark.slow(but="3000000-leader")
@pytest.mark.parametrize("source", ["leader", "master"])
@pytest.mark.parametrize("size", [3_000_000, 70_000_000])
def test_learners_take_and_keep_a_write_above_their_own_limit(group, size, source):
    group[2].jvm_flags = RAISED
    for learner in (group[0], group[1], group[3]):
        learner.settings |= SMALL
    start(group, source == "master")
    with connect(group[2]) as client:
        requests = [ops.create("/before"), ops.create("/large", bytes(size)), ops.create("/after")]
        assert [reply.err for reply in client.call_all(requests)] == [ops.OK] * 3
    assert [length_of(server, "/large") for server in group] == [size] * 4
    assert_no_link_was_lost(group)

    # The member reads the write from its log, then from a snapshot stream, and then from its snapshot.
    member = group[0]
    for wipe in (False, True, False):
        member.stop()
        if wipe:
            member.wipe()
        assert length_of(member.start().wait_serving(LIMIT_S), "/large") == size
    with connect(member) as client, client.sock.makefile("rb") as replies:
        # The raw client would take a minute to assemble such a reply.
        client.send(*ops.get_data("/large"))
        assert bytes(size) in replies.read(int.from_bytes(replies.read(4)))


@pytest.mark.slow(but="3000000-follower")
@pytest.mark.parametrize("through", ["follower", "observer"])
@pytest.mark.parametrize("size", [3_000_000, 70_000_000])
def test_a_forwarded_write_above_the_leaders_limit_fails_alone(group, size, through):
    home = group[0] if through == "follower" else group[3]
    for server in group:
        server.settings |= {} if server is home else SMALL
    home.jvm_flags = RAISED
    start(group, through == "observer")
    with connect(home) as client:
        requests = [ops.create("/before"), ops.create("/large", bytes(size)), ops.create("/after")]
        assert [reply.err for reply in client.call_all(requests)] == [ops.OK, ops.BAD_ARGUMENTS, ops.OK]
    assert_no_link_was_lost(group)
