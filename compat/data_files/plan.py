"""The setup and the operator's actions that a seed stands for. A plan does not depend on the kind of server."""

import random
from dataclasses import dataclass
from typing import Literal, TypeVar

T = TypeVar("T")
#: The servers that an action applies to. A standalone server has every role.
Target = Literal["all", "leader", "follower"]
Tool = Literal["tar", "cp", "rsync"]
TOOLS: tuple[Tool, ...] = ("tar", "cp", "rsync")
#: The files that a backup takes: all, the newest snapshot and log, or only the newest snapshot.
Selection = Literal["all", "newest", "snapshot", "snapshot as snapshot.0"]
#: With one directory, both names mean dataDir.
VolumeName = Literal["data", "logs"]


@dataclass(frozen=True)
class Setup:
    members: int = 1
    has_log_dir: bool = False
    has_autopurge: bool = False
    #: Busy clients write between the steps of an action, such as between two files of a copy.
    is_busy: bool = False
    #: The setting snapCount, or None for its default.
    snap_count: int | None = None


@dataclass(frozen=True)
class Write:
    count: int


@dataclass(frozen=True)
class Restart:
    """Restarts the servers `times` times, with a write after each."""

    target: Target = "all"
    is_kill: bool = False
    is_rolling: bool = False
    times: int = 1


@dataclass(frozen=True)
class WeekPasses:
    """Makes all present files old for a clean-up by age."""


@dataclass(frozen=True)
class CleanUp:
    """Deletes the old logs and snapshots, all old files, or all but the newest `keep` logs and snapshots."""

    by: Literal["age", "age of any file", "count"]
    target: Target
    is_running: bool
    keep: int = 3


@dataclass(frozen=True)
class Backup:
    """Copies files of one server. The job for `snapshot` restarts all servers first, to get a current one."""

    files: Selection
    tool: Tool
    target: Target
    is_running: bool


@dataclass(frozen=True)
class Restore:
    """Copies the last backup into the servers, and then starts or restarts them."""

    target: Target
    is_new: bool
    is_running: bool
    deletes_first: bool
    #: Whether running servers have time to check their files after each command.
    is_slow: bool = False
    is_kill: bool = False


@dataclass(frozen=True)
class Move:
    """Moves a directory to a new disk: `mv` and a symbolic link, or a copy that is mounted over the old files."""

    volume: VolumeName
    by: Literal["link", "mount"]
    target: Target
    is_running: bool


@dataclass(frozen=True)
class MissingMount:
    """Starts servers without a volume. It is mounted while they run if `is_late`, and otherwise after a stop."""

    volume: VolumeName
    target: Target
    is_late: bool


@dataclass(frozen=True)
class Visit:
    """Apache ZooKeeper runs on the files, is started `starts` times, and hands them back."""

    target: Target
    starts: int


Action = Write | Restart | WeekPasses | CleanUp | Backup | Restore | Move | MissingMount | Visit


@dataclass(frozen=True)
class Plan:
    seed: int
    setup: Setup
    actions: tuple[Action, ...]

    def __str__(self) -> str:
        lines = [f"  {index}. {action}" for index, action in enumerate(self.actions)]
        return "\n".join([f"  {self.setup}", *lines])


def cause(action: Action) -> str:
    """Describes an action without its details, for the counts of the summary."""
    state = "running" if getattr(action, "is_running", False) else "stopped"
    match action:
        case CleanUp():
            return f"clean-up by {'count' if action.by == 'count' else 'age'}, {state}"
        case Backup():
            files = {"all": "all files", "newest": "the newest files"}.get(action.files, f"a {action.files}")
            return f"backup of {files}" + (f", {state}" if action.files == "all" else "")
        case Restore():
            is_empty = action.deletes_first or (action.is_new and not action.is_running)
            return f"restore {'into emptied directories' if is_empty else 'over other files'}, {state}"
        case Move():
            return f"move, {state}"
        case MissingMount():
            return "late mount" if action.is_late else "missing mount"
        case Visit():
            return "visit of Apache ZooKeeper"
    return "writes and restarts"


