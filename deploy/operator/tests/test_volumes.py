"""Volumes grow in place, and only a task deletes them."""

import os

import pytest

from deploy.operator.harness import Journal, Outages, holds, tool_pod, wait
from deploy.operator.harness.faults import held_down

EXPANDABLE = "OXKEEPER_EXPANDABLE_STORAGE_CLASS"
FIXED = "OXKEEPER_FIXED_STORAGE_CLASS"


def volume(variable, **fields):
    return {"storageClass": os.environ.get(variable), **fields}


def capacities(cluster, template):
    claims = [claim for name, claim in cluster.claims().items() if name.startswith(template)]
    return [claim["status"]["capacity"]["storage"] for claim in claims]


def replacement(cluster, pod):
    return {"member": pod, "claimUid": wait(f"the status has {pod}", lambda: cluster.member(pod).get("claimUid"))}


@pytest.mark.needs(EXPANDABLE)
@pytest.mark.spec(storage={"data": volume(EXPANDABLE), "log": volume(EXPANDABLE)})
def test_expansion_restarts_no_pod(cluster, journal):
    before, claims = cluster.processes(), cluster.claim_uids()
    cluster.patch(storage={"data": {"size": "2Gi"}, "log": {"size": "3Gi"}})
    cluster.wait_healthy()
    assert (capacities(cluster, "datadir"), capacities(cluster, "logdir")) == (["2Gi"] * 3, ["3Gi"] * 3)
    templates = cluster.namespace.get("StatefulSet", "zk")["spec"]["volumeClaimTemplates"]
    assert [template["spec"]["resources"]["requests"]["storage"] for template in templates] == ["2Gi", "3Gi"]
    assert (cluster.processes(), cluster.claim_uids()) == (before, claims)


@pytest.mark.needs(FIXED)
@pytest.mark.spec(storage={"data": volume(FIXED)})
def test_refused_expansion_is_reported_and_replacement_completes_it(cluster, journal):
    before = cluster.processes()
    cluster.patch(storage={"data": {"size": "2Gi"}})
    message = cluster.wait_condition("VolumesReady", "False", "ExpansionRefused")
    assert "datadir-zk-" in message and "replaceVolume" in message
    cluster.wait_health("Degraded")
    holds("the refusal stays visible", lambda: cluster.condition("VolumesReady")["reason"] == "ExpansionRefused")
    assert cluster.processes() == before

    for pod in before:
        cluster.task(replaceVolume=replacement(cluster, pod)).wait()
    cluster.wait_healthy()
    assert capacities(cluster, "datadir") == ["2Gi"] * 3


def unpurged_small_log(guard):
    server = {"purgeInterval": 0, "config": {"preAllocSize": "1024", "oxkeeper.guard": guard}}
    return pytest.param(guard, marks=pytest.mark.spec(storage={"log": volume(EXPANDABLE, size="16Mi")}, server=server))


@pytest.mark.needs(EXPANDABLE)
@pytest.mark.parametrize("guard", [unpurged_small_log("enforce"), unpurged_small_log("off")])
def test_expansion_repairs_full_volumes(cluster, journal, guard):
    if guard == "enforce":
        # A journal ends at the first refusal.
        journal.finish()
    # At 4 MB per second, this also fills the 1 GiB to which many drivers round up.
    load = ["--workload=write", "--connections=1", "--znodes=1", "--size=500000", "--rate=8", "--duration=10m"]
    cluster.namespace.apply(tool_pod("filler", ["oxkeeper", "bench", "--connect=zk-cs:2181", *load]))
    if guard == "off":
        cluster.wait_health("Unavailable")
        cluster.wait_condition("AllMembersReady", "False", text="No space left on device")
        cluster.wait_condition("VolumesReady", "False", "VolumeFull")
    else:
        cluster.wait_condition("VolumesReady", "False", "VolumeFull")
        cluster.wait_condition("NoProblems", "False", text="disk-full")
        holds("all members keep serving", lambda: cluster.condition("AllMembersReady")["status"] == "True")
    cluster.namespace.delete("Pod", "filler")
    wait("the load has ended", lambda: not cluster.namespace.find("Pod", "filler"))

    claims = cluster.claim_uids()
    cluster.patch(storage={"log": {"size": "2Gi"}})
    cluster.wait_healthy()
    assert cluster.claim_uids() == claims
    assert journal.check("zk-0").lost == 0
    Journal(cluster.namespace).start().finish()


def test_replace_volume_task_runs_only_once(cluster, journal):
    leader, before, claims = cluster.leader(), cluster.processes(), cluster.claim_uids()
    replaced, operation = cluster.claim_uids(leader), replacement(cluster, leader)
    cluster.task(replaceVolume=operation).wait()
    cluster.wait_healthy()
    assert claims - cluster.claim_uids() == replaced
    assert cluster.restarted_since(before) == {leader}
    assert journal.check(leader).lost == 0

    claims = cluster.claim_uids()
    assert "replaceVolume.claimUid" in cluster.task(replaceVolume=operation).wait("Rejected")
    assert cluster.claim_uids() == claims
    assert journal.finish().expired_sessions == 0


@pytest.mark.needs(EXPANDABLE, FIXED)
@pytest.mark.spec(storage={"data": volume(FIXED)}, podDisruptionBudget={"enabled": False})
def test_simultaneous_tasks_change_the_storage_class_member_by_member(cluster, journal):
    claims = cluster.claim_uids()
    cluster.patch(storage={"data": volume(EXPANDABLE)})
    cluster.wait_condition("VolumesReady", "False", "StorageClassDiffers", text="replaceVolume")
    cluster.wait_condition("UpToDate", "True")
    assert cluster.claim_uids() == claims

    with Outages(cluster) as outages:
        for task in [cluster.task(replaceVolume=replacement(cluster, pod)) for pod in cluster.pods()]:
            task.wait()
        cluster.wait_healthy()
    assert outages.most_down == 1
    classes = {cluster.claims()[f"datadir-{pod}"]["spec"]["storageClassName"] for pod in cluster.pods()}
    assert classes == {os.environ[EXPANDABLE]}
    assert journal.finish().expired_sessions == 0


def test_replace_volume_task_waits_while_another_member_is_down(cluster, journal):
    claims, replaced = cluster.claim_uids(), cluster.claim_uids("zk-0")
    with held_down(cluster, "zk-1"):
        task = cluster.task(replaceVolume=replacement(cluster, "zk-0"))
        wait("the task names the member that is down", lambda: "zk-1" in task.status().get("message", ""))
        holds("no claim is deleted", lambda: cluster.claim_uids() == claims)
    task.wait()
    cluster.wait_healthy()
    assert claims - cluster.claim_uids() == replaced


def test_replace_volume_task_works_on_a_member_that_cannot_start(cluster, journal):
    replaced = cluster.claim_uids("zk-1")
    with held_down(cluster, "zk-1"):
        task = cluster.task(replaceVolume=replacement(cluster, "zk-1"))
        wait("zk-1 has two new claims", lambda: len(cluster.claim_uids("zk-1") - replaced) == 2)
    task.wait()
    cluster.wait_healthy()
    assert journal.check("zk-1").lost == 0
