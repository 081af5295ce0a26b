"""The operator's own behavior: isolation of clusters, leader election, permissions, upgrades and its footprint."""

import os
import re
import time

import pytest

from deploy.operator.harness import Cluster, figures, holds, wait

#: The number of clusters for which memory is measured. The limit is meant for 50.
CLUSTERS = int(os.environ.get("OXKEEPER_CLUSTERS", "3"))
#: The number of members of each additional cluster in that test.
MEMBERS = int(os.environ.get("OXKEEPER_MEMBERS", "1"))
#: This is longer than the period in which the operator checks all objects.
FULL_CHECK_S = 90


def holder(operator):
    return operator.namespace.get("Lease", operator.name)["spec"].get("holderIdentity")


def metric(operator, name, pod=None):
    """The sum of all series of a metric, by default from the active operator."""
    text = operator.metrics(pod or holder(operator))
    values = re.findall(rf"^oxkeeper_operator_{name}(?:{{.*}})? (\d+)$", text, re.MULTILINE)
    assert values, f"{name} is missing from:\n{text}"
    return sum(map(int, values))


def test_invalid_and_missing_clusters_are_explained_and_stop_no_other(namespace, operator, cluster, journal):
    broken = Cluster(namespace, "broken")
    task = broken.task(restart={})
    wait("the task misses its cluster", lambda: "does not exist" in task.status().get("message", ""))

    # This size passes the schema, but does not fit into 64 bits.
    broken.create(storage={"data": {"size": "99999999999Gi"}})
    broken.wait_condition("UpToDate", "False", "InvalidSpec", "spec.storage.data.size")
    assert broken.status()["health"] == "Invalid"
    wait("the task knows why it waits", lambda: "is invalid" in task.status()["message"])

    cluster.patch(minReadySeconds=3)
    cluster.wait_healthy()
    assert namespace.get("StatefulSet", "zk")["spec"]["minReadySeconds"] == 3
    assert not namespace.find("StatefulSet", "broken")
    assert len(broken.events("InvalidSpec")) == 1
    assert 'cluster_name="broken",health="Invalid"} 1' in operator.metrics(holder(operator))
    broken.delete()
    wait("its metrics are gone", lambda: "broken" not in operator.metrics(holder(operator)))

    before, members = cluster.processes(), namespace.get("ConfigMap", "zk-members")["data"]
    namespace.patch("ConfigMap", "zk-members", {"data": {"members.json": "{"}})
    cluster.wait_condition("UpToDate", "False", "InvalidMembersFile", "zk-members")
    assert cluster.status()["ensembleId"] in members["members.json"]
    namespace.patch("ConfigMap", "zk-members", {"data": members})
    cluster.wait_healthy()
    assert cluster.processes() == before


@pytest.mark.values(replicas=2)
def test_a_standby_takes_over_a_released_or_expired_lease(namespace, operator, cluster, journal):
    first, before = holder(operator), cluster.processes()
    assert [pod for pod in operator.pods() if metric(operator, "leader", pod)] == [first]

    began = time.monotonic()
    namespace.delete("Pod", first)
    wait("another operator holds the Lease", lambda: holder(operator) not in (first, None))
    released_s = time.monotonic() - began
    duration_s = namespace.get("Lease", operator.name)["spec"]["leaseDurationSeconds"]
    assert released_s < duration_s
    operator.wait_ready()

    second, began = holder(operator), time.monotonic()
    namespace.patch("Lease", operator.name, {"spec": {"holderIdentity": "crashed"}})
    wait("the Lease has expired", lambda: holder(operator) != "crashed")
    expired_s = time.monotonic() - began
    assert expired_s >= duration_s
    ended = wait("the old holder exits", lambda: operator.pods()[second]["status"]["containerStatuses"][0]["lastState"])
    assert "has lost the Lease" in ended["terminated"]["message"]

    cluster.patch(minReadySeconds=3)
    cluster.wait_healthy()
    assert cluster.processes() == before
    figures(takeover_after_release_s=round(released_s, 1), takeover_after_expiry_s=round(expired_s, 1))


@pytest.mark.values(rbac={"exec": False})
def test_scaling_waits_with_advice_until_exec_is_allowed(operator, cluster, journal):
    cluster.patch(replicas=5)
    cluster.wait_condition("UpToDate", "False", "ExecForbidden", "rbac.exec=true")
    holds("the advice stays", lambda: cluster.condition("UpToDate")["reason"] == "ExecForbidden")
    assert cluster.status()["health"] == "Degraded"
    assert len(cluster.events("ExecForbidden")) == 1
    assert not cluster.events("AddingMember")

    operator.install(rbac={"exec": True})
    cluster.wait_healthy()
    cluster.wait_one_ensemble(5)


