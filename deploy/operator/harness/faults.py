"""Faults that need no access to the nodes, and affect nothing outside the test's namespace."""

import contextlib
from collections.abc import Iterator
from http import HTTPStatus

from deploy.harness.api import ApiError
from deploy.harness.objects import tool_pod
from deploy.harness.waiting import wait

from .cluster import Cluster


@contextlib.contextmanager
def held_down(cluster: Cluster, pod: str) -> Iterator[None]:
    """Deletes a pod and keeps each successor Pending, as if its only node were gone."""
    namespace, name = cluster.namespace, f"repel-{pod}"
    # The scheduler respects the anti-affinity of existing pods, and this topology spans all Linux nodes.
    selector = {"matchLabels": {"statefulset.kubernetes.io/pod-name": pod}}
    term = {"topologyKey": "kubernetes.io/os", "labelSelector": selector}
    spec = {
        "nodeName": cluster.pods()[pod]["spec"]["nodeName"],
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}},
    }
    # The missing volume keeps the repelling pod from ever running or ending.
    namespace.apply(tool_pod(name, ["oxkeeper", "version"], {"missing": {"configMap": {"name": "missing"}}}, spec))
    namespace.delete("Pod", pod)
    wait(f"{pod} has no node", lambda: (found := namespace.find("Pod", pod)) and "nodeName" not in found["spec"])
    yield
    namespace.delete("Pod", name, gracePeriodSeconds=0)
    # The scheduler can take five minutes to try a rejected pod again, but it tries a new one at once.
    namespace.delete("Pod", pod)


def evict(cluster: Cluster, pod: str) -> bool:
    """Sends the request of `kubectl drain` once. Returns False if the disruption budget refuses it."""
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    try:
        cluster.namespace.api.request("POST", f"{cluster.namespace.path('Pod', pod)}/eviction", eviction)
    except ApiError as error:
        if error.code == HTTPStatus.TOO_MANY_REQUESTS:
            return False
        if error.code != HTTPStatus.NOT_FOUND:
            raise
    return True


def delete_pods(cluster: Cluster, *pods: str) -> None:
    """Kills these pods together, without time for an orderly shutdown, and waits until their successors exist."""
    old = {pod["metadata"]["uid"] for pod in cluster.pods().values()}
    for pod in pods:
        cluster.namespace.delete("Pod", pod, gracePeriodSeconds=1)
    wait(
        f"{', '.join(pods)} are new pods",
        lambda: {name for name, pod in cluster.pods().items() if pod["metadata"]["uid"] not in old} >= set(pods),
    )
