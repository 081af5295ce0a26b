"""Records which members are down, from a watch, so that no short overlap is missed."""

from deploy.harness.waiting import figures
from deploy.harness.watch import Watch, most_down

from .cluster import Cluster


class Outages:
    """A context manager that watches the pods that exist on entry. A missing, unready or terminating pod is down."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def __enter__(self) -> Outages:
        self._watch = Watch(self._cluster.namespace)
        self._members = self._cluster.pods().keys()
        return self

    def __exit__(self, *_: object) -> None:
        self._watch.close()
        figures(most_down=self.most_down, deleted_pods=len(self.deleted))

    @property
    def most_down(self) -> int:
        """The largest number of members that were down at once."""
        return most_down([event for event in self._watch.since(0) if event.pod in self._members])

    @property
    def deleted(self) -> list[str]:
        """The members in the order of their deletion."""
        return [event.pod for event in self._watch.since(0) if event.pod in self._members and event.kind == "DELETED"]
