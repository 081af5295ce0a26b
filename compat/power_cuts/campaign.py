"""Cuts the power of one ensemble again and again. Its data directories carry over from cut to cut."""

import contextlib
import itertools
import math
import random
import shutil
import signal
import time
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from compat.power_cuts.activity import Activity, Files
from compat.power_cuts.deletion import Deletion, Moment, Target
from compat.power_cuts.layout import data_directories, mount_points
from compat.power_cuts.load import Writer
from compat.support import commands, harness, testbed
from compat.support.sessions import connect

WRITERS = 4
#: An uneven device completes requests out of order.
LATENCY_MS, SIGMA = 1.0, 0.7
#: The latency of a victim's volumes when the cut aims at its next log, so that a cut can hit each step of the roll.
ROLL_LATENCY_MS = 8.0
#: The probabilities with which a cut loses an unflushed sector.
LOST_SHARES = (1.0, 1.0, 0.5, 0.05)
#: With these settings, log rolls, snapshots and purges each happen several times a second.
SHORT_LOGS = {"snapCount": 200, "txnLogSizeLimitInKb": 1024, "preAllocSize": 1024}
#: With these, a log grows through several steps of preallocation.
LONG_LOGS = {"snapCount": 100_000, "txnLogSizeLimitInKb": -1, "preAllocSize": 65536}
#: Without `snapCount`, a snapshot follows a start or at least 64 MiB of log. The preallocation is the default one.
DEFAULT_RULE = {"preAllocSize": 65536}
#: With these, the size of the log causes frequent snapshots without `snapCount`.
SHORT_DEFAULT_RULE = {"snapSizeLimitInKb": 4096, "txnLogSizeLimitInKb": 1024, "preAllocSize": 1024}
#: Sessions that a cut leaves behind expire during later rounds.
SETTINGS = {"autopurge.purgeInterval": "100ms", "maxSessionTimeout": 10_000}
AIMS = (Activity.APPEND, Activity.LOG_ROLL, Activity.SNAPSHOT, Activity.PURGE) * 2 + (Activity.START,)
#: How long a round waits for the activity that it aims at. After that time it cuts anyway.
AIM_LIMIT_S = 3
#: How long a victim and its partner have for an election. A victim that knows of its loss lets this time pass.
PAIR_LIMIT_S = 1.5


@dataclass(frozen=True)
class Variants:
    #: Whether each server has a separate `dataLogDir`, on a volume of its own.
    has_log_volume: bool = False
    #: The share of the cuts without `snapCount`.
    default_rule_share: float = 0
    #: The share of the cuts under load before which files are deleted. It applies to three or more members.
    deletion_share: float = 0


@dataclass
class Result:
    #: The number of cuts that have interrupted each activity on some member.
    during: Counter[Activity] = field(default_factory=Counter)
    lost_sectors: int = 0
    acknowledged: int = 0
    #: The number of cuts without `snapCount`.
    default_rule: int = 0
    deletions: list[Deletion] = field(default_factory=list)
    #: The number of deletions after which the victim and its partner have served without the other members.
    served_with_partner: int = 0
    #: The number of deletions after which the victim could not load its files, and copied the leader's data.
    replacements: int = 0


