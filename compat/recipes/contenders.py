"""Plans which clients compete for which lock, and runs one process for the clients of each library.

A plan has one line for each client: its name, recipe, lock path, connect string, session timeout in milliseconds, mean
hold time in milliseconds, seed, and the naming of the lock's znodes. A name such as `kazoo-Lock-2.mobile1` starts with
the name of the lock. On a lock that libraries share, the library follows it, as in `shared-all-0.kazoo-Lock.mobile`.
"""

import contextlib
import itertools
import os
import random
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from compat.availability import curator
from compat.recipes.events import Event, parse
from compat.support import harness
from compat.support.servers import SHORT_SESSION_S

HERE = Path(__file__).resolve().parent
#: Each of these recipes has locks of its own.
RECIPES = ("curator-InterProcessMutex", "curator-LeaderLatch", "kazoo-Lock", "kazoo-Election")
#: Oxkeeper's recipes, which compete for every shared lock. The library `command` is `oxkeeper lock`.
OURS = ("oxkeeper-Lock", "oxkeeper-Election", "command-lock")
#: The kinds of shared locks, each with its naming and its other recipes. Only `shared-all` needs settings in those.
SHARED = {
    "shared-all": ("curator-mutex", ("curator-InterProcessMutex", "kazoo-Lock", "kazoo-Election")),
    "shared-mutex": ("curator-mutex", ("curator-InterProcessMutex", "curator-LeaderSelector")),
    "shared-latch": ("curator-latch", ("curator-LeaderLatch",)),
    "shared-kazoo": ("kazoo", ("kazoo-Lock", "kazoo-Election")),
}
#: The mean hold time of each lock of a recipe. Short holds put creates into every fault, and long holds span faults.
HOLDS_MS = (1000, 16_000, 16_000, 16_000)
SEPARATE_LOCKS = {f"{recipe}-{number}": hold_ms for recipe in RECIPES for number, hold_ms in enumerate(HOLDS_MS)}
SHARED_LOCKS = {f"{kind}-{number}": hold_ms for kind in SHARED for number, hold_ms in enumerate((1000, 10_000))}
LOCKS = SEPARATE_LOCKS | SHARED_LOCKS
#: The clients of each lock. A mobile client knows all members. A pinned client knows one, so it cannot escape a fault.
CLIENTS = ("mobile1", "mobile2", "pinned")


def _clients(lock: str) -> list[tuple[str, str, str]]:
    """The name, the recipe and the naming of each client of a lock."""
    kind = lock.rpartition("-")[0]
    if kind not in SHARED:
        return [(f"{lock}.{client}", kind, "own") for client in CLIENTS]
    naming, others = SHARED[kind]
    clients = [(recipe, "mobile") for recipe in (*OURS, *others)] + [(recipe, "pinned") for recipe in OURS]
    return [(f"{lock}.{recipe}.{client}", recipe, naming) for recipe, client in clients]


def plan(library: str, addresses: Sequence[str], seed: int, locks: Mapping[str, int]) -> str:
    rng, homes = random.Random(f"{library} {seed}"), itertools.cycle(addresses)
    lines = []
    for lock, hold_ms in locks.items():
        for name, recipe, naming in _clients(lock):
            if recipe.startswith(library):
                hosts = next(homes) if name.endswith("pinned") else ",".join(addresses)
                numbers = f"{1000 * SHORT_SESSION_S} {hold_ms} {rng.getrandbits(32)}"
                lines.append(f"{name} {recipe.split('-')[1]} /{lock} {hosts} {numbers} {naming}\n")
    return "".join(lines)


def _rust_program() -> str:
    """Finds the Rust clients next to the server, or else where `cargo xtask test` builds them."""
    folder = harness.binary().resolve().parent
    for program in (folder / "lock-contenders", folder.parent / "quick/lock-contenders"):
        if program.exists():
            return str(program)
    raise AssertionError(f"{folder} has no lock-contenders; run `cargo build --release -p oxkeeper -p oxkeeper-bench`")


def _kill_group(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def running(
    directory: Path, addresses: Sequence[str], seed: int, locks: Mapping[str, int] = SEPARATE_LOCKS
) -> Iterator[Callable[[], list[Event]]]:
    """Runs the clients of `locks`. Yields a function that returns their events so far, in the order of time."""
    commands = {
        "curator": curator.program(HERE / "CuratorContenders.java", directory, "curator", []).command,
        "kazoo": [sys.executable, str(HERE / "kazoo_contenders.py")],
    }
    if locks.keys() & SHARED_LOCKS.keys():
        commands["oxkeeper"] = [_rust_program()]
        commands["command"] = [sys.executable, "-m", "compat.recipes.command_contenders"]
    environment = os.environ | {"PYTHONPATH": str(harness.COMPAT.parent)}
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
            file.write_text(plan(library, addresses, seed, locks))
            with file.with_suffix(".events").open("ab") as output, file.with_suffix(".log").open("ab") as log:
                process = subprocess.Popen(
                    [*command, file], stdin=subprocess.PIPE, stdout=output, stderr=log, env=environment, process_group=0
                )
            processes[library] = stack.enter_context(process)
            stack.callback(_kill_group, process)
        yield events
