"""Lets each member share a small machine with a neighbor, without a memory limit that the member can see.

A hidden cgroup stands for the machine, and a private /proc/meminfo follows it. The kernel kills a process of that
cgroup once the machine is full.
"""

import contextlib
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from compat.support import harness, memory_limit

MACHINE_MIB, NEIGHBOR_MIB = 512, 240
_HIDE = 'mount -t tmpfs none /sys/fs/cgroup && mount --bind "$0" /proc/meminfo && exec "$@"'
_NEIGHBOR = """import os, signal, sys
open(sys.argv[1], "w").write(str(os.getpid()))
memory = b"x" * (int(sys.argv[2]) << 20)
signal.pause()
"""


def _write_meminfo(cgroup: Path, meminfo: Path) -> None:
    stat = dict(line.split() for line in (cgroup / "memory.stat").read_text().splitlines())
    used = sum(int(stat.get(key, 0)) for key in ("active_anon", "inactive_anon", "unevictable", "sock"))
    total, available = MACHINE_MIB << 10, max(0, (MACHINE_MIB << 10) - (used >> 10))
    # The file keeps its length, so that a reader never finds it empty.
    with meminfo.open("r+") as file:
        file.write(f"MemTotal: {total:12} kB\nMemFree: {available:12} kB\nMemAvailable: {available:12} kB\n")


@contextlib.contextmanager
def machines(group: harness.Ensemble) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Applies to the members that start inside the `with` block. Provides the neighbors' processes."""
    parent = memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    files = {memory_limit.cgroup_of(server, parent): server.directory / "meminfo" for server in group}
    for server, meminfo in zip(group, files.values(), strict=True):
        meminfo.touch()
        server.wrapper = ["unshare", "--mount", "--propagation=slave", "sh", "-c", _HIDE, str(meminfo)]
    stopping, neighbors = threading.Event(), []

    def follow() -> None:
        while not stopping.wait(0.1):
            for cgroup, meminfo in files.items():
                _write_meminfo(cgroup, meminfo)

    with contextlib.ExitStack() as stack:
        stack.enter_context(memory_limit.limited(group, parent, MACHINE_MIB))
        for cgroup, meminfo in files.items():
            words = [sys.executable, "-c", _NEIGHBOR, str(cgroup / "cgroup.procs"), str(NEIGHBOR_MIB)]
            neighbors.append(stack.enter_context(subprocess.Popen(words)))
            stack.callback(neighbors[-1].kill)
            _write_meminfo(cgroup, meminfo)
        (follower := threading.Thread(target=follow, daemon=True)).start()
        stack.callback(follower.join)
        stack.callback(stopping.set)
        yield neighbors