class _Planner:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.setup = Setup(
            members=3 if self.chance(0.4) else 1,
            has_log_dir=self.chance(0.5),
            has_autopurge=self.chance(0.3),
            is_busy=self.chance(0.5),
            snap_count=40 if self.chance(0.3) else None,
        )
        # All actions on volumes concern the same one, so that they interact.
        self.volume: VolumeName = "logs" if self.setup.has_log_dir and self.chance(0.6) else "data"
        self.actions: list[Action] = [self.write()]

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def pick(self, weights: dict[T, int]) -> T:
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def target(self, all_weight: int) -> Target:
        """`all_weight` compares with a weight of 1 for the leader and 1 for a follower."""
        weights: dict[Target, int] = {"all": all_weight, "leader": 1, "follower": 1}
        return self.pick(weights) if self.setup.members > 1 else "all"

    def write(self) -> Write:
        return Write(self.pick({3: 2, 20: 2, 70: 1}))

    def routine(self) -> None:
        """Adds the writes and restarts of ordinary days."""
        if self.chance(0.45):
            times = self.pick({1: 4, 2: 1, 4: 2 if self.setup.members == 1 else 0})
            self.actions.append(Restart(self.target(4), self.chance(0.4), self.chance(0.5), times))
        if self.chance(0.7):
            self.actions.append(self.write())

    def clean_up_by_count(self) -> None:
        self.routine()
        self.actions.append(CleanUp("count", self.target(6), self.chance(0.5), self.pick({1: 1, 2: 1, 3: 2})))

    def clean_up_by_age(self) -> None:
        self.actions.append(WeekPasses())
        self.routine()
        by: Literal["age", "age of any file"] = "age" if self.chance(0.6) else "age of any file"
        self.actions.append(CleanUp(by, self.target(4), self.chance(0.7)))

    def backup(self) -> None:
        weights: dict[Selection, int] = {"all": 12, "newest": 5, "snapshot": 2, "snapshot as snapshot.0": 2}
        files, tool = self.pick(weights), self.rng.choice(TOOLS)
        target: Target = "leader" if self.chance(0.6) else "follower"
        self.actions.append(Backup(files, tool, target, self.chance(0.7)))

    def restore(self) -> None:
        if not any(isinstance(action, Backup) for action in self.actions) or self.chance(0.5):
            self.backup()
            self.routine()
        is_new, is_running, deletes_first = self.chance(0.4), self.chance(0.4), self.chance(0.8)
        is_slow, is_kill = self.chance(0.6), self.chance(0.5)
        self.actions.append(Restore(self.target(10), is_new, is_running, deletes_first, is_slow, is_kill))

    def move(self) -> None:
        by: Literal["link", "mount"] = "link" if self.chance(0.4) else "mount"
        self.actions.append(Move(self.volume, by, self.target(6), self.chance(0.4)))

    def missing_mount(self) -> None:
        if self.chance(0.3):
            self.move()
            self.routine()
        self.actions.append(MissingMount(self.volume, self.target(4), self.chance(0.5)))

    def visit(self) -> None:
        self.actions.append(Visit(self.target(1), self.pick({1: 1, 2: 1})))


def plan_of(seed: int) -> Plan:
    """One to three disruptions between ordinary days. The last restart shows what the files hold."""
    planner = _Planner(seed)
    weights = {
        planner.restore: 36,
        planner.clean_up_by_count: 17,
        planner.clean_up_by_age: 12,
        planner.missing_mount: 18,
        planner.move: 11,
        planner.backup: 2,
        planner.visit: 4,
    }
    for _ in range(planner.pick({1: 4, 2: 4, 3: 1})):
        planner.routine()
        planner.pick(weights)()
    return Plan(seed, planner.setup, (*planner.actions, planner.write(), Restart(is_kill=planner.chance(0.5))))
