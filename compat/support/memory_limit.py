"""Limits the memory of each server with a cgroup, as a container's memory limit does."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from compat.support import harness
from compat.support.measure import memory_mib
from compat.support.needs import needs

#: The root of cgroup v2, and the memory controller of cgroup v1.
ROOT = Path("/sys/fs/cgroup")
CONTROLLER = ROOT / "memory"
NEEDS_CGROUP = "a memory limit needs root and a memory controller of cgroups"


@needs("root")
def own_cgroup() -> Path | None:
    """A cgroup of this process below which it may create cgroups with a memory limit."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "memory" in controllers.split(","):
            directory = CONTROLLER / path.lstrip("/")
            return directory if os.access(directory, os.W_OK) else None
        if not controllers:
            # In version 2, a cgroup with processes cannot pass a controller on, unless it is the root.
            own = ROOT / path.lstrip("/")
            for directory in (own, *own.parents):
                passed_on = directory / "cgroup.subtree_control"
                if os.access(passed_on, os.W_OK) and "memory" in passed_on.read_text().split():
                    return directory
    return None


def cgroup_of(server: harness.Server, parent: Path) -> Path:
    """The cgroup that `limited` gives a server."""
    return parent / f"oxkeeper-test-{os.getpid()}-{server.client_port}"


def _set_limit(cgroup: Path, limit: int) -> None:
    is_v2 = (cgroup / "memory.max").exists()
    (cgroup / ("memory.max" if is_v2 else "memory.limit_in_bytes")).write_text(str(limit))
    swap = cgroup / ("memory.swap.max" if is_v2 else "memory.swappiness")
    if swap.exists():
        swap.write_text("0")


def _remove(cgroup: Path) -> None:
    # The process that delays a server's disk ends shortly after the server.
    harness.until(lambda: not (cgroup / "cgroup.procs").read_text(), 30, f"{cgroup} is empty")
    cgroup.rmdir()


@contextlib.contextmanager
def limited(group: harness.Ensemble, parent: Path, mebibytes: int | list[int]) -> Iterator[None]:
    """Gives each member that starts inside the `with` block a cgroup below `parent`. Kills the members at the end."""
    limits = mebibytes if isinstance(mebibytes, list) else [mebibytes for _ in group]
    with contextlib.ExitStack() as stack:
        for server, limit in zip(group, limits, strict=True):
            cgroup = cgroup_of(server, parent)
            cgroup.mkdir()
            stack.callback(_remove, cgroup)
            _set_limit(cgroup, limit << 20)
            server.wrapper = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(cgroup / "cgroup.procs"), *server.wrapper]
        stack.callback(group.kill_all)
        yield


def peak_mebibytes(server: harness.Server) -> int:
    """The highest resident memory of a running server."""
    return int(memory_mib(server, "VmHWM"))
