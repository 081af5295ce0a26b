"""The operator, installed from the shipped chart with the shipped Role."""

import json
from pathlib import Path

from deploy.harness.api import Json, run
from deploy.harness.namespace import Namespace
from deploy.harness.objects import image, is_ready, merged
from deploy.harness.waiting import say, wait

CHART = Path(__file__).resolve().parents[2] / "helm" / "oxkeeper-operator"


def install_crds() -> None:
    """Creates or updates the resource definitions. They are never deleted, because that deletes all resources."""
    run("kubectl", "apply", "--server-side", "--force-conflicts", f"--filename={CHART / 'crds'}")
    run("kubectl", "wait", "--for=condition=Established", f"--filename={CHART / 'crds'}")


class Operator:
    """A release of the chart, which by default manages only its own namespace."""

    #: The name of the release, the Deployment, the ServiceAccount and the Lease.
    name = "oxkeeper-operator"

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self.values: Json = {"image": image("OXKEEPER_OPERATOR_IMAGE"), "resources": {"requests": {"cpu": "100m"}}}

    def install(self, **values: object) -> None:
        """Installs or upgrades the release with these further values, and waits for its pods."""
        self.values = merged(self.values, values)
        words = ["upgrade", "--install", "--skip-crds", "--values=-", self.name, str(CHART)]
        self.namespace.helm(*words, stdin=json.dumps(self.values))
        self.wait_ready()

    def uninstall(self) -> None:
        """Removes the release, including its objects outside the namespace."""
        self.namespace.helm("uninstall", "--ignore-not-found", self.name)

    def pods(self) -> dict[str, Json]:
        return self.namespace.items("Pod", "app.kubernetes.io/name=oxkeeper-operator")

    def logs(self) -> str:
        return "".join(self.namespace.logs(pod) for pod in self.pods())

    def metrics(self, pod: str) -> str:
        return self.namespace.api.text("GET", f"{self.namespace.path('Pod', pod)}:8080/proxy/metrics")

    def kill(self) -> None:
        """Force-deletes the pods, and does not wait. A successor can start while the old process still runs."""
        say("killing the operator")
        for pod in self.pods():
            self.namespace.delete("Pod", pod, gracePeriodSeconds=0)

    def stop(self) -> None:
        self._scale(0)

    def start(self) -> None:
        self._scale(self.values.get("replicas", 1))

    def wait_ready(self) -> None:
        def is_rolled_out() -> bool:
            deployment = self.namespace.get("Deployment", self.name)
            status, replicas = deployment["status"], deployment["spec"]["replicas"]
            return (
                status.get("observedGeneration") == deployment["metadata"]["generation"]
                and status.get("updatedReplicas", 0) == replicas
                and [is_ready(pod) for pod in self.pods().values()] == [True] * replicas
            )

        wait("the operator's pods match its Deployment", is_rolled_out)

    def _scale(self, replicas: int) -> None:
        self.namespace.patch("Deployment", self.name, {"spec": {"replicas": replicas}})
        self.wait_ready()
