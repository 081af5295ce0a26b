"""Builds and reads Kubernetes objects."""

import os

from .api import Json

API_VERSION = "oxkeeper.internal/v1alpha1"


def merged(base: Json, changes: Json) -> Json:
    """Applies `changes` like a JSON merge patch: maps merge, and None removes a key."""
    result = dict(base)
    for key, value in changes.items():
        if value is None and key in result:
            del result[key]
        elif isinstance(value, dict) and isinstance(result.get(key), dict):
            result[key] = merged(result[key], value)
        else:
            result[key] = value
    return result


def image(variable: str = "OXKEEPER_IMAGE") -> Json:
    """Splits the REPOSITORY:TAG in an environment variable into the `image` field of a spec or a chart."""
    repository, tag = os.environ[variable].rsplit(":", 1)
    return {"repository": repository, "tag": tag}


def is_ready(pod: Json | None) -> bool:
    """Whether the pod or node exists, is ready, and is not being deleted."""
    if not pod or "deletionTimestamp" in pod["metadata"]:
        return False
    return any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))


def tool_pod(
    name: str, command: list[str], volumes: dict[str, Json] | None = None, spec: Json | None = None, image: str = ""
) -> Json:
    """A restricted client pod that runs `command` once in the server's image. Each volume is mounted at /NAME."""
    volumes = volumes or {}
    container = {
        "name": "tool",
        "image": image or os.environ["OXKEEPER_IMAGE"],
        "imagePullPolicy": "IfNotPresent",
        "command": command,
        "volumeMounts": [{"name": volume, "mountPath": f"/{volume}"} for volume in volumes],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        "resources": {"requests": {"cpu": "100m", "memory": "16Mi"}},
    }
    defaults = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 2,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": {"runAsNonRoot": True, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [{"name": volume, **source} for volume, source in volumes.items()],
    }
    metadata = {"name": name, "labels": {"zookeeper-client": "true"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": merged(defaults, spec or {})}
