"""A client that creates, sets and deletes znodes at a fixed rate, and keeps a `History` of what was committed.

Requests are pipelined on one connection, and no two of those in flight touch the same key. When the connection is
lost, the client ends the session, so that none of its requests can commit later. It then reads the znodes of the
unanswered requests, which shows exactly which of them were committed, and at which zxids.
"""

import contextlib
import random
import struct
import threading
import time
from collections import deque
from collections.abc import Iterable
from typing import Self

from compat.backup import trees
from compat.backup.history import ACLS, CREATE, DELETE, SET, History, Write, data_of
from compat.backup.site import LIMIT_S
from compat.support import harness, rawclient
from compat.support.rawclient import ops

#: Requests are sent in batches at this interval, which keeps the client's share of the CPU small.
_TICK_S = 0.01
_SILENCE_S = 15
_HEADER = struct.Struct(">iiqi")
_MZXID_TO_MTIME = struct.Struct(">qqq")
_STAT_BYTES = 68
#: The reply to a multi has this many bytes after the stat of its last operation.
_MULTI_END_BYTES = 9


class Load:
    """Writes in a thread of its own, inside a `with` block."""

    def __init__(
        self, servers: Iterable[harness.Server], rate: int = 300, keys: int = 100, root: str = "/load", seed: int = 0
    ) -> None:
        self.history = History(root, keys)
        #: The requests without a reply, oldest first.
        self.unanswered: deque[Write] = deque()
        #: The number of requests whose reply was lost, and the number of those that had been committed.
        self.lost_replies = self.committed_without_reply = 0
        self._servers = list(servers)
        self._rate = rate
        self._random = random.Random(seed)
        self._order = self._random.sample(self.history.keys, keys)
        self._sent = 0
        self._session: dict[str, object] = {}
        self._stop = threading.Event()
        self._abandoned = False
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self._abandoned |= failure is not None
        self._stop.set()
        self._thread.join(LIMIT_S)
        if failure is None:
            self._abandoned = True
            assert not self._thread.is_alive(), "the load cannot find out which of its last writes were committed"
            self.check()

    def abandon(self) -> None:
        """Stops without resolving `unanswered`. Call it when all servers are gone."""
        self._abandoned = True
        self._stop.set()

    def check(self) -> None:
        """Raises the error that has ended the thread, if any."""
        if self._error:
            raise self._error

    def wait_for_writes(self, count: int) -> int:
        """Waits until `count` further writes are acknowledged, and returns the last zxid."""
        goal = len(self.history) + count

        def is_reached() -> bool:
            self.check()
            return len(self.history) >= goal

        harness.until(is_reached, LIMIT_S, f"{count} more writes are acknowledged")
        return self.history.zxids[-1]

    def _run(self) -> None:
        began = time.monotonic()
        try:
            while not self._abandoned and (self.unanswered or not self._stop.is_set()):
                try:
                    with self._connect() as client:
                        self._write(client, began)
                except (OSError, rawclient.Closed):
                    time.sleep(0.05)
        except BaseException as error:
            self._error = error

    def _connect(self) -> rawclient.Client:
        """Ends the previous session, opens a new one, and finds out what became of the unanswered requests."""
        address = ("127.0.0.1", self._random.choice(self._servers).client_port)
        if self._session:
            with rawclient.Client.connect(address, **self._session) as previous:
                # A timeout of 0 means that the session has expired.
                if previous.accepted.timeout > 0 and previous.close().err:
                    raise rawclient.Closed("the previous session could not be closed")
            self._session = {}
        with contextlib.ExitStack() as cleanup:
            client = cleanup.enter_context(rawclient.Client.connect(address, timeout_ms=60000))
            if self.unanswered:
                client.call(*ops.sync()).ok()
                tree = trees.read(client, [self.history.witness(write) for write in self.unanswered])
                self.committed_without_reply += self.history.resolve(self.unanswered, tree)
                self.lost_replies += len(self.unanswered)
                self.unanswered.clear()
            self._session = {"session": client.session, "passwd": client.passwd}
            cleanup.pop_all()
        return client

    def _write(self, client: rawclient.Client, began: float) -> None:
        """Sends and receives until the load is stopped and all replies have arrived."""
        history, received, heard = self.history, b"", time.monotonic()
        missing = deque(znode for znode in range(history.keys.start) if not history.exists[znode])
        while not self._abandoned and (self.unanswered or not self._stop.is_set()):
            due = 0 if self._stop.is_set() else int((time.monotonic() - began) * self._rate) - self._sent
            count = min(due, len(history.keys) // 2 - len(self.unanswered))
            batch = [self._next(missing) for _ in range(count)]
            self.unanswered += batch
            client.sock.settimeout(_SILENCE_S)
            client.sock.sendall(b"".join(map(self._encode, batch)))
            time.sleep(_TICK_S)
            client.sock.setblocking(False)
            try:
                block = client.sock.recv(1 << 20)
            except BlockingIOError:
                if time.monotonic() > heard + _SILENCE_S:
                    raise
                continue
            if not block:
                raise rawclient.Closed("end of stream")
            received, heard = self._take_replies(received + block), time.monotonic()
        if not self._abandoned:
            client.close()

    def _next(self, missing: deque[int]) -> Write:
        """The next request. The groups and markers in `missing` come first."""
        self._sent += 1
        if missing:
            return Write(self._sent, CREATE, missing.popleft())
        key = self._order[self._sent % len(self._order)]
        kind = CREATE if not self.history.exists[key] else DELETE if self._random.random() < 0.25 else SET
        return Write(self._sent, kind, key)

    def _encode(self, write: Write) -> bytes:
        path, data = self.history.paths[write.znode], data_of(write.number)
        if write.kind == CREATE:
            op, body = ops.create2(path, data, ACLS[write.number % len(ACLS)])
        elif write.kind == SET:
            op, body = ops.set_data(path, data)
        else:
            op, body = ops.multi([ops.delete(path), ops.set_data(self.history.witness(write), data)])
        return struct.pack(">iii", 8 + len(body), write.number, op) + body

    def _take_replies(self, received: bytes) -> bytes:
        """Adds the complete replies to the history, and returns the remaining bytes."""
        at = 0
        while at + _HEADER.size <= len(received):
            length, xid, _zxid, error = _HEADER.unpack_from(received, at)
            if at + 4 + length > len(received):
                break
            if error in (ops.SESSION_EXPIRED, -4, -118):  # also connection loss and session moved
                raise rawclient.Closed(f"error {error}")
            at += 4 + length
            write = self.unanswered[0]
            assert (xid, error) == (write.number, 0), f"{write} was answered with xid {xid} and error {error}"
            assert length >= 16 + _STAT_BYTES, f"{write} has failed"
            stat = at - _STAT_BYTES - (_MULTI_END_BYTES if write.kind == DELETE else 0)
            mzxid, _ctime, mtime = _MZXID_TO_MTIME.unpack_from(received, stat + 8)
            self.history.add(self.unanswered.popleft(), mzxid, mtime)
        return received[at:]
