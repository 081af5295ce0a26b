"""Groups and weights among servers of both kinds (quorum-protocol.md 3.3)."""

import pytest

from compat.membership.group import Group, member_lines
from compat.support import rawclient as wire
from compat.support.harness import unavailable, until
from compat.support.sessions import connect

REFERENCE = "apache-3.9.7"
#: By id: O is one of ours, A one of the reference. The second leads at first, then the first.
ARRANGEMENTS = ("OAA", "AOA", "OOA", "AOO")


@pytest.fixture(params=ARRANGEMENTS)
def weighted(request, kind, tmp_path):
    """One group, in which the server that would win every election has no weight."""
    if reason := unavailable(REFERENCE):
        pytest.fail(reason)
    kinds = [kind if letter == "O" else REFERENCE for letter in request.param]
    group = Group(kinds, tmp_path)
    for server in group:
        server.settings |= {"group.1": "1:2:3", "weight.3": 0}
        server.start()
    return group.wait_serving()


def hierarchy(*weights):
    return ["group.1=1:2:3", *(f"weight.{sid}={weight}" for sid, weight in enumerate(weights, 1))]


def create(server, path):
    with connect(server) as client:
        client.call(*wire.create(path)).ok()


def end(*servers):
    for server in servers:
        server.kill()


def bring_back(group):
    for server in group:
        if not server.alive():
            server.start(write_config=False)
    group.wait_serving()


@pytest.mark.slow(only=("A", "OAA"))
@pytest.mark.limit(180)
def test_weights_decide_who_leads_and_what_is_a_quorum(weighted, clients):
    one, two, three = weighted
    lines = [server.member_line() for server in weighted]
    assert member_lines(weighted.config()) == [*lines, *hierarchy(1, 1, 0)]
    weighted.wait_modes("follower", "leader", "follower")

    end(three)
    create(one, "/without the weightless")
    bring_back(weighted)
    end(one)
    until(lambda: not two.serving() and not three.serving(), 30, "one of two that have a weight is no quorum")
    bring_back(weighted)
    weighted.wait_modes("follower", "leader", "follower")

    assert weighted.reconfig(joining=lines[0]).err == wire.BAD_ARGUMENTS, "with groups only a whole list will do"
    with weighted.under_writes():
        weighted.change(members="\n".join([*lines, *hierarchy(3, 1, 1)]))
        assert member_lines(weighted.config()) == [*lines, *hierarchy(3, 1, 1)]
        weighted.wait_modes("follower", "leader", "follower")

    end(two, three)
    until(lambda: one.mode() == "leader", 30, "the first outweighs the others")
    create(one, "/alone")
    bring_back(weighted)
    weighted.wait_modes("leader", "follower", "follower")

    weighted.change(members="\n".join(lines))
    end(one)
    until(weighted.leader, 30, "two of three are a majority again")
    for server in weighted.running():
        assert clients.open(server).exists("/alone")
