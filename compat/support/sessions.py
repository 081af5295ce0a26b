"""Opens raw sessions on the servers of the harness."""

import contextlib
import ssl
from typing import Any

from compat.support import harness, rawclient
from compat.support.rawclient import ops

RETRY_LIMIT_S = 60


def address_of(server: harness.Server | int) -> tuple[str, int]:
    """The address of a server's client port, or of a port on loopback."""
    return "127.0.0.1", server if isinstance(server, int) else server.client_port


def connect(
    server: harness.Server | int,
    identity: bytes | None = None,
    *,
    wait_s: float = 10,
    retry: bool = False,
    sync: bool = False,
    tls: ssl.SSLContext | None = None,
    **handshake: Any,
) -> rawclient.Client:
    """Opens a session that waits `wait_s` for each reply. `handshake` has the fields of the connect request.

    `identity` is the `user:password` of a digest login. With `retry`, it tries again while the server closes new
    connections, as it does during an election. With `sync`, the session sees everything that was committed before.
    """

    def attempt() -> rawclient.Client | None:
        ignored = [rawclient.Closed] if retry else []
        with contextlib.suppress(*ignored), contextlib.ExitStack() as on_failure:
            client = on_failure.enter_context(rawclient.Client(address_of(server), wait_s))
            if tls:
                client.sock = tls.wrap_socket(client.sock, server_hostname="localhost")
            client.handshake(**handshake)
            if identity:
                client.call(*ops.auth("digest", identity)).ok()
            if sync:
                client.call(*ops.sync()).ok()
            on_failure.pop_all()
            return client
        return None

    return harness.until(attempt, RETRY_LIMIT_S, f"{server} accepts a client")
