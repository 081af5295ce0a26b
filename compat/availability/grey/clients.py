"""Clients with the timers of the real libraries, which record what they suffer.

A client pings after a third of its granted timeout, and gives up a connection that is silent for two thirds. It then
tries its servers in turn, each after a random pause of up to a second and for an equal share of the timeout. As with
Curator, a failed request is sent again on the next connection, and an expired session is replaced. A client sleeps
until its next timer, so that hundreds can run beside the servers.
"""

import itertools
import math
import os
import random
import select
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from compat.availability.grey.results import Suffered
from compat.support import rawclient
from compat.support.bulk import Request
from compat.support.rawclient import ops
from compat.support.rawclient.client import request

Address = tuple[str, int]
LOCKS = "/locks"
_HEADER = struct.Struct(">iiqi")


@dataclass(frozen=True)
class Work:
    """Repeats `requests` in turn until `count` are sent, one in each `interval_s` and at most `window` at a time."""

    requests: Sequence[Request] = ()
    interval_s: float = 0
    window: int = 1
    count: float = math.inf
    #: Whether the client reads nothing while it has bytes to send, as kazoo does.
    blocks_in_send: bool = False


IDLE = Work(count=0)


class Client(threading.Thread):
    """One session, which starts on the first of `servers`."""

    def __init__(
        self, name: str, group: str, servers: Sequence[Address], timeout_s: float, seed: int, log: Callable[[str], None]
    ) -> None:
        super().__init__(name=name, daemon=True)
        self.suffered = Suffered(name, group)
        self.work = IDLE
        #: Called with the zxid and the names of the locks whenever these change.
        self.on_locks: Callable[[int, list[str]], None] | None = None
        self.granted_s = self._asked_s = timeout_s
        #: The newest zxid that the client has seen, and the number of its work's requests that it has issued.
        self.zxid = self.issued = 0
        self.died_at: float | None = None
        self._log, self._random = log, random.Random(f"{seed} {name}")
        self._servers, self._server_count = itertools.cycle(servers), len(servers)
        self._session: dict[str, object] = {}
        self._xids = itertools.count(1)
        #: The requests that have not succeeded yet. The first `_in_flight` of them are sent.
        self._requests: deque[Request] = deque()
        self._in_flight = 0
        self._last_request: Request | None = None
        self._due = self._waits_since = 0.0
        self._wakeup = os.eventfd(0)

    @property
    def has_session(self) -> bool:
        return bool(self._session)

    @property
    def is_done(self) -> bool:
        return self.issued >= self.work.count and not self._requests

    def begin(self, work: Work) -> None:
        self._due = time.monotonic() + self._random.uniform(0, work.interval_s)
        self.work = work
        os.eventfd_write(self._wakeup, 1)

    def die_after(self, last: Request) -> None:
        """Ends the work. Once `last` has succeeded, the client closes its socket and leaves its session open."""
        self._last_request = last
        self.begin(IDLE)

    def outcome(self) -> Suffered:
        """What the client has suffered, including a wait that has not ended."""
        if self._requests:
            self._end_wait()
        return self.suffered

    def run(self) -> None:
        while self.died_at is None:
            if connection := self._connect():
                try:
                    self._converse(connection.sock, bytearray(connection.buffer))
                except OSError as error:
                    self.suffered.disconnects += 1
                    self.suffered.failures += self._in_flight
                    self._log(f"{self.name} is disconnected from {connection.address[0]}: {error}")
                connection.drop()
                self._in_flight = 0
            # A request that becomes due without a connection waits too.
            if self.died_at is None:
                self._issue(time.monotonic())
            time.sleep(self._random.random())

    def _connect(self) -> rawclient.Client | None:
        address, limit_s = next(self._servers), self.granted_s / self._server_count
        asked = {"timeout_ms": round(1000 * self._asked_s), "last_zxid": self.zxid, **self._session}
        try:
            connection = rawclient.Client.connect(address, limit_s if self.zxid else 30, **asked)
        except (rawclient.Closed, OSError):
            return None
        if connection.accepted.timeout <= 0:
            connection.drop()
            self._session = {}
            self.suffered.expiries += 1
            self._log(f"{self.name} learns that its session has expired")
            return None
        self.granted_s = connection.accepted.timeout / 1000
        self._session = {"session": connection.session, "passwd": connection.passwd}
        if self.suffered.disconnects:
            self._log(f"{self.name} is connected to {address[0]} with a timeout of {self.granted_s:g} s")
        return connection

    def _issue(self, now: float) -> float:
        """Queues the requests that are due, and returns the time of the next one."""
        work = self.work
        if self._last_request and not self._requests:
            self._waits_since = now
            self._requests.append(self._last_request)
        while self.issued < work.count and len(self._requests) < work.window:
            if now < self._due:
                return self._due
            if not self._requests:
                self._waits_since = max(self._waits_since, self._due)
            self._requests.append(work.requests[self.issued % len(work.requests)])
            self.issued += 1
            self._due = max(self._due + work.interval_s, now)
        return math.inf

    def _converse(self, sock: socket.socket, incoming: bytearray) -> None:
        """Uses a connection until the client dies. Raises `OSError` if the connection is lost."""
        sock.setblocking(False)
        outgoing = bytearray(self._watch_locks() if self.on_locks else b"")
        sent = heard = time.monotonic()
        while self.died_at is None:
            now = time.monotonic()
            due = self._issue(now)
            for opcode, body in itertools.islice(self._requests, self._in_flight, None):
                outgoing += request(opcode, body, next(self._xids))
            self._in_flight = len(self._requests)
            ping_at, give_up_at = sent + self.granted_s / 3, heard + 2 * self.granted_s / 3
            if not outgoing and now >= ping_at:
                outgoing += request(ops.PING, b"", ops.XID_PING)
            is_blocked = bool(outgoing) and self.work.blocks_in_send
            sources = [self._wakeup] if is_blocked else [self._wakeup, sock.fileno()]
            wait_s = max(0, min(due, give_up_at, math.inf if outgoing else ping_at) - now)
            readable, writable, _ = select.select(sources, [sock] if outgoing else [], [], wait_s)
            now = time.monotonic()
            if self._wakeup in readable:
                os.eventfd_read(self._wakeup)
            if writable:
                del outgoing[: sock.send(outgoing)]
                sent, heard = now, now if is_blocked else heard
            if sock.fileno() in readable:
                if not (block := sock.recv(1 << 16)):
                    raise ConnectionError("closed by the server")
                incoming += block
                heard = now
                outgoing += self._receive(incoming)
            if now >= heard + 2 * self.granted_s / 3:
                raise TimeoutError("read timeout")

    def _watch_locks(self) -> bytes:
        """The request that lists and watches the locks. No other request has the xid 0."""
        return request(ops.GET_CHILDREN, ops.get_children(LOCKS, watch=True)[1], 0)

    def _receive(self, incoming: bytearray) -> bytes:
        """Removes and handles the complete frames, and returns the requests that they cause."""
        caused = b""
        while len(incoming) >= _HEADER.size:
            length, xid, zxid, error = _HEADER.unpack_from(incoming)
            if len(incoming) < 4 + length:
                break
            if xid >= 0:
                self.zxid = max(self.zxid, zxid)
            if xid > 0:
                self._complete(error)
            elif xid == ops.XID_EVENT:
                caused += self._watch_locks()
            elif xid == 0 and self.on_locks and error == ops.OK:
                self.on_locks(zxid, rawclient.In(bytes(incoming[_HEADER.size : 4 + length])).strings())
            del incoming[: 4 + length]
        return caused

    def _complete(self, error: int) -> None:
        answered = self._requests.popleft()
        self._in_flight -= 1
        # A create that is sent again finds its own znode.
        if error not in (ops.OK, ops.NODE_EXISTS):
            self.suffered.failures += 1
            self._log(f"{self.name} gets the error {error}")
            self._requests.append(answered)
            time.sleep(0.1)
            return
        self._end_wait()
        if answered is self._last_request:
            self.died_at = time.monotonic()

    def _end_wait(self) -> None:
        now = time.monotonic()
        waited_s, self._waits_since = now - self._waits_since, now
        self.suffered.gap_s = max(self.suffered.gap_s, round(waited_s, 2))
        if waited_s > 2:
            self._log(f"{self.name} has waited for {waited_s:.1f} s")
