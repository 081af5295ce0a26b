"""The conventions of Kubernetes: readiness for tools, selectors, user metadata, and judging by live objects."""

import pytest

from deploy.operator.harness import API_VERSION, Cluster, Operator, holds, is_ready, merged, tool_pod, wait
from deploy.operator.harness.gitops import argo_health, kstatus

WAITING, READY, FAILED = ("InProgress", "Progressing"), ("Current", "Healthy"), ("Failed", "Degraded")
SERVER = "kubernetes-zookeeper"


def verdicts(namespace, kind="OxkeeperCluster", name="zk"):
    resource = namespace.get(kind, name)
    return kstatus(resource), argo_health(resource)


def znode(namespace, name):
    spec = {"cluster": "zk", "path": "/app"}
    namespace.apply({"apiVersion": API_VERSION, "kind": "OxkeeperZnode", "metadata": {"name": name}, "spec": spec})
    return "OxkeeperZnode", name


def test_tools_wait_for_all_three_resources(namespace):
    def all_are_ready():
        found = {verdicts(namespace, *one) for one in resources}
        assert FAILED not in found
        return found == {READY}

    cluster = Cluster(namespace).create(replicas=1)
    orphan = "OxkeeperTask", Cluster(namespace, "missing").task(restart={}).name
    resources = [("OxkeeperCluster", "zk"), znode(namespace, "app")]
    assert {verdicts(namespace, *one) for one in [*resources, orphan]} == {WAITING}
    Operator(namespace).install()
    wait("all are ready", all_are_ready)
    assert cluster.is_ready() and verdicts(namespace, *orphan) == WAITING

    for operation, phase, expected in [("snapshot", "Rejected", FAILED), ("restart", "Succeeded", READY)]:
        task = cluster.task(**{operation: {}})
        task.wait(phase)
        assert verdicts(namespace, "OxkeeperTask", task.name) == expected


def test_an_application_with_the_clusters_name_is_no_member(namespace, operator):
    wait("the namespace admits pods", lambda: namespace.find("ServiceAccount", "default"))
    pod = tool_pod("application", ["oxkeeper", "journal", "write", "--connect=zk-cs:2181", "--rate=1", "--limit=900s"])
    namespace.apply(merged(pod, {"metadata": {"labels": {"app": "zk"}}, "spec": {"restartPolicy": "Always"}}))
    node = wait("the application has a node", lambda: namespace.get("Pod", "application")["spec"].get("nodeName"))
    cluster = Cluster(namespace).create(replicas=1, antiAffinity="hard", nodeSelector={"kubernetes.io/hostname": node})
    cluster.wait_healthy()
    wait("the application runs", lambda: is_ready(namespace.get("Pod", "application")))
    slices = namespace.items("EndpointSlice").values()
    assert {one["targetRef"]["name"] for found in slices for one in found["endpoints"]} == {"zk-0"}
    assert namespace.get("PodDisruptionBudget", "zk-pdb")["status"]["expectedPods"] == 1

    namespace.patch("Pod", "application", {"metadata": {"labels": {"app.kubernetes.io/name": "oxkeeper"}}})
    cluster.wait_condition("ServicesReady", "False", "SelectorInUse", "application")


@pytest.mark.spec(replicas=1)
def test_a_service_without_endpoints_is_reported_and_repaired(namespace, cluster):
    cluster.patch(paused=True)
    cluster.wait_health("Paused")
    namespace.patch("Service", "zk-cs", {"spec": {"selector": {"version": "other"}}})
    cluster.wait_condition("Ready", "False", "NoEndpoints", "zk-cs")
    cluster.patch(paused=False)
    cluster.wait_healthy()
    assert "version" not in namespace.get("Service", "zk-cs")["spec"]["selector"]


