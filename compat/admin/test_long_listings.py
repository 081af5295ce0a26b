"""Commands that list more than the server copies in one step still list everything once."""

import json

import pytest

from compat.admin.servers import ask, single
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import connect

ZNODES = 5000
QUOTAS = 600
EPHEMERAL = 1
PATHS = sorted(f"/app/e{number}" for number in range(ZNODES))


def in_batches(client, requests):
    for start in range(0, len(requests), 500):
        client.call(*wire.multi(requests[start:start + 500])).ok()


def word(server, name):
    return harness.four_letter_word(server.client_port, name, seconds=60)


def command(server, name):
    return json.loads(ask(server, f"/commands/{name}")[2])


@pytest.fixture
def server(tmp_path):
    return single("oxkeeper", tmp_path)


@pytest.fixture
def client(server):
    with connect(server, wait_s=60) as client:
        client.call(*wire.create("/app")).ok()
        yield client


def test_every_ephemeral_and_watch_is_listed_once_and_in_order(server, client):
    in_batches(client, [wire.create(path, flags=EPHEMERAL) for path in reversed(PATHS)])
    client.call(*wire.set_watches(2**62, data=PATHS[::-1])).ok()
    session = f"{client.session:#x}"
    listed = "".join(f"\t{path}\n" for path in PATHS)

    assert word(server, "wchc") == f"{session}\n{listed}\n"
    assert word(server, "wchp") == "".join(f"{path}\n\t{session}\n" for path in PATHS) + "\n"
    assert f"Sessions with Ephemerals (1):\n{session}:\n{listed}Connections dump:" in word(server, "dump")
    assert command(server, "wchc")["session_id_to_watched_paths"] == {str(client.session): PATHS}
    assert command(server, "wchp")["path_to_session_ids"] == {path: [client.session] for path in PATHS}
    dump = command(server, "dump")
    assert dump["session_id_to_ephemeral_paths"] == {str(client.session): PATHS}
    assert list(dump["expiry_time_to_session_ids"].values()) == [[client.session]]
    assert [one["watches"] for one in command(server, "activity")["clients"]] == [ZNODES]
    assert server.metrics()["zk_ephemerals_count"] == str(ZNODES)


def test_the_metrics_add_up_all_quotas_and_report_the_longest_hold(server, client):
    requests = [wire.create("/zookeeper/quota/app")]
    for number in range(QUOTAS):
        quota = f"/zookeeper/quota/app/q{number}"
        requests += [
            wire.create(f"/app/q{number}", b"abc"),
            wire.create(quota),
            wire.create(f"{quota}/zookeeper_limits", b"count=7,bytes=-1"),
            wire.create(f"{quota}/zookeeper_stats", b"count=0,bytes=0"),
        ]
    in_batches(client, requests)
    metrics = server.metrics()
    assert metrics["zk_app_quota_count_limit_per_namespace"] == str(7 * QUOTAS)
    assert metrics["zk_app_quota_bytes_usage_per_namespace"] == str(3 * QUOTAS)
    assert float(metrics["zk_state_lock_hold_seconds_max"]) > 0
