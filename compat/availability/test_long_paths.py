"""The end of a session needs little memory, however long the paths of its ephemerals are."""

import pytest

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.measure import memory_mib
from compat.support.servers import LIMIT_S, connect

TOP = "/" + "x" * 50_000
#: The paths of this many ephemerals take 143 MiB together.
COUNT = 3000
MAX_GROWTH_MIB = 80
EPHEMERAL = 1


@pytest.mark.slow
@pytest.mark.limit(300)
@pytest.mark.parametrize("in_steps", [True, False], ids=["in-steps", "at-once"])
def test_neither_a_close_nor_its_replay_holds_all_paths(in_steps, tmp_path):
    settings = {"forceSync": "no", "oxkeeper.memoryLimit": "192MiB", "maxSessionTimeout": 300_000}
    group = list(harness.Ensemble(["oxkeeper"] * 3, tmp_path, settings))
    # While a member is missing, a session ends in one transaction.
    servers = group if in_steps else group[:2]

    def start():
        for server in servers:
            server.start()
        return [memory_mib(server.wait_serving(LIMIT_S), "VmHWM") for server in servers]

    def assert_closed():
        for server in servers:
            with connect(server) as client:
                client.call(*wire.sync("/")).ok()
                for number in (0, COUNT - 1):
                    assert client.call(*wire.exists(f"{TOP}/{number}/e")).err == wire.NO_NODE
            assert memory_mib(server, "VmHWM") - idle < MAX_GROWTH_MIB
            assert "digest mismatch" not in server.log_text().lower()

    idle = max(start())
    with connect(servers[0], timeout_ms=300_000) as client:
        client.call(*wire.create(TOP)).ok()
        for number in range(COUNT):
            client.call(*wire.create(f"{TOP}/{number}")).ok()
            client.call(*wire.create(f"{TOP}/{number}/e", flags=EPHEMERAL)).ok()
        # `close` would send a ping while it waits, which nothing answers after a closeSession.
        client.send(*wire.close_session())
        client.recv(LIMIT_S).ok()
    assert_closed()
    assert any("of a session in steps" in server.log_text() for server in servers) == in_steps
    for server in servers:
        server.kill()
    start()
    assert_closed()
