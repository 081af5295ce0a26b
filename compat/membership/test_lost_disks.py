"""A member that has lost its disk looks like a new one; those who know it do not (quorum-protocol.md 4.2)."""

import time

import pytest

from compat.support import rawclient as wire
from compat.support.harness import Ensemble, until
from compat.support.sessions import connect

PROMISED = "/promised"


def write(server, path=PROMISED):
    with connect(server) as client:
        client.call(*wire.create(path)).ok()


def has(server, path=PROMISED):
    with connect(server) as client:
        client.call(*wire.sync(path)).ok()
        return client.call(*wire.exists(path)).err == 0


@pytest.fixture
def robbed(kinds, tmp_path):
    """1 and 2 have promised a write while 3 was away; then 2 has lost its disk. Nobody runs."""
    group = Ensemble(kinds, tmp_path)
    for server in group.servers[:2]:
        server.start()
    group.wait_serving()
    group[2].start().wait_serving()
    write(group[2], "/before")  # it has logged something in this company, so it has noted who that is
    group[2].kill()  # a follower: the others go on
    write(group[0])
    group.kill_all()
    group[1].wipe()
    return group


def test_a_lost_disk_does_not_elect_who_lacks_a_write(robbed):
    """Two of three run, and wait for the third: only it has what was promised."""
    group = robbed
    if group[2].kind != "oxkeeper":
        pytest.skip("Apache's servers take it for a new one")
    group[1].start()
    group[2].start()
    told = "Start the servers that are missing: [1]"
    until(lambda: told in group[2].log_text(), 20, lambda: f"it says whom to start\n{group[2].log_tail()}")
    for _ in range(10):
        assert not group[1].serving() and not group[2].serving()
        time.sleep(0.3)
    group[0].start()
    group.wait_serving()
    assert all(has(server) for server in group)


def test_an_operator_can_go_on_without_the_write(robbed):
    """As Apache's servers do without being asked."""
    group = robbed
    group[2].settings["oxkeeper.acceptEmptyVoters"] = "true"
    group[1].start()
    group[2].start()
    group.wait_serving()
    assert not has(group[2])


def test_a_member_that_lost_its_disk_joins_a_quorum(kinds, tmp_path):
    """Nobody has to wait for anybody."""
    group = Ensemble(kinds, tmp_path).start()
    write(group[0])
    group[0].kill()
    group[0].wipe()
    group[0].start().wait_serving()
    assert has(group[0])


def test_a_first_start_may_be_slow(kinds, tmp_path):
    """Nobody has data: whoever is there first goes on as soon as there are two."""
    group = Ensemble(kinds, tmp_path)
    group[2].start()
    time.sleep(3)
    group[0].start()
    group.wait_serving()
    write(group[0])
    group[1].start().wait_serving()
    assert has(group[1])


def test_a_single_server_grows_to_three(kinds, tmp_path):
    """The new ones are empty, and their votes count: nobody has ever served with them."""
    group = Ensemble(kinds, tmp_path)
    first = group[0]
    first.members = []
    write(first.start().wait_serving())
    first.stop()
    first.members = group.servers
    first.start()
    group[1].start()
    group.wait_serving()
    group[2].start().wait_serving()
    assert all(has(server) for server in group)
