"""Rate limits and the enforcement of quotas change without a restart."""

import time

import pytest

from compat.admin.controls import assert_recorded, reload, run, start_one, start_three
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import connect


def seconds_for(client, requests):
    began = time.monotonic()
    assert not any(reply.err for reply in client.call_all(requests))
    return time.monotonic() - began


def limits(server, key):
    return {row["client"]: row[key] for row in run(server, "sessions", "--limits", "-o", "json").ok().json}


def test_the_connections_of_an_identity_share_its_rate_and_others_are_free(tmp_path):
    server = start_one(tmp_path)
    first, second, admin = (connect(server, b"app:secret") for _ in range(3))
    admin.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
    run(server, "sessions", "--limit", 50, "--identity", "digest:app").ok()
    for free in admin, connect(server, b"other:secret"):
        seconds_for(free, [wire.exists("/")] * 500)
    assert limits(server, "delayed_requests") == {"digest:app": 0}
    assert sum(seconds_for(it, [wire.exists("/")] * 75) for it in (first, second)) > 1.8
    assert_recorded(server, "rateLimit", "digest:app")


def test_the_bytes_of_replies_count(tmp_path):
    client = connect(start_one(tmp_path, **{"oxkeeper.rateLimits": "127.0.0.1=100kB"}))
    client.call(*wire.create("/a", bytes(10_000))).ok()
    assert seconds_for(client, [wire.get_data("/a")] * 31) > 1.8


@pytest.mark.slow
@pytest.mark.parametrize("depth", [50, 5000])
def test_a_client_whose_requests_wait_beyond_its_timeout_stays_connected(tmp_path, clients, depth):
    server, states = start_one(tmp_path), []
    client = clients.open(server.address, 6)
    client.add_listener(states.append)
    run(server, "sessions", "--limit", 1, "--from", "127.0.0.1").ok()
    replies = [client.set_async("/", b"x") for _ in range(depth)]
    replies[8].get(timeout=60)
    assert not replies[-1].ready()
    run(server, "sessions", "--limit", "off", "--from", "127.0.0.1").ok()
    assert [reply.get(timeout=60).version for reply in replies] == list(range(1, depth + 1))
    assert not states


def test_a_reload_keeps_a_commands_limit_and_a_restart_only_the_setting(tmp_path):
    server = start_one(tmp_path)
    run(server, "sessions", "--limit", 5, "--identity", "sasl:a").ok()
    assert reload(server, {"oxkeeper.rateLimits": "sasl:b=many"}).code == 1
    outcome = reload(server, {"oxkeeper.rateLimits": "sasl:b=7"}).ok().json
    assert (outcome["applied"], outcome["needs_restart"]) == (["oxkeeper.rateLimits"], [])
    assert limits(server, "is_configured") == {"sasl:a": False, "sasl:b": True}
    assert_recorded(server, "rateLimit", "sasl:b")
    server.stop()
    assert limits(server.start().wait_serving(), "requests_per_second") == {"sasl:b": 7}
    reload(server, {"oxkeeper.rateLimits": ""}).ok()
    assert not limits(server, "client")


def test_a_reload_turns_quotas_on_and_a_soft_limit_warns_once(tmp_path):
    server = start_one(tmp_path)
    client = connect(server)
    client.call(*wire.create("/app")).ok()
    assert "no effect" in run(server, "shell", "setquota", "-n", 2, "/app").ok().errors
    assert reload(server, {"enforceQuota": "true"}).ok().json["applied"] == ["enforceQuota"]
    assert "no effect" not in run(server, "shell", "setquota", "-N", 6, "/app").ok().errors
    assert [client.call(*wire.create(f"/app/{n}")).err for n in range(6)] == [0] * 5 + [-125]
    harness.until(lambda: "hardCountLimit=6" in server.log_text(), 30, "the refusal is logged")
    assert "Quota exceeded: /app [current count=3, softCountLimit=2]" in server.log_text()
    assert server.log_text().count("softCountLimit") == 1
    assert_recorded(server, "enforceQuota", "true")


def test_quotas_that_a_command_has_turned_on_outlive_a_reload_and_the_leader(tmp_path):
    members = start_three(tmp_path)
    run(members, "members", "enforce-quota", "on").ok()
    for server in members:
        reload(server, {}).ok()
    members.leader().stop()
    leader = harness.until(members.leader, 60, "another member leads")
    client = connect(leader, retry=True)
    client.call(*wire.create("/app")).ok()
    assert "no effect" not in run(leader, "shell", "setquota", "-N", 1, "/app").ok().errors
    assert client.call(*wire.create("/app/a")).err == -125
