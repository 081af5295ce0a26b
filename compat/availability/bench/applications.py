"""Runs Curator's LeaderLatch and replicated inserts into ClickHouse while the leader is killed again and again.

The applications are clients of the first member, which is never killed: a client of a killed server always loses its
connection. If that member wins an election, it transfers its leadership before the next kill. Apache ZooKeeper cannot
do that, so there the member is restarted, and the effects of the restart are not counted. Curator comes from Maven
Central and ClickHouse from Debian.
"""

import argparse
import contextlib
import itertools
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from compat.availability import clickhouse, curator
from compat.migration.applications import jvm
from compat.support import harness
from compat.support.rawclient import ops
from compat.support.report import progress, table_by_kind
from compat.support.servers import LIMIT_S, connect, is_apache, leader_of, production, start_led_by_last

#: The time limit for an application to recover. ClickHouse can need a minute to get a new session.
RECOVERY_S = 180
INSERT_PAUSE_S = 0.02


class Latches:
    """The Java program `LatchClients`."""

    def __init__(self, program: jvm.Jvm) -> None:
        self.program = program

    def _numbers(self) -> list[int]:
        return [int(word) for word in self.program.ask("").split()]

    def wait_until_working(self) -> None:
        harness.until(lambda: self._numbers()[:2] == [3, 1], RECOVERY_S, "one of three clients holds the latch")

    def counts(self) -> dict[str, int]:
        names = ("Curator: suspended connections", "Curator: lost sessions", "Curator: lost leaderships")
        return dict(zip(names, self._numbers()[2:], strict=True))

    def results(self, _periods: list[tuple[float, float]]) -> dict[str, object]:
        return {}


@contextlib.contextmanager
def latches(home: harness.Server, directory: Path) -> Iterator[Latches]:
    source = Path(__file__).resolve().parents[1] / "LatchClients.java"
    program = curator.program(source, directory, "latches", [home.address]).start()
    try:
        yield Latches(program)
    finally:
        program.end()


class Inserts(threading.Thread):
    """Inserts one row at a time into two replicas of a table by turns."""

    def __init__(self, home: harness.Server, replicas: list[clickhouse.ClickHouse]) -> None:
        super().__init__(daemon=True)
        self.home, self.replicas = home, replicas
        #: The time at which each row was acknowledged, by its number.
        self.acknowledged: dict[int, float] = {}
        self.failures = 0
        self.sessions: set[int] = set()
        self.stopping = threading.Event()

    def run(self) -> None:
        for number in itertools.count():
            if self.replicas[number % 2].query(f"INSERT INTO numbers VALUES ({number})") is None:
                self.failures += 1
            else:
                self.acknowledged[number] = time.monotonic()
            if self.stopping.wait(INSERT_PAUSE_S):
                return

    def wait_until_working(self) -> None:
        known = len(self.acknowledged)

        def both_insert() -> bool:
            return len({number % 2 for number in list(self.acknowledged)[known + 1 :]}) == 2

        harness.until(both_insert, RECOVERY_S, "both replicas accept inserts")

    def counts(self) -> dict[str, int]:
        """Each session of a replica shows as a new owner of its ephemeral znode `is_active`."""
        with connect(self.home) as client:

            def owners() -> set[int]:
                replies = client.call_all([ops.exists(f"/numbers/replicas/{name}/is_active") for name in range(2)])
                return set() if any(reply.err for reply in replies) else {it.value.ephemeralOwner for it in replies}

            self.sessions |= harness.until(owners, RECOVERY_S, "both replicas are active")
            client.close()
        return {"ClickHouse: lost sessions": len(self.sessions), "ClickHouse: failed inserts": self.failures}

    def results(self, periods: list[tuple[float, float]]) -> dict[str, object]:
        """Stops the inserts, and waits until both replicas have every acknowledged row."""
        self.stopping.set()
        self.join()

        def is_complete(replica: clickhouse.ClickHouse) -> bool:
            return self.acknowledged.keys() <= set(map(int, (replica.query("SELECT n FROM numbers") or "").split()))

        harness.until(lambda: all(map(is_complete, self.replicas)), RECOVERY_S, "both replicas have every row")
        pauses = [
            later - earlier
            for earlier, later in itertools.pairwise(self.acknowledged.values())
            if any(began < later <= ended for began, ended in periods)
        ]
        return {
            "ClickHouse: longest pause between inserts": f"{1000 * max(pauses):,.0f} ms",
            "ClickHouse: acknowledged rows, all on both replicas": f"{len(self.acknowledged):,}",
        }


