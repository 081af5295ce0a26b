"""An OxkeeperCluster and its tasks, with the pods, claims and servers behind them."""

import json
import os
import re
import secrets
from concurrent.futures import ThreadPoolExecutor

from deploy.harness.api import Json
from deploy.harness.namespace import Namespace
from deploy.harness.objects import API_VERSION, image, is_ready, merged
from deploy.harness.waiting import LIMIT_S, say, wait

from . import four_letter

KIND = "OxkeeperCluster"


def small_spec() -> Json:
    """A spec that fits on any number of nodes, and rolls out quickly."""
    volume = {"size": "1Gi", "storageClass": os.environ.get("OXKEEPER_STORAGE_CLASS", "")}
    return {
        "image": image(),
        "antiAffinity": "soft",
        "minReadySeconds": 2,
        "resources": {"requests": {"cpu": "100m", "memory": "32Mi"}, "limits": {"memory": "512Mi"}},
        "storage": {"data": volume, "log": volume},
        "probes": {
            "startup": {"periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 150},
            "readiness": {"periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 3},
        },
    }


class Task:
    """An existing OxkeeperTask."""

    def __init__(self, namespace: Namespace, name: str) -> None:
        self.namespace = namespace
        self.name = name

    def status(self) -> Json:
        return self.namespace.get("OxkeeperTask", self.name).get("status", {})

    def wait(self, phase: str = "Succeeded", limit: float = LIMIT_S) -> str:
        """Waits for `phase`, and returns the message. Fails as soon as the task ends in another phase."""

        def settled() -> Json | None:
            status = self.status()
            return status if status.get("phase") in (phase, "Succeeded", "Rejected", "Failed") else None

        status = wait(f"the task {self.name} is {phase}", settled, limit)
        say(f"{self.name}: {status['phase']}: {status['message']}")
        assert status["phase"] == phase, status
        return status["message"]


class Cluster:
    """A handle for a cluster, which need not exist yet. Members are named by their pods, such as `zk-0`."""

    def __init__(self, namespace: Namespace, name: str = "zk") -> None:
        self.namespace = namespace
        self.name = name
        self.port = 2181
        self._last_summary = ""

    def manifest(self, **spec: object) -> Json:
        """The resource, with `spec` merged into the defaults for tests."""
        metadata = {"name": self.name}
        return {"apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "spec": merged(small_spec(), spec)}

    def create(self, **spec: object) -> Cluster:
        self.namespace.apply(self.manifest(**spec))
        return self

    def patch(self, **spec: object) -> None:
        say(f"changing {self.name}: {json.dumps(spec)}")
        self.namespace.patch(KIND, self.name, {"spec": spec})

    def get(self) -> Json:
        return self.namespace.get(KIND, self.name)

    def delete(self) -> None:
        self.namespace.delete(KIND, self.name)
        wait(f"the pods of {self.name} are gone", lambda: not self.pods())

    def task(self, **operation: Json) -> Task:
        """Creates a task, such as `task(restart={})`."""
        name = f"{next(iter(operation)).lower()}-{secrets.token_hex(2)}"
        manifest = {"apiVersion": API_VERSION, "kind": "OxkeeperTask", "metadata": {"name": name}}
        self.namespace.apply({**manifest, "spec": {"cluster": self.name, **operation}})
        return Task(self.namespace, name)

    # The operator's reports.

    def status(self) -> Json:
        """The status, which is empty until it describes the current generation. Prints it when it has changed."""
        found = self.get()
        status = found.get("status", {})
        if status.get("observedGeneration") != found["metadata"]["generation"]:
            return {}
        problems = [one for one in status.get("conditions", []) if one["status"] != "True"]
        summary = f"{self.name}: {status.get('health')} {status.get('ready')}, leader {status.get('leader')}"
        summary += "".join("\n    {type}={status} {reason}: {message}".format_map(one) for one in problems)
        if summary != self._last_summary:
            self._last_summary = summary
            say(summary)
        return status

    def condition(self, kind: str) -> Json:
        return next((one for one in self.status().get("conditions", []) if one["type"] == kind), {})

    def member(self, pod: str) -> Json:
        return next((one for one in self.status().get("members", []) if one["name"] == pod), {})

    def events(self, reason: str = "") -> list[Json]:
        return [
            event
            for event in self.namespace.events()
            if (event["involvedObject"]["kind"], event["involvedObject"]["name"]) == (KIND, self.name)
            and reason in ("", event["reason"])
        ]

    def wait_condition(self, kind: str, status: str, reason: str = "", text: str = "", limit: float = LIMIT_S) -> str:
        """Waits for a condition, optionally with this reason and with `text` in its message. Returns the message."""

        def matching() -> Json | None:
            one = self.condition(kind)
            matches = one.get("status") == status and reason in ("", one["reason"]) and text in one["message"]
            return one if matches else None

        return wait(f"{kind} is {status} {reason} {text}".rstrip(), matching, limit)["message"]

    def wait_health(self, health: str, limit: float = LIMIT_S) -> None:
        wait(f"{self.name} is {health}", lambda: self.status().get("health") == health, limit)

    def wait_healthy(self, limit: float = LIMIT_S) -> None:
        """Waits until the current generation is Healthy and the pods agree, since the status lags after a fault."""
        wait(f"{self.name} is Healthy", lambda: self.status().get("health") == "Healthy" and self.is_ready(), limit)

    # Pods and claims.

    def pods(self) -> dict[str, Json]:
        return self._named("Pod", rf"{self.name}-\d+")

    def claims(self, pod: str = "") -> dict[str, Json]:
        """The claims of one member, or of all."""
        return self._named("PersistentVolumeClaim", f".+-{pod}" if pod else rf".+-{self.name}-\d+")

    def is_ready(self) -> bool:
        """Whether exactly the pods that the spec asks for exist, and all are ready."""
        return [is_ready(pod) for pod in self.pods().values()] == [True] * self.get()["spec"]["replicas"]

    def processes(self) -> dict[str, tuple[str, int]]:
        """The UID and restart count of each pod that is not being deleted. Any restart changes the result."""
        return {
            name: (pod["metadata"]["uid"], sum(c["restartCount"] for c in pod["status"].get("containerStatuses", [])))
            for name, pod in self.pods().items()
            if "deletionTimestamp" not in pod["metadata"]
        }

    def restarted_since(self, before: dict[str, tuple[str, int]]) -> set[str]:
        """The pods in an earlier result of `processes` that have since stopped or restarted."""
        return {name for name, _ in before.items() - self.processes().items()}

    def claim_uids(self, pod: str = "") -> set[str]:
        """The UIDs of the claims that are not being deleted."""
        claims = [claim["metadata"] for claim in self.claims(pod).values()]
        return {claim["uid"] for claim in claims if "deletionTimestamp" not in claim}

    def exec(self, pod: str, *command: str, stdin: str = "") -> str:
        """Runs a command that must succeed, and returns its output."""
        return self.namespace.exec(pod, *command, stdin=stdin).stdout

    def lose_volumes(self, *pods: str) -> None:
        """Deletes the claims and pods of these members together, and waits until the old claims are gone."""
        claims = {name: claim["metadata"]["uid"] for pod in pods for name, claim in self.claims(pod).items()}
        for claim in claims:
            self.namespace.delete("PersistentVolumeClaim", claim)
        for pod in pods:
            self.namespace.delete("Pod", pod, gracePeriodSeconds=1)
        wait(
            f"the volumes of {', '.join(pods)} are gone",
            lambda: all(claim["metadata"]["uid"] not in claims.values() for claim in self.claims().values()),
        )

    def _named(self, kind: str, pattern: str) -> dict[str, Json]:
        return {name: item for name, item in self.namespace.items(kind).items() if re.fullmatch(pattern, name)}

    # The servers' own answers, which do not depend on the operator. With `tls.mode: only`, use `exec` instead.

    def ask(self, pod: str, command: str) -> str:
        """The answer to a four-letter command such as `srvr`. It is empty if the server cannot be reached."""
        return four_letter.ask(self.namespace, pod, command, self.port)

    def reports(self) -> dict[str, Json]:
        """The `oxst` report of each server that answers."""
        pods = list(self.pods())
        with ThreadPoolExecutor() as pool:
            answers = pool.map(lambda pod: self.ask(pod, "oxst"), pods)
        return {pod: json.loads(text) for pod, text in zip(pods, answers, strict=True) if text.rstrip().endswith("}")}

    def voters(self, pod: str) -> set[int]:
        """The ids of the voters according to a serving member. The previous release lacks them in `oxst`."""
        return {int(voter) for voter in re.findall(r"^server\.(\d+)=.*:participant", self.ask(pod, "conf"), re.M)}

    def leader(self) -> str:
        return wait("a server leads", lambda: [pod for pod, r in self.reports().items() if r["mode"] == "leader"])[0]

    def followers(self) -> list[str]:
        return sorted(self.pods().keys() - {self.leader()})

    def wait_one_ensemble(self, members: int) -> Json:
        """Waits until exactly this many servers serve, all as voters of one ensemble. Returns the leader's report."""

        def agreed() -> Json | None:
            reports = self.reports()
            leaders = [pod for pod, report in reports.items() if report["mode"] == "leader"]
            states = {(report["in_quorum"], report["ensemble_id"]) for report in reports.values()}
            if (len(reports), len(leaders), len(states)) != (members, 1, 1):
                return None
            ids = {report["server_id"] for report in reports.values()}
            return reports[leaders[0]] if self.voters(leaders[0]) == ids else None

        return wait(f"{members} servers form one ensemble", agreed)
