"""Deleting a cluster destroys no data, and nothing keeps a namespace from being deleted."""

import pytest

from deploy.operator.harness import API_VERSION, wait


@pytest.mark.parametrize("replicas", [3, 1], ids=["same-size", "smaller"])
def test_deleted_and_recreated_cluster_keeps_its_data(cluster, journal, replicas):
    namespace = cluster.namespace
    ensemble_id, claims = cluster.status()["ensembleId"], cluster.claim_uids()
    password = namespace.get("Secret", "zk-super")["data"]
    cluster.delete()
    owned = ("StatefulSet", "Service", "PodDisruptionBudget", "NetworkPolicy")
    wait("the cluster's other objects are gone", lambda: not any(map(namespace.items, owned)))

    cluster.create(replicas=replicas).wait_healthy()
    assert cluster.wait_one_ensemble(replicas)["ensemble_id"] == ensemble_id
    assert cluster.claim_uids() == claims
    assert namespace.get("Secret", "zk-super")["data"] == password


def test_deleted_objects_are_recreated(cluster, journal):
    namespace, before, ensemble_id = cluster.namespace, cluster.processes(), cluster.status()["ensembleId"]
    names = {"StatefulSet": "zk", "ConfigMap": "zk-members", "Service": "zk-cs", "PodDisruptionBudget": "zk-pdb"}
    old = {namespace.get(kind, name)["metadata"]["uid"] for kind, name in names.items()}
    for kind, name in names.items():
        namespace.delete(kind, name, propagationPolicy="Orphan")

    def are_new():
        found = [namespace.find(kind, name) for kind, name in names.items()]
        return all(item and item["metadata"]["uid"] not in old for item in found)

    wait("the objects exist again", are_new)
    cluster.wait_healthy()
    assert ensemble_id in namespace.get("ConfigMap", "zk-members")["data"]["members.json"]
    assert cluster.processes() == before


def test_namespace_is_deleted_without_the_operator(namespace, operator, cluster, journal):
    znode = {"apiVersion": API_VERSION, "kind": "OxkeeperZnode", "metadata": {"name": "app"}}
    namespace.apply({**znode, "spec": {"cluster": "zk", "path": "/app"}})
    wait("the znode was examined", lambda: namespace.get("OxkeeperZnode", "app")["status"].get("conditions"))
    cluster.task(restart={}).wait("Running")
    operator.stop()
    journal.finish()

    namespace.remove()
    wait("the namespace is gone", lambda: not namespace.exists())
