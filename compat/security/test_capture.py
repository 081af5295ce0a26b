"""What somebody sees who listens: nothing of an ensemble with TLS, everything of one without.

Both are those of `oxkeeper ensemble`, and are used as it says.
"""

import contextlib
import re
import signal
import socket
import struct
import subprocess
import sys
import threading

import pytest

from compat.support.harness import binary
from compat.support.skips import without_root

#: From a server's port for clients to those for servers.
QUORUM, ELECTION = 707, 1707
SERVERS = 3
PASSWORD, DATA = b"password-on-the-wire", b"data-on-the-wire"
USE = f"""
z.add_auth('digest', 'ann:{PASSWORD.decode()}')
z.create('/seen', {DATA!r})
for n in range(50): z.set('/seen', {DATA!r})
z.delete('/seen')
z.stop()
"""


class Tap(threading.Thread):
    """Keeps what passes through some TCP ports of the loopback interface."""

    def __init__(self, ports):
        super().__init__(daemon=True)
        self.seen = {port: bytearray() for port in ports}
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0800))
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        self.socket.bind(("lo", 0))
        self.socket.settimeout(0.1)
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set():
            with contextlib.suppress(TimeoutError):
                self.take(self.socket.recv(1 << 17))

    def take(self, packet):
        head = (packet[0] & 15) * 4
        if packet[9] != socket.IPPROTO_TCP:
            return
        ports = struct.unpack_from("!HH", packet, head)
        body = packet[head + (packet[head + 12] >> 4) * 4 :]
        for port in self.seen.keys() & set(ports):
            self.seen[port] += body

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join(5)
        self.socket.close()


def free_base():
    """A first port for clients with which all other ports are free as well."""
    for base in range(26000, 30000, 10):
        with contextlib.ExitStack() as held:
            try:
                for port in (base + offset + n for offset in (0, QUORUM, ELECTION) for n in range(SERVERS)):
                    held.enter_context(socket.create_server(("127.0.0.1", port)))
            except OSError:
                continue
        return base
    raise RuntimeError("no free ports")


@contextlib.contextmanager
def ensemble(directory, base, *words):
    """Runs `oxkeeper ensemble`; gives what it says once it serves."""
    command = [str(binary()), "ensemble", "--dir", str(directory), "--base-port", str(base), *words]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL, text=True)
    try:
        said = ""
        while "Ctrl-C ends" not in said:
            line = process.stdout.readline()
            assert line, f"it ended: {said}"
            said += line
        yield said
    finally:
        process.send_signal(signal.SIGTERM)
        process.communicate(timeout=20)


def listen(directory, base, *words):
    """What passes through the ports for clients, and through those for servers, while a client works."""
    clients = range(base, base + SERVERS)
    peers = [port + offset for port in clients for offset in (QUORUM, ELECTION)]
    with Tap([*clients, *peers]) as tap, ensemble(directory, base, *words) as said:
        # The line for Python that it shows, up to where that begins to work.
        (begin,) = re.findall(r'python3 -c "(.*?z\.start\(\);)', said)
        done = subprocess.run([sys.executable, "-c", begin + USE], capture_output=True, text=True, timeout=30)
        assert done.returncode == 0, done.stderr
    return [b"".join(bytes(tap.seen[port]) for port in ports) for ports in (clients, peers)]


@without_root("listening needs root")
def test_who_listens_learns_nothing_from_an_ensemble_with_tls(kind, tmp_path):
    if kind != "oxkeeper":
        pytest.skip("it is our command")
    base = free_base()
    clients, peers = listen(tmp_path / "open", base)
    assert PASSWORD in clients and DATA in clients and DATA in peers, "this test can fail"
    first = listen(tmp_path / "tls", base, "--tls")
    # A second start finds its certificates again.
    second = listen(tmp_path / "tls", base)
    for heard in (*first, *second):
        assert len(heard) > 5000
        assert not [secret for secret in (PASSWORD, DATA, b"/seen", b"digest") if secret in heard]
