"""Limits the memory of each server with a cgroup, as a container's memory limit does."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from compat.support import harness
from compat.support.measure import memory_mib

#: The memory controller of cgroup v1.
CONTROLLER = Path("/sys/fs/cgroup/memory")


def own_cgroup() -> Path | None:
    """This process's cgroup in the memory controller, if it may create cgroups below it."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        directory = CONTROLLER / path.lstrip("/")
        if "memory" in controllers.split(",") and os.access(directory, os.W_OK):
            return directory
    return None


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
            cgroup = parent / f"oxkeeper-test-{os.getpid()}-{server.client_port}"
            cgroup.mkdir()
            stack.callback(_remove, cgroup)
            (cgroup / "memory.limit_in_bytes").write_text(str(limit << 20))
            (cgroup / "memory.swappiness").write_text("0")
            server.wrapper = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(cgroup / "cgroup.procs"), *server.wrapper]
        stack.callback(group.kill_all)
        yield


def peak_mebibytes(server: harness.Server) -> int:
    """The highest resident memory of a running server."""
    return int(memory_mib(server, "VmHWM"))
