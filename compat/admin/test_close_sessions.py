"""The super user closes sessions and spreads clients, and nobody else does."""

import time

import pytest

from compat.admin.controls import assert_recorded, run, start_one, start_three
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import address_of, connect

CONTROLS = [
    "sessions --close --from 127.0.0.1",
    "sessions --limit 1 --from 127.0.0.1",
    "sessions --limits",
    "members rebalance",
    "members enforce-quota on",
]


def test_a_holder_is_suspended_before_its_lock_passes_on(tmp_path, clients):
    members = start_three(tmp_path)
    holder, waiter, order = clients.open(members.hosts, 60), clients.open(members.hosts, 60), []
    session = hex(holder.client_id[0])
    holder.create("/lock", ephemeral=True)
    holder.add_listener(order.append)
    waiter.sync("/")
    waiter.exists("/lock", lambda event: order.append(event.type))
    assert run(members, "sessions", "--close", session, "--dry-run", "-o", "json").ok().json[0]["ephemerals"] == 1
    assert not order
    assert "Closed 1 session." in run(members, "sessions", "--close", session).ok().text
    harness.until(lambda: {"LOST", "DELETED"} <= set(order), 30, "both clients learn of the end")
    assert order[0] == "SUSPENDED"
    assert_recorded(members.leader(), "sessionEnd", session)
    assert "An operator closed" in run(members, "sessions", "--ended", "--session", session).text
    assert "no such session" in run(members, "sessions", "--close", session).errors


def test_a_client_that_has_not_noticed_keeps_its_lock_for_its_timeout_unless_forced(tmp_path):
    server = start_one(tmp_path)
    began = time.monotonic()
    short, long = connect(server, timeout_ms=5000), connect(server, timeout_ms=60000)
    run(server, "sessions", "--close", hex(short.session)).ok()
    assert time.monotonic() - began > 5
    run(server, "sessions", "--close", hex(long.session), "--force").ok()
    assert_recorded(server, "sessionEnd", hex(long.session))


def test_the_disconnected_and_local_sessions_of_a_host_are_closed_and_no_others(tmp_path):
    members = start_three(tmp_path, localSessionsEnabled="true", localSessionsUpgradingEnabled="true")
    other = connect(members[0], timeout_ms=60000)
    owner, gone, local = doomed = [wire.Client(address_of(it), source=("127.0.0.2", 0)) for it in members]
    for client in doomed:
        client.handshake(timeout_ms=60000)
    owner.call(*wire.create("/lock", flags=1)).ok()
    owner.drop()
    gone.drop()
    rows = run(members, "sessions", "--close", "--from", "127.0.0.2", "-o", "json").ok().json
    assert {row["id"]: row["state"] for row in rows} == {hex(it.session): "closed" for it in doomed}
    assert local.resume().session == 0
    assert other.call_all([wire.sync(), wire.exists("/lock")])[1].err == -101


@pytest.mark.slow
def test_with_a_member_down_a_retrying_client_expires_by_its_timeout(tmp_path, clients):
    members = start_three(tmp_path)
    members.followers()[0].kill()
    holder = clients.open(members.hosts, 6)
    assert "Closed 1" in run(members, "sessions", "--close", hex(holder.client_id[0])).ok().text
    assert "sessionEnd" not in members.leader().log_text()


def test_clients_are_spread_over_a_restarted_member_and_keep_their_sessions(tmp_path, clients):
    members = start_three(tmp_path)
    late = members.followers()[0]
    late.stop()
    crowd = [clients.open(members.hosts, 60) for _ in range(30)]
    sessions = [client.client_id for client in crowd]
    late.start().wait_serving()
    dry = run(members, "members", "rebalance", "--dry-run", "-o", "json").ok().json
    assert (dry["after"][str(late.sid)], dry["disconnects"]) == (0, 0)
    # Clients choose their member by chance, so one run can end without success.
    harness.until(lambda: run(members, "members", "rebalance").code == 0, 90, "the clients are even")
    harness.until(lambda: [it.client_id for it in crowd] == sessions, 30, "all have their sessions")
    assert int(late.srvr()["Connections"]) >= 9
    assert_recorded(members[int(max(dry["after"], key=dry["after"].get)) - 1], "rebalance", "0x")


def test_clients_that_know_one_member_are_not_disconnected_again_and_again(tmp_path, clients):
    members = start_three(tmp_path)
    for _ in range(4):
        clients.open(members[0].address, 60)
    result = run(members, "members", "rebalance", "-o", "json")
    assert (result.code, result.json["disconnects"]) == (1, 4)


def test_other_users_and_wrong_arguments_change_nothing(tmp_path):
    server = start_one(tmp_path, skipACL="yes")
    for command in [*CONTROLS, "shell prune / --empty"]:
        result = run(server, *command.split(), auth="digest:super:wrong")
        assert result.code == 1
        assert "super user" in result.errors
    for flags in ["--close", "--close 0x1 --from ::1", "--close --from a", "--limit 5", "--limit 0 --from ::1"]:
        assert run(server, "sessions", *flags.split()).code == 2
    assert run(server, "sessions", "--limit", 5, "--from", "::1", "--dry-run").code == 2
    assert "An operator" not in server.log_text()


def test_the_commands_say_that_apache_lacks_the_controls(tmp_path):
    if reason := harness.unavailable("apache-3.9.7"):
        pytest.skip(reason)
    server = start_one(tmp_path, "apache-3.9.7")
    for command in CONTROLS:
        assert "Apache ZooKeeper does not have" in run(server, *command.split()).errors
    connect(server).call(*wire.create("/app")).ok()
    assert "unless the servers" in run(server, "shell", "setquota", "-N", 5, "/app").ok().errors


def test_the_connected_and_disconnected_sessions_of_an_identity_are_closed_and_no_others(tmp_path):
    members = start_three(tmp_path)
    others = [connect(members[0], login, timeout_ms=60000) for login in (None, b"application:pw")]
    doomed = [connect(it, b"app:pw", timeout_ms=60000) for it in members]
    doomed[0].drop()
    close = ("sessions", "--close", "--identity", "digest:app", "--force", "-o", "json")
    rows = run(members, *close).ok().json
    assert {row["id"]: row["state"] for row in rows} == {hex(it.session): "closed" for it in doomed}
    assert all(it.call(*wire.sync()).err == wire.OK for it in others)
    assert "no such session" in run(members, *close).errors
    for words in ("--identity digest:app", "--close 0x1 --identity digest:app", "--close --identity digest:app:pw"):
        assert run(members, "sessions", *words.split()).code == 2, words


def test_a_session_that_has_reconnected_without_its_identity_is_closed(tmp_path):
    members = start_three(tmp_path)
    doomed = []
    for member, stays in [(members[0], False), (members[0], True), (members[1], False), (members[1], True)]:
        first = connect(members[0], b"app:pw", timeout_ms=60000)
        first.drop()
        run(members, "sessions", "--close", hex(first.session), "--dry-run").ok()
        doomed.append(connect(member, session=first.session, passwd=first.passwd, timeout_ms=60000, sync=True))
        if not stays:
            doomed[-1].drop()
    rows = run(members, "sessions", "--close", "--identity", "digest:app", "--force", "-o", "json").ok().json
    assert {row["id"]: row["state"] for row in rows} == {hex(it.session): "closed" for it in doomed}
