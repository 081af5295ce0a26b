"""Records which members are down, from a watch, so that no short overlap is missed."""

import json

from .cluster import Cluster
from .objects import is_ready
from .waiting import figures


class Outages:
    """A context manager that watches the pods that exist on entry. A missing, unready or terminating pod is down."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        #: The largest number of members that were down at once.
        self.most_down = 0
        #: The pods in the order of their deletion.
        self.deleted: list[str] = []
        self._error = ""

    def __enter__(self) -> "Outages":
        api, path = self._cluster.namespace.api, self._cluster.namespace.path("Pod")
        self._version = api.request("GET", path)["metadata"]["resourceVersion"]
        self._is_down = {name: not is_ready(pod) for name, pod in self._cluster.pods().items()}
        self.most_down = sum(self._is_down.values())
        watch = f"{path}?watch=true&allowWatchBookmarks=true&resourceVersion="
        self._stop = api.follow(lambda: watch + self._version, self._take)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()
        assert not self._error, f"the watch of the pods has missed events: {self._error}"
        figures(most_down=self.most_down, deleted_pods=len(self.deleted))

    def _take(self, line: str) -> None:
        event = json.loads(line)
        if event["type"] == "ERROR":
            self._error = line
            return
        pod = event["object"]
        self._version = pod["metadata"]["resourceVersion"]
        if (name := pod["metadata"].get("name")) in self._is_down:
            is_deleted = event["type"] == "DELETED"
            self._is_down[name] = is_deleted or not is_ready(pod)
            self.most_down = max(self.most_down, sum(self._is_down.values()))
            if is_deleted:
                self.deleted.append(name)
