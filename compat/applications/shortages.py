"""Shortages of memory and of disk space that a test begins and ends, and the table of what applications do in them."""

import contextlib
import itertools
import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from compat.console.processes import SUPER
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.servers import LIMIT_S, connect

#: An application must work again this soon after there is room.
RECOVERY_S = 60
#: A shortage lasts this long, unless the application works before. It covers the expiry of a killed process's session.
SHORTAGE_S = 40
RESOURCES = ("memory", "disk")
_FULL = 3
_DISK_MIB = 256
_FILLER = "/filler"


@dataclass(frozen=True)
class Outcome:
    """What an application has done in one shortage."""

    worked_meanwhile: bool
    recovery_s: float
    #: The parts of the application that did not work at the end of the shortage.
    waiting: str

    def __str__(self) -> str:
        if self.worked_meanwhile:
            return "works during the shortage"
        return f"waits during the shortage ({self.waiting}), and works {self.recovery_s:.0f} s after there is room"


@contextlib.contextmanager
def prepared(group: harness.Ensemble) -> Iterator[None]:
    """Gives the members that start inside the `with` block 128 MiB, a small disk and a super user."""
    with contextlib.ExitStack() as stack:
        for server in group:
            server.data.mkdir(exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={_DISK_MIB}m", "tmpfs", server.data], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", server.data], check=True)
            server.settings |= {
                "oxkeeper.memoryLimit": "128MiB",
                "autopurge.purgeInterval": 1,
                "preAllocSize": 1024,
                "4lw.commands.whitelist": "*",
                "DigestAuthenticationProvider.superDigest": wire.digest_id(SUPER.encode()),
            }
        stack.callback(group.kill_all)
        yield


def _levels(group: harness.Ensemble, resource: str) -> set[int]:
    return {int(server.metrics().get(f"zk_guard_{resource}_level", -1)) for server in group}


@contextlib.contextmanager
def _super_user(group: harness.Ensemble) -> Iterator[wire.Client]:
    with connect(group.leader()) as client:
        client.call(*wire.auth("digest", SUPER.encode())).ok()
        yield client


@contextlib.contextmanager
def _full_memory(group: harness.Ensemble) -> Iterator[None]:
    """The super user fills the memory, because the guard stops any other client before it is full."""
    with _super_user(group) as client:
        client.call(*wire.create(_FILLER)).ok()
        for count in itertools.count(1):
            client.call(*wire.create(f"{_FILLER}/{count}", bytes(500_000))).ok()
            client.log.clear()
            if int(group.leader().metrics()["zk_guard_memory_level"]) == _FULL:
                break
        # The level ends a little below its threshold, and the overhead of the writes goes away.
        for more in range(count + 1, count + 5):
            client.call(*wire.create(f"{_FILLER}/{more}", bytes(500_000))).ok()
    yield
    with _super_user(group) as client:
        for number in range(1, count + 5):
            client.call(*wire.delete(f"{_FILLER}/{number}")).ok()
        client.call(*wire.delete(_FILLER)).ok()


@contextlib.contextmanager
def full_disks(group: harness.Ensemble) -> Iterator[None]:
    """Another program takes all space that becomes free, also by a purge."""

    def keep_filling() -> None:
        while not stopping.wait(0.5):
            for server in group:
                with (server.data / "foreign").open("ab") as file, contextlib.suppress(OSError):
                    if (more := shutil.disk_usage(server.data).free - (256 << 10)) > 0:
                        os.posix_fallocate(file.fileno(), file.tell(), more)

    stopping, filler = threading.Event(), threading.Thread(target=keep_filling)
    filler.start()
    try:
        harness.until(lambda: _levels(group, "disk") == {_FULL}, LIMIT_S, "the disks are full")
        yield
    finally:
        stopping.set()
        filler.join()
    for server in group:
        (server.data / "foreign").unlink()


def survive(
    group: harness.Ensemble,
    resource: str,
    strike: Callable[[], object],
    works: Callable[[], object],
    waiting: Callable[[], str] = lambda: "as a whole",
) -> Outcome:
    """Calls `strike` during a shortage, which makes an application fail over or start, and waits until it `works`."""

    def is_short() -> bool:
        # A member that restarts or purges has some disk space until the other program takes it.
        return min(_levels(group, resource)) >= _FULL - 1

    with {"memory": _full_memory, "disk": full_disks}[resource](group):
        strike()
        end = time.monotonic() + SHORTAGE_S
        while not (worked := bool(works()) and is_short()) and time.monotonic() < end:
            time.sleep(0.5)
        parts = waiting()
        assert all(server.alive() for server in group), "a member has ended"
        harness.until(is_short, LIMIT_S, f"the shortage of {resource} still lasts")
    began = time.monotonic()
    harness.until(works, RECOVERY_S, f"the application works after the shortage of {resource}")
    outcome = Outcome(worked, time.monotonic() - began, parts)
    harness.until(lambda: max(_levels(group, resource)) <= 1, LIMIT_S, "the guard lifts")
    return outcome
