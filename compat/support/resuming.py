"""A client thread that keeps its session through the loss of its connection."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from compat.support import harness, rawclient, sessions

#: The pause between two attempts to connect, unless the client's period is longer.
RETRY_S = 0.005


class Resuming(threading.Thread):
    """Calls `turn` again and again, with pauses of `period_s`.

    It starts on the first of `servers`, which is its home. After a disconnect it resumes its session on the next one.
    `connect` opens the connections, and gets `options`.
    """

    def __init__(
        self,
        servers: Iterable[harness.Server],
        period_s: float = 0.005,
        connect: Callable[..., rawclient.Client] = sessions.connect,
        **options: Any,
    ) -> None:
        super().__init__(daemon=True)
        self.servers = list(servers)
        self.home, self.period_s = self.servers[0], period_s
        #: The connection, or None between two connections. It is never None during a turn.
        self.client: Any = None
        #: The fields with which a connect request resumes the session.
        self.session: dict[str, Any] = {}
        self.disconnects = 0
        #: For each expired session, the seconds since its last reply.
        self.expired: list[float] = []
        #: Setting `returning` sends the client back to its home.
        self.returning, self.stopping = threading.Event(), threading.Event()
        self.has_stopped = False
        self._connect, self._options = connect, {"wait_s": 1, "timeout_ms": 10_000} | options
        self._last_reply = time.monotonic()

    def run(self) -> None:
        while not self.stopping.is_set():
            if self.returning.is_set():
                self.returning.clear()
                while self.servers[0] is not self.home:
                    self.drop()
            try:
                if self.client is None:
                    self._resume()
                self.turn()
                if self.period_s:
                    time.sleep(self.period_s)
            except (OSError, rawclient.Closed):
                self.drop()
                time.sleep(max(self.period_s, RETRY_S))
        self.ending()
        if self.client is not None:
            self.client.wait_s = 5
            with self.client, contextlib.suppress(OSError, rawclient.Closed):
                self.client.close()
        self.has_stopped = True

    def _resume(self) -> None:
        client = self._connect(self.servers[0], **self._options, **self.session)
        if client.accepted.timeout <= 0:
            self.expired.append(time.monotonic() - self._last_reply)
            self.session = {}
            client.drop()
            raise rawclient.Closed("the session has expired")
        self.client, self._last_reply = client, time.monotonic()
        self.session |= {"session": client.session, "passwd": client.passwd}
        self.connected()

    def turn(self) -> None:
        raise NotImplementedError

    def connected(self) -> None:
        """Called on each new connection, before the next turn."""

    def ending(self) -> None:
        """Called before the session is closed."""

    def received(self, reply: rawclient.Reply) -> rawclient.Reply:
        """Notes the zxid of a reply, so that the session is never resumed on a server that is behind it."""
        self._last_reply = time.monotonic()
        if reply.zxid > 0:
            self.session["last_zxid"] = reply.zxid
        return reply

    def drop(self) -> None:
        """Leaves this server for the next one, and keeps the session."""
        if self.client is not None:
            self.client.drop()
            self.client = None
            self.disconnects += 1
        self.servers = [*self.servers[1:], self.servers[0]]


def stop_all(clients: Sequence[Resuming]) -> None:
    for client in clients:
        client.stopping.set()
    for client in clients:
        client.join(20)
        assert client.has_stopped, f"{client.name} hangs or has failed"
