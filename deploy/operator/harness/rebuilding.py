"""Imitates Velero and volume snapshots with the API server alone."""

import secrets

from deploy.harness.api import ApiError, Json
from deploy.harness.namespace import MERGE_PATCH, Namespace

from .cluster import Cluster

CLAIM = "PersistentVolumeClaim"
#: The kinds in the order in which Velero restores them, after the claims.
KINDS = [
    *["ServiceAccount", "Secret", "ConfigMap", "Pod", "Service", "ControllerRevision", "CronJob", "NetworkPolicy"],
    *["OxkeeperCluster", "OxkeeperTask", "PodDisruptionBudget", "StatefulSet"],
]
#: The fields of a spec that belong to the old Kubernetes cluster.
ASSIGNED = {"clusterIP", "clusterIPs", "nodeName"}


def saved_objects(cluster: Cluster) -> list[Json]:
    """The cluster's objects without UIDs, owners and status. They get none of Velero's labels."""
    saved = []
    for kind in KINDS:
        for name in cluster.namespace.items(kind):
            if name.startswith(cluster.name) or kind == "OxkeeperTask":
                item = cluster.namespace.get(kind, name)
                item.pop("status", None)
                item["metadata"] = {k: v for k, v in item["metadata"].items() if k in ("name", "labels", "annotations")}
                if "spec" in item:
                    item["spec"] = {k: v for k, v in item["spec"].items() if k not in ASSIGNED or v == "None"}
                saved.append(item)
    return saved


def restore_objects(namespace: Namespace, saved: list[Json]) -> None:
    """Creates the objects that do not exist."""
    for item in saved:
        try:
            namespace.api.request("POST", namespace.path(item["kind"]), item)
        except ApiError as error:
            if error.code != 409:
                raise


class KeptVolume:
    """Takes a volume from its claim, so that it outlives the namespace. A running pod keeps using it."""

    def __init__(self, namespace: Namespace, name: str) -> None:
        claim = namespace.get(CLAIM, name)
        self.name = name
        metadata = {"name": name, "labels": claim["metadata"].get("labels", {})}
        self._claim = {"apiVersion": "v1", "kind": CLAIM, "metadata": metadata, "spec": claim["spec"]}
        self._reserve(namespace, f"kept-{secrets.token_hex(4)}")

    def claim(self, namespace: Namespace) -> None:
        """Creates the claim again. It is pending until `bind` is called."""
        namespace.apply(self._claim)

    def bind(self, namespace: Namespace) -> None:
        self._reserve(namespace, self.name)

    def restore(self, namespace: Namespace) -> None:
        self.bind(namespace)
        self.claim(namespace)

    def _reserve(self, namespace: Namespace, claim: str) -> None:
        reference = {"namespace": namespace.name, "name": claim, "uid": None, "resourceVersion": None}
        path = f"/api/v1/persistentvolumes/{self._claim['spec']['volumeName']}"
        namespace.api.request("PATCH", path, {"spec": {"claimRef": reference}}, MERGE_PATCH)
