"""Plans which clients compete for which lock, and runs one process for the clients of each library.

A plan has one line for each client: its name, recipe, lock path, connect string, session timeout in milliseconds, mean
hold time in milliseconds, and seed. A name such as `kazoo-Lock-2.mobile1` starts with the name of the lock.
"""

import contextlib
import itertools
import random
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from compat.availability import curator
from compat.availability.servers import SHORT_SESSION_S
from compat.recipes.events import Event, parse

HERE = Path(__file__).resolve().parent
RECIPES = ("curator-InterProcessMutex", "curator-LeaderLatch", "kazoo-Lock", "kazoo-Election")
#: The mean hold time of each lock of a recipe. Short holds put creates into every fault, and long holds span faults.
HOLDS_MS = (1000, 16_000, 16_000, 16_000)
LOCKS = {f"{recipe}-{number}": hold_ms for recipe in RECIPES for number, hold_ms in enumerate(HOLDS_MS)}
#: The clients of each lock. A mobile client knows all members. A pinned client knows one, so it cannot escape a fault.
CLIENTS = ("mobile1", "mobile2", "pinned")


def plan(library: str, addresses: Sequence[str], seed: int) -> str:
    rng, homes = random.Random(f"{library} {seed}"), itertools.cycle(addresses)
    lines = []
    for lock, client in itertools.product(LOCKS, CLIENTS):
        if lock.startswith(library):
            hosts = next(homes) if client == "pinned" else ",".join(addresses)
            numbers = f"{1000 * SHORT_SESSION_S} {LOCKS[lock]} {rng.getrandbits(32)}"
            lines.append(f"{lock}.{client} {lock.split('-')[1]} /{lock} {hosts} {numbers}\n")
    return "".join(lines)


@contextlib.contextmanager
def running(directory: Path, addresses: Sequence[str], seed: int) -> Iterator[Callable[[], list[Event]]]:
    """Runs all clients. Yields a function that returns their events so far, in the order of time."""
    commands = {
        "curator": curator.program(HERE / "CuratorContenders.java", directory, "curator", []).command,
        "kazoo": [sys.executable, str(HERE / "kazoo_contenders.py")],
    }
    processes: dict[str, subprocess.Popen[bytes]] = {}

    def events() -> list[Event]:
        found = []
        for library, process in processes.items():
            assert process.poll() is None, f"the clients have ended; see {library}.log"
            found += parse((directory / f"{library}.events").read_text())
        return sorted(found, key=lambda event: event.time)

    with contextlib.ExitStack() as stack:
        for library, command in commands.items():
            file = directory / f"{library}.plan"
            file.write_text(plan(library, addresses, seed))
            with file.with_suffix(".events").open("ab") as output, file.with_suffix(".log").open("ab") as log:
                process = subprocess.Popen([*command, file], stdin=subprocess.PIPE, stdout=output, stderr=log)
            processes[library] = stack.enter_context(process)
            stack.callback(process.kill)
        yield events
