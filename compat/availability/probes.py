"""Probes that run beside a benchmark, and show whether the disk or the machine caused a pause.

Each probe has a process of its own. It repeats one small action, and records when that action was slow.
"""

import contextlib
import mmap
import multiprocessing
import os
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect

#: The time between two actions of a probe.
INTERVAL_S = 0.01
#: A probe records an action that takes longer than this.
SLOW_S = 0.005
#: A longer wait of a client is reported as a pause.
PAUSE_S = 0.05

Action = Callable[[], object]


class Span(NamedTuple):
    """A time on the monotonic clock, which all processes share."""

    begin: float
    end: float

    @property
    def seconds(self) -> float:
        return self.end - self.begin

    def overlap(self, others: Sequence[Span]) -> float:
        return sum(max(0.0, min(self.end, other.end) - max(self.begin, other.begin)) for other in others)


def pauses(spans: Sequence[Span]) -> list[Span]:
    """The spans above `PAUSE_S`. Those that overlap are merged."""
    merged: list[Span] = []
    for span in sorted(span for span in spans if span.seconds > PAUSE_S):
        if merged and span.begin <= merged[-1].end:
            merged[-1] = Span(merged[-1].begin, max(merged[-1].end, span.end))
        else:
            merged.append(span)
    return merged


def disk_write(directory: Path) -> Action:
    """Overwrites and flushes one block of a file that no server uses."""
    file = os.open(directory / "disk-probe", os.O_CREAT | os.O_WRONLY | os.O_DSYNC, 0o600)
    return partial(os.pwrite, file, bytes(mmap.PAGESIZE), 0)


def znode_write(port: int) -> Action:
    client = connect(port)
    client.call(*ops.create("/probe"))

    def write() -> None:
        opcode, body = ops.set_data("/probe")
        client.call(opcode, body, timeout=LIMIT_S).ok()
        client.log.clear()

    return write


def wake_up() -> Action:
    """Does nothing, so it is slow only if its process gets no CPU."""
    return lambda: None


def _repeat(prepare: Callable[[], Action], control: Connection) -> None:
    action = prepare()
    action()
    control.send(None)
    slow = []
    due = time.monotonic() + INTERVAL_S
    while not control.poll(INTERVAL_S):
        action()
        span = Span(due, time.monotonic())
        if span.seconds > SLOW_S:
            slow.append(span)
        due = span.end + INTERVAL_S
    control.send(slow)


@contextlib.contextmanager
def probe(prepare: Callable[[], Action]) -> Iterator[list[Span]]:
    """Repeats an action during the `with` block. The list of the slow ones is filled in at the end."""
    control, childs_end = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=_repeat, args=(prepare, childs_end), daemon=True)
    process.start()
    childs_end.close()
    slow: list[Span] = []
    try:
        control.recv()
        yield slow
        control.send(None)
        slow += control.recv()
    finally:
        process.kill()
        process.join()


class Machine(NamedTuple):
    """The times at which the disk was slow, and at which an idle process got no CPU."""

    disk: list[Span]
    cpu: list[Span]

    def cause(self, pause: Span) -> str:
        """Names the probe that waited for at least half of `pause`. A lack of CPU delays both probes."""
        if pause.overlap(self.cpu) >= pause.seconds / 2:
            return "CPU"
        return "disk" if pause.overlap(self.disk) >= pause.seconds / 2 else "server"

    def describe(self, pause: Span) -> str:
        disk_ms, cpu_ms = (pause.overlap(spans) * 1000 for spans in self)
        waits = f"the disk probe waited {disk_ms:.0f} ms, and the CPU probe {cpu_ms:.0f} ms"
        return f"a pause of {pause.seconds * 1000:.0f} ms ({self.cause(pause)}): {waits}"


@contextlib.contextmanager
def machine_probes(directory: Path) -> Iterator[Machine]:
    with probe(partial(disk_write, directory)) as disk, probe(wake_up) as cpu:
        yield Machine(disk, cpu)
