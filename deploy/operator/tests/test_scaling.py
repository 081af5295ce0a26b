"""A change of `replicas` adds or removes one voter at a time, and restarts no other member."""

import pytest

from deploy.operator.harness import figures, holds, wait
from deploy.operator.harness.faults import held_down


def scale_with_kills(operator, cluster, replicas):
    """Scales, and kills the operator each time that the number of pods or of voters has changed. Counts the kills."""
    steps = set()

    def is_done():
        pods = cluster.namespace.get("StatefulSet", "zk")["spec"]["replicas"]
        voters = cluster.voters("zk-0")
        if voters and (pods, len(voters)) not in steps:
            steps.add((pods, len(voters)))
            operator.kill()
        assert all(restarts == 0 for _, restarts in cluster.processes().values()), "a server has crashed"
        return cluster.status().get("health") == "Healthy" and cluster.is_ready()

    cluster.patch(replicas=replicas)
    wait(f"the ensemble has {replicas} members", is_done, limit=600)
    return len(steps)


@pytest.mark.spec(replicas=1)
def test_scaling_1_3_5_3_5_survives_a_killed_operator_at_each_step(operator, cluster, journal):
    ensemble_id, kills = cluster.status()["ensembleId"], 0
    for replicas in (3, 5, 3, 5):
        before, claims = cluster.processes(), cluster.claim_uids()
        kills += scale_with_kills(operator, cluster, replicas)
        assert cluster.wait_one_ensemble(replicas)["ensemble_id"] == ensemble_id
        assert cluster.restarted_since(before) == {f"zk-{ordinal}" for ordinal in range(replicas, len(before))}
        assert cluster.claim_uids() >= claims
    figures(operator_kills=kills)
    assert journal.check("zk-4").lost == 0
    assert journal.finish().expired_sessions == 0


def test_shrinking_to_one_moves_the_leader_away_first(cluster, journal):
    if cluster.leader() != "zk-2":
        cluster.exec("zk-2", "oxkeeper", "members", "transfer-leader", "3")
        wait("zk-2 leads", lambda: cluster.leader() == "zk-2")
    cluster.patch(replicas=1)
    cluster.wait_healthy()
    cluster.wait_one_ensemble(1)
    steps = [event["reason"] for event in cluster.events() if event["reason"].endswith(("Leader", "Member"))]
    assert steps == ["TransferringLeader", "RemovingMember", "RemovingMember"]
    assert journal.finish().expired_sessions == 0


@pytest.mark.spec(replicas=5)
@pytest.mark.parametrize("absent", ["zk-1", "zk-4"], ids=["that-stays", "that-leaves"])
def test_shrinking_waits_for_an_unreachable_member(cluster, journal, absent):
    before = cluster.processes()
    with held_down(cluster, absent):
        cluster.patch(replicas=3)
        cluster.wait_condition("UpToDate", "False", "WaitingForMember", text=absent)
        holds("the others keep running", lambda: cluster.restarted_since(before) == {absent})
        assert cluster.voters("zk-0") == {1, 2, 3, 4, 5}
    cluster.wait_healthy()
    cluster.wait_one_ensemble(3)
    assert journal.finish().expired_sessions == 0
