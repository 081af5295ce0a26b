"""Data directories that an earlier release has written open whole in this one, and the other way round."""

import pytest

from compat.support import harness
from compat.support.clients import differences
from compat.support.harness import PREVIOUS, Ensemble
from compat.support.population import populate, shown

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