@pytest.mark.spec(replicas=1, commonLabels={"first": "a"})
def test_labels_and_annotations_follow_the_spec_without_a_restart(namespace, cluster):
    def all_have(*expected):
        found = [(namespace.find(*one) or {}).get("metadata", {}) for one in objects]
        keys = [one.get("labels", {}) | one.get("annotations", {}) for one in found]
        return all(one.keys() & {"first", "second", "note"} == set(expected) for one in keys)

    before, claim = cluster.processes(), ("PersistentVolumeClaim", "logdir-zk-0")
    znode(namespace, "app")
    objects = [claim, ("StatefulSet", "zk"), ("Service", "zk-cs"), ("ConfigMap", "zk-members"), ("ConfigMap", "app")]
    wait("all objects have the label", lambda: all_have("first"))
    namespace.patch(*claim, {"metadata": {"labels": {"foreign": "a"}}})
    storage = {"log": {"labels": {"tier": "fast"}}}
    cluster.patch(commonLabels={"first": None, "second": "b"}, commonAnnotations={"note": "c"}, storage=storage)
    wait("all objects follow the change", lambda: all_have("second", "note"))
    cluster.wait_healthy()
    assert list(namespace.items("PersistentVolumeClaim", "tier=fast,foreign=a")) == [claim[1]]
    assert cluster.processes() == before


def test_edited_pods_are_replaced_but_mutated_ones_are_not(namespace, cluster, journal):
    def is_observed():
        found = namespace.get("StatefulSet", "zk")
        return found["status"]["observedGeneration"] == found["metadata"]["generation"]

    def recreate(pod, **template):
        namespace.patch("StatefulSet", "zk", {"spec": {"template": template}})
        wait("Kubernetes has seen the template", is_observed)
        namespace.delete("Pod", pod)
        wait(f"{pod} is back", cluster.is_ready)

    # A LimitRange changes each new pod during admission, as a mutating webhook does.
    limits = {"limits": [{"type": "Container", "default": {"cpu": "2"}}]}
    namespace.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "cpu"}, "spec": limits})
    cluster.patch(paused=True)
    cluster.wait_health("Paused")
    recreate("zk-1", metadata={"annotations": {"note": "harmless"}})
    assert cluster.pods()["zk-1"]["spec"]["containers"][0]["resources"]["limits"]["cpu"] == "2"
    namespace.kubectl("set", "env", "statefulset/zk", "SERVER_JVMFLAGS=-Dzookeeper.skipACL=yes")
    recreate("zk-0")
    before = cluster.processes()
    cluster.patch(paused=False)
    cluster.wait_healthy()
    assert cluster.restarted_since(before) == {"zk-0"} and "skipACL" not in str(cluster.pods())

    namespace.kubectl("set", "image", "pod/zk-2", f"{SERVER}=oxkeeper:-invalid")
    wait("zk-2 is replaced", lambda: "-invalid" not in str(cluster.pods()))
    cluster.wait_healthy()
    before = cluster.processes()
    holds("no further pod is replaced", lambda: cluster.processes() == before)


def test_a_pod_that_a_quota_refuses_stalls_the_cluster(namespace, cluster, journal):
    quota = {"hard": {"limits.memory": "3Gi"}}
    namespace.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "memory"}, "spec": quota})
    wait("the quota is in force", lambda: namespace.get("ResourceQuota", "memory")["status"].get("used"))
    cluster.patch(resources={"limits": {"memory": "4Gi"}})
    cluster.wait_condition("Stalled", "True", "PodNotCreated")
    assert (cluster.status()["health"], cluster.status()["ready"], verdicts(namespace)) == ("Degraded", "2/3", FAILED)
    cluster.patch(resources={"limits": {"memory": "512Mi"}})
    wait("the operator has seen the correction", cluster.status)
    assert verdicts(namespace) != FAILED
    cluster.wait_healthy()


@pytest.mark.spec(replicas=1)
def test_a_restored_znode_keeps_its_path_from_a_rival_that_is_now_older(namespace, operator, cluster):
    owner = znode(namespace, "owner")
    wait("the znode is ready", lambda: verdicts(namespace, *owner) == READY)
    operator.stop()
    namespace.delete(*owner, propagationPolicy="Orphan")
    wait("the resource is gone", lambda: not namespace.find(*owner))
    rival = znode(namespace, "another")
    znode(namespace, "owner")
    operator.start()
    wait("the rival is refused", lambda: "PathTaken" in str(namespace.get(*rival)["status"]))
    wait("the znode is ready again", lambda: verdicts(namespace, *owner) == READY)
