"""Client sessions that write to machines without a pause, and that each hold an ephemeral znode."""

import ctypes
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ConnectionLoss

from compat.support.oracle import LIMIT_S, Ledger

#: The timeout that each session asks for.
TIMEOUT_S = 10
#: The pause between two writes of a session. It leaves processor time to unoptimized servers.
PERIOD_S = 0.02
_CLONE_NEWNET = 0x40000000


class Session(threading.Thread):
    """One kazoo session in the network namespace `network`. `options` are those of `KazooClient`."""

    def __init__(self, network: Path, parent: str, options: Mapping[str, Any]) -> None:
        super().__init__(name=parent, daemon=True)
        self._network, self._options = network, options
        self._stopping = threading.Event()
        self.ledger = Ledger(parent)
        self.ephemeral = f"{parent}-ephemeral"
        #: The id of the session that created the ephemeral znode.
        self.id = 0
        self.disconnections = 0
        #: The error that ended the writes, such as the expiry of the session.
        self.error: Exception | None = None
        self.client: Any = None

    def run(self) -> None:
        try:
            self._connect()
            while not self._stopping.wait(PERIOD_S):
                self.write()
        except Exception as error:
            self.error = error

    def _connect(self) -> None:
        # Only this thread enters the namespace. The threads that kazoo starts from it inherit the namespace.
        with self._network.open() as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), f"cannot enter {self._network}")
        reconnecting = {"max_tries": -1, "delay": 0.05, "max_delay": 0.2}
        self.client = KazooClient(timeout=TIMEOUT_S, connection_retry=reconnecting, **self._options)
        self.client.add_listener(self._state_changed)
        self.client.start(LIMIT_S)
        self.id = self.client.client_id[0]
        self.client.create(self.ledger.parent)
        self.client.create(self.ephemeral, ephemeral=True)

    def _state_changed(self, state: str) -> None:
        self.disconnections += state == KazooState.SUSPENDED
        if state == KazooState.LOST:
            self.error = RuntimeError(f"the session {self.id:#x} has expired")

    def write(self) -> None:
        """Sends one write. If the connection is lost, its outcome is unknown, and it is not sent again."""
        path, data = self.ledger.next_write()
        try:
            self.ledger.acknowledge(self.client.create_async(path, data.encode(), sequence=True).get(timeout=LIMIT_S))
        except ConnectionLoss:
            pass

    def stop_writing(self) -> None:
        """Returns after the last write. The session stays open."""
        self._stopping.set()
        self.join()

    def close(self) -> None:
        self._stopping.set()
        if self.client:
            self.client.remove_listener(self._state_changed)
            self.client.stop()
            self.client.close()
        self.join()
