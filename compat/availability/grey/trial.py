"""Runs one cell once. The campaign starts this program in new network and mount namespaces.

    python -m compat.availability.grey.trial CELL KIND SEED DIRECTORY OUTPUT

It works in DIRECTORY, and leaves `run.json` and the servers' logs in OUTPUT.
"""

import contextlib
import fcntl
import itertools
import os
import shutil
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

from compat.availability.grey import network
from compat.availability.grey.cells import CELLS, Cell
from compat.availability.grey.clients import IDLE
from compat.availability.grey.results import Run
from compat.availability.grey.scene import WRITE, Scene, wait_for
from compat.support import harness, memory_limit
from compat.support.servers import LIMIT_S, is_apache
from compat.support.testbed import Volume

#: The clients go on writing for this long after the fault, because its harm can come late.
AFTERMATH_S = 15
#: A lock counts as never freed if it is still held this long after both the fault and its session timeout.
LOCK_LIMIT_S = 30
#: The last write of a client counts as failed after this time.
LAST_WRITE_LIMIT_S = 10
#: A run proves nothing if the machine has kept its clients from running for this long.
MAX_STARVATION_S = 0.5
#: The throughput of a member's volume.
VOLUME_BYTES_PER_S = 250_000_000


def _watch_machine(run: Run) -> None:
    while True:
        due = time.monotonic() + 0.2
        time.sleep(0.2)
        if (late_s := time.monotonic() - due) > MAX_STARVATION_S:
            run.problem = f"the machine is too busy: the clients did not run for {late_s:.1f} s"


def _wait_for_locks(scene: Scene) -> dict[str, float | None]:
    """Returns the seconds by which each lock has outlived its dead holder's session timeout."""
    began = time.monotonic()
    time.sleep(AFTERMATH_S)
    for client in scene.clients:
        client.begin(IDLE)

    def is_settled() -> bool:
        held = [holder for holder in scene.holders if holder.name not in scene.freed_at]
        return all(time.monotonic() > max(began, it.died_at or 0) + it.granted_s + LOCK_LIMIT_S for it in held)

    wait_for(is_settled, 3 * LIMIT_S)
    return {
        it.name: round(scene.freed_at[it.name] - it.died_at - it.granted_s, 2) if it.name in scene.freed_at else None
        for it in scene.holders
        if it.died_at
    }


def _measure(cell: Cell, scene: Scene, run: Run) -> None:
    """Applies the fault. Some clients die with a lock directly before it, and one directly after it."""
    scene.start_clients()
    early = [scene.add_client("dead", home, seconds) for home in (scene.victim, scene.healthy) for seconds in (4, 10)]
    early.append(scene.add_client("dead", scene.healthy, 40))
    late = scene.add_client("dead-later", scene.healthy, 4)
    assert wait_for(lambda: all(client.has_session for client in scene.clients), LIMIT_S), "a client got no session"
    time.sleep(scene.random.uniform(3, 5))
    for client in early:
        scene.kill_with_lock(client)
    assert wait_for(lambda: all(client.died_at for client in early), LIMIT_S), "a client got no lock"
    for client in scene.clients:
        assert not client.suffered.disconnects, "a client was disconnected before the fault"
        client.suffered.gap_s = 0

    threading.Thread(target=_watch_machine, args=(run,), daemon=True).start()
    scene.log("the fault begins")
    cell.fault.apply(scene)
    scene.log(f"the fault is over, and the load average is {os.getloadavg()[0]:.1f}")
    scene.kill_with_lock(late)
    run.locks = _wait_for_locks(scene)

    # An idle client may not know yet that its session has expired. A write finds out.
    for client in scene.clients:
        if client not in scene.holders:
            client.die_after(WRITE)
    wait_for(lambda: all(client.died_at for client in scene.clients), LAST_WRITE_LIMIT_S)
    for client in scene.clients:
        if not client.died_at:
            assert client.is_alive(), f"the thread of {client.name} has failed"
            scene.log(f"{client.name} still cannot write")
            client.suffered.failures += 1
        run.clients.append(client.outcome())
    run.crashes = sum(member.process is not None and not member.alive() for member in scene.members)
    scene.log(f"the last zxid is {scene.healthy.srvr().get('Zxid', 'unknown')}")


def _limit_memory(scene: Scene, mebibytes: int, directory: Path) -> contextlib.AbstractContextManager[None]:
    parent = memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    group = harness.Ensemble([], directory)
    group.servers = [member for member in scene.members if not is_apache(member.kind)]
    return memory_limit.limited(group, parent, mebibytes)


def _mount_volumes(scene: Scene, stack: contextlib.ExitStack) -> list[Volume]:
    volumes = [stack.enter_context(Volume(member.data, "ext4")) for member in scene.members]
    # The servers must end before their volumes.
    stack.callback(harness.end_all)
    return volumes


@contextlib.contextmanager
def _turn_to_start(scratch: Path, kind: str) -> Iterator[None]:
    """Lets one ensemble of a kind start for each core, because many starting JVMs would starve the other runs."""
    for slot in itertools.cycle(range(os.cpu_count() or 1)):
        with (scratch / f"{kind}.{slot}.lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                time.sleep(0.1)
                continue
            yield
            return


def main() -> None:
    name, kind, seed = sys.argv[1:4]
    directory, output = map(Path, sys.argv[4:])
    cell = CELLS[name]
    run, mebibytes = Run(repr(cell)), cell.configuration.memory_mib
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.ExitStack() as stack:
        stack.callback(harness.end_all)
        try:
            # Files in memory keep the pauses of the real disk out, but would count against a memory limit.
            if not mebibytes:
                network.run("mount", "-n", "-t", "tmpfs", "tmpfs", str(directory))
            scene = Scene(kind, cell.victim, cell.configuration, int(seed), directory)
            run.events = scene.events
            cell.fault.prepare(scene)
            if mebibytes:
                stack.enter_context(_limit_memory(scene, mebibytes, directory))
            latency_ms = cell.configuration.device_latency_ms
            volumes = _mount_volumes(scene, stack) if latency_ms else []
            with _turn_to_start(directory.parent, kind):
                scene.start_members()
                if cell.configuration.log_mb:
                    scene.fill_log(cell.configuration.log_mb)
            for volume in volumes:
                volume.set_speed(latency_ms or 0, bytes_per_s=VOLUME_BYTES_PER_S)
            _measure(cell, scene, run)
        except Exception as error:
            traceback.print_exc()
            run.problem = str(error) or repr(error)
        for log in directory.glob("server*/server.log"):
            shutil.copy(log, output / f"{log.parent.name}.log")
        run.save(output / "run.json")


if __name__ == "__main__":
    main()
