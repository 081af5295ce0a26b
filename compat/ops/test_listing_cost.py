"""`locks PATH` and `sessions --path` receive no more bytes from a server that has many other clients."""

import contextlib
import select
import socket
import socketserver
import threading

import pytest

from compat.support import harness
from compat.support import rawclient as wire

OTHER_CLIENTS = 300


class _Forward(socketserver.BaseRequestHandler):
    """Forwards a connection to the relay's target, and records the lengths of the replies."""

    def handle(self):
        with socket.create_connection(self.server.target) as target, contextlib.suppress(ConnectionError):
            while True:
                source = select.select([self.request, target], [], [])[0][0]
                if not (block := source.recv(65536)):
                    return
                if source is target:
                    self.server.replies.append(len(block))
                (self.request if source is target else target).sendall(block)


@pytest.fixture
def server(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    server.start()
    server.wait_serving()
    yield server
    server.kill()


@pytest.fixture
def received(server, run):
    """Runs a command through a relay, and returns its output and the bytes that the server has sent."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Forward) as relay:
        relay.target = ("127.0.0.1", server.client_port)
        threading.Thread(target=relay.serve_forever, daemon=True).start()

        def received(*words):
            relay.replies = []
            return run(*words, "-c", f"127.0.0.1:{relay.server_address[1]}").ok().text, sum(relay.replies)

        yield received
        relay.shutdown()


def test_the_answers_do_not_grow_with_the_other_clients(server, received, clients):
    owners = [clients.open(server) for _ in range(2)]
    for owner in owners:
        owner.create("/lock/lock-", ephemeral=True, sequence=True, makepath=True)
    commands = [("locks", "/lock"), ("sessions", "--path", "/lock"), ("sessions", "--path", "/lock", "-o", "json")]
    alone = [received(*words)[1] for words in commands]

    with contextlib.ExitStack() as others:
        for _ in range(OTHER_CLIENTS):
            others.enter_context(wire.Client.connect(("127.0.0.1", server.client_port)))
        for words, before in zip(commands, alone, strict=True):
            text, after = received(*words)
            assert all(f"{owner.client_id[0]:#x}" in text for owner in owners) and "127.0.0.1:" in text, text
            # The shortest row about a session has 40 bytes.
            assert 0 < after < before + 10 * OTHER_CLIENTS, words
