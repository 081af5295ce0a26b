"""Data directories that an earlier release has written open whole in this one, and the other way round."""

import pytest

from compat.support import harness, links
from compat.support.clients import differences
from compat.support.harness import PREVIOUS, Ensemble, until
from compat.support.population import populate, shown
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, leader_of

SETTINGS = {"snapCount": 100}


def tree(clients, server):
    found = shown(clients, server)
    clients.close()
    return found


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
@pytest.mark.parametrize("members", [1, 3], ids=["standalone", "ensemble"])
def test_directories_keep_their_tree_across_releases(members, kill, clients, tmp_path):
    if members == 1:
        servers = [harness.standalone(PREVIOUS, tmp_path, **SETTINGS).start().wait_serving()]
    else:
        servers = list(Ensemble([PREVIOUS] * members, tmp_path, SETTINGS).start())
    for number, kind in enumerate(["oxkeeper", PREVIOUS, "oxkeeper"]):
        populate(servers[0], number)
        before = tree(clients, servers[0])
        assert f"/round-{number}/ephemeral" in before
        for server in servers:
            server.kill() if kill else server.stop()
        for server in servers:
            server.kind = kind
            server.start()
        for server in servers:
            assert not differences(before, tree(clients, server.wait_serving())), kind


def test_the_earlier_release_starts_beside_paired_directories_and_a_set_aside_tail(clients, tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, SETTINGS)
    for server in group:
        server.settings["dataLogDir"] = server.directory / "logs"
    with links.between(group) as proxies:
        leader, others = leader_of(group.start(LIMIT_S)), group.followers()
        with connect(leader) as client:
            client.call(*ops.create("/committed")).ok()
            proxies.cut_off(leader)
            client.send(*ops.create("/tail"))
            leader_of(others)
        proxies.restore()
        until(lambda: leader.mode() == "follower", LIMIT_S, "the replaced leader follows")
        for number, kind in enumerate([PREVIOUS, "oxkeeper"]):
            assert list(leader.directory.glob("logs/version-2/set-aside.*.tail"))
            populate(leader, number)
            before = tree(clients, leader)
            group.kill_all()
            for server in group:
                server.kind = kind
            group.start(LIMIT_S)
            assert not differences(before, tree(clients, leader)), kind
