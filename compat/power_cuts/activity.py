"""Follows a server's files with inotify, to aim a power cut at an activity and to tell which ones it interrupted.

Listing the directory would not do: that waits for the device, which hangs after a cut.
"""

import ctypes
import enum
import os
import select
import struct
import time
from collections.abc import Sequence
from pathlib import Path

IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE, IN_DELETE = 0x40, 0x80, 0x100, 0x200
#: The fixed part of `struct inotify_event`: the watch, the mask, a cookie and the length of the name.
EVENT = struct.Struct("iIII")
LOG, SNAPSHOT, UNFINISHED_SNAPSHOT = "log.", "snapshot.", "tmp-snapshot"


class Activity(enum.StrEnum):
    #: Writes of clients were waiting, and the device had unflushed sectors.
    APPEND = "append"
    #: A new log had its name, but that was not durable yet.
    LOG_ROLL = "log roll"
    #: A snapshot was being written, or its name was not durable yet.
    SNAPSHOT = "snapshot"
    #: A log or a snapshot was removed, but that was not durable yet.
    PURGE = "purge"
    #: The servers had been started after the previous cut, and had no clients yet.
    START = "start"


class Files:
    """The names in a server's `version-2` directories as the server sees them, whether they are durable or not."""

    def __init__(self, directories: Sequence[Path]) -> None:
        libc = ctypes.CDLL(None, use_errno=True)
        self.directories = directories
        self.events = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        mask = IN_MOVED_FROM | IN_MOVED_TO | IN_CREATE | IN_DELETE
        for directory in directories:
            if self.events < 0 or libc.inotify_add_watch(self.events, bytes(directory), mask) < 0:
                raise OSError(ctypes.get_errno(), f"cannot watch {directory}")
        self.names = self._list()

    def _list(self) -> set[str]:
        return {name for directory in self.directories for name in os.listdir(directory)}

    def close(self) -> None:
        os.close(self.events)

    def update(self, seconds: float = 0) -> set[Activity]:
        """Waits up to `seconds` for changes, and returns the activities that they belong to."""
        if not select.select([self.events], [], [], seconds)[0]:
            return set()
        data, position, seen = os.read(self.events, 1 << 20), 0, set()
        while position < len(data):
            _, mask, _, length = EVENT.unpack_from(data, position)
            position += EVENT.size + length
            name = data[position - length : position].rstrip(b"\0").decode()
            if mask & (IN_CREATE | IN_MOVED_TO):
                self.names.add(name)
                seen |= _activities(added={name}, removed=set())
            else:
                self.names.discard(name)
                seen |= _activities(added=set(), removed={name})
        return seen

    def wait_for(self, activity: Activity, seconds: float) -> None:
        """Returns at the next step of the activity, or after `seconds`."""
        self.update()
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0 and activity not in self.update(left):
            pass

    def interrupted(self) -> set[Activity]:
        """Compares the names at the last `update` with those that have survived a cut."""
        survivors = self._list()
        unfinished = {name for name in self.names if name.startswith(UNFINISHED_SNAPSHOT)}
        return _activities(added=(self.names - survivors) | unfinished, removed=survivors - self.names)


def _activities(added: set[str], removed: set[str]) -> set[Activity]:
    signs = {
        Activity.LOG_ROLL: any(name.startswith(LOG) for name in added),
        Activity.SNAPSHOT: any(name.startswith((SNAPSHOT, UNFINISHED_SNAPSHOT)) for name in added),
        Activity.PURGE: any(name.startswith((LOG, SNAPSHOT)) for name in removed),
    }
    return {activity for activity, is_seen in signs.items() if is_seen}
