"""The servers of one run, their volumes, and their findings."""

import contextlib
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from compat.data_files.files import Volume, modified_ns, numbered
from compat.data_files.plan import Setup, Target, VolumeName
from compat.support import commands, harness

OURS, APACHE = "oxkeeper", "apache-3.9.7"
#: Time limit for something that must happen, on a busy machine.
LIMIT_S = 60
#: A started server gets this long for its snapshot before a job reads or deletes its files.
SETTLE_S = 3
#: Servers count as unable to serve when `status` has given one of these reasons for `DEADLOCK_S`.
DEADLOCKS = {"lost-majority", "damaged-majority", "empty-members", "refused-leader", "split"}
DEADLOCK_S = 5
#: The kinds of finding about a member that has no vote until a leader has synchronized it.
WITHOUT_VOTE = {"lost-tail", "damaged-files"}
#: The kinds of finding that tell an operator that data is missing or in danger.
DATA_KINDS = DEADLOCKS | WITHOUT_VOTE | {"data-files-missing", "digest-mismatch"}
#: Flags for every start of Apache ZooKeeper; see `archive_classes`.
_jvm_flags: list[str] = []


def wait(condition: Callable[[], object], seconds: float, pause_s: float = 0.05) -> bool:
    """Polls `condition`, and returns whether it became true in time."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause_s)
    return True


@dataclass(frozen=True)
class Finding:
    kind: str
    text: str
    is_problem: bool
    #: The server that it is about, or None for the whole ensemble.
    member: Member | None


class Member(harness.Server):
    """A server with its volumes. A standalone server is one too."""

    def __init__(self, kind: str, directory: Path, sid: int | None, setup: Setup) -> None:
        settings: dict[str, object] = {"preAllocSize": 64, "syncLimit": 20, "initLimit": 40}
        if setup.has_log_dir:
            settings["dataLogDir"] = directory / "logs"
        if setup.has_autopurge:
            settings["autopurge.purgeInterval"] = 1  # The first purge runs at the start.
        if setup.snap_count:
            settings["snapCount"] = setup.snap_count
        super().__init__(kind, directory, sid, settings)
        data = Volume(self.data)
        self.volume: dict[VolumeName, Volume] = {
            "data": data,
            "logs": Volume(directory / "logs") if setup.has_log_dir else data,
        }
        self.volumes = list(dict.fromkeys(self.volume.values()))
        #: Whether the last start found none of the directories or files that the server had last run on.
        self.started_without_trace = False
        self.started_ns = 0
        self.serves_since: float | None = None

    def files(self) -> list[Path]:
        return [file for volume in self.volumes for file in volume.files()]

    def launch(self, flags: Sequence[str] = ()) -> None:
        self.started_without_trace = not any(volume.is_mounted and volume.files() for volume in self.volumes)
        self.started_ns, self.serves_since = time.time_ns(), None
        self.jvm_flags = [*_jvm_flags, *flags]
        self.start(write_config=False)

    def last_log(self) -> str:
        """The output since the last start."""
        return self.log_text().rpartition("=== start ")[2]

    def has_logged(self, name: str) -> bool:
        for file in reversed(self.files()):
            with contextlib.suppress(FileNotFoundError):
                if file.stem in ("log", "snapshot") and name.encode() in file.read_bytes():
                    return True
        return False

    def has_settled(self) -> bool:
        """Whether the server has written a snapshot since its start, or has had the time to."""
        if not self.alive() or time.monotonic() > (self.serves_since or 0) + SETTLE_S:
            return True
        return any(modified_ns(file) >= self.started_ns for file in numbered(self.files(), "snapshot"))

    def writes_to_lost_log(self) -> bool:
        """Whether the process has a log open that is no longer in its directory."""
        for descriptor in Path(f"/proc/{self.process.pid}/fd").glob("*"):
            with contextlib.suppress(OSError):
                file = descriptor.readlink()
                if file.stem == "log" and file not in [present.resolve() for present in self.files()]:
                    return True
        return False


class Site:
    """One server or three, all of one kind except during a visit."""

    def __init__(self, kind: str, directory: Path, setup: Setup) -> None:
        sids = [None] if setup.members == 1 else list(range(1, setup.members + 1))
        self.kind = kind
        self.members = [Member(kind, directory / f"server{sid or ''}", sid, setup) for sid in sids]
        for member in self.members:
            member.members = self.members if setup.members > 1 else []
            member.write_config()

    def select(self, target: Target) -> list[Member]:
        if target == "all" or len(self.members) == 1:
            return self.members
        return [next((member for member in self.members if member.mode() == target), self.members[0])]

    def start(self, members: Sequence[Member], flags: Sequence[str] = ()) -> None:
        for member in members:
            member.launch(flags)

    def stop(self, members: Sequence[Member], is_kill: bool = False) -> None:
        """Ends the servers at the same time. Some may have exited already."""
        for member in members:
            if member.alive():
                member.signal(signal.SIGKILL if is_kill else signal.SIGTERM)
        for member in members:
            if member.process:
                member.wait_exit(LIMIT_S)

    def findings(self) -> list[Finding]:
        """The findings of `oxkeeper status` about data. Servers of Apache ZooKeeper have none."""
        if not any(member.alive() and member.kind == OURS for member in self.members):
            return []
        hosts = ",".join(member.address for member in self.members if member.alive())
        status = commands.oxkeeper("status", "--connect", hosts, "--timeout", "10s", "-o", "json").json
        set_aside = [
            Finding("set-aside", history["reason"], False, self._named(server["address"]))
            for server in status["servers"]
            for history in server.get("set_aside") or []
            if history["needs_attention"]
        ]
        return set_aside + [
            Finding(entry["kind"], entry["text"], group == "problems", self._named(entry["of"]))
            for group in ("problems", "warnings")
            for entry in status[group]
            if entry["kind"] in DATA_KINDS
        ]

    def _named(self, name: str) -> Member | None:
        return next((member for member in self.members if name in (member.address, f"server {member.sid}")), None)

    def wait_for_outcome(self) -> list[Member]:
        """Waits until each server serves, has exited or cannot get a quorum. Returns those that serve."""
        serving: list[Member] = []
        next_status = time.monotonic() + 1
        deadlocked_since = None

        def is_decided() -> bool:
            nonlocal serving, next_status, deadlocked_since
            running = [member for member in self.members if member.alive()]
            serving = [member for member in running if member.serving()]
            if serving == running or 2 * len(running) < len(self.members):
                return True
            if time.monotonic() < next_status:
                return False
            findings = self.findings()
            now = time.monotonic()
            next_status = now + 0.7
            without_vote = {finding.member for finding in findings if finding.kind in WITHOUT_VOTE}
            lacks_quorum = not serving and 2 * len(set(running) - without_vote) < len(self.members)
            if not lacks_quorum and not any(finding.kind in DEADLOCKS for finding in findings):
                deadlocked_since = None
                return False
            deadlocked_since = deadlocked_since or now
            return now - deadlocked_since > (1 if lacks_quorum else DEADLOCK_S)

        wait(is_decided, LIMIT_S, pause_s=0.1)
        for member in serving:
            member.serves_since = member.serves_since or time.monotonic()
        return serving


def archive_classes(directory: Path) -> None:
    """Saves the classes that Apache ZooKeeper loads. Later starts in this process then take a third less CPU time."""
    archive = directory / "classes.jsa"
    with harness.borrowed_ports():
        site = Site(APACHE, directory, Setup(members=3))
        site.start(site.members[:1])
        site.start(site.members[1:2], [f"-XX:ArchiveClassesAtExit={archive}"])
        site.wait_for_outcome()
        site.stop(site.members)
    if archive.exists():
        _jvm_flags.append(f"-XX:SharedArchiveFile={archive}")
