"""Carries out a plan on servers of one kind."""

import contextlib
import random
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from compat.data_files import files
from compat.data_files.files import modified_ns, numbered
from compat.data_files.history import History, Refused, Tree, read_tree
from compat.data_files.judge import CHECK_S, CONNECTION_ERRORS, Ended, Judge, session
from compat.data_files.plan import (
    Action,
    Backup,
    CleanUp,
    MissingMount,
    Move,
    Plan,
    Restart,
    Restore,
    Visit,
    WeekPasses,
    Write,
    cause,
)
from compat.data_files.site import APACHE, LIMIT_S, OURS, Member, Site, wait
from compat.support import harness

#: Longer than an idle server needs to begin a snapshot that is due.
SNAPSHOT_POLL_S = 0.8


@dataclass(frozen=True)
class Archive:
    """A backup, with the folders `data` and `logs`."""

    action: Backup
    directory: Path
    #: The trees that existed while it was made. A restore has the data if it gives one of them.
    trees: frozenset[Tree]


class Run:
    def __init__(self, plan: Plan, kind: str, directory: Path) -> None:
        self.plan = plan
        self.directory = directory
        self.site = Site(kind, directory, plan.setup)
        self.history = History()
        self.judge = Judge(self.site, self.history, cause(Write(0)))
        self.archive: Archive | None = None
        #: Files that were last changed before this time are old.
        self.week_began_ns = 0
        #: Whether a backup was copied over other files, so that the directories may mix two histories.
        self.has_mixed_files = False
        #: The index of the present action.
        self.index = 0

    def carry_out(self) -> Ended | None:
        """Returns the reason if the run ends before the plan does."""
        try:
            self.site.start(self.site.members)
            for member in self.site.members:
                member.wait_serving(LIMIT_S)
            self.judge.require_data()
            for index, action in enumerate(self.plan.actions):
                self.index = index
                self._perform(action)
        except Ended as ended:
            return ended
        finally:
            self.site.stop(self.site.members, is_kill=True)
        return None

    def _perform(self, action: Action) -> None:
        # The harm of an action may show only at a later restart, which is then counted under that action.
        if not isinstance(action, Write | Restart | WeekPasses | Backup):
            self.judge.cause = cause(action)
        match action:
            case Write():
                if not wait(lambda: self._write(action.count), LIMIT_S):
                    self.judge.require_data()
                    raise AssertionError("the servers serve, but accept no writes")
            case Restart():
                self._restart(action)
            case WeekPasses():
                self._settle()
                # The times of files come from a clock that advances only every few milliseconds.
                time.sleep(0.02)
                self.week_began_ns = time.time_ns()
                time.sleep(0.02)
            case CleanUp():
                self._clean_up(action)
            case Backup():
                self._back_up(action)
            case Restore():
                self._restore(action)
            case Move():
                self._move(action)
            case MissingMount():
                self._miss_mount(action)
            case Visit():
                self._visit(action)

    def _write(self, count: int) -> bool:
        """Returns whether all writes were acknowledged."""
        for member in self.site.members:
            if member.alive() and member.serving():
                with contextlib.suppress(Refused, *CONNECTION_ERRORS), session(member) as client:
                    tree = read_tree(client)
                    self.judge.check({member: tree})
                    if tree not in self.history.wanted:
                        return False
                    for _ in range(count):
                        tree = self.history.write(client, tree)
                    return True
        return False

    def _let_clients_write(self) -> None:
        if self.plan.setup.is_busy:
            self._write(2)

    def _settle(self) -> None:
        """Lets the servers finish the snapshots of their start, and log the last write.

        A server can apply a write that only the others have logged so far.
        """
        names = [tree.last_write for tree in self.history.wanted]
        wait(lambda: all(member.has_settled() for member in self.site.members), LIMIT_S)
        wait(lambda: all(any(map(member.has_logged, names)) for member in self.site.members), 2)

    def _let_servers_check_files(self) -> None:
        if any(member.alive() and member.kind == OURS for member in self.site.members):
            time.sleep(CHECK_S)

    @contextlib.contextmanager
    def _stopped(self, members: Sequence[Member], is_kill: bool = False) -> Iterator[None]:
        self.site.stop(members, is_kill)
        self._let_clients_write()
        yield
        self.site.start(members)
        self.judge.require_data()

    @contextlib.contextmanager
    def _changing_files(self, members: Sequence[Member], is_running: bool) -> Iterator[None]:
        """Stops and starts the servers around a job, or watches their status after it."""
        self.judge.has_touched_files = True
        if is_running:
            yield
            self._let_clients_write()
            self.judge.heed_findings(members)
            self.judge.require_data()
        else:
            with self._stopped(members):
                yield

    def _kill_during_write(self, members: Sequence[Member]) -> None:
        with contextlib.suppress(*CONNECTION_ERRORS), session(members[0]) as client:
            if (tree := read_tree(client)) in self.history.wanted:
                following, request = self.history.propose(tree)
                xid = client.send(*request)
                self.site.stop(members, is_kill=True)
                if client.reply(xid).err == 0:
                    self.history.wanted = {following}

    def _restart(self, action: Restart) -> None:
        for _ in range(action.times):
            members = self.site.select(action.target)
            for group in [[member] for member in members] if action.is_rolling else [members]:
                if action.is_kill and self.plan.setup.is_busy:
                    self._kill_during_write(group)
                with self._stopped(group, action.is_kill):
                    pass
            self._write(1)

    def _clean_up(self, action: CleanUp) -> None:
        self._settle()
        members = self.site.select(action.target)
        with self._changing_files(members, action.is_running):
            for member in members:
                present = member.files()
                logs, snapshots = numbered(present, "log"), numbered(present, "snapshot")
                if action.by == "count":
                    doomed = logs[: -action.keep] + snapshots[: -action.keep]
                else:
                    candidates = logs + snapshots if action.by == "age" else present
                    doomed = [file for file in candidates if modified_ns(file) < self.week_began_ns]
                for file in doomed:
                    file.unlink(missing_ok=True)

    def _back_up(self, action: Backup) -> None:
        self._settle()
        trees, known = set(self.history.wanted), len(self.history.trees)
        if action.files.startswith("snapshot"):
            with self._stopped(self.site.members):
                pass
            self._settle()
        (member,) = self.site.select(action.target)
        directory = self.directory / f"backup-{self.index}"
        for name in member.volume:
            (directory / name).mkdir(parents=True)
        with contextlib.nullcontext() if action.is_running else self._stopped([member]):
            # The files are copied one by one, so that clients write in between, as they do if the files are large.
            for file in self._files_to_back_up(action, member):
                is_log = file.stem == "log" or file.parent != member.volume["data"].version_2
                files.copy(action.tool, [file], directory / ("logs" if is_log else "data"))
                self._let_clients_write()
        if action.files == "snapshot as snapshot.0":
            for file in list((directory / "data").iterdir()):
                file.rename(file.with_name("snapshot.0"))
        self.archive = Archive(action, directory, frozenset(trees | set(self.history.trees[known:])))

    def _files_to_back_up(self, action: Backup, member: Member) -> list[Path]:
        if action.files != "all":
            present = member.files()
            logs = numbered(present, "log") if action.files == "newest" else []
            return numbered(present, "snapshot")[-1:] + logs[-1:]
        listed = []
        for volume in member.volumes:
            present = sorted(volume.version_2.iterdir())
            if action.tool != "rsync":
                # tar and cp follow the order of the directory, which differs between file systems.
                present.sort(key=lambda file: random.Random(f"{self.plan.seed} {file.name}").random())
            listed += present
        return listed

    def _restore(self, action: Restore) -> None:
        assert self.archive, "a plan has a backup before each restore"
        members = self.site.select(action.target)
        is_whole = len(members) == len(self.site.members)
        self.judge.cause += f", of a {cause(self.archive.action)}"
        self.judge.has_touched_files = True
        self._settle()
        if action.is_new or not action.is_running:
            self.site.stop(members, action.is_kill)
        else:
            # A snapshot that begins in the middle of a restore undoes it, in both products. The one that the last
            # write has made due begins with the server's next poll, so it must come first.
            time.sleep(SNAPSHOT_POLL_S)
        if action.is_new:
            self._install_new_servers(members, is_whole, action.is_running)
        if action.deletes_first:
            for file in [file for member in members for file in member.files()]:
                file.unlink(missing_ok=True)
            self._pause_restore(action)
        for member in members:
            self.has_mixed_files |= bool(member.files()) and not action.deletes_first
        for member in members:
            for name, volume in member.volume.items():
                volume.version_2.mkdir(exist_ok=True)
                copies = sorted((self.archive.directory / name).iterdir())
                files.copy(self.archive.action.tool, copies, volume.version_2)
        self._pause_restore(action)
        self.site.stop(members, action.is_kill)
        # A single member that gets a backup must catch up with the others.
        if is_whole:
            self.history.wanted = set(self.archive.trees)
            self.judge.is_restoring = True
        self.site.start(members)
        self.judge.require_data()

    def _install_new_servers(self, members: Sequence[Member], is_whole: bool, is_running: bool) -> None:
        for member in members:
            for volume in member.volumes:
                volume.replace()
            member.write_config()
        if is_running:
            if is_whole:
                self.history.wanted = {Tree()}
            self.site.start(members)
            self.judge.require_data()
            self._settle()

    def _pause_restore(self, action: Restore) -> None:
        if action.is_running:
            # A snapshot that falls due now spoils the restore on any server. Its time is random, so that two runs
            # could not be compared.
            if not self.plan.setup.snap_count:
                self._let_clients_write()
            if action.is_slow:
                self._let_servers_check_files()

    def _move(self, action: Move) -> None:
        self._settle()
        members = self.site.select(action.target)
        with self._changing_files(members, action.is_running):
            for member in members:
                volume = member.volume[action.volume]
                disk = volume.copy_to_new_disk()
                self._let_clients_write()
                (volume.link if action.by == "link" else volume.mount)(disk)

    def _miss_mount(self, action: MissingMount) -> None:
        members = self.site.select(action.target)
        self.judge.has_touched_files = True
        self.site.stop(members)
        for member in members:
            member.volume[action.volume].set_mounted(False)
        self.site.start(members)
        # The servers may refuse. The operator takes no step of theirs, because the data is on the missing volume.
        self.judge.observe()
        if not action.is_late:
            self.site.stop(members)
        for member in members:
            member.volume[action.volume].set_mounted(True)
        if action.is_late:
            self._let_servers_check_files()
            self.site.stop(members)
        self.site.start(members)
        self.judge.require_data()

    def _visit(self, action: Visit) -> None:
        members = self.site.select(action.target)
        for kind in [*[APACHE] * action.starts, self.site.kind]:
            with self._stopped(members):
                for member in members:
                    member.kind = kind
            self._write(3)
        self.judge.require_no_alarm()


def run_plan(plan: Plan, kind: str, directory: Path) -> tuple[Run, Ended | None]:
    with harness.borrowed_ports():
        run = Run(plan, kind, directory)
        return run, run.carry_out()
