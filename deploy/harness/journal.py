"""Runs `oxkeeper journal write` in a pod, and checks that no acknowledged write is lost."""

import itertools
import json
import secrets
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from .api import Json
from .namespace import Namespace
from .objects import tool_pod
from .waiting import LIMIT_S, figures, wait


@dataclass
class Writes:
    """The client's experience since the journal started."""

    acknowledged: int
    lost: int
    longest_gap_ms: int
    expired_sessions: int


class Journal:
    """A writing client. As a context manager, it starts on entry and finishes on exit.

    `secret` is mounted at /secret for `flags` such as `--jaas`. `tls_secret` has ca.crt, tls.crt and tls.key.
    `pod_spec` is merged into the pod's spec, for example to choose a node. `image` replaces `OXKEEPER_IMAGE`.
    """

    WAIT_LIMIT_S = LIMIT_S
    #: The limit of the first connection, and of a check.
    COMMAND_LIMIT_S = 180

    def __init__(
        self,
        namespace: Namespace,
        connect: str = "zk-cs:2181",
        *,
        rate: int = 10,
        session_timeout: str = "30s",
        tls_secret: str = "",
        secret: str = "",
        flags: Sequence[str] = (),
        pod_spec: Json | None = None,
        image: str = "",
    ) -> None:
        self.namespace = namespace
        self.pod = f"journal-{secrets.token_hex(3)}"
        self.path = f"/{self.pod}"
        self.is_running = False
        #: The time of each acknowledged write in milliseconds, by its number.
        self.acks: dict[int, int] = {}
        self._expiries: set[str] = set()
        self._access = [f"--connect={connect}", f"--session-timeout={session_timeout}", *flags]
        if tls_secret:
            self._access += ["--ca=/tls/ca.crt", "--cert=/tls/tls.crt", "--key=/tls/tls.key"]
        mounts = {"tls": tls_secret, "secret": secret}
        volumes = {mount: {"secret": {"secretName": name}} for mount, name in mounts.items() if name}
        command = [*self._command("write"), f"--rate={rate}", *self._access]
        self._manifest = tool_pod(self.pod, command, volumes, pod_spec, image)

    def __enter__(self) -> Journal:
        return self.start()

    def __exit__(self, error: object, *_: object) -> None:
        if self.is_running and not error:
            self.finish()

    def start(self) -> Journal:
        """Creates the pod, and waits for its first writes."""
        self._create_pod()
        # A log that is followed continues across rotations. The timestamps identify lines that are read twice.
        log = f"{self.namespace.path('Pod', self.pod)}/log?follow=true&timestamps=true"
        self._stop_following = self.namespace.api.follow(lambda: log, self._take)
        self.is_running = True
        self.wait_writing()
        return self

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged writes. They are numbered from 0, and each waits for the one before."""
        return max(self.acks.copy(), default=-1) + 1

    def wait_writing(self) -> None:
        """Waits until further writes are acknowledged."""
        target = self.acknowledged + 10

        def has_written() -> bool:
            phase = self.namespace.get("Pod", self.pod)["status"]["phase"]
            assert phase != "Failed", f"the journal has stopped:\n{self.namespace.logs(self.pod, tailLines=5)}"
            return self.acknowledged >= target

        wait("writes are acknowledged", has_written, self.WAIT_LIMIT_S)

    def longest_gap_ms(self, first: int = 0) -> int:
        """The longest wait for an acknowledgement, among the writes from number `first` on."""
        times = [time for number, time in sorted(self.acks.copy().items()) if number >= first - 1]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def check(self, member: str = "") -> Writes:
        """Counts the lost writes. After `stop`, name the pod of a member in which to run the check."""
        lines = "".join(f"ack {number} 0\n" for number in range(self.acknowledged))
        command = [*self._command("check"), "--output=json", *([] if member else self._access)]
        done = self.namespace.exec(member or self.pod, *command, stdin=lines, check=False)
        assert '"lost"' in done.stdout, f"the journal could not be checked: {done.stdout}{done.stderr}"
        verdict = json.loads(done.stdout)
        return Writes(verdict["acknowledged"], verdict["lost"], self.longest_gap_ms(), len(self._expiries))

    def stop(self) -> None:
        """Stops writing without a check."""
        self.is_running = False
        self.namespace.delete("Pod", self.pod)
        wait("the journal has stopped", lambda: not self.namespace.find("Pod", self.pod))
        self._stop_following()

    def finish(self) -> Writes:
        """Fails unless writes still succeed and none is lost. Prints the figures, and stops."""
        self.wait_writing()
        writes = self.check()
        figures(**asdict(writes))
        assert writes.lost == 0, writes
        self.stop()
        return writes

    def _create_pod(self) -> None:
        wait("the namespace admits pods", lambda: self.namespace.find("ServiceAccount", "default"))
        self.namespace.apply(self._manifest)

    def _command(self, name: str) -> list[str]:
        return ["oxkeeper", "journal", name, f"--path={self.path}", f"--limit={self.COMMAND_LIMIT_S}s"]

    def _take(self, line: str) -> None:
        match line.split():
            case [_, "ack", number, time_ms]:
                self.acks[int(number)] = int(time_ms)
            case [timestamp, "gap", _, "new-session", *_]:
                self._expiries.add(timestamp)
