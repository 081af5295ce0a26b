"""`oxkeeper.memoryLimit` stops a leak without a cgroup, and only the culprit notices."""

import pytest

from compat.admin.controls import run, start_one
from compat.support import rawclient as wire
from compat.support.servers import connect

REFUSED = -8


def test_only_the_culprit_is_refused_and_it_is_disconnected_after_the_cleanup(tmp_path):
    server = start_one(tmp_path, forceSync="no", maxSessionTimeout=600_000, **{"oxkeeper.memoryLimit": "64MiB"})
    with connect(server, timeout_ms=600_000) as leak, connect(server, timeout_ms=600_000) as billing:
        for path in "/apps", "/apps/reports", "/apps/billing":
            billing.call(*wire.create(path)).ok()
        assert any(leak.call(*wire.create(f"/apps/reports/{n}", bytes(50_000))).err == REFUSED for n in range(1300))
        for n in range(20):
            billing.call(*wire.create(f"/apps/billing/{n}", bytes(200))).ok()
        assert "`oxkeeper sizes /apps/reports`" in " ".join(run(server, "status").text.split())

        run(server, "shell", "deleteall", "/apps/reports").ok()
        leak.call(*wire.exists("/apps")).ok()
        with pytest.raises(wire.Closed):
            leak.wait_event(30)
        billing.call(*wire.exists("/apps")).ok()
