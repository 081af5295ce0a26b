"""The steps and checks that the tests of all applications share."""

import contextlib
from collections.abc import Sequence
from pathlib import Path

from compat.migration.applications.jvm import Jvm
from compat.support.harness import Ensemble, until

#: The time limit of one step, such as a failover.
STEP_LIMIT_S = 90
#: The number of further writes that show that an application works. They reach each of its partitions.
WRITES_PER_STEP = 200
#: The state of a listening socket in /proc/net/tcp.
LISTENING = "0A"
#: The address 127.0.0.1 in /proc/net/tcp and in /proc/net/tcp6.
LOOPBACK = {"0100007F", "0000000000000000FFFF00000100007F"}


def wait_for_writes(load: Jvm) -> None:
    """Waits until the application has acknowledged further writes of its client."""
    wanted = int(load.ask("count")) + WRITES_PER_STEP
    until(lambda: int(load.ask("count")) >= wanted, STEP_LIMIT_S, f"{wanted} writes are acknowledged")


def kill_leader(group: Ensemble, load: Jvm, request: str) -> None:
    """Kills the ensemble's leader, and restarts it after the application has served `request` without it."""
    leader = group.leader()
    leader.kill()
    group.wait_serving()
    load.ask(request)
    wait_for_writes(load)
    leader.start()
    group.wait_serving()


def assert_listens_on_loopback(processes: Sequence[Jvm]) -> None:
    """Checks that no other host can reach the application, which runs without authentication."""
    descriptors = set()
    for jvm in processes:
        for link in Path(f"/proc/{jvm.process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                descriptors.add(link.readlink().name)
    hosts = set()
    for table in Path("/proc/net").glob("tcp*"):
        for line in table.read_text().splitlines()[1:]:
            fields = line.split()
            address, state, inode = fields[1], fields[3], fields[9]
            if state == LISTENING and f"socket:[{inode}]" in descriptors:
                hosts.add(address.partition(":")[0])
    assert hosts and hosts <= LOOPBACK, f"the application listens on {hosts}"