def test_an_operator_upgrade_restarts_no_pod(namespace, operator, cluster, journal):
    def template():
        return namespace.get("StatefulSet", "zk")["spec"]["template"]

    def is_observed():
        found = namespace.get("StatefulSet", "zk")
        return found["status"]["observedGeneration"] == found["metadata"]["generation"]

    current, events = template(), len(cluster.events("UpdatingStatefulSet"))
    operator.stop()
    operator.start()
    wait("the new process has seen the cluster", lambda: '"Healthy"' in operator.metrics(next(iter(operator.pods()))))
    assert len(cluster.events("UpdatingStatefulSet")) == events

    # An older release has rendered the same spec differently, and a pod was made from that.
    operator.stop()
    older = {"metadata": {"annotations": {"oxkeeper.internal/rendering": "0"}}, "spec": {"enableServiceLinks": True}}
    namespace.patch("StatefulSet", "zk", {"spec": {"template": older}})
    wait("Kubernetes has seen the older template", is_observed)
    namespace.delete("Pod", "zk-0")
    wait(
        "zk-0 has the older template", lambda: cluster.pods().get("zk-0", {}).get("spec", {}).get("enableServiceLinks")
    )
    wait("all pods are ready", cluster.is_ready)
    before = cluster.processes()

    operator.start()
    wait("the template is current", lambda: template() == current)
    cluster.wait_healthy()
    holds("no pod restarts", lambda: cluster.processes() == before)


def test_drift_is_repaired_and_foreign_objects_are_left_alone(namespace, cluster, journal):
    def specs():
        objects = [("Service", "zk-metrics"), ("PodDisruptionBudget", "zk-pdb"), ("StatefulSet", "zk")]
        return [(namespace.find(*one) or {}).get("spec") for one in objects]

    expected, before = specs(), cluster.processes()
    foreign = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "zk-dashboard"}, "data": {"own": "text"}}
    namespace.apply(foreign)
    namespace.patch("Service", "zk-metrics", {"spec": {"ports": [{"name": "metrics", "port": 7001}]}})
    namespace.delete("PodDisruptionBudget", "zk-pdb")
    namespace.patch("StatefulSet", "zk", {"metadata": {"labels": {"team": "a"}}, "spec": {"minReadySeconds": 99}})
    wait("the objects are repaired", lambda: specs() == expected, limit=2 * FULL_CHECK_S)
    assert namespace.get("StatefulSet", "zk")["metadata"]["labels"]["team"] == "a"

    cluster.patch(dashboard={"enabled": True}, networkPolicy={"enabled": False})
    cluster.wait_condition("UpToDate", "False", "ApplyFailed", "zk-dashboard exists")
    assert not namespace.find("NetworkPolicy", "zk")
    cluster.patch(dashboard={"enabled": False})
    cluster.wait_healthy()
    assert namespace.get("ConfigMap", "zk-dashboard")["data"] == foreign["data"]
    assert cluster.processes() == before


def test_an_idle_operator_writes_only_its_lease_and_statuses(namespace, operator, cluster, journal):
    # A write that changes nothing leaves no trace in its object. Without the permission, it fails visibly.
    for name, role in namespace.items("Role").items():
        for rule in role["rules"]:
            if not {"leases", "oxkeeperclusters/status"} & set(rule["resources"]):
                rule["verbs"] = [verb for verb in rule["verbs"] if verb in ("get", "list", "watch")]
        namespace.patch("Role", name, {"rules": [rule for rule in role["rules"] if rule["verbs"]]})
    errors, passes = metric(operator, "reconcile_errors_total"), metric(operator, "reconciles_total")

    holds("it stays healthy", lambda: cluster.status()["health"] == "Healthy", FULL_CHECK_S)
    passes = metric(operator, "reconciles_total") - passes
    assert metric(operator, "reconcile_errors_total") == errors
    assert "forbidden" not in operator.logs()
    # The journal changes the zxids, and the resulting status must not trigger the next pass.
    assert 4 <= passes <= 10
    figures(idle_s=FULL_CHECK_S, passes=passes)

    cluster.patch(clientService={"annotations": {"team": "a"}})
    cluster.wait_condition("UpToDate", "False", "ApplyFailed", "forbidden")


@pytest.mark.values(resources={"requests": {"memory": "32Mi"}, "limits": {"memory": "64Mi"}})
def test_many_clusters_need_less_than_64_mib(namespace, operator, cluster, journal):
    def resident_mib():
        return metric(operator, "resident_memory_bytes") / 2**20

    def is_done():
        samples.append(resident_mib())
        return operator.metrics(holder(operator)).count('health="Healthy"') == CLUSTERS

    samples = []
    for number in range(1, CLUSTERS):
        Cluster(namespace, f"more{number}").create(replicas=MEMBERS, storage={"log": {"enabled": False}})
    wait(f"{CLUSTERS} clusters are healthy", is_done, limit=1200)
    for _ in range(FULL_CHECK_S):
        time.sleep(1)
        samples.append(resident_mib())

    figures(clusters=CLUSTERS, highest_resident_mib=round(max(samples), 1), idle_resident_mib=round(samples[-1], 1))
    assert max(samples) < 64
    assert [pod["status"]["containerStatuses"][0]["restartCount"] for pod in operator.pods().values()] == [0]
