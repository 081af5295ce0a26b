"""The writes are offered only while the leader can serve them, and they survive an election (section 4)."""

import pytest

from compat.keeper import wire, workload
from compat.keeper.servers import EXTENSIONS, ROLES, EveryRole, connect
from compat.keeper.takeover import check_the_writes_follow_the_leader
from compat.support import harness
from compat.support.checks import PATIENT
from compat.support.rawclient import ops
from compat.support.servers import APACHE, LIMIT_S, leader_of


@pytest.mark.slow
def test_an_apache_leader_takes_the_writes_away(tmp_path):
    if reason := harness.unavailable(APACHE):
        pytest.fail(reason)
    check_the_writes_follow_the_leader(tmp_path, APACHE)


def test_a_leader_without_the_extensions_closes_only_connections_that_were_promised_the_writes(tmp_path):
    check_the_writes_follow_the_leader(tmp_path, "oxkeeper", {EXTENSIONS: "false"}, keeps_clients=True)


def test_no_learner_offers_the_writes_of_a_leader_that_lacks_them(tmp_path):
    group = EveryRole(tmp_path)
    group.by_role["leader"].settings[EXTENSIONS] = "false"
    group.start()
    for role in ROLES[1:]:
        with connect(group.by_role[role]) as client:
            assert client.read_flags() == wire.READS_ONLY, role
            assert client.ok(wire.list_with_data("/zookeeper/quota")).names == []


@pytest.mark.parametrize("xid_64", [False, True], ids=["xid-32", "xid-64"])
def test_pipelined_writes_are_carried_out_once_and_in_order_when_the_leader_is_killed(tmp_path, xid_64):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT).start(LIMIT_S)
    model = workload.Model("/app", seed=3)
    with connect(group[0]) as client:
        client.create("/app")
    # The follower with the lower id usually stays a follower, and the other one usually becomes the leader.
    for index in (0, 1):
        leader = leader_of(group)
        with connect(group.followers()[index], xid_64=xid_64) as client:
            client.next_xid = 2**32 - 100 if xid_64 else 1
            workload.send_and_check(client, model.steps(1500), meanwhile=leader.kill)
            workload.send_and_check(client, model.steps(100))
            client.ok(ops.close_session())
        leader.start()
        group.wait_serving(LIMIT_S)
    for server in group:
        with connect(server) as client:
            model.check_tree(client)
