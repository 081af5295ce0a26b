"""What clients see, held against what they were promised.

Judged as it happens: a run of an hour needs little more memory than one of a minute.
"""

import threading
from collections import defaultdict

#: What must not be, in the order of the table: acknowledged writes that are lost, requests refused without a reason,
#: sessions expired, reads that go back or show what nobody wrote, a lock held by two, changes that a watcher was not
#: told of, and servers that differ.
LOST, REFUSED, EXPIRED, READS, LOCKS, WATCHES, UNEQUAL = FINDINGS = (
    "lost",
    "refused",
    "expired",
    "reads",
    "locks",
    "watches",
    "unequal",
)
#: Beside them: a run that could not go on.
BROKEN_OFF = "broken off"


class Judge:
    """Collects what must not be. Many threads tell it."""

    def __init__(self):
        self.found = defaultdict(list)
        self.lock = threading.RLock()

    def find(self, what, text):
        with self.lock:
            self.found[what].append(text)

    def count(self, what):
        return len(self.found.get(what, ()))

    def sound(self):
        return not any(self.found.values())

    def texts(self, limit=5):
        """The first of each sort."""
        return [f"{what}: {text}" for what, found in self.found.items() for text in found[:limit]]


class Register:
    """A znode that several clients set, each time on condition of the version that they know.

    Every value is sent once. So versions and values belong together for ever, and the versions are the order of writes.
    """

    def __init__(self, path, judge):
        self.path, self.judge = path, judge
        self.values = {0: b""}  # version -> value, as first seen by anyone
        self.newest = 0  # highest version that was acknowledged or read
        self.sent = {b""}  # without those that were refused

    def sends(self, value):
        with self.judge.lock:
            self.sent.add(value)
            return self.newest

    def refuses(self, value):
        with self.judge.lock:
            self.sent.discard(value)

    def acknowledges(self, value, version, before):
        """`before` was the newest version when the write was sent."""
        with self.judge.lock:
            if version <= before:
                self.judge.find(READS, f"{self.path}: version {version} acknowledged to who came after {before}")
            self.shows(value, version, before)

    def shows(self, value, version, least, how=""):
        """A reader sees this, and must see `least` or a later version. `how` describes the read."""
        with self.judge.lock:
            if version < least:
                self.judge.find(READS, f"{self.path}: version {version} read after version {least}{how}")
            if (known := self.values.setdefault(version, value)) != value:
                self.judge.find(READS, f"{self.path}: version {version} is {value} and {known}")
            self.newest = max(self.newest, version)

    def finish(self):
        """All clients have ended: what was read must have been written."""
        for version, value in self.values.items():
            if value not in self.sent:
                self.judge.find(READS, f"{self.path}: version {version} is {value}, which was refused or never sent")


class Lock:
    """Who believes to hold it."""

    def __init__(self, judge):
        self.judge = judge
        self.holder = None
        self.turns = 0

    def enter(self, name):
        with self.judge.lock:
            if self.holder is not None:
                self.judge.find(LOCKS, f"{name} holds the lock, and {self.holder} does")
            self.holder = name
            self.turns += 1

    def leave(self, name):
        with self.judge.lock:
            if self.holder == name:
                self.holder = None
