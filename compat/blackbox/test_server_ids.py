"""Servers whose ids are also the marks of TTL znodes."""

import pytest

from compat.support import rawclient as wire
from compat.support.harness import Ensemble
from compat.support.sessions import connect

LOCAL = {"localSessionsEnabled": "true", "localSessionsUpgradingEnabled": "true"}


@pytest.mark.parametrize(
    ("ids", "settings"), [((1, 255), {}), ((0, 255), LOCAL), ((55, 200), {"emulate353TTLNodes": "true"})]
)
def test_ephemerals_end_with_their_sessions(kind, tmp_path, ids, settings):
    if kind != "oxkeeper":
        pytest.skip("Apache ZooKeeper does not support these ids with TTL znodes")
    group = Ensemble([kind] * 2, tmp_path, {"extendedTypesEnabled": "true", **settings})
    group[0].sid, group[1].sid = ids
    for server in group.start():
        owner = connect(server)
        owner.call(*wire.set_data("/")).ok()
        owner.call(*wire.create("/lock", flags=wire.EPHEMERAL)).ok()
        owner.close()
        with connect(server) as other:
            assert other.call(*wire.exists("/lock")).err == wire.NO_NODE
