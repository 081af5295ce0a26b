"""`e2e emptied-pods`: grows releases of the chart, deletes the volumes of each minority of their pods, and checks
that no second ensemble forms. It needs helm, one node, and an image with a shell, such as the tutorial's.
"""

import argparse
import contextlib
import itertools
import json
import pathlib
import secrets
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from . import kubectl
from .run import say

CHART = pathlib.Path(__file__).resolve().parents[2] / "helm" / "oxkeeper"
VALUES = (
    "antiAffinity=soft,storage.log.enabled=false,storage.data.size=1Gi,resources.requests.cpu=50m,"
    "resources.requests.memory=64Mi,minReadySeconds=0,preStopSleepSeconds=0"
)
LIMIT_S = 180
# This is longer than the time for which empty pods wait for absent ones.
FAULT_S = 13
FOUNDING_LINE = "a new ensemble may form"

interrupted = threading.Event()


def must(*words: str, stdin: str | None = None) -> str:
    answer = kubectl.call(list(words), LIMIT_S, stdin)
    if not answer.ok:
        raise RuntimeError(f"{kubectl.typed(words)}: {answer.text()}")
    return answer.out


def wait(what: str, holds: Callable[[], bool]) -> None:
    end = time.monotonic() + LIMIT_S
    while not holds():
        if interrupted.wait(2) or time.monotonic() > end:
            raise RuntimeError(f"gave up waiting until {what}")


class Release:
    """A release of the chart, with a znode whose value only its own ensemble can have."""

    def __init__(self, options: argparse.Namespace, kind: str) -> None:
        self.options = options
        self.name = f"{kind}-{secrets.token_hex(3)}"
        self.value = ""

    def helm(self, command: list[str], values: str) -> str:
        repository, tag = self.options.image.rsplit(":", 1)
        words = ["helm", *command, self.name, self.options.chart, f"--namespace={kubectl.NAMESPACE}"]
        words += [f"--set={VALUES},{values}", f"--set-string=image.repository={repository},image.tag={tag}"]
        done = subprocess.run(words, capture_output=True, text=True, timeout=LIMIT_S)
        if done.returncode:
            raise RuntimeError(f"helm {command[0]}: {done.stderr}")
        return done.stdout

    def roll_out(self, values: str) -> None:
        self.helm(["upgrade", "--install"], values)
        must("rollout", "status", f"sts/{self.name}")

    def remove(self) -> None:
        kinds = "sts,service,pdb,networkpolicy,serviceaccount,configmap,pvc"
        must("delete", kinds, "-l", f"app={self.name}")
        must("delete", "secret", "-l", f"owner=helm,name={self.name}")
        must("delete", "secret", self.name, "--ignore-not-found")

    def pod(self, ordinal: int) -> str:
        return f"{self.name}-{ordinal}"

    def shell(self, ordinal: int, script: str) -> kubectl.Answer:
        return kubectl.call(["exec", self.pod(ordinal), "--", "sh", "-c", script], 60)

    def write(self) -> None:
        self.value = secrets.token_hex(8)
        script = f"oxkeeper shell set /marker {self.value} || oxkeeper shell create /marker {self.value}"
        wait("a write is acknowledged", lambda: self.shell(0, script).ok)

    def serves(self, ordinal: int) -> bool:
        """Whether the pod serves the last write. Raises an error if it serves another tree."""
        answer = self.shell(ordinal, "oxkeeper ready 2181 && oxkeeper shell get /marker")
        if "Node does not exist" in answer.err:
            raise RuntimeError(f"SECOND ENSEMBLE: {self.pod(ordinal)} serves an empty tree")
        return self.value in answer.out

    def wait_serving(self, ordinals: Sequence[int]) -> None:
        waiting = list(ordinals)

        def all_serve() -> bool:
            waiting[:] = [ordinal for ordinal in waiting if not self.serves(ordinal)]
            return not waiting

        wait(f"the pods {list(ordinals)} serve the last write", all_serve)

    def empty(self, ordinals: Sequence[int]) -> None:
        """Replaces the volumes of these pods, and waits until their new servers run."""
        pods = [self.pod(ordinal) for ordinal in ordinals]
        must("delete", "pvc", *(f"datadir-{pod}" for pod in pods), "--wait=false")
        uids = ("get", "pod", *pods, "--ignore-not-found", "--no-headers", "-o=custom-columns=:metadata.uid")
        old = set(must(*uids).split())
        # kubectl's own wait can hang when a pod of the same name replaces the deleted one.
        must("delete", "pod", *pods, "--wait=false")
        wait("the old pods are gone", lambda: old.isdisjoint(must(*uids).split()))
        wait("the emptied pods run", lambda: all(self.shell(one, "zookeeper-ready 2181").ok for one in ordinals))

    def observe(self, ordinals: Sequence[int], seconds: float) -> None:
        time.sleep(seconds)
        for ordinal in ordinals:
            self.serves(ordinal)

    @contextlib.contextmanager
    def paused(self, ordinal: int) -> Iterator[None]:
        words = ("exec", self.pod(ordinal), "--", "sh", "-c")
        server = must(*words, "grep -l '^PPid:.1$' /proc/[0-9]*/status").split("/")[2]
        must(*words, f"kill -STOP {server}")
        try:
            yield
        finally:
            self.shell(ordinal, f"kill -CONT {server}")

    @contextlib.contextmanager
    def without_dns(self) -> Iterator[None]:
        def select(app: str) -> None:
            must("patch", "service", f"{self.name}-hs", "-p", json.dumps({"spec": {"selector": {"app": app}}}))

        select(f"{self.name}-nothing")
        try:
            yield
        finally:
            select(self.name)


