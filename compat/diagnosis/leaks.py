"""Runs every diagnostic command and page on an ensemble with leaked ephemerals and watches.

Each must give its answer, and may raise no member's peak memory by more than 16 MiB. One session has half of the
leaks, and a hundred sessions share the rest. All watches are on one member.
"""

import argparse
import re
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from compat.diagnosis.scene import Scene
from compat.support import bulk
from compat.support.measure import memory_mib
from compat.support.rawclient import ops
from compat.support.report import progress, table

MAX_GROWTH_MIB = 16
SESSION_MS = 3_600_000
SMALL_SESSIONS = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--ephemerals", type=int, default=1_000_000, help="there are twice as many watches")


def _leak(scene: Scene, parent: str, ephemerals: int) -> str:
    """Creates ephemerals, and twice as many watches on paths of their own. Returns the session's id."""
    client = scene.client(timeout_ms=SESSION_MS)
    bulk.call_all(client, [ops.create(parent)])
    bulk.create_many(client, ephemerals, ops.create(f"{parent}/instance-########", flags=ops.EPHEMERAL))
    paths = [f"{parent}/watched-{number}" for number in range(2 * ephemerals)]
    for start in range(0, len(paths), bulk.BATCH):
        bulk.call_all(client, [ops.set_watches(0, exist=paths[start : start + bulk.BATCH])])
    return f"{client.session:#x}"


def _contend(scene: Scene) -> str:
    """Creates a lock with a waiter. Returns the holder's session id."""
    holder, waiter = (scene.client(timeout_ms=SESSION_MS) for _ in range(2))
    holder.call(*ops.create("/stuck")).ok()
    contend = ops.create(f"/stuck/{'a' * 32}__lock__", flags=ops.EPHEMERAL_SEQUENTIAL)
    held = holder.call(*contend).ok()
    bulk.call_all(waiter, [contend, ops.exists(held, watch=True)])
    return f"{holder.session:#x}"


def _measure(scene: Scene, ask: Callable[[], str], expected: str) -> tuple[float, float, bool]:
    """Returns the seconds, the largest growth of a member in MiB, and whether the answer has the expected text."""
    for server in scene.ensemble:
        # This resets the peak of the resident memory.
        Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")
    before, began = {server: memory_mib(server, "VmRSS") for server in scene.ensemble}, time.monotonic()
    answer = ask()
    seconds = time.monotonic() - began
    # The page Watches shows only the first watches of a long list, and says so.
    is_answered = expected in answer.replace(",", "") and not re.search("Cannot show (?!all watches)", answer)
    if not is_answered:
        progress(f"This answer is incomplete, or lacks {expected!r}:\n{answer[-3000:]}")
    return seconds, max(memory_mib(server, "VmHWM") - mib for server, mib in before.items()), is_answered


def run(arguments: argparse.Namespace, directory: Path) -> None:
    half = arguments.ephemerals // 2
    with Scene(directory, disk_mib=4096) as scene:
        scene.configure({"maxSessionTimeout": SESSION_MS})
        scene.start()
        large = _leak(scene, "/large", half)
        small = [_leak(scene, f"/small-{number}", half // SMALL_SESSIONS) for number in range(SMALL_SESSIONS)][0]
        holder = _contend(scene)
        for server in scene.ensemble:
            scene.client(server, sync=True).close()
        commands = {
            "status": str(4 * half + 1),
            "top --once": "127.0.0.1",
            "top --hot-paths --every 1s": "",
            "events": "lead",
            "sessions": str(half),
            "sessions --by-host": str(2 * half + 2),
            "sessions --ended": "0x",
            "sessions --path /stuck": holder,
            f"sessions --long --session {small}": "/small-0/instance-",
            f"sessions --long --session {large}": "/large/instance-",
            "watches": "/watched-",
            "watches --long --path /stuck": "__lock__",
            f"watches --session {small}": "/small-0/watched-",
            "locks": "/stuck",
            "locks /stuck": holder,
            "locks /large": "/large",
            "sizes": "large",
            "sizes /large": "instance-",
            "migrate verify": "",
            f"debug bundle {scene.follower.config} --seconds 1s -f {directory}/bundle.tar.gz": "bundle.tar.gz",
        }
        pages = {
            "": "leader",
            "timeline": "Watches",
            "load": "Hosts",
            "sessions": str(half),
            "ended": "0x",
            "watches": "/watched-",
            f"session?id={holder}": "__lock__",
            f"session?id={small}": "/small-0/instance-",
            f"session?id={large}": "/large/instance-",
            "data?path=/": "large",
            "data?path=/large": str(half),
            "data?path=/large/instance-00000001": large,
            "sizes?path=/": "large",
            "search?path=/&text=stuck": "/stuck",
            "locks": "/stuck",
            "locks?path=/stuck": holder,
            "locks?path=/large": "/large",
        }

        def output(line: str) -> str:
            result = scene.command(*line.split())
            # This command declines to list so many children, with the exit code 1.
            has_failed = result.code > (line == "locks /large")
            return result.output + (f"Cannot show it: the exit code is {result.code}." if has_failed else "")

        results = {line: _measure(scene, partial(output, line), text) for line, text in commands.items()}
        results |= {f"/{page}": _measure(scene, partial(scene.page, page), text) for page, text in pages.items()}
    rows = [[name, f"{s:.1f}", f"{mib:.1f}", "yes" if ok else "no"] for name, (s, mib, ok) in results.items()]
    header = ["command or page", "seconds", "growth in MiB", "answered"]
    table(f"With {2 * half:,} ephemerals and {4 * half:,} watches.", header, rows)
    assert all(ok and mib <= MAX_GROWTH_MIB for _, mib, ok in results.values()), "an answer is missing or too costly"
