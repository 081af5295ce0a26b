"""A client with a 4 s session that pings, times out and reconnects with the timers of Java's client."""

import itertools
import threading
import time
from collections.abc import Sequence
from typing import Self

from compat.support import harness, rawclient
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, SHORT_SESSION_S

PING_INTERVAL_S = SHORT_SESSION_S / 3
READ_TIMEOUT_S = 2 * SHORT_SESSION_S / 3
#: The pause between the requests of a busy client, and the resolution of the timers.
STEP_S = 0.02
#: The pause before each attempt to reconnect. Java's client chooses a random one of up to a second.
RECONNECT_PAUSE_S = 0.5


class ShortSession(threading.Thread):
    """Owns the ephemeral znode `path` inside a `with` block. It starts on the first of `servers` and then rotates.

    An idle client only pings. A busy one writes and reads by turns. After an expiry, it opens a new session.
    """

    def __init__(self, servers: Sequence[harness.Server], is_busy: bool = False) -> None:
        super().__init__(daemon=True)
        self.is_busy = is_busy
        #: How often the server closed the connection, how often it was silent for too long, and the sessions lost.
        self.closes = self.timeouts = self.expiries = 0
        self.replies = 0
        self._servers = itertools.cycle(servers)
        self._stopping = threading.Event()
        self._client = self._connect()
        assert self._client.accepted.timeout == 1000 * SHORT_SESSION_S, "the server has changed the session timeout"
        self.path = self._client.call(*ops.create("/short-session-", flags=ops.EPHEMERAL_SEQUENTIAL)).ok()

    @property
    def disconnects(self) -> int:
        return self.closes + self.timeouts

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        assert self.is_alive(), "the client's thread has failed"
        self._stopping.set()
        self.join()
        self._client.drop()

    def wait_for_reply(self) -> None:
        known = self.replies
        harness.until(lambda: self.replies > known, LIMIT_S, "the client gets another reply")

    def run(self) -> None:
        while not self._stopping.is_set():
            try:
                self._converse()
            except rawclient.Closed:
                self.closes += 1
            except TimeoutError:
                self.timeouts += 1
            self._client.drop()
            self._reconnect()

    def _connect(self, **session: object) -> rawclient.Client:
        address = ("127.0.0.1", next(self._servers).client_port)
        return rawclient.Client.connect(address, SHORT_SESSION_S, timeout_ms=1000 * SHORT_SESSION_S, **session)

    def _reconnect(self) -> None:
        session = {"session": self._client.session, "passwd": self._client.passwd}
        while not self._stopping.wait(RECONNECT_PAUSE_S):
            try:
                self._client = self._connect(**session)
            except (rawclient.Closed, OSError):
                continue
            if self._client.accepted.timeout > 0:
                return
            self._client.drop()
            self.expiries += 1
            session = {}

    def _converse(self) -> None:
        client, requests = self._client, itertools.cycle([ops.set_data(self.path), ops.get_data(self.path)])
        sent = received = time.monotonic()
        while not self._stopping.is_set():
            try:
                client.recv(STEP_S)
            except TimeoutError:
                if time.monotonic() - received > READ_TIMEOUT_S:
                    raise
                has_work = self.is_busy and not client.pending
                if has_work or time.monotonic() - sent > PING_INTERVAL_S:
                    client.send(*(next(requests) if has_work else ops.ping()))
                    sent = time.monotonic()
            else:
                received = time.monotonic()
                self.replies += 1
                client.log.clear()
                client.replies.clear()
