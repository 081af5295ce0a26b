"""Pipelined writers whose lost, repeated and reordered writes can be counted exactly.

A writer numbers its writes, and each creates the sequential znode `<number>-<sequence>`. The children of its parent
are therefore the committed history: a write that is applied twice has two znodes, and the sequence numbers give the
order. A writer never sends a number twice, not even after it has lost its connection.
"""

import bisect
import itertools
import threading
import time
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Self

from compat.availability.servers import LIMIT_S, SESSION_TIMEOUT_MS, connect
from compat.support import harness, rawclient
from compat.support.rawclient import ops

#: How long a writer waits for a reply before it checks whether it should stop.
POLL_S = 0.1
#: The pause between two attempts to connect.
RETRY_S = 0.005
#: An idle writer pings at this interval to keep its session.
PING_S = 2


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


class Writer(threading.Thread):
    """Keeps `depth` writes in flight on one server. After a disconnect it resumes its session on the same server."""

    def __init__(self, server: harness.Server, parent: str, depth: int) -> None:
        super().__init__(daemon=True)
        self.server, self.parent, self.depth = server, parent, depth
        self.client: rawclient.Client | None = connect(server)
        self.client.call(*ops.create(parent)).ok()
        self.session: dict[str, Any] = {"session": self.client.session, "passwd": self.client.passwd}
        #: The names that the replies gave, and the time of each reply.
        self.names: list[str] = []
        self.times: list[float] = []
        self.disconnects = self.expired_sessions = self.wrong_replies = 0
        self.writing, self.stopping = threading.Event(), threading.Event()
        self._numbers = itertools.count()
        self._in_flight: deque[tuple[int, int]] = deque()

    def run(self) -> None:
        while not self.stopping.is_set():
            try:
                if self.client is None:
                    self._reconnect()
                elif self._in_flight or self.writing.is_set():
                    self._exchange(self.client)
                elif not self.writing.wait(PING_S):
                    self.client.ping()
            except (OSError, rawclient.Closed):
                if self.client is not None:
                    self.client.drop()
                    self.client = None
                    self.disconnects += 1
                    self._in_flight.clear()
                time.sleep(RETRY_S)
        if self.client is not None:
            self.client.drop()

    def _reconnect(self) -> None:
        address = ("127.0.0.1", self.server.client_port)
        client = rawclient.Client.connect(address, 5, timeout_ms=SESSION_TIMEOUT_MS, **self.session)
        if client.accepted.timeout <= 0:
            self.expired_sessions += 1
            self.session = {}
            client.drop()
        else:
            self.session |= {"session": client.session, "passwd": client.passwd}
            self.client = client

    def _exchange(self, client: rawclient.Client) -> None:
        """Fills the pipeline when half of it is answered, and reads one reply."""
        if self.writing.is_set() and len(self._in_flight) <= self.depth // 2:
            numbers = list(itertools.islice(self._numbers, self.depth - len(self._in_flight)))
            creates = [ops.create(f"{self.parent}/{number}-", flags=ops.SEQUENTIAL) for number in numbers]
            self._in_flight += zip(client.send_all(creates), numbers, strict=True)
        if not self._in_flight:
            return
        try:
            reply = client.recv(POLL_S)
        except TimeoutError:
            return
        client.log.clear()
        client.replies.clear()
        xid, number = self._in_flight.popleft()
        if reply.xid == xid and reply.err == ops.OK and reply.value.startswith(f"{self.parent}/{number}-"):
            self.session["last_zxid"] = reply.zxid
            self.names.append(reply.value.rpartition("/")[2])
            self.times.append(time.monotonic())
        else:
            self.wrong_replies += 1

    def times_from(self, moment: float) -> list[float]:
        """The times of the last reply before `moment` and of all later ones."""
        return self.times[max(0, bisect.bisect(self.times, moment) - 1) :]


def longest_gap_s(writers: Iterable[Writer], since: float) -> float:
    """The longest time in which none of `writers` had a write acknowledged, from the last reply before `since` on."""
    times = sorted(at for writer in writers for at in writer.times_from(since))
    times = times[max(0, bisect.bisect(times, since) - 1) :]
    return max(later - earlier for earlier, later in itertools.pairwise(times))


class History:
    """One writer on each of `servers`. They write inside a `with` block."""

    def __init__(self, servers: Iterable[harness.Server], depth: int = 8) -> None:
        self.writers = [Writer(server, f"/writer-{index}", depth) for index, server in enumerate(servers)]

    def __enter__(self) -> Self:
        for writer in self.writers:
            writer.start()
        self.resume()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        for writer in self.writers:
            writer.stopping.set()
            writer.writing.set()
        for writer in self.writers:
            writer.join(LIMIT_S)

    def pause(self) -> None:
        """Stops sending writes. The connections stay open."""
        for writer in self.writers:
            writer.writing.clear()

    def resume(self) -> None:
        """Returns when every writer has new acknowledgements."""
        for writer in self.writers:
            writer.writing.set()
        self.wait_for_progress(self.writers)

    def without(self, server: harness.Server) -> list[Writer]:
        return [writer for writer in self.writers if writer.server is not server]

    def wait_for_progress(self, writers: Sequence[Writer], seconds: float = LIMIT_S) -> None:
        """Waits until each of `writers` is acknowledged writes that it has sent after this call."""
        goals = [(writer, len(writer.times) + 4 * writer.depth) for writer in writers]

        def stuck() -> list[harness.Server]:
            return [writer.server for writer, goal in goals if len(writer.times) < goal]

        harness.until(lambda: not stuck(), seconds, lambda: f"writes are acknowledged by {stuck()}")

    def acknowledged(self) -> int:
        return sum(len(writer.names) for writer in self.writers)

    def defects(self, servers: Iterable[harness.Server]) -> Defects:
        """Stops the writers, audits the history on each of `servers`, and returns the highest counts."""
        self.stop()
        found = []
        for server in servers:
            with connect(server) as client:
                client.call(*ops.sync()).ok()
                each = [audit(it.names, client.call(*ops.get_children(it.parent)).ok()) for it in self.writers]
            found.append(Defects(*map(sum, zip(*each, strict=True))))
        worst = Defects(*map(max, zip(*found, strict=True)))
        return worst._replace(wrong_replies=sum(writer.wrong_replies for writer in self.writers))


class StaleReadCheck:
    """Checks that a sync followed by a read at a deposed leader shows a write that its successor has committed.

    Create it while `leader` still leads. Call `send` when another server leads, and `outcome` once `leader` can answer.
    """

    PATH = "/stale-read-check"

    def __init__(self, leader: harness.Server) -> None:
        self.client = connect(leader)
        self.client.call(*ops.create(self.PATH))
        self.version = self.xid = 0

    def send(self, survivor: harness.Server) -> None:
        with connect(survivor) as writer:
            self.version = writer.call(*ops.set_data(self.PATH)).ok().version
            writer.close()
        try:
            self.xid = self.client.send_all([ops.sync(self.PATH), ops.exists(self.PATH)])[1]
        except rawclient.Closed:
            pass  # `outcome` finds the connection closed too.

    def outcome(self) -> str:
        """Returns `current`, `stale`, or `refused` for an error or a closed connection."""
        with self.client:
            try:
                read = self.client.reply(self.xid, LIMIT_S)
            except rawclient.Closed:
                return "refused"
        if any(reply.err for reply in self.client.log):
            return "refused"
        return "current" if read.value.version >= self.version else "stale"
