"""Applications that leak and ignore every error. Each has a host address and a top-level znode of its own."""

import contextlib
import itertools
import random
import struct
import threading
from collections.abc import Callable, Iterable
from typing import Any, Self

from compat.support import harness, rawclient
from compat.support.bulk import Request
from compat.support.rawclient import ops
from compat.support.rawclient.client import request
from compat.support.sessions import address_of

#: The error with which the guard refuses a request.
BAD_ARGUMENTS = -8
#: A long timeout lets leaked sessions pile up.
SESSION_MS = 120_000
#: The pause after each batch of requests, and the longer one after a refusal or a lost connection.
PAUSE_S, RETRY_S = 0.02, 0.25
#: The number of znodes that `rewrites` changes.
REWRITTEN = 20
#: The numbers of parents and of hosts over which `scattered` spreads.
PARENTS, HOSTS = 2000, 50
_NOISE = random.Random(0).randbytes(1_000_000)


def znodes(root: str, _turn: int) -> list[Request]:
    return [ops.multi([ops.create(f"{root}/job-", _NOISE[:400], flags=ops.SEQUENTIAL)] * 200)]


def values(root: str, _turn: int) -> list[Request]:
    return [ops.create(f"{root}/value-", _NOISE[:size], flags=ops.SEQUENTIAL) for size in (500_000, 10_000, 100)]


def names(root: str, turn: int) -> list[Request]:
    return [ops.create(f"{root}/{turn}-{number}-{'n' * 10_000}") for number in range(10)]


def acls(root: str, turn: int) -> list[Request]:
    def acl(number: int) -> list[ops.ACL]:
        return [ops.ACL(ops.ALL, "digest", f"{turn}-{number}-{user}:{'h' * 200}") for user in range(20)]

    return [ops.create(f"{root}/acl-", acl=acl(number), flags=ops.SEQUENTIAL) for number in range(20)]


def watches(root: str, turn: int) -> list[Request]:
    return [ops.exists(f"{root}/{turn}-{number}-{'w' * 500}", watch=True) for number in range(200)]


def sessions(root: str, _turn: int) -> list[Request]:
    """Each turn has a new session, which is never closed."""
    return [ops.create(f"{root}/instance-", _NOISE[:1500], flags=ops.EPHEMERAL_SEQUENTIAL)] * 20


def rewrites(root: str, turn: int) -> list[Request]:
    """Writes about 4 MB a second. The sizes vary, which fragments a heap."""
    if turn % 10:
        return []
    path, size = f"{root}/{turn // 10 % REWRITTEN}", random.Random(turn).randint(700_000, len(_NOISE))
    return [ops.create(path), ops.set_data(path, _NOISE[:size])]


def scattered(root: str, turn: int) -> list[Request]:
    """Each turn has a short session from one of many hosts, and leaves znodes below one of many parents."""
    parent = f"{root}/{turn % PARENTS}"
    return [ops.create(parent), *[ops.create(f"{parent}/job-", _NOISE[:10_000], flags=ops.SEQUENTIAL)] * 10]


Kind = Callable[[str, int], list[Request]]
KINDS: list[Kind] = [znodes, names, acls, watches, values, sessions, rewrites]


class Leak(threading.Thread):
    """Sends the requests of one kind inside a `with` block, and moves on to the next member after a disconnect."""

    def __init__(self, servers: Iterable[harness.Server], kind: Kind, root: str | None = None) -> None:
        super().__init__(daemon=True)
        self.kind, self.root = kind, root or f"/{kind.__name__}"
        number = [*KINDS, scattered].index(kind)
        self.host = f"127.0.1.{number + 1}"
        self.sent = self.refused = 0
        self._servers = itertools.islice(itertools.cycle(servers), number, None)
        self._turns, self._stopping = itertools.count(), threading.Event()
        self._session: dict[str, Any] = {}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self.join()

    def wait_until_refused(self, times: int = 10) -> None:
        wanted = self.refused + times
        harness.until(lambda: self.refused >= wanted, 300, f"the leak below {self.root} is refused")

    def run(self) -> None:
        while not self._stopping.is_set():
            address = address_of(next(self._servers))
            host = f"127.0.2.{random.randint(1, HOSTS)}" if self.kind is scattered else self.host
            with contextlib.suppress(OSError, rawclient.Closed):
                with contextlib.closing((client := rawclient.Client(address, source=(host, 0))).sock):
                    self._use(client)
                continue
            # No single session of this kind grows much, so the guard closes connections instead.
            self.refused += self.kind is scattered
            self._stopping.wait(RETRY_S)

    def _use(self, client: rawclient.Client) -> None:
        accepted = client.handshake(timeout_ms=SESSION_MS, **self._session)
        if self.kind not in (sessions, scattered):
            self._session = {"session": accepted.session, "passwd": accepted.passwd}
        client.call(*ops.create(self.root))
        while True:
            refused = self._send(client, self.kind(self.root, next(self._turns)))
            if self.kind is scattered:
                client.call(*ops.close_session())
            if self._stopping.wait(RETRY_S if refused else PAUSE_S) or self.kind in (sessions, scattered):
                return

    def _send(self, client: rawclient.Client, requests: list[Request]) -> int:
        """Returns the number of refusals. Decoding whole replies would take the servers' CPU time."""
        client.send_raw(b"".join(request(op, body, self.sent + xid) for xid, (op, body) in enumerate(requests, 2)))
        refused = 0
        for op, _ in requests:
            reply = client.recv_frame()
            # A failed multi has its error in the header of its first result.
            offset = 21 if op == ops.MULTI and len(reply) > 16 else 12
            refused += struct.unpack_from(">i", reply, offset)[0] == BAD_ARGUMENTS
        self.sent += len(requests)
        self.refused += refused
        return refused
