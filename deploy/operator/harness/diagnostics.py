"""Describes a namespace after a test has failed."""

import contextlib
import json
from collections.abc import Iterator

from deploy.harness.api import ApiError
from deploy.harness.namespace import Namespace

LOG_LINES = 30


def describe(namespace: Namespace) -> Iterator[str]:
    """Yields the objects, the statuses, the events and the end of each log."""
    yield namespace.kubectl("get", "statefulsets,pods,pvc,pdb", "--output=wide", check=False).stdout
    for kind in ("OxkeeperCluster", "OxkeeperTask", "OxkeeperZnode"):
        for name, item in namespace.items(kind).items():
            yield f"{kind} {name}, generation {item['metadata']['generation']}: {json.dumps(item.get('status'))}"
    for event in namespace.events():
        subject = event["involvedObject"]
        if event["type"] == "Warning" or subject["kind"].startswith("Oxkeeper"):
            time = event["metadata"]["creationTimestamp"]
            yield f"{time} {subject['name']} {event['reason']}: {event.get('message')}"
    for name, pod in namespace.items("Pod").items():
        for container in pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", []):
            yield f"--- {name}/{container['name']}: {container['state']}, previously {container['lastState']}"
            # A container that has not started has no log.
            with contextlib.suppress(ApiError):
                yield namespace.logs(name, container=container["name"], tailLines=LOG_LINES)