def grown(release: Release, first: int, size: int) -> str:
    """Grows a release from `first` to `size` members, and empties its minorities in turn."""
    must("create", "secret", "generic", release.name, f"--from-literal=password={secrets.token_hex(8)}")
    scaling = f"scaling.enabled=true,scaling.firstMembers={first},scaling.passwordSecret={release.name}"
    release.roll_out(f"replicas={first}")
    release.write()
    release.roll_out(f"{scaling},replicas={first}")
    release.roll_out(f"{scaling},replicas={size}")
    must("exec", release.pod(0), "--", "oxkeeper", "members", "scale", str(size))
    release.wait_serving(range(size))

    minorities = [one for count in range(size // 2, 0, -1) for one in itertools.combinations(range(size), count)]
    first_quorums = [one for one in minorities if 2 * sum(ordinal < first for ordinal in one) > first]

    def run(emptied: tuple[int, ...], fault: contextlib.AbstractContextManager[None] | None, what: str) -> None:
        start = time.monotonic()
        release.write()
        with fault or contextlib.nullcontext():
            release.empty(emptied)
            if fault:
                release.observe(emptied, FAULT_S if emptied in first_quorums else 2)
        release.wait_serving(range(size))
        for pod in map(release.pod, emptied):
            if FOUNDING_LINE in must("logs", pod):
                raise RuntimeError(f"{pod} was willing to found a second ensemble")
        say(f"ok    {first} to {size}: emptied {list(emptied)}, {what}, {time.monotonic() - start:.0f} s")

    runs = release.options.runs
    for number in range(runs):
        turn, index = divmod(number, len(minorities))
        emptied = minorities[index]
        others = [ordinal for ordinal in range(size) if ordinal not in emptied]
        other = others[turn % len(others)]
        run(emptied, None, f"run {number + 1}")
        run(emptied, release.paused(other), f"run {number + 1} with pod {other} paused")
    for emptied in first_quorums:
        run(emptied, release.without_dns(), "no DNS records")

    release.empty(range(size))
    release.write()
    release.wait_serving(range(size))
    if not any(FOUNDING_LINE in must("logs", release.pod(ordinal)) for ordinal in range(first)):
        raise RuntimeError("no pod has logged the founding of the new ensemble")
    return (
        f"{first} to {size}: one ensemble in {runs} runs, in {runs} with a paused member and in "
        f"{len(first_quorums)} without DNS records; a new one after deleting all volumes"
    )


def standalone(release: Release) -> str:
    """Applies three fixed members over a standalone server. Only `helm upgrade` would refuse that."""
    must("apply", "-f", "-", stdin=release.helm(["template"], "replicas=1"))
    release.write()
    must("apply", "-f", "-", stdin=release.helm(["template"], "replicas=3"))
    wait("the new pods run", lambda: all(release.shell(one, "zookeeper-ready 2181").ok for one in (1, 2)))
    release.observe((1, 2), FAULT_S)
    must("delete", "pod", release.pod(0), "--wait=false")
    release.wait_serving((1, 2))
    release.wait_serving([0])
    return "a standalone server that is scaled to three keeps its data"


def passes(release: Release, scenario: Callable[..., str], *arguments: int) -> bool:
    try:
        say(f"pass  {scenario(release, *arguments)}")
        return True
    except (RuntimeError, subprocess.TimeoutExpired) as error:
        say(f"FAIL  {release.name}: {error}")
        say(kubectl.call(["logs", "-l", f"app={release.name}", "--prefix", "--tail=40"], 60).text())
        return False
    finally:
        release.remove()


def main(words: list[str]) -> int:
    """Returns 0 if everything passed, 1 if not, and 130 after Ctrl-C."""
    parser = argparse.ArgumentParser(prog="e2e emptied-pods", description=__doc__)
    parser.add_argument("--image", default="oxkeeper:tutorial", metavar="NAME:TAG", help="default: %(default)s")
    parser.add_argument("--chart", default=str(CHART), metavar="DIR", help="default: the chart of this checkout")
    parser.add_argument("--runs", type=int, default=30, help="runs with and without a paused member; default: 30")
    options = parser.parse_args(words)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    with ThreadPoolExecutor() as pool:
        results = [
            pool.submit(passes, Release(options, "standalone"), standalone),
            pool.submit(passes, Release(options, "three"), grown, 1, 3),
            pool.submit(passes, Release(options, "five"), grown, 3, 5),
        ]
    if interrupted.is_set():
        return 130
    return 0 if all(result.result() for result in results) else 1
