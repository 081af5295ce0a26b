"""A changed spec reaches the pods one at a time, and a rollout never makes an outage worse."""

import os

import pytest

from deploy.operator.harness import Cluster, Journal, Outages, figures, holds, image, is_ready, wait
from deploy.operator.harness.faults import delete_pods, evict, held_down

CHANGE = {"server": {"maxClientCnxns": 77}}
# Without a budget, only the operator's own rules protect the quorum.
without_budget = pytest.mark.spec(podDisruptionBudget={"enabled": False})


def changed_servers(cluster):
    return {pod for pod in cluster.pods() if "maxClientCnxns=77" in cluster.ask(pod, "conf")}


def epoch(report):
    return int(report["zxid"], 16) >> 32


def check_rollout(cluster, journal, start):
    """Checks that `start` replaces each pod once and the leader last, with one election and no expired session."""
    before, leader, followers = cluster.wait_one_ensemble(3), cluster.leader(), cluster.followers()
    with Outages(cluster) as outages:
        start()
        cluster.wait_healthy()
    after = cluster.wait_one_ensemble(3)
    figures(leadership_changes=epoch(after) - epoch(before))
    assert outages.deleted == [*reversed(followers), leader]
    assert outages.most_down == 1
    assert (after["ensemble_id"], epoch(after)) == (before["ensemble_id"], epoch(before) + 1)
    assert journal.finish().expired_sessions == 0


def test_rollout_moves_the_leader_once(cluster, journal):
    check_rollout(cluster, journal, lambda: cluster.patch(**CHANGE))
    assert len(changed_servers(cluster)) == 3
    messages = [event["message"] for event in cluster.events("ReplacingPod")]
    assert all(any(pod in message for message in messages) for pod in cluster.pods()), messages


def test_restart_task_replaces_each_pod_once(cluster, journal):
    check_rollout(cluster, journal, lambda: cluster.task(restart={}).wait())
    before = cluster.processes()
    holds("the finished task restarts nothing", lambda: cluster.processes() == before)


@pytest.mark.needs("OXKEEPER_PREVIOUS_IMAGE")
def test_upgrade_from_the_previous_release_and_back_keeps_sessions(operator):
    cluster = Cluster(operator.namespace).create(image=image("OXKEEPER_PREVIOUS_IMAGE"))
    cluster.wait_healthy()

    def change_image(variable):
        journal = Journal(cluster.namespace, session_timeout="10s").start()
        check_rollout(cluster, journal, lambda: cluster.patch(image=image(variable)))
        assert {pod["spec"]["containers"][0]["image"] for pod in cluster.pods().values()} == {os.environ[variable]}

    change_image("OXKEEPER_IMAGE")
    change_image("OXKEEPER_PREVIOUS_IMAGE")


def test_drains_during_a_rollout_stop_no_second_member(cluster, journal):
    before = cluster.processes()
    with Outages(cluster) as outages:
        cluster.patch(**CHANGE)
        first = wait("the rollout has begun", lambda: cluster.restarted_since(before))
        others = before.keys() - first
        assert not any(evict(cluster, pod) for pod in others)

        def drain():
            others.difference_update([pod for pod in others if evict(cluster, pod)])
            return not others

        wait("both drains have succeeded", drain)
        cluster.wait_healthy()
    assert outages.most_down == 1
    assert len(changed_servers(cluster)) == 3
    assert journal.finish().expired_sessions == 0


@without_budget
def test_bad_image_stops_one_pod_and_reverting_repairs_it(cluster, journal):
    before, victim = cluster.processes(), cluster.followers()[-1]
    cluster.patch(image={"tag": "does-not-exist", "pullPolicy": "Never"})
    assert victim in cluster.wait_condition("UpToDate", "False", text="ErrImageNeverPull")
    cluster.wait_health("Degraded")
    assert cluster.condition("Available")["status"] == "True"
    journal.wait_writing()

    cluster.patch(image={**image(), "pullPolicy": None})
    cluster.wait_healthy()
    assert cluster.restarted_since(before) == {victim}
    assert journal.finish().expired_sessions == 0


@without_budget
def test_rollout_waits_while_a_member_is_down(cluster, journal):
    before, victim = cluster.processes(), cluster.followers()[0]
    with Outages(cluster) as outages:
        with held_down(cluster, victim):
            cluster.patch(**CHANGE)
            wait("the member that is down is updated first", lambda: cluster.member(victim).get("upToDate"))
            cluster.wait_condition("UpToDate", "False", "WaitingForMember", text=victim)
            holds("the others keep running", lambda: cluster.restarted_since(before) == {victim})
            journal.wait_writing()
        cluster.wait_healthy()
    assert outages.most_down == 1
    assert len(changed_servers(cluster)) == 3


@pytest.mark.parametrize(
    "mistake",
    [
        {"server": {"config": {"electionAlg": "none"}}},
        {"podTemplate": {"spec": {"dnsPolicy": "None", "dnsConfig": {"nameservers": ["127.0.0.1"]}}}},
    ],
    ids=["servers-crash", "servers-find-no-peers"],
)
def test_repair_rolls_out_without_a_leader(cluster, journal, mistake):
    ensemble_id, before = cluster.status()["ensembleId"], cluster.processes()
    cluster.patch(**mistake)
    first = wait("the rollout has begun", lambda: cluster.restarted_since(before))
    delete_pods(cluster, *before.keys() - first)
    cluster.wait_condition("Available", "False", "NoQuorum")
    holds("no pod is ready", lambda: not any(map(is_ready, cluster.pods().values())))
    assert cluster.status()["health"] == "Unavailable"

    cluster.patch(**dict.fromkeys(mistake))
    cluster.wait_healthy()
    assert cluster.wait_one_ensemble(3)["ensemble_id"] == ensemble_id


def test_paused_cluster_is_observed_but_not_changed(cluster, journal):
    def state():
        return cluster.processes(), cluster.namespace.get("StatefulSet", "zk")["spec"]

    before = state()
    cluster.patch(paused=True, **CHANGE)
    cluster.wait_health("Paused")
    task = cluster.task(restart={})
    holds("nothing changes", lambda: state() == before)
    assert task.status().get("phase", "Pending") == "Pending"
    with held_down(cluster, "zk-0"):
        cluster.wait_condition("AllMembersReady", "False", text="zk-0")

    cluster.patch(paused=None)
    task.wait()
    cluster.wait_healthy()
    assert len(changed_servers(cluster)) == 3