@contextlib.contextmanager
def inserts(home: harness.Server, directory: Path) -> Iterator[Inserts]:
    clickhouse.install()
    with contextlib.ExitStack() as stack:
        replicas = [stack.enter_context(clickhouse.ClickHouse(directory / f"replica{n}", home)) for n in range(2)]
        harness.until(lambda: all(replica.query("SELECT 1") for replica in replicas), LIMIT_S, "ClickHouse serves")
        for name, replica in enumerate(replicas):
            create = f"CREATE TABLE numbers (n UInt64) ENGINE = ReplicatedMergeTree('/numbers', '{name}') ORDER BY n"
            assert replica.query(create) is not None, f"the table was not created; see {replica.directory}"
        thread = Inserts(home, replicas)
        thread.start()
        stack.callback(thread.join)
        stack.callback(thread.stopping.set)
        yield thread


def add_arguments(parser: argparse.ArgumentParser) -> None:
    names = ["curator", "clickhouse"]
    parser.add_argument("--rounds", type=int, default=20, help="number of kills")
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="applications to run")
    parser.add_argument("--seconds", type=float, default=1, help="least time to watch the applications after a kill")


def move_leadership(group: harness.Ensemble) -> None:
    """Makes another member than the first one lead."""
    home = group[0]
    if is_apache(home.kind):
        home.kill()
        leader_of(group[1:])
        home.start()
    else:
        with connect(home) as client:
            client.call(*ops.auth("digest", ops.SUPER_PASSWORD)).ok()
            client.call(*ops.handover()).ok()
        leader_of(group[1:])
    group.wait_serving(LIMIT_S)


def measure(args: argparse.Namespace, kind: str, directory: Path) -> dict[str, object]:
    group = production(kind, directory, {"DigestAuthenticationProvider.superDigest": ops.SUPER_DIGEST})
    home = start_led_by_last(group)[0]
    totals: Counter[str] = Counter()
    periods = []
    with contextlib.ExitStack() as stack:
        applications: list[Latches | Inserts] = []
        if "curator" in args.only:
            applications.append(stack.enter_context(latches(home, directory)))
        if "clickhouse" in args.only:
            applications.append(stack.enter_context(inserts(home, directory)))

        def counts_when_working() -> dict[str, int]:
            for application in applications:
                application.wait_until_working()
            return {name: count for application in applications for name, count in application.counts().items()}

        for number in range(1, args.rounds + 1):
            if leader_of(group) is home:
                move_leadership(group)
            before, leader, began = counts_when_working(), leader_of(group), time.monotonic()
            leader.kill()
            time.sleep(args.seconds)
            leader.start()
            group.wait_serving(LIMIT_S)
            totals.update({name: count - before[name] for name, count in counts_when_working().items()})
            periods.append((began, time.monotonic()))
            progress(f"{kind}, kill {number}: {dict(totals)}")
        cells: dict[str, object] = dict(totals)
        for application in applications:
            cells |= application.results(periods)
    group.kill_all()
    return cells


def run(args: argparse.Namespace, directory: Path) -> None:
    table_by_kind(
        f"The leader is killed {args.rounds} times. The applications are clients of a member that survives.",
        {kind: measure(args, kind, directory / kind) for kind in args.kinds},
    )
