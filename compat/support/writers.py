"""A write load that runs through faults, and whose lost, repeated and reordered writes can be counted exactly."""

import threading
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any, Self

from compat.support import harness, oracle
from compat.support.oracle import LIMIT_S, Defects, Ledger
from compat.support.rawclient import ops
from compat.support.resuming import Resuming, stop_all
from compat.support.sessions import connect

#: How long a pinned writer waits for a reply before it checks whether it should stop.
POLL_S = 0.1
#: A paused writer pings at this interval to keep its session.
PING_S = 2


class Writer(Resuming):
    """Keeps up to `depth` writes in flight, and records the replies in `ledger`.

    A writer with several servers leaves one that is silent. One with a single server is pinned, and waits for it.
    """

    def __init__(self, servers: Sequence[harness.Server], parent: str, depth: int = 1, **options: Any) -> None:
        super().__init__(servers, **options)
        self.name, self.ledger, self.depth = parent, Ledger(parent), depth
        self.writing = threading.Event()
        self.writing.set()
        self._in_flight: deque[tuple[int, str]] = deque()

    def connected(self) -> None:
        self._in_flight.clear()

    def turn(self) -> None:
        """Fills the pipeline when half of it is answered, and reads one reply."""
        if self.writing.is_set() and len(self._in_flight) <= self.depth // 2:
            writes = dict(self.ledger.next_write() for _ in range(self.depth - len(self._in_flight)))
            creates = [ops.create(path, data.encode(), flags=ops.SEQUENTIAL) for path, data in writes.items()]
            self._in_flight += zip(self.client.send_all(creates), writes, strict=True)
        if self._in_flight:
            self._read_reply()
        elif not self.writing.wait(PING_S):
            self.client.call(*ops.ping(), timeout=LIMIT_S)

    def _read_reply(self) -> None:
        xid, path = self._in_flight[0]
        if len(self.servers) > 1:
            reply = self.client.reply(xid)
        else:
            try:
                reply = self.client.recv(POLL_S)
            except TimeoutError:
                return
        self.received(reply)
        self._in_flight.popleft()
        self.client.log.clear()
        self.client.replies.clear()
        if reply.xid == xid and reply.err == ops.OK and reply.value.startswith(path):
            self.ledger.acknowledge(reply.value, reply.zxid)
        else:
            self.ledger.wrong_replies.append(f"{path}: {reply}")


class Writers(list[Writer]):
    """Writers that work inside a `with` block. The constructor creates their parent znodes."""

    def __init__(self, writers: Iterable[Writer]) -> None:
        super().__init__(writers)
        self.ledgers = [writer.ledger for writer in self]
        serving = harness.until(lambda: [it.home for it in self if it.home.serving()], LIMIT_S, "a server serves")
        with connect(serving[0], wait_s=LIMIT_S, retry=True) as client:
            for ledger in self.ledgers:
                names = ledger.parent.split("/")
                client.call_all([ops.create("/".join(names[: end + 1])) for end in range(1, len(names))])[-1].ok()
            client.close()

    @classmethod
    def roaming(cls, servers: Iterable[harness.Server], root: str = "/written", count: int = 4, **options: Any) -> Self:
        """Writers that start on different servers, send one write at a time, and use any server that answers."""
        ring = list(servers)
        orders = [ring[first:] + ring[:first] for first in range(len(ring))]
        return cls(Writer(orders[index % len(ring)], f"{root}/writer-{index}", **options) for index in range(count))

    @classmethod
    def pinned(cls, servers: Iterable[harness.Server], depth: int = 8, **options: Any) -> Self:
        """One writer for each of `servers`, which pipelines its writes without pauses and has a long session."""
        options = {"period_s": 0, "wait_s": 5, "timeout_ms": 60_000} | options
        return cls(Writer([server], f"/writer-{index}", depth, **options) for index, server in enumerate(servers))

    def __enter__(self) -> Self:
        for writer in self:
            writer.start()
        self.wait_for_progress()
        return self

    def __exit__(self, *_: object) -> None:
        stop_all(self)

    def pause(self) -> None:
        """Stops sending writes. The connections stay open."""
        for writer in self:
            writer.writing.clear()

    def resume(self) -> None:
        """Returns when every writer has new acknowledgements."""
        for writer in self:
            writer.writing.set()
        self.wait_for_progress()

    def without(self, server: harness.Server) -> list[Writer]:
        return [writer for writer in self if writer.home is not server]

    def wait_for_progress(self, only: list[Writer] | None = None, seconds: float = LIMIT_S, writes: int = 20) -> None:
        """Waits until each writer has `writes` more acknowledgements, including some of writes sent after this call."""
        goals = {it: len(it.ledger.times) + max(writes, 4 * it.depth) for it in (self if only is None else only)}

        def stuck() -> list[harness.Server]:
            return [writer.servers[0] for writer, goal in goals.items() if len(writer.ledger.times) < goal]

        harness.until(lambda: not stuck(), seconds, lambda: f"writes are acknowledged by {stuck()}")

    def acknowledged(self) -> int:
        return sum(len(ledger.times) for ledger in self.ledgers)

    def longest_gap_s(self, since: float = 0) -> float:
        return oracle.longest_gap_s(self.ledgers, since)

    def defects(self, servers: Iterable[harness.Server]) -> Defects:
        """Stops the writers, checks their writes on each of `servers`, and returns the highest counts."""
        stop_all(self)
        found = [oracle.check(self.ledgers, server) for server in servers]
        assert found, "there is no server to check"
        return Defects(*map(max, zip(*found, strict=True)))

    def assert_sound(self, servers: Iterable[harness.Server]) -> None:
        defects = self.defects(servers)
        assert defects == Defects(), f"{defects}, wrong replies: {[it.wrong_replies[:5] for it in self.ledgers]}"
