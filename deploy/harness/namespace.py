"""A namespace, and the objects in it."""

import secrets
import subprocess
from urllib.parse import urlencode

from .api import Api, ApiError, Json, run
from .objects import API_VERSION

#: The API version of each kind outside the core group.
VERSIONS = {
    kind: version
    for version, kinds in {
        API_VERSION: ["OxkeeperCluster", "OxkeeperTask", "OxkeeperZnode"],
        "apps/v1": ["StatefulSet", "Deployment", "ControllerRevision"],
        "batch/v1": ["Job", "CronJob"],
        "cert-manager.io/v1": ["Certificate"],
        "coordination.k8s.io/v1": ["Lease"],
        "discovery.k8s.io/v1": ["EndpointSlice"],
        "monitoring.coreos.com/v1": ["PodMonitor", "ServiceMonitor", "PrometheusRule"],
        "networking.k8s.io/v1": ["NetworkPolicy"],
        "policy/v1": ["PodDisruptionBudget"],
        "rbac.authorization.k8s.io/v1": ["Role", "RoleBinding"],
    }.items()
    for kind in kinds
}
MERGE_PATCH = "application/merge-patch+json"


class Namespace:
    """Creates a namespace with a random name, unless `existing` names one.

    Methods take kinds as manifests spell them, such as `StatefulSet`.
    """

    def __init__(self, api: Api, prefix: str = "oxkeeper-test", *, existing: str = "") -> None:
        self.api = api
        self.name = existing or f"{prefix}-{secrets.token_hex(3)}"
        self._path = f"/api/v1/namespaces/{self.name}"
        if not existing:
            self.create()

    def create(self) -> None:
        """Creates the namespace, which must not exist."""
        metadata = {"name": self.name, "labels": {"oxkeeper.internal/test": "true"}}
        self.api.request("POST", "/api/v1/namespaces", {"metadata": metadata})

    def restrict(self) -> None:
        """Enforces the Pod Security level `restricted` on new pods."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.api.request("PATCH", self._path, {"metadata": {"labels": labels}}, MERGE_PATCH)

    def exists(self) -> bool:
        return self._unless_missing("GET", self._path) is not None

    def remove(self) -> None:
        """Starts to delete the namespace."""
        self._unless_missing("DELETE", self._path)

    def path(self, kind: str, name: str = "", version: str = "") -> str:
        version = version or VERSIONS.get(kind, "v1")
        root = "api" if version == "v1" else "apis"
        plural = kind.lower().replace("policy", "policie") + "s"
        return f"/{root}/{version}/namespaces/{self.name}/{plural}/{name}".rstrip("/")

    def get(self, kind: str, name: str) -> Json:
        return self.api.request("GET", self.path(kind, name))

    def find(self, kind: str, name: str) -> Json | None:
        """Like `get`, but returns None if the object does not exist."""
        return self._unless_missing("GET", self.path(kind, name))

    def items(self, kind: str, selector: str = "") -> dict[str, Json]:
        """The objects that match a label selector, by name."""
        found = self.api.request("GET", f"{self.path(kind)}?{urlencode({'labelSelector': selector})}")
        return {item["metadata"]["name"]: item for item in found["items"]}

    def apply(self, manifest: Json, dry_run: bool = False) -> Json:
        """Creates or updates an object by server-side apply."""
        path = self.path(manifest["kind"], manifest["metadata"]["name"], manifest["apiVersion"])
        query = "fieldManager=test&force=true" + ("&dryRun=All" if dry_run else "")
        return self.api.request("PATCH", f"{path}?{query}", manifest, "application/apply-patch+yaml")

    def patch(self, kind: str, name: str, changes: Json) -> Json:
        """Sends a JSON merge patch."""
        return self.api.request("PATCH", f"{self.path(kind, name)}?fieldValidation=Strict", changes, MERGE_PATCH)

    def delete(self, kind: str, name: str, **options: object) -> None:
        """Starts to delete an object if it exists. `options` are DeleteOptions, such as `gracePeriodSeconds`."""
        self._unless_missing("DELETE", self.path(kind, name), options or None)

    def secret(self, name: str, data: dict[str, str]) -> None:
        self.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data})

    def events(self) -> list[Json]:
        """All events, in the order of their first occurrence."""
        events = self.items("Event").values()
        return sorted(events, key=lambda event: event.get("eventTime") or event["metadata"]["creationTimestamp"])

    def logs(self, pod: str, **options: object) -> str:
        """`options` are PodLogOptions, such as `container` and `tailLines`."""
        return self.api.text("GET", f"{self.path('Pod', pod)}/log?{urlencode(options)}")

    def kubectl(self, *words: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
        return run("kubectl", f"--namespace={self.name}", *words, stdin=stdin, check=check)

    def helm(self, *words: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
        return run("helm", f"--namespace={self.name}", *words, stdin=stdin, check=check)

    def exec(self, pod: str, *command: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command in a pod. This starts a kubectl, so avoid it in waits."""
        return self.kubectl("exec", f"--stdin={bool(stdin)}", pod, "--", *command, stdin=stdin, check=check)

    def _unless_missing(self, method: str, path: str, body: object = None) -> Json | None:
        try:
            return self.api.request(method, path, body)
        except ApiError as error:
            if error.code != 404:
                raise
            return None
