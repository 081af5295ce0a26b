"""Failover is as quick and as quiet as usual when members have just started."""

import time

import pytest

from compat.support import links
from compat.support.checks import PATIENT
from compat.support.harness import Ensemble, until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, leader_of, slow_disk

pytestmark = pytest.mark.slow

#: Much longer than a failover on a busy machine, and much shorter than `initLimit`.
FAILOVER_LIMIT_S = 8


def test_an_observer_keeps_its_clients_through_an_election_after_a_rolling_restart(tmp_path):
    group = Ensemble(["oxkeeper"] * 4, tmp_path, PATIENT)
    observer = group[3]
    observer.role = "observer"
    # The restarts close the observer's election links, and it opens new ones only after a random part of this delay.
    observer.jvm_flags.append("-Dzookeeper.observer.election.DelayMs=1500")
    group.start(LIMIT_S)
    with connect(observer) as client:
        for number in range(3):
            for follower in group.followers():
                follower.stop()
                follower.start().wait_serving(LIMIT_S)
            leader = leader_of(group)
            leader.kill()
            client.call(*ops.create(f"/after-election-{number}")).ok()
            leader.start()
            group.wait_serving(LIMIT_S)


@pytest.mark.parametrize("obstacle", ["link", "disk"])
def test_a_leader_that_stops_while_it_synchronizes_a_member_is_replaced(obstacle, tmp_path):
    """A silent link holds the member before the leader's first packet, and a stalled disk before it acknowledges."""
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    disks = {server: slow_disk(server) for server in group}
    # The delay gives the test time to act between two steps of the synchronization.
    with links.between(group, delay_s=0.1) as proxies:
        leader, (joiner, other) = leader_of(group.start(LIMIT_S)), group.followers()
        joiner.kill()
        with connect(leader) as client:
            client.call(*ops.create("/missed")).ok()
        known = len(joiner.log_text())
        joiner.start()
        until(lambda: "Connected to the leader" in joiner.log_text()[known:], LIMIT_S, "the member calls its leader")
        proxies.cut([(leader, joiner)]) if obstacle == "link" else disks[joiner].stall()
        time.sleep(0.7)
        leader.pause()
        assert not joiner.serving()
        disks[joiner].restore()
        until(lambda: "leader" in (joiner.mode(), other.mode()), FAILOVER_LIMIT_S, "another member leads")
        with connect(joiner) as client:
            client.call(*ops.exists("/missed")).ok()


def test_members_that_were_empty_in_the_first_election_are_not_reported_to_have_lost_data(tmp_path):
    """The order of the votes matters, so the test tries several new ensembles."""
    for number in range(12):
        group = Ensemble(["oxkeeper"] * 3, tmp_path / str(number), PATIENT)
        # The last member sends its first vote, as an empty server, when the others already count it as a voter.
        for server in group[1:]:
            server.start()
        group.wait_serving(LIMIT_S)
        group[0].start().wait_serving(LIMIT_S)
        connect(group[0]).close()
        leader_of(group).kill()
        connect(leader_of(group)).close()
        group.kill_all()
        for server in group:
            assert "have no data but may have voted before" not in server.log_text()
            server.release_ports()
