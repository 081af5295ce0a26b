"""Runs rounds of leaks beside locks and a modest writer, and restarts members while the memory is short."""

import contextlib
import itertools
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from compat.hostile import leaks, limited, shared_host
from compat.recipes import contenders, events
from compat.support import harness, memory_limit
from compat.support.report import progress
from compat.support.servers import LIMIT_S, is_apache, production
from compat.support.writers import Writers

DISK_MIB = 1024
SETTINGS = {"autopurge.purgeInterval": 1, "maxSessionTimeout": leaks.SESSION_MS}
#: The heap leaves the JVM's own memory inside the limit. As with `zkServer.sh`, a full heap ends the process.
JVM_FLAGS = ["-Xmx160m", "-XX:+ExitOnOutOfMemoryError"]
#: The lock whose progress is judged. Its clients hold it for about a second.
LOCK = "curator-InterProcessMutex-0"

#: `limit` gives each member a cgroup. `shared-host` gives it a neighbor instead, and `scattered` leaks through
#: many sessions.
VARIANTS = ("limit", "shared-host", "scattered")


class Outage(Exception):
    """A member or its neighbor has ended by itself, or the lock has stopped changing hands."""


class Campaign(contextlib.ExitStack):
    """Everything that it starts or mounts ends with its `with` block."""

    def __init__(self, kind: str, directory: Path, step_s: float, variant: str) -> None:
        super().__init__()
        self.kind, self.directory, self.step_s = kind, directory, step_s
        self.group = production(kind, directory, SETTINGS)
        self.variant = variant
        self.neighbors: list[subprocess.Popen[bytes]] = []
        self.leaks: list[leaks.Leak] = []
        self.restarts = self.emptied = self.peak_mib = self.fullest_disk_mib = 0

    def start(self) -> None:
        for server in self.group:
            server.jvm_flags = JVM_FLAGS if is_apache(self.kind) else []
            self.enter_context(limited.small_disk(server, DISK_MIB))
        if self.variant == "shared-host":
            limited.add_super_user(self.group)
            self.neighbors = self.enter_context(shared_host.machines(self.group))
        else:
            self.enter_context(limited.small_memory(self.group))
        self.group.start(LIMIT_S)
        addresses = [server.address for server in self.group]
        self.events = self.enter_context(contenders.running(self.directory, addresses, seed=0))
        self.writers = self.enter_context(Writers.roaming(self.group, count=1, period_s=0.2, wait_s=5))
        harness.until(self.acquisitions, LIMIT_S, "the lock is acquired")
        self.began = time.monotonic()

    def acquisitions(self) -> list[float]:
        return [event.time for event in self.events() if event.lock == LOCK and event.kind == "acquired"]

    def watch(self, seconds: float, is_done: Callable[[], bool] = lambda: False) -> None:
        """Waits, and raises `Outage` if the ensemble fails meanwhile."""
        end = time.monotonic() + seconds
        while time.monotonic() < end and not is_done():
            time.sleep(1)
            if any(neighbor.poll() is not None for neighbor in self.neighbors):
                raise Outage("the kernel has killed a neighbor")
            for server in self.group:
                if not server.alive():
                    raise Outage(f"server {server.sid} ended with status {server.process.returncode}")
                self.peak_mib = max(self.peak_mib, memory_limit.peak_mebibytes(server))
                self.fullest_disk_mib = max(self.fullest_disk_mib, shutil.disk_usage(server.data).used >> 20)
        if time.monotonic() - self.acquisitions()[-1] > LIMIT_S:
            raise Outage(f"the lock has not changed hands for {LIMIT_S} s")

    def restart(self, server: harness.Server, is_emptied: bool) -> None:
        self.restarts += 1
        (server.stop if self.restarts % 2 else server.kill)()
        if is_emptied:
            self.emptied += 1
            shutil.rmtree(server.data / "version-2")
        server.start()
        self.watch(2 * LIMIT_S, server.serving)
        if not server.serving():
            raise Outage(f"server {server.sid} does not serve after its restart")

    def run_round(self, number: int) -> None:
        """One leak has a head start, so that each kind gets its turn at filling the memory."""
        kinds = [leaks.scattered, leaks.sessions] if self.variant == "scattered" else leaks.KINDS
        running = [leaks.Leak(self.group, kind) for kind in kinds]
        self.leaks += running
        first = running[number % len(running)]
        with contextlib.ExitStack() as stack:
            stack.enter_context(first)
            self.watch(2 * self.step_s, lambda: first.refused > 0)
            for leak in running:
                if leak is not first:
                    stack.enter_context(leak)
            self.watch(self.step_s)
            progress(f"Round {number}, led by {first.kind.__name__}: {limited.memory_finding(self.group)}")
            for index, server in enumerate(self.group):
                self.restart(server, is_emptied=index == number % 3)
                self.watch(self.step_s)
        progress(f"Sent and refused: { {it.root: (it.sent, it.refused) for it in running} }; {self.peak_mib} MiB")
        self.clean_up(running)

    def clean_up(self, stopped: list[leaks.Leak]) -> None:
        for leak in stopped:
            limited.as_super_user(self.group, "sessions", "--close", "--from", leak.host, "--force")
            limited.prune(self.group, leak.root)
            self.watch(1)
        limited.wait_until_lifted(self.group)

    def run(self, seconds: float) -> tuple[dict[str, object], bool]:
        """Returns the figures, and whether the ensemble has come through unharmed."""
        outage, rounds = None, itertools.count()
        try:
            while time.monotonic() < self.began + seconds:
                self.run_round(next(rounds))
        except Outage as error:
            outage = error
        lasted_s, times = time.monotonic() - self.began, [*self.acquisitions(), time.monotonic()]
        gap_s = max(later - earlier for earlier, later in itertools.pairwise(times))
        overlaps = sum(overlap.is_from_server for overlap in events.overlaps(self.events()))
        defects = None if outage else self.writers.defects(self.group)
        figures: dict[str, object] = {
            "lasted": f"{lasted_s:.0f} s" + (f", until {outage}" if outage else ""),
            "restarts, and those with an emptied disk": f"{self.restarts}, {self.emptied}",
            "peak resident memory": f"{self.peak_mib} MiB",
            "peak disk usage": f"{self.fullest_disk_mib} MiB",
            "requests of the leaks": sum(leak.sent for leak in self.leaks),
            "of which were refused": sum(leak.refused for leak in self.leaks),
            "acquisitions of the Curator lock": len(times) - 1,
            "longest time between two": f"{gap_s:.1f} s",
            "overlaps of all locks": overlaps,
            "acknowledged writes of the modest writer": self.writers.acknowledged(),
            "its defects": "not checked" if defects is None else defects,
        }
        return figures, defects is not None and not any(defects) and not overlaps and gap_s < LIMIT_S
