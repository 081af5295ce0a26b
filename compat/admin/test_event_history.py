"""The history of events and the reachable members, with slow disks, frozen members, TLS and a reconfig."""

import json

import pytest
from kazoo.client import KazooClient

from compat.admin.servers import ask, open_ports
from compat.security.certificates import Authority
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.servers import slow_disk
from compat.support.sessions import connect

pytestmark = pytest.mark.slow


def command(server, name):
    return json.loads(ask(server, f"/commands/{name}")[2])


def events(server, kind):
    return [event for event in command(server, "events")["events"] if event["kind"] == kind]


def start_ensemble(directory, settings):
    group = harness.Ensemble(["oxkeeper"] * 3, directory, settings)
    for server in group:
        open_ports(server)
    return group.start()


def test_slow_fsyncs_are_combined_and_a_stalled_disk_does_not_block_the_history(tmp_path):
    server = open_ports(harness.standalone("oxkeeper", tmp_path, forceSync="yes"))
    disk = slow_disk(server)
    client = connect(server.start().wait_serving())
    disk.delay(0.12)
    for index in range(6):
        client.call(*wire.create(f"/slow-{index}", b""))
    disk.stall()
    client.send_all([wire.create("/stalled", b"")])
    harness.until(lambda: sum(event["count"] for event in events(server, "slow_fsync")) >= 6, 60, "all are counted")
    slow = events(server, "slow_fsync")
    assert len(slow) < sum(event["count"] for event in slow)
    assert all(event["duration_ms"] >= 100 for event in slow)
    disk.restore()


def test_a_frozen_leader_is_named_as_the_cause_and_is_unreachable_over_tls(tmp_path):
    authority = Authority(tmp_path / "certificates")
    keys = authority.settings("ssl.quorum", authority.issue("member"))
    group = start_ensemble(tmp_path / "group", {**keys, "sslQuorum": "true", "oxkeeper.leaderTimeout": 1000})
    leader, (one, other) = group.leader(), group.followers()

    def reaches(*servers):
        expected = sorted(server.sid for server in servers)
        harness.until(lambda: command(one, "zabstate")["reachable"] == expected, 30, f"{expected} are reachable")

    # Members that call each other at the start may abandon a TLS handshake, which is logged too.
    earlier = len(other.log_text())
    reaches(leader, other)
    assert "Closed the election connection" not in other.log_text()[earlier:]
    leader.pause()
    reaches(other)

    def causes():
        return [event["cause"] for server in (one, other) for event in events(server, "election_started")]

    silent = f"The leader, server {leader.sid}, was silent for "
    harness.until(lambda: any(cause.startswith(silent) for cause in causes()), 30, "the cause is recorded")
    leader.resume()
    reaches(leader, other)


def test_a_removed_leader_names_the_reconfig_as_the_cause(tmp_path):
    leader = start_ensemble(tmp_path, {"reconfigEnabled": "true"}).leader()
    earlier = len(events(leader, "election_started"))
    client = KazooClient(hosts=leader.address, auth_data=[("digest", wire.SUPER_PASSWORD.decode())])
    client.start()
    client.reconfig(joining=None, leaving=str(leader.sid), new_members=None)
    client.stop()
    harness.until(lambda: events(leader, "election_started")[earlier:], 30, "the election is recorded")
    assert events(leader, "election_started")[earlier]["cause"].startswith("A reconfiguration changed the leader")


def test_a_reconfig_is_an_event_and_changes_the_listed_members(tmp_path):
    group = start_ensemble(tmp_path, {"reconfigEnabled": "true"})
    leader, (stays, leaves) = group.leader(), group.followers()
    assert events(leader, "membership_changed") == []
    client = KazooClient(hosts=leader.address, auth_data=[("digest", wire.SUPER_PASSWORD.decode())])
    client.start()
    client.reconfig(joining=None, leaving=str(leaves.sid), new_members=None)
    client.stop()
    for server in (leader, stays):
        harness.until(lambda server=server: events(server, "membership_changed"), 30, "the change is recorded")
        (event,) = events(server, "membership_changed")
        assert event["message"] == f"The membership changed: server {leaves.sid} was removed."
        assert {member["id"] for member in command(server, "zabstate")["members"]} == {leader.sid, stays.sid}
