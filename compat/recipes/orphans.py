"""Finds znodes that belong to a live session, but that its recipe does not know.

Each client competes again as soon as it has released. An orphan therefore shows as a session that keeps two znodes
under one lock although it is connected and the ensemble has no fault. `oxkeeper lock` does not report its sessions,
so any session that no other client has reported counts as one of its own, and as connected.
"""

import itertools
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from compat.recipes.contenders import LOCKS
from compat.recipes.events import Event, connected_sessions, holds
from compat.support import harness, rawclient
from compat.support.rawclient import ops
from compat.support.servers import connect

#: A recipe has this long to delete a znode in the background.
CONFIRM_S = 4
#: If Curator 5.9 has searched for its znode in vain and the repeated create loses its connection too, the create
#: returns null instead of searching again. InterProcessMutex then fails with this text and forgets the znode.
CURATOR_DEFECT = '"ourPath" is null'


class Znode(NamedTuple):
    czxid: int
    path: str
    session: str
    #: The time of its creation, on the monotonic clock.
    created: float


@dataclass
class Orphan:
    """The znodes of one client under one lock, of which it knows at most one."""

    client: str
    znodes: list[Znode]

    def is_from_curator(self, events: list[Event]) -> bool:
        """Whether `CURATOR_DEFECT`, which no server can prevent, explains every surplus znode."""
        failures = [it.time for it in events if it.name == self.client and CURATOR_DEFECT in it.detail]
        pairs = itertools.pairwise(self.znodes)
        return all(any(older.created < failure < newer.created for failure in failures) for older, newer in pairs)


def queue(client: rawclient.Client, lock: str) -> list[Znode]:
    """The znodes under a lock, oldest first."""
    paths = [f"/{lock}/{name}" for name in client.call(*ops.get_children(f"/{lock}")).value or []]
    stats = [reply.value for reply in client.call_all([ops.exists(path) for path in paths])]
    offset = time.time() - time.monotonic()
    return sorted(
        Znode(stat.czxid, path, hex(stat.ephemeralOwner), stat.ctime / 1000 - offset)
        for path, stat in zip(paths, stats, strict=True)
        if stat
    )


class Orphans:
    """Collects the orphans of a run in `found`."""

    def __init__(self, events: Callable[[], list[Event]]) -> None:
        self.events = events
        self.found: list[Orphan] = []
        self._reported: set[str] = set()

    def inspect(self, server: harness.Server) -> None:
        """Looks for orphans for `CONFIRM_S`. Deletes those that block their lock, so that the run can go on."""
        with connect(server) as client:
            began = time.monotonic()
            earlier = {znode.path for lock in LOCKS for znode in queue(client, lock)}
            time.sleep(CONFIRM_S)
            events = self.events()
            sessions = connected_sessions(events)
            reported = {it.detail.split()[0] for it in events if it.kind == "connected"}
            for lock in LOCKS:
                waiting, by_session = queue(client, lock), defaultdict(list)
                for znode in waiting:
                    if znode.session not in reported:
                        sessions[znode.session] = Event(0, f"{lock}.command-lock.unknown", "connected")
                    if znode.path in earlier and znode.session in sessions and sessions[znode.session].time < began:
                        by_session[znode.session].append(znode)
                for session, znodes in by_session.items():
                    if len(znodes) > 1:
                        self._record(Orphan(sessions[session].name, znodes))
                        if waiting[0] in znodes and not self._was_held(sessions[session].name, began):
                            client.call(*ops.multi([ops.delete(znode.path) for znode in znodes]))
            client.close()

    def _record(self, orphan: Orphan) -> None:
        paths = {znode.path for znode in orphan.znodes}
        if not paths & self._reported:
            self.found.append(orphan)
        self._reported |= paths

    def _was_held(self, client: str, since: float) -> bool:
        return any(hold.acquired.name == client and hold.end > since for hold in holds(self.events()))
