"""Cuts the power of one ensemble again and again. Its data directories carry over from cut to cut."""

import contextlib
import itertools
import random
import shutil
import signal
import time
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from compat.power_cuts.activity import Activity, Files
from compat.power_cuts.load import Writer
from compat.support import harness, testbed
from compat.support.sessions import connect

WRITERS = 4
#: An uneven device completes requests out of order.
LATENCY_MS, SIGMA = 1.0, 0.7
#: The probabilities with which a cut loses an unflushed sector.
LOST_SHARES = (1.0, 1.0, 0.5, 0.05)
#: With these settings, log rolls, snapshots and purges each happen several times a second.
SHORT_LOGS = {"snapCount": 200, "txnLogSizeLimitInKb": 1024, "preAllocSize": 1024}
#: With these, a log grows through several steps of preallocation.
LONG_LOGS = {"snapCount": 100_000, "txnLogSizeLimitInKb": -1, "preAllocSize": 65536}
#: Sessions that a cut leaves behind expire during later rounds.
SETTINGS = {"autopurge.purgeInterval": "100ms", "maxSessionTimeout": 10_000}
AIMS = (Activity.APPEND, Activity.LOG_ROLL, Activity.SNAPSHOT, Activity.PURGE) * 2 + (Activity.START,)
#: How long a round waits for the activity that it aims at. After that time it cuts anyway.
AIM_LIMIT_S = 3


@dataclass
class Result:
    #: The number of cuts that have interrupted each activity on some member.
    during: Counter[Activity] = field(default_factory=Counter)
    lost_sectors: int = 0
    acknowledged: int = 0


class Campaign:
    """One server or an ensemble, with a volume for each member. `settings` override those of the campaign.

    The seed fixes the load and the plan, but not the timing, so a run cannot be repeated exactly.
    """

    def __init__(
        self, directory: Path, file_system: str, members: int, seed: int, settings: Mapping[str, str] | None = None
    ) -> None:
        self.file_system, self.seed, self.settings = file_system, seed, settings or {}
        self.random = random.Random(f"{file_system} {members} {seed}")
        self.ensemble = harness.Ensemble(["oxkeeper"] * members, directory, SETTINGS)
        if members == 1:
            self.ensemble[0].members = []
        self.writers = [Writer(f"writer{number}", seed) for number in range(WRITERS)]
        self.volumes: list[testbed.Volume] = []
        self.result = Result()

    def run(self, cuts: int) -> Result:
        """Raises `LostWrites` or another `AssertionError` at the first cut after which something is wrong."""
        with contextlib.ExitStack() as stack:
            for server in self.ensemble:
                volume = testbed.Volume(server.data, self.file_system, seed=self.random.randrange(1 << 32))
                self.volumes.append(stack.enter_context(volume))
                server.write_config()
                volume.sync()
            stack.callback(self._end_servers)
            try:
                self._run(cuts)
            except Exception:
                self._keep_files()
                raise
        self.result.acknowledged = sum(writer.acknowledged for writer in self.writers)
        return self.result

    def _run(self, cuts: int) -> None:
        self._start(SHORT_LOGS)
        with connect(self.ensemble.wait_serving()[0], retry=True) as client:
            for writer in self.writers:
                writer.create_znodes(client)
        for volume in self.volumes:
            volume.set_speed(LATENCY_MS, SIGMA)
        for aim in itertools.islice(itertools.cycle(AIMS), cuts):
            if not self.ensemble.running():
                self._start(LONG_LOGS if aim == Activity.APPEND else SHORT_LOGS)
            if aim == Activity.START:
                time.sleep(self.random.uniform(0, 0.06 * len(self.volumes)))
                self.result.during.update(self._cut([]) | {Activity.START})
            else:
                self._check()
                self.result.during.update(self._cut_under_load(aim))
        self._start(SHORT_LOGS)
        self._check()

    def _start(self, settings: Mapping[str, object]) -> None:
        for server in self.ensemble:
            server.settings |= {**settings, **self.settings}
            # Only zoo.cfg is written again. A cut could empty a new `myid`.
            server.config.write_text(server.config_text())
            server.start(write_config=False)

    def _check(self) -> None:
        for server in self.ensemble.wait_serving():
            with connect(server, retry=True, sync=True) as client:
                for writer in self.writers:
                    writer.check(client)

    def _cut_under_load(self, aim: Activity) -> set[Activity]:
        with contextlib.ExitStack() as stack:
            watched = [Files(server.data / "version-2") for server in self.ensemble]
            for files in watched:
                stack.callback(files.close)
            servers = itertools.cycle(self.ensemble)
            clients = [connect(next(servers), retry=True) for _ in self.writers]
            pool = stack.enter_context(ThreadPoolExecutor(WRITERS))
            # The writers end only with the servers.
            stack.callback(self._end_servers)
            running = [pool.submit(writer.run, client) for writer, client in zip(self.writers, clients, strict=True)]
            time.sleep(self.random.uniform(0.02, 0.6 if aim == Activity.APPEND else 0.1))
            if aim != Activity.APPEND:
                self.random.choice(watched).wait_for(aim, AIM_LIMIT_S)
                time.sleep(self.random.choice([0, 0, 1, 3]) * self.random.random() * LATENCY_MS / 1000)
            interrupted = self._cut(watched)
            for writer in running:
                writer.result()
        return interrupted

    def _cut(self, watched: list[Files]) -> set[Activity]:
        """Cuts the power of all members, mounts their volumes again, and returns what was interrupted."""
        losses = testbed.cut_power(self.volumes, self.random.choice(LOST_SHARES))
        are_waiting = bool(watched) and any(writer.durable < writer.sent for writer in self.writers)
        for files in watched:
            files.update()
        for server in self.ensemble.running():
            server.signal(signal.SIGKILL)
        testbed.restart(self.volumes)
        for server in self.ensemble:
            status = server.wait_exit(20)
            assert status == -signal.SIGKILL, f"{server} has ended with exit status {status}:\n{server.log_tail()}"
        self.result.lost_sectors += sum(loss.lost_sectors for loss in losses)
        interrupted = {activity for files in watched for activity in files.interrupted()}
        if are_waiting and any(loss.unflushed_sectors for loss in losses):
            interrupted.add(Activity.APPEND)
        return interrupted

    def _end_servers(self) -> None:
        """Does not wait for them, because they may hang on a volume without power until that is closed."""
        for server in self.ensemble.running():
            server.signal(signal.SIGKILL)

    def _keep_files(self) -> None:
        """Copies each data directory next to its server's log, because the volumes are in memory."""
        self._end_servers()
        with contextlib.suppress(OSError, RuntimeError):
            # This also frees a volume whose power is cut.
            testbed.restart(self.volumes)
            for server in self.ensemble:
                shutil.copytree(server.data, server.directory / "data-after-failure")
