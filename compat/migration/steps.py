"""One cell: every server of Apache makes room for one of ours, and comes back, while clients go on."""

import random
import time
from collections import defaultdict
from contextlib import contextmanager
from dataclasses import dataclass

from compat.migration import cells, final
from compat.migration.final import Mismatches
from compat.migration.judge import Judge
from compat.migration.load import Load
from compat.support.oracle import longest_gap_s
from compat.support.population import populate

# A busy machine needs a minute to start a Java server.
SERVE_S = 180
#: What happens to a server, and whose clients wait.
REPLACED, KILLED = "replaced", "killed"
STAYED, MOVED = "stayed", "moved"


@dataclass(frozen=True)
class Wait:
    """How long clients waited for a write while one server was away."""

    what: str  # replaced or killed
    to: str  # the kind that came in its place
    led: bool  # it was the leader
    leads: str  # the kind that led afterwards
    pure: bool  # all servers are of one kind now
    stayed_s: float  # the longest wait of a client on another server
    moved_s: float  # of one that had to turn to another server
    joined_s: float  # from its start until the new server served


class Migration:
    """The servers of a group under load, exchanged one at a time."""

    def __init__(self, group, seed, load_s, order=cells.LEADER_LAST):
        self.group, self.load_s, self.order = group, load_s, order
        self.rng = random.Random(seed)
        self.judge = Judge()
        self.mismatches = Mismatches(group, self.judge)
        self.load = None
        self.waits = []

    @contextmanager
    def under_load(self, **options):
        """Starts the servers and their clients; at the end all that was promised is checked."""
        self.group.start(SERVE_S)
        populate(self.group[0], writes=30).close()
        with Load(self.group.servers, self.judge, **options) as self.load:
            yield
            self.load.finish()
            self.mismatches.check()
            final.compare(self.group, self.load, self.judge)

    def acknowledged(self):
        return self.load.writers.acknowledged() if self.load else 0

    def run(self, kinds):
        """Turns all servers to each of these kinds in turn."""
        with self.under_load():
            time.sleep(self.load_s)
            if self.order == cells.LEADER_LAST:
                self.restart(self.group.leader())
            for kind in kinds:
                self.turn_to(kind)

    def turn_to(self, kind):
        while left := [server for server in self.group if server.kind != kind]:
            self.replace(self.next_of(left), kind)
            self.restart(self.victim(kind))

    def next_of(self, left):
        leader = self.group.leader()
        if self.order == cells.LEADER_FIRST and leader in left:
            return leader
        return self.rng.choice([server for server in left if server is not leader] or left)

    def victim(self, kind):
        """Who is killed after a replacement: anyone, but so that the leader is of the kind that the order wants."""
        leader = self.group.leader()
        if all(server.kind == kind for server in self.group):
            return leader
        if self.order == cells.LEADER_FIRST and leader.kind != kind:
            return leader
        if self.order == cells.LEADER_LAST and leader.kind != kind:
            return self.rng.choice([server for server in self.group if server is not leader])
        return self.rng.choice(self.group.servers)

    def replace(self, server, kind):
        end = self.rng.choice([server.stop, server.kill])
        self.exchange(server, kind, REPLACED, end)

    def restart(self, server, away_s=0):
        self.exchange(server, server.kind, KILLED, server.kill, away_s)

    def exchange(self, server, kind, what, end, away_s=0):
        """Ends a server and starts one of this kind on its files; notes how long writers waited."""
        self.mismatches.check()
        led = server is self.group.leader()
        moved = [writer for writer in self.load.writers if writer.servers[0] is server]
        since = time.monotonic()
        end()
        time.sleep(away_s)
        server.kind = kind
        server.start(write_config=False)
        started = time.monotonic()
        server.wait_serving(SERVE_S)
        joined_s = time.monotonic() - started
        self.group.wait_serving(SERVE_S)
        self.load.wait_progress()
        until = time.monotonic()
        self.mismatches.settled()
        waits = defaultdict(float)
        for writer in self.load.writers:
            whose = MOVED if writer in moved else STAYED
            waits[whose] = max(waits[whose], longest_gap_s([writer.ledger], since, until))
        pure = len({server.kind for server in self.group}) == 1
        leads = self.group.leader().kind
        self.waits.append(Wait(what, kind, led, leads, pure, waits[STAYED], waits[MOVED], joined_s))
        self.load.return_home()
        time.sleep(self.load_s)