class Campaign:
    """One server or an ensemble, with volumes for each member. `settings` override those of the campaign.

    The seed fixes the load and the plan, but not the timing, so a run cannot be repeated exactly.
    """

    def __init__(
        self,
        directory: Path,
        file_system: str,
        members: int,
        seed: int,
        settings: Mapping[str, str] | None = None,
        variants: Variants | None = None,
    ) -> None:
        self.file_system, self.seed, self.settings = file_system, seed, settings or {}
        self.variants = variants or Variants()
        self.random = random.Random(f"{file_system} {members} {self.variants.has_log_volume} {seed}")
        self.ensemble = harness.Ensemble(["oxkeeper"] * members, directory, SETTINGS)
        if members == 1:
            self.ensemble[0].members = []
        if self.variants.has_log_volume:
            for server in self.ensemble:
                server.settings["dataLogDir"] = server.directory / "logs"
        self.base_settings = {server: server.settings for server in self.ensemble}
        self.writers = [Writer(f"writer{number}", seed) for number in range(WRITERS)]
        self.volumes: list[testbed.Volume] = []
        self.targets = itertools.cycle(self.random.sample(list(Target), len(Target)))
        #: The last deletion, until its victim has been synchronized again.
        self.deletion: Deletion | None = None
        self.result = Result()

    def run(self, cuts: int) -> Result:
        """Raises `LostWrites` or another `AssertionError` at the first cut after which something is wrong."""
        with contextlib.ExitStack() as stack:
            for server in self.ensemble:
                for path in mount_points(server):
                    volume = testbed.Volume(path, self.file_system, seed=self.random.randrange(1 << 32))
                    self.volumes.append(stack.enter_context(volume))
                server.write_config()
            for volume in self.volumes:
                volume.sync()
            stack.callback(self._end_processes)
            try:
                self._run(cuts)
            except Exception as error:
                if self.deletion:
                    error.add_note(f"The last cut followed {self.deletion}")
                self._keep_files()
                raise
        self.result.acknowledged = sum(writer.acknowledged for writer in self.writers)
        return self.result

    def _run(self, cuts: int) -> None:
        aims = list(itertools.islice(itertools.cycle(AIMS), cuts))
        under_load = [number for number, aim in enumerate(aims) if aim != Activity.START]
        with_default_rule = self._sample(range(cuts), self.variants.default_rule_share)
        with_deletion = self._sample(under_load, self.variants.deletion_share if len(self.ensemble.servers) > 2 else 0)
        self._configure(SHORT_LOGS)
        self._start(self.ensemble)
        with connect(self.ensemble.wait_serving()[0], retry=True) as client:
            for writer in self.writers:
                writer.create_znodes(client)
        self.ensemble.kill_all()
        for number, aim in enumerate(aims):
            for volume in self.volumes:
                volume.set_speed(LATENCY_MS, SIGMA)
            self._configure(self._draw_settings(aim, number in with_default_rule))
            self.result.default_rule += "snapCount" not in self.ensemble[0].settings
            if aim == Activity.START:
                self.result.during.update(self._cut_during_start())
                continue
            self._start_and_check()
            if number in with_deletion:
                self.deletion = Deletion.draw(self.random, self.ensemble, next(self.targets))
                self.result.deletions.append(self.deletion)
            self.result.during.update(self._cut_under_load(aim))
        self._configure(SHORT_LOGS)
        self._start_and_check()

    def _sample(self, numbers: Sequence[int], share: float) -> set[int]:
        return set(self.random.sample(numbers, math.ceil(share * len(numbers))))

    def _draw_settings(self, aim: Activity, has_default_rule: bool) -> Mapping[str, object]:
        if not has_default_rule:
            return LONG_LOGS if aim == Activity.APPEND else SHORT_LOGS
        # Snapshots follow the size of the tree only with autopurge on, so both cases are needed.
        purge = {"autopurge.purgeInterval": 0} if aim != Activity.PURGE and self.random.random() < 0.5 else {}
        return (DEFAULT_RULE if aim in (Activity.APPEND, Activity.START) else SHORT_DEFAULT_RULE) | purge

    def _configure(self, settings: Mapping[str, object]) -> None:
        for server in self.ensemble:
            server.settings = {**self.base_settings[server], **settings, **self.settings}
            # Only zoo.cfg is written again. A cut could empty a new `myid`.
            server.config.write_text(server.config_text())

    def _start(self, servers: Iterable[harness.Server]) -> None:
        for server in servers:
            server.start(write_config=False)

    def _start_and_check(self) -> None:
        if self.deletion:
            self._start_after(self.deletion)
        else:
            self._start(self.ensemble)
        self._check()
        self.deletion = None

    def _start_after(self, deletion: Deletion) -> None:
        """Lets the victim and its partner try to elect a leader, before the other members start."""
        victim, pair = deletion.victim, [deletion.victim, deletion.partner]
        self._start(pair)
        deadline = time.monotonic() + PAIR_LIMIT_S
        while victim.alive() and time.monotonic() < deadline:
            if all(server.serving() for server in pair):
                self._check()
                self.result.served_with_partner += 1
                break
            time.sleep(0.02)
        self._start(server for server in self.ensemble if server not in pair)
        victim.wait_serving()
        self.result.replacements += deletion.remove_damaged_files()

    def _check(self) -> None:
        for server in self.ensemble.wait_serving():
            if server.process:
                with connect(server, retry=True, sync=True) as client:
                    for writer in self.writers:
                        writer.check(client)

    def _watch(self, stack: contextlib.ExitStack) -> dict[harness.Server, Files]:
        return {
            server: stack.enter_context(contextlib.closing(Files(data_directories(server)))) for server in self.ensemble
        }

    def _cut_during_start(self) -> set[Activity]:
        servers = [self.deletion.victim, self.deletion.partner] if self.deletion else self.ensemble.servers
        with contextlib.ExitStack() as stack:
            watched = self._watch(stack)
            self._start(servers)
            if self.random.random() < 0.5:
                # A server that has replayed its log takes a snapshot as soon as it serves.
                watched[self.random.choice(servers)].wait_for(Activity.SNAPSHOT, PAIR_LIMIT_S)
                time.sleep(self.random.uniform(0, 10 * LATENCY_MS / 1000))
            else:
                time.sleep(self.random.uniform(0, 0.06 * len(self.ensemble.servers)))
            return self._cut(watched.values(), is_start=True) | {Activity.START}

    def _cut_under_load(self, aim: Activity) -> set[Activity]:
        deletion = self.deletion
        paused = deletion.partner if deletion and deletion.partner_lags else None
        with contextlib.ExitStack() as stack:
            watched = self._watch(stack)
            servers = itertools.cycle(server for server in self.ensemble if server is not paused)
            clients = [connect(next(servers), retry=True) for _ in self.writers]
            pool = stack.enter_context(ThreadPoolExecutor(WRITERS))
            # The writers end only with the servers.
            stack.callback(self._end_processes)
            # With one member paused and another's log deleted, no quorum is known to have an intact log.
            pairs = zip(self.writers, clients, strict=True)
            running = [pool.submit(writer.run, client, may_be_refused=bool(paused)) for writer, client in pairs]
            time.sleep(self.random.uniform(0.02, 0.6 if aim == Activity.APPEND else 0.1))
            if paused:
                paused.signal(signal.SIGSTOP)
                time.sleep(self.random.uniform(0.02, 0.2))
            if aim != Activity.APPEND:
                files = watched[deletion.victim if deletion else self.random.choice(self.ensemble.servers)]
                files.wait_for(aim, AIM_LIMIT_S)
                time.sleep(self.random.choice([0, 0, 1, 3]) * self.random.random() * LATENCY_MS / 1000)
            if deletion:
                # The victim's files are not counted, because an undone deletion would look like an interrupted purge.
                self._delete_and_wait(deletion, watched.pop(deletion.victim))
            interrupted = self._cut(watched.values())
            if deletion:
                deletion.note_survivors()
            for writer in running:
                writer.result()
        return interrupted

    def _delete_and_wait(self, deletion: Deletion, files: Files) -> None:
        """Deletes the victim's files, and returns at the moment for the cut."""
        if deletion.moment == Moment.NEXT_LOG:
            for volume in self.volumes:
                if volume.path in mount_points(deletion.victim):
                    volume.set_speed(ROLL_LATENCY_MS)
        deletion.delete()
        if deletion.moment == Moment.NEXT_LOG:
            files.wait_for(Activity.LOG_ROLL, AIM_LIMIT_S)
            time.sleep(self.random.uniform(0, 5 * ROLL_LATENCY_MS / 1000))
            return
        time.sleep(deletion.delay_s)
        if deletion.moment == Moment.DURING_SAVE:
            deletion.start_save()
            files.wait_for(Activity.SNAPSHOT, AIM_LIMIT_S)
            time.sleep(self.random.uniform(0, 30 * LATENCY_MS / 1000))
        elif deletion.moment == Moment.AFTER_SAVE:
            deletion.start_save().wait(commands.LIMIT_S)
        deletion.check_save()

    def _cut(self, watched: Collection[Files], is_start: bool = False) -> set[Activity]:
        """Cuts the power of all members, mounts their volumes again, and returns what was interrupted."""
        losses = testbed.cut_power(self.volumes, self.random.choice(LOST_SHARES))
        are_waiting = not is_start and any(writer.durable < writer.sent for writer in self.writers)
        for files in watched:
            files.update()
        self._end_processes()
        testbed.restart(self.volumes)
        for volume in self.volumes:
            # XFS does not flush the metadata that its recovery writes, and cannot mount if the next cut tears it.
            volume.sync()
        for server in [server for server in self.ensemble if server.process]:
            if (status := server.wait_exit(20)) != -signal.SIGKILL:
                raise AssertionError(f"{server} has ended with exit status {status}:\n{server.log_tail()}")
        self.result.lost_sectors += sum(loss.lost_sectors for loss in losses)
        interrupted = {activity for files in watched for activity in files.interrupted()}
        if are_waiting and any(loss.unflushed_sectors for loss in losses):
            interrupted.add(Activity.APPEND)
        return interrupted

    def _end_processes(self) -> None:
        """Does not wait for them, because they may hang on a volume without power until that is closed."""
        for server in self.ensemble.running():
            server.signal(signal.SIGKILL)
        if self.deletion:
            self.deletion.kill_save()

    def _keep_files(self) -> None:
        """Copies each data directory next to its server's log, because the volumes are in memory."""
        self._end_processes()
        with contextlib.suppress(OSError, RuntimeError):
            # This also frees a volume whose power is cut.
            testbed.restart(self.volumes)
            for volume in self.volumes:
                shutil.copytree(volume.path, f"{volume.path}-after-failure")
