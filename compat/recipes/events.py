"""Reads the output of the client programs, and finds the periods in which two clients held one lock.

Each line has a monotonic time in seconds, a client's name, a kind and a detail:

    connected, acquired          The detail is the session id and the server's port, where they are known.
                                 For Oxkeeper's recipes, that of `acquired` ends with `token` and the fencing token.
    released, suspended, lost    Each of them ends a hold. `released` is written before the recipe is asked to release.
    replaced                     During the hold that has just ended, the LeaderLatch replaced its own znode.
    disconnected, cancelled      A Rust client has lost its connection, or has dropped an attempt. No hold ends.
    signalled, exited            `oxkeeper lock` was sent the signal, or has exited with the code, in the detail.
    error                        The recipe has raised the exception in the detail.
    paused                       The name is a library, whose process did not run for the seconds in the detail.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from compat.support.servers import SHORT_SESSION_S


class Event(NamedTuple):
    time: float
    name: str
    kind: str
    detail: str = ""

    @property
    def lock(self) -> str:
        return self.name.partition(".")[0]

    @property
    def library(self) -> str:
        return self.name.split(".")[-2:][0].partition("-")[0]


@dataclass
class Hold:
    acquired: Event
    end: float = math.inf
    was_replaced: bool = False


@dataclass
class Overlap:
    """A period in which two clients held one lock."""

    first: Event
    second: Event
    seconds: float
    #: How long the clients' process did not run, during the overlap and the session timeout before it.
    paused_s: float
    #: Whether the first holder's LeaderLatch deleted its own znode. In Curator 5.9, a latch that reconnects during its
    #: create starts a second one. It can win with one znode, and then delete it for the other without a SUSPENDED.
    is_from_curator: bool

    @property
    def is_from_server(self) -> bool:
        return not self.is_from_curator and not self.is_from_starvation

    @property
    def is_from_starvation(self) -> bool:
        """Whether the pauses are long enough to explain the overlap. No server can notify a paused client."""
        return self.paused_s > 0 and self.paused_s >= self.seconds


def parse(text: str) -> list[Event]:
    """Parses all complete lines."""
    lines = (line.split(" ", 3) for line in text.split("\n")[:-1])
    return [Event(float(time), *rest) for time, *rest in lines]


def holds(events: Sequence[Event]) -> list[Hold]:
    """All holds, in the order of their acquisition."""
    found, current = [], {}
    for event in events:
        if event.kind == "acquired":
            current[event.name] = Hold(event)
            found.append(current[event.name])
        elif event.kind in ("released", "suspended", "lost") and event.name in current:
            current.pop(event.name).end = event.time
        elif event.kind == "replaced":
            next(hold for hold in reversed(found) if hold.acquired.name == event.name).was_replaced = True
    return found


def connected_sessions(events: Sequence[Event]) -> dict[str, Event]:
    """The last `connected` event of each client that is still connected, by its session id."""
    # A Rust client's guard can be suspended while its connection stays.
    changes = (it for it in events if (it.library, it.kind) != ("oxkeeper", "suspended"))
    last = {it.name: it for it in changes if it.kind in ("connected", "disconnected", "suspended", "lost")}
    return {event.detail.split()[0]: event for event in last.values() if event.kind == "connected"}


def backward_tokens(events: Sequence[Event]) -> list[tuple[Event, Event]]:
    """The pairs of acquisitions of one lock whose fencing token has not grown.

    A token may repeat only if its holder resumes after a suspension, and nobody has held the lock in between.
    """
    found = []
    last_token: dict[str, Event] = {}
    resumable: dict[str, Event] = {}
    for event in events:
        earlier = last_token.get(event.lock)
        if event.kind == "released" and earlier and earlier.name == event.name:
            resumable.pop(event.lock, None)
        elif event.kind == "acquired":
            if "token" in event.detail:
                if earlier:
                    growth = int(event.detail.split()[-1]) - int(earlier.detail.split()[-1])
                    has_resumed = resumable.get(event.lock) is earlier and earlier.name == event.name
                    if growth < 0 or (growth == 0 and not has_resumed):
                        found.append((earlier, event))
                last_token[event.lock] = event
            resumable[event.lock] = event
    return found


def _paused_s(events: Sequence[Event], library: str, start: float, end: float) -> float:
    pauses = (event for event in events if event.kind == "paused" and event.name == library)
    return sum(max(0, min(end, it.time) - max(start, it.time - float(it.detail))) for it in pauses)


def overlaps(events: Sequence[Event]) -> list[Overlap]:
    """One overlap for each hold during which other clients acquired the lock. It lasts until the last of them ends."""
    found: dict[Event, Overlap] = {}
    current: list[Hold] = []
    for hold in holds(events):
        current = [earlier for earlier in current if earlier.end > hold.acquired.time]
        for earlier in current:
            if earlier.acquired.lock == hold.acquired.lock:
                first = earlier.acquired
                second = found[first].second if first in found else hold.acquired
                end = min(earlier.end, hold.end, events[-1].time)
                paused_s = _paused_s(events, first.library, second.time - SHORT_SESSION_S, end)
                found[first] = Overlap(first, second, end - second.time, paused_s, earlier.was_replaced)
        current.append(hold)
    return list(found.values())
