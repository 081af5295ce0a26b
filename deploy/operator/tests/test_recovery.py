"""Pods recover by themselves while a majority has its data. Anything beyond that takes a task."""

from deploy.operator.harness import holds, is_ready, wait
from deploy.operator.harness.faults import delete_pods, held_down


def test_all_pods_return_without_the_operator(operator, cluster, journal):
    ensemble_id = cluster.status()["ensembleId"]
    operator.stop()
    delete_pods(cluster, *cluster.pods())
    assert cluster.wait_one_ensemble(3)["ensemble_id"] == ensemble_id
    journal.wait_writing()

    before = cluster.processes()
    operator.start()
    holds("the returning operator restarts nothing", lambda: cluster.processes() == before)
    cluster.wait_healthy()


def test_member_without_a_quorum_is_unready_but_not_restarted(cluster, journal):
    before = cluster.processes()
    probe = cluster.pods()["zk-0"]["spec"]["containers"][0]["livenessProbe"]
    with held_down(cluster, "zk-1"), held_down(cluster, "zk-2"):
        cluster.wait_condition("Available", "False", "NoQuorum", text="zk-1")
        wait("zk-0 is not ready", lambda: not is_ready(cluster.pods()["zk-0"]))
        seconds = probe["periodSeconds"] * (probe["failureThreshold"] + 1)
        holds("zk-0 keeps running", lambda: "zk-0" not in cluster.restarted_since(before), seconds)
        assert (cluster.status()["health"], cluster.status()["ready"]) == ("Unavailable", "0/3")
    cluster.wait_healthy()


def test_leader_that_loses_its_volumes_rejoins(cluster, journal):
    ensemble_id, leader = cluster.status()["ensembleId"], cluster.leader()
    cluster.lose_volumes(leader)
    cluster.wait_healthy()
    assert cluster.wait_one_ensemble(3)["ensemble_id"] == ensemble_id
    assert journal.check(leader).lost == 0
    assert journal.finish().expired_sessions == 0


def test_lost_majority_stays_untouched_until_a_recover_task(cluster, journal):
    # Only the leader is sure to have every acknowledged write.
    survivor, lost = cluster.leader(), cluster.followers()
    before, claims, stale_zxid = cluster.processes(), cluster.claim_uids(survivor), cluster.member(survivor)["zxid"]
    journal.wait_writing()
    with held_down(cluster, lost[0]), held_down(cluster, lost[1]):
        cluster.lose_volumes(*lost)
    message = cluster.wait_condition("Available", "False", "MajorityLost")
    zxid = cluster.reports()[survivor]["zxid"]
    assert f"{survivor} at zxid {zxid}" in message
    assert cluster.member(survivor)["zxid"] == zxid

    assert "recover.zxid" in cluster.task(recover={"survivor": survivor, "zxid": stale_zxid}).wait("Rejected")
    assert "recover.survivor" in cluster.task(recover={"survivor": lost[0], "zxid": zxid}).wait("Rejected")
    start_empty = {"ensembleId": cluster.status()["ensembleId"], "empty": True}
    assert f"{survivor} has data" in cluster.task(restore=start_empty).wait("Rejected")
    holds("no server has a quorum", lambda: not any(one["in_quorum"] for one in cluster.reports().values()))
    holds("the diagnosis stays the same", lambda: cluster.condition("Available")["reason"] == "MajorityLost")
    assert survivor not in cluster.restarted_since(before)
    assert (cluster.claim_uids(survivor), cluster.reports()[survivor]["zxid"]) == (claims, zxid)

    recovery = {"survivor": survivor, "zxid": zxid}
    cluster.task(recover=recovery).wait()
    cluster.wait_healthy()
    assert cluster.wait_one_ensemble(3)["ensemble_id"] == cluster.status()["ensembleId"]
    assert "nothing to recover" in cluster.task(recover=recovery).wait("Rejected")
