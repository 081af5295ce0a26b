"""The journal that writes 100 times a second through the client Service during the steps."""

from dataclasses import replace

from deploy.harness.journal import Journal, Writes
from deploy.harness.objects import merged
from deploy.harness.waiting import wait

NAME = "oxkeeper-e2e-writer"


class Writer(Journal):
    """A journal in a DaemonSet, because a drain leaves such pods alone. Its `pod_spec` must select one node."""

    WAIT_LIMIT_S = 60
    COMMAND_LIMIT_S = 30

    def _create_pod(self) -> None:
        labels = {"app": NAME}
        template = {
            "metadata": {"labels": self._manifest["metadata"]["labels"] | labels},
            "spec": merged(self._manifest["spec"], {"restartPolicy": "Always"}),
        }
        spec = {"selector": {"matchLabels": labels}, "template": template}
        metadata = {"name": NAME, "labels": labels}
        self.namespace.apply({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata, "spec": spec})
        (self.pod,) = wait(
            "the writer has a pod", lambda: self.namespace.items("Pod", f"app={NAME}"), self.WAIT_LIMIT_S
        )

    def catch_up(self) -> int:
        """Reads the whole log in case the stream lags, and returns the number of acknowledged writes."""
        for line in self.namespace.logs(self.pod, timestamps="true").splitlines():
            self._take(line)
        return self.acknowledged

    def written_since(self, first: int) -> Writes:
        """Waits for further writes, and describes those from number `first` on. Earlier losses count too."""
        self.wait_writing()
        writes = self.check()
        return replace(writes, acknowledged=writes.acknowledged - first, longest_gap_ms=self.longest_gap_ms(first))

    def restarts(self) -> int:
        return sum(one["restartCount"] for one in self.namespace.get("Pod", self.pod)["status"]["containerStatuses"])
