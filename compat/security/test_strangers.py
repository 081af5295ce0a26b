"""Who does not come in properly: the server says why, and serves all others meanwhile."""

import contextlib
import socket
import ssl
import time

from puresasl.client import SASLClient

from compat.security.test_clients import secure, tls_word, with_logins
from compat.support import rawclient as wire
from compat.support.harness import until

AUTH_FAILED = -115
SILENT = 500
PLAIN_REQUEST = bytes([0, 0, 0, 45]) + bytes(45)
#: A greeting that claims to be 16 MB long.
TOO_LONG = bytes.fromhex("160303000401ffffff")


def greeting(authority):
    """The first bytes of a TLS client."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = authority.context().wrap_bio(incoming, outgoing, server_hostname="localhost")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return outgoing.read()


def says(port, words, seconds=10):
    """Sends bytes; returns the port they came from when the server has closed the connection."""
    with socket.create_connection(("127.0.0.1", port), seconds) as stream:
        stream.sendall(words)
        with contextlib.suppress(ConnectionError):
            while stream.recv(4096):
                pass
        return stream.getsockname()[1]


def test_who_speaks_otherwise_than_the_port_is_told_of_in_the_log(kind, tmp_path, authority):
    server, _, port = secure(kind, tmp_path, authority)
    cases = [
        (port, PLAIN_REQUEST, "does not use TLS"),
        (port, b"ruok", "does not use TLS"),
        (port, TOO_LONG, "TooLarge"),
        (server.client_port, greeting(authority), "secureClientPort"),
    ]
    for at, words, reason in cases:
        source = says(at, words)
        if kind == "oxkeeper":
            told = f"of client /127.0.0.1:{source} "
            until(lambda: any(told in line and reason in line for line in server.log_text().splitlines()), 5, reason)
    counted = server.metrics()
    assert counted["zk_unsuccessful_handshake"] == counted["zk_auth_failed_count"] == "3"
    assert tls_word(port, authority.context(authority.issue("ann")), b"ruok") == b"imok"


def test_clients_are_served_while_many_others_say_nothing(kind, tmp_path, authority, clients, summary):
    server, address, port = secure(kind, tmp_path, authority)
    context, half = authority.context(authority.issue("eve")), greeting(authority)[:100]
    with contextlib.ExitStack() as stack:
        for number in range(SILENT):
            stream = stack.enter_context(socket.create_connection(("127.0.0.1", port), 10))
            if number % 2:
                stream.sendall(half)
            elif number % 10 == 0:
                stack.enter_context(context.wrap_socket(stream, server_hostname="localhost"))
        began = time.monotonic()
        ann = clients.open(address, **authority.of_kazoo(authority.issue("ann")))
        ann.create("/served", b"x")
        assert ann.get("/served")[0] == b"x"
    summary(f"a client came in and wrote within {time.monotonic() - began:.1f} s, beside {SILENT} silent connections")


def answer(challenge):
    """What Bob answers."""
    client = SASLClient("zk-sasl-md5", "zookeeper", "DIGEST-MD5", username="bob", password="bobsecret")
    return client.process(challenge)


def test_a_recorded_login_opens_nothing(kind, tmp_path):
    server = with_logins(kind, tmp_path)
    address = ("127.0.0.1", server.client_port)
    with wire.Client.connect(address) as bob, wire.Client.connect(address) as eve:
        recorded = answer(bob.call(*wire.sasl(b"")).ok())
        eve.call(*wire.sasl(b"")).ok()
        assert eve.call(*wire.sasl(recorded)).err == AUTH_FAILED
        # Who waited in the middle of his login goes on with it.
        assert bob.call(*wire.sasl(recorded)).ok().startswith(b"rspauth=")
        assert bob.call(*wire.exists("/")).err == 0
    if kind == "oxkeeper":
        until(lambda: "answers another challenge" in server.log_text(), 5, "the log tells of it")
