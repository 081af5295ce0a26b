"""Resources with new UIDs take back the objects that a restore has left without owners."""

import pytest

from deploy.operator.harness import API_VERSION, wait

KINDS = ["StatefulSet", "Service", "ServiceAccount", "PodDisruptionBudget", "NetworkPolicy", "ConfigMap"]


@pytest.mark.spec(replicas=1)
def test_restored_objects_are_taken_back_but_the_members_file_is_not(cluster):
    namespace, processes = cluster.namespace, cluster.processes()

    def create_znode(name, reason):
        spec = {"cluster": "zk", "path": f"/{name}"}
        namespace.apply({"apiVersion": API_VERSION, "kind": "OxkeeperZnode", "metadata": {"name": name}, "spec": spec})

        def conditions():
            return namespace.get("OxkeeperZnode", name).get("status", {}).get("conditions", [])

        wait(f"{name} is {reason}", lambda: any(it["reason"] == reason for it in conditions()))

    def owners():
        found = [item["metadata"] for kind in KINDS for item in namespace.items(kind).values()]
        return {it["uid"]: [owner["kind"] for owner in it.get("ownerReferences", [])] for it in found}

    create_znode("app", "Ready")
    before = owners()
    namespace.kubectl("delete", "oxkeepercluster/zk", "oxkeeperznode/app", "--cascade=orphan")
    assert not any(owners().values())

    cluster.create(replicas=1).wait_healthy()
    create_znode("app", "Ready")
    create_znode("zk-members", "ConfigMapTaken")
    assert owners() == before
    assert cluster.processes() == processes
