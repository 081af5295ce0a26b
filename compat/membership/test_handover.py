"""A leader gives leadership away: clients stay connected, and nothing waits for an election.

Only ours can (quorum-protocol.md 15.8). Beside servers of Apache it does what these allow.
$ROUNDS: how often each is done.
"""

import os
import statistics
import time
import urllib.error
import urllib.request

import pytest

from compat.membership.group import Group
from compat.support import rawclient as wire
from compat.support.harness import free_port, until
from compat.support.sessions import connect
from compat.support.writers import Writers

ROUNDS = int(os.environ.get("ROUNDS", "2"))


@pytest.fixture
def group(kinds, tmp_path):
    if set(kinds) != {"oxkeeper"}:
        pytest.skip("only ours hand over")
    return Group(kinds, tmp_path).start()


def hand_over(leader, to=-1):
    with connect(leader) as client:
        client.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
        return client.call(*wire.handover(to)).err


def waits(seconds):
    milliseconds = sorted(1000 * gap for gap in seconds)
    return f"longest gap median {statistics.median(milliseconds):.0f} ms, maximum {milliseconds[-1]:.0f} ms"


@pytest.mark.limit(60 + 10 * ROUNDS)
def test_clients_stay_while_leadership_passes_on(group, summary):
    staying = [connect(server) for server in group]
    with Writers.roaming(group) as writers:
        sessions = [writer.client for writer in writers]
        gaps = []
        for _ in range(ROUNDS):
            leader = group.leader()
            heir = group.followers()[0]
            since = time.monotonic()
            assert hand_over(leader, heir.sid) == wire.OK
            until(lambda: group.leader() is heir, 10, f"{heir} leads")
            writers.wait_for_progress(seconds=10)
            gaps.append(writers.longest_gap_s(since))
        assert [writer.client for writer in writers] == sessions, "a writer had to connect again"
    writers.assert_sound(group)
    for client in staying:
        assert client.call(*wire.exists("/written")).ok()
        client.close()
    summary(f"{ROUNDS} transfers of leadership, {writers.acknowledged()} writes, 0 lost: {waits(gaps)}")


@pytest.mark.limit(60 + 20 * ROUNDS)
def test_a_leader_that_is_to_end_hands_over_first(group, summary):
    with Writers.roaming(group) as writers:
        gaps = []
        for _ in range(ROUNDS):
            leader = group.leader()
            followers = group.followers()
            staying = [connect(server) for server in followers]
            since = time.monotonic()
            assert leader.stop() == 143
            writers.wait_for_progress(seconds=10)
            gaps.append(writers.longest_gap_s(since))
            for client in staying:
                client.call(*wire.exists("/written")).ok()
                client.close()
            leader.start(write_config=False)
            group.wait_serving()
    writers.assert_sound(group)
    summary(f"{ROUNDS} leaders ended by TERM, {writers.acknowledged()} writes, 0 lost: {waits(gaps)}")


def test_who_may_and_to_whom(group):
    leader, follower = group.leader(), group.followers()[0]
    with connect(leader) as client:
        assert client.call(*wire.handover(-1)).err == wire.NO_AUTH
    assert hand_over(leader, 77) == wire.BAD_ARGUMENTS
    assert hand_over(follower) == wire.UNIMPLEMENTED
    group.followers()[1].kill()
    assert group.leader() is leader


def test_it_can_be_asked_for_over_http(kinds, tmp_path):
    """At the port of health checks, by whoever may change the members."""
    if set(kinds) != {"oxkeeper"}:
        pytest.skip("only ours hand over")
    group = Group(kinds, tmp_path)
    ports = {}
    for server in group:
        ports[server] = free_port()
        admin = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": ports[server]}
        server.settings = {**server.settings, **admin}
    group.start()
    leader, heir = group.leader(), group.followers()[1]

    def ask(server, proof=None, to=""):
        headers = {"Authorization": f"digest {proof}"} if proof else {}
        url = f"http://127.0.0.1:{ports[server]}/commands/transfer_leader{to}"
        try:
            return urllib.request.urlopen(urllib.request.Request(url, b"", headers), timeout=5).status
        except urllib.error.HTTPError as error:
            return error.code

    super_user = wire.SUPER_PASSWORD.decode()
    assert ask(leader) == 401 and ask(leader, "alice:secret") == 403 and ask(heir, super_user) == 409
    assert ask(leader, super_user, f"?to={heir.sid}") == 202
    until(lambda: group.leader() is heir, 10, f"{heir} leads")
