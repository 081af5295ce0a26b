"""Records acknowledged writes, and checks them against the servers.

Writes are numbered. Each creates the sequential znode `<number>-<sequence>`, with its number as data. The children of
the parent are therefore the committed history: a write that is applied twice has two znodes, and the sequence numbers
give the order. A write without a reply is never sent again, so it may or may not be in the history.
"""

import bisect
import itertools
import time
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from compat.support import harness, rawclient
from compat.support.rawclient import ops
from compat.support.sessions import connect

LIMIT_S = 60
_READS_IN_FLIGHT = 500


class Ledger:
    """The writes of one client below the znode `parent`."""

    def __init__(self, parent: str) -> None:
        self.parent = parent
        self.sent = 0
        #: For the name of each acknowledged znode, the zxid of the reply if the client shows it.
        self.acknowledged: dict[str, int | None] = {}
        #: The monotonic time of each acknowledgement.
        self.times: list[float] = []
        self.wrong_replies: list[str] = []

    def next_write(self) -> tuple[str, str]:
        """Returns the path and the data for the next sequential create."""
        number, self.sent = self.sent, self.sent + 1
        return f"{self.parent}/{number}-", str(number)

    def acknowledge(self, created_path: str, zxid: int | None = None) -> None:
        self.acknowledged[created_path.rpartition("/")[2]] = zxid
        self.times.append(time.monotonic())


class Defects(NamedTuple):
    """Numbers of writes. All must be 0."""

    #: Acknowledged, but not in the history under the name that the reply gave.
    lost: int = 0
    #: In the history more than once.
    repeated: int = 0
    #: In the history directly after a write that was sent later.
    reordered: int = 0
    #: Answered with an error, out of order, or with the result of another write.
    wrong_replies: int = 0
    #: In the history although it was never sent, with other data, changed since, or committed after its reply.
    wrong_znodes: int = 0


def audit(acknowledged: Iterable[str], children: Sequence[str]) -> Defects:
    """Compares the names in one writer's replies with the children of its parent."""
    in_commit_order = sorted(children, key=lambda name: name.partition("-")[2])
    numbers = [int(name.partition("-")[0]) for name in in_commit_order]
    first_occurrences = list(dict.fromkeys(numbers))
    return Defects(
        lost=len(set(acknowledged) - set(children)),
        repeated=len(numbers) - len(first_occurrences),
        reordered=sum(later < earlier for earlier, later in itertools.pairwise(first_occurrences)),
    )


def _check(ledger: Ledger, client: rawclient.Client) -> Defects:
    children, wrong = client.call(*ops.get_children(ledger.parent)).value or [], 0
    for start in range(0, len(children), _READS_IN_FLIGHT):
        names = children[start : start + _READS_IN_FLIGHT]
        replies = client.call_all([ops.get_data(f"{ledger.parent}/{name}") for name in names])
        for name, reply in zip(names, replies, strict=True):
            (data, stat), number, zxid = reply.ok(), name.partition("-")[0], ledger.acknowledged.get(name)
            is_intact = data == number.encode() and not (stat.version or stat.aversion or stat.ephemeralOwner)
            wrong += not is_intact or int(number) >= ledger.sent or (zxid is not None and stat.czxid > zxid)
        client.log.clear()
    return audit(ledger.acknowledged, children)._replace(wrong_replies=len(ledger.wrong_replies), wrong_znodes=wrong)


def check(ledgers: Iterable[Ledger], server: harness.Server) -> Defects:
    """Compares the ledgers of clients that have stopped with the znodes that a server shows after a sync."""
    with connect(server.wait_serving(LIMIT_S), wait_s=LIMIT_S, retry=True, sync=True, timeout_ms=60_000) as client:
        found = [_check(ledger, client) for ledger in ledgers]
        client.close()
    return Defects(*map(sum, zip(*found, strict=True)))


def longest_gap_s(ledgers: Iterable[Ledger], since: float = 0, end: float | None = None) -> float:
    """The longest time without any acknowledgement, from the last one before `since` to the last one or to `end`."""

    def recent(times: list[float]) -> list[float]:
        return times[max(0, bisect.bisect(times, since) - 1) :]

    times = recent(sorted(at for ledger in ledgers for at in recent(ledger.times)))
    if end is not None:
        times = [*times[: bisect.bisect(times, end)], end]
    return max(later - earlier for earlier, later in itertools.pairwise(times))
