"""Limits the CPU time of each server, as a container's CPU limit does."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from compat.support import harness

#: The period of Linux's CPU bandwidth control, as Docker and Kubernetes set it.
PERIOD_S = 0.1
#: The CPU controller of cgroup v1.
CONTROLLER = Path("/sys/fs/cgroup/cpu")


def _own_cgroup() -> Path | None:
    """This process's cgroup in the CPU controller, if it may create cgroups with a quota below it."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        directory = CONTROLLER / path.lstrip("/")
        if "cpu" in controllers.split(",") and (directory / "cpu.cfs_quota_us").exists():
            return directory if os.access(directory, os.W_OK) else None
    return None


@contextlib.contextmanager
def _by_cgroups(pids: Sequence[int], cores: float, parent: Path) -> Iterator[Callable[[], str]]:
    def leave(cgroup: Path) -> None:
        for pid in (cgroup / "cgroup.procs").read_text().split():
            (parent / "cgroup.procs").write_text(pid)
        cgroup.rmdir()

    def describe() -> str:
        stats = [dict(map(str.split, (cgroup / "cpu.stat").read_text().splitlines())) for cgroup in cgroups]
        share = max(int(stat["nr_throttled"]) / max(1, int(stat["nr_periods"])) for stat in stats)
        return f"{cores:g} cores each, by cgroups; the busiest server was throttled in {share:.0%} of the periods"

    cgroups = [parent / f"oxkeeper-benchmark-{pid}" for pid in pids]
    with contextlib.ExitStack() as stack:
        for pid, cgroup in zip(pids, cgroups, strict=True):
            cgroup.mkdir()
            stack.callback(leave, cgroup)
            (cgroup / "cpu.cfs_period_us").write_text(str(round(PERIOD_S * 1e6)))
            (cgroup / "cpu.cfs_quota_us").write_text(str(round(PERIOD_S * 1e6 * cores)))
            (cgroup / "cgroup.procs").write_text(str(pid))
        yield describe


@contextlib.contextmanager
def _by_signals(pids: Sequence[int], cores: float) -> Iterator[Callable[[], str]]:
    # A process that runs may use every core, so it gets a correspondingly shorter part of the period.
    running_s = PERIOD_S * min(1, cores / (os.cpu_count() or 1))
    done = threading.Event()

    def cycle() -> None:
        while not done.is_set():
            for number, seconds in ((signal.SIGSTOP, PERIOD_S - running_s), (signal.SIGCONT, running_s)):
                for pid in pids:
                    os.kill(pid, number)
                done.wait(seconds)

    thread = threading.Thread(target=cycle)
    thread.start()
    try:
        yield lambda: f"{cores:g} cores each, by signals: they run for {1000 * running_s:.0f} ms in every 100 ms"
    finally:
        done.set()
        thread.join()


def limited(
    group: harness.Ensemble, cores: float, by_signals: bool = False
) -> contextlib.AbstractContextManager[Callable[[], str]]:
    """Limits each running member to `cores` inside a `with` block, whose value describes the limit and its effect.

    It uses cgroup v1 if it may. Otherwise it stops and continues the processes with signals.
    """
    pids = [server.process.pid for server in group.running()]
    parent = None if by_signals else _own_cgroup()
    return _by_cgroups(pids, cores, parent) if parent else _by_signals(pids, cores)
