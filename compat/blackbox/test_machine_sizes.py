"""The settings whose defaults follow the size of the machine or of the data."""

from pathlib import Path

import pytest

from compat.support import bulk, harness
from compat.support.rawclient import ops
from compat.support.sessions import connect


def started(directory, **settings):
    server = harness.standalone("oxkeeper", directory, **settings).start()
    server.wait_serving()
    return server


def test_the_setting_gives_the_number_of_network_threads(tmp_path):
    server = started(tmp_path, **{"oxkeeper.networkThreads": 7})
    tasks = Path(f"/proc/{server.process.pid}/task")

    def threads():
        return sum(name.read_text() == "net\n" for name in tasks.glob("*/comm"))

    # Threads for blocking work have the same name, and come and go.
    assert 7 <= threads() <= 9


@pytest.mark.parametrize(("purge_hours", "is_set"), [(1, False), (1, True), (0, False)])
def test_few_large_writes_cause_a_snapshot_with_autopurge_unless_snap_count_is_set(tmp_path, purge_hours, is_set):
    server = started(tmp_path, **{"autopurge.purgeInterval": purge_hours}, **({"snapCount": 100_000} if is_set else {}))
    with connect(server, wait_s=60) as client:
        bulk.call_all(client, [ops.create("/large")])
        for _ in range(28):
            bulk.call_all(client, [ops.set_data("/large", bytes(1_000_000))] * 5)
    directory = server.data / "version-2"
    if is_set or not purge_hours:
        assert [len(list(directory.glob(f"{kind}.*"))) for kind in ("log", "snapshot")] == [1, 1]
    else:
        harness.until(lambda: len(list(directory.glob("snapshot.*"))) > 1, 30, "a second snapshot")
