"""Records every change of a namespace's pods, with the columns that `kubectl get pods --watch` prints."""

import json
import time
from dataclasses import dataclass
from urllib.parse import urlencode

from .api import Json
from .namespace import Namespace
from .objects import is_ready

AS_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@dataclass
class Event:
    """One change of a pod. `kind` is ADDED, MODIFIED or DELETED, and `at` is the time of its arrival."""

    at: float
    kind: str
    pod: str
    ready: str
    status: str
    restarts: int
    #: Whether the pod exists, is ready, and is not being deleted.
    serving: bool

    @staticmethod
    def from_row(kind: str, row: Json) -> Event:
        pod, ready, status, restarts, *_ = row["cells"]
        serving = kind != "DELETED" and is_ready(row["object"])
        # The count may be followed by the age of the last restart.
        return Event(time.monotonic(), kind, pod, ready, status, int(restarts.split()[0]), serving)

    @property
    def state(self) -> str:
        return f"{self.ready} {self.status} {self.restarts}"


class Watch:
    """Watches the pods that match a label selector. The first events add the pods that already exist."""

    def __init__(self, namespace: Namespace, selector: str = "") -> None:
        self.events: list[Event] = []
        #: The last event of each pod that exists.
        self.latest: dict[str, Event] = {}
        self._error = ""
        path = f"{namespace.path('Pod')}?includeObject=Object&{urlencode({'labelSelector': selector})}"
        self._record("ADDED", json.loads(namespace.api.text("GET", path, accept=AS_TABLE)))
        path += "&watch=true&allowWatchBookmarks=true&resourceVersion="
        self.close = namespace.api.follow(lambda: path + self._version, self._take, AS_TABLE)

    def mark(self) -> int:
        return len(self.events)

    def since(self, mark: int) -> list[Event]:
        """The events after an earlier result of `mark`. Fails if any may be missing."""
        assert not self._error, f"the watch of the pods has missed events: {self._error}"
        return self.events[mark:]

    def _take(self, line: str) -> None:
        change = json.loads(line)
        if change["type"] == "ERROR":
            self._error = line
        else:
            self._record(change["type"], change["object"])

    def _record(self, kind: str, table: Json) -> None:
        self._version: str = table["metadata"]["resourceVersion"]
        if kind == "BOOKMARK":
            return
        for row in table["rows"] or []:
            event = Event.from_row(kind, row)
            self.events.append(event)
            if kind == "DELETED":
                self.latest.pop(event.pod, None)
            else:
                self.latest[event.pod] = event


def most_down(events: list[Event]) -> int:
    """The largest number of pods that did not serve at the same time. A pod serves until its first event."""
    down: set[str] = set()
    most = 0
    for event in events:
        (down.discard if event.serving else down.add)(event.pod)
        most = max(most, len(down))
    return most
