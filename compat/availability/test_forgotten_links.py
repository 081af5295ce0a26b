"""A leader is replaced although a firewall has silently dropped all election connections."""

import time

import pytest

from compat.support import harness, links
from compat.support.checks import LEADER_TIMEOUT, PATIENT
from compat.support.servers import APACHE, LIMIT_S, leader_of
from compat.support.writers import Writers


def start_led_by_third(group):
    for batch in (group[1:3], [group[0], *group[3:]]):
        for server in reversed(batch):
            server.start()
        group.wait_serving(LIMIT_S)


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_followers_and_observers_keep_their_clients(fault, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, {**PATIENT, LEADER_TIMEOUT: 1000})
    group[3].role = "observer"
    with links.between(group) as proxies:
        start_led_by_third(group)
        leader = leader_of(group)
        survivors = [server for server in group if server is not leader]
        with Writers.pinned(survivors, period_s=0.01, wait_s=LIMIT_S) as writers:
            proxies.forget(server.election_port for server in group)
            getattr(leader, fault)()
            writers.wait_for_progress()
        assert [writer.disconnects for writer in writers] == [0] * 3
        writers.assert_sound(survivors)


@pytest.mark.slow
@pytest.mark.parametrize("apache", [1, 2, 4], ids=["lower id", "higher id", "observer"])
def test_apache_members_find_the_next_leader(apache, tmp_path):
    group = harness.Ensemble([APACHE if sid == apache else "oxkeeper" for sid in range(1, 5)], tmp_path, PATIENT)
    group[3].role = "observer"
    with links.between(group) as proxies:
        start_led_by_third(group)
        # The connection of an observer without pings is checked only after it has been idle.
        time.sleep(7)
        proxies.forget(server.election_port for server in group)
        leader = leader_of(group)
        leader.kill()
        leader_of(group)
        for server in group.running():
            server.wait_serving(LIMIT_S)
