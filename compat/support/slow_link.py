"""Clients that ask for far more than their link carries, for the plaintext and the TLS suite."""

import socket
import ssl
import time

from compat.support import rawclient
from compat.support.harness import until
from compat.support.sessions import connect

#: Settings under which a server grants `TIMEOUT_MS` and expires sessions promptly.
SETTINGS = {"tickTime": 100}
TIMEOUT_MS = 1500
#: So slow that the kernel reports the server's socket as writable less than once per timeout.
BYTES_PER_STEP, STEP_S = 16_384, 0.05


def overloaded_client(port: int, name: str, tls: ssl.SSLContext | None) -> rawclient.Client:
    """Returns a client that owns the ephemeral znode `name` and has asked for 50 MB."""
    client = rawclient.Client(("127.0.0.1", port))
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    if tls:
        client.sock = tls.wrap_socket(client.sock, server_hostname="localhost")
    client.handshake(timeout_ms=TIMEOUT_MS)
    client.call(*rawclient.create(name, flags=rawclient.EPHEMERAL)).ok()
    client.send_all([rawclient.set_data(name), *[rawclient.get_data("/large")] * 100])
    return client


def check_only_the_reader_survives(plain_port: int, port: int, tls: ssl.SSLContext | None = None) -> None:
    """Of three clients with full sockets, the one that reads and pings keeps its session."""
    with connect(plain_port) as observer:
        observer.call(*rawclient.create("/large", bytes(500_000))).ok()
        names = ("/silent", "/only-pings", "/reads")
        silent, only_pings, reads = (overloaded_client(port, name, tls) for name in names)
        start = time.monotonic()

        def exists(name: str) -> bool:
            return bool(observer.call(*rawclient.exists(name)).err == 0)

        def others_have_expired() -> bool:
            time.sleep(STEP_S)
            assert reads.sock.recv(BYTES_PER_STEP)
            reads.send(*rawclient.ping())
            try:
                only_pings.send(*rawclient.ping())
            except rawclient.Closed:
                pass
            assert exists("/reads"), "the session of the client that reads has expired"
            waited = time.monotonic() - start > 2.5 * TIMEOUT_MS / 1000
            return waited and not exists("/silent") and not exists("/only-pings")

        until(others_have_expired, 30, "the expiry of the clients that do not read")
        for client in (silent, only_pings, reads):
            client.drop()
