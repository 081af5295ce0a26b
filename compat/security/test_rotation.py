"""Certificates and their authority are replaced under load, at the ports for clients and between servers.

    ROUNDS=20 compat/.cache/venv/bin/python -m pytest compat/security/test_rotation.py      the whole; 2 rounds without it
"""

import contextlib
import os
import socket
import ssl
import time

import pytest

from compat.membership.group import Group
from compat.security.certificates import Authority
from compat.support.harness import free_port, until
from compat.support.sessions import connect
from compat.support.writers import Writers

pytestmark = pytest.mark.slow

ROUNDS = int(os.environ.get("ROUNDS", 2))
#: What each server keeps as its files are: its port for clients, its ports for servers, its calls to them.
FOLLOWERS = 3


def number(server, name):
    return int(float(server.metrics().get(f"zk_{name}", -1)))


@contextlib.contextmanager
def taken_over(group, change):
    """Waits until every server says that what is changed within is in use."""
    before = [number(server, "tls_files_reloaded") for server in group]
    yield
    until(
        lambda: all(number(server, "tls_files_reloaded") == old + FOLLOWERS for server, old in zip(group, before)),
        10,
        f"all servers use the files after: {change}",
    )


def put(path, content):
    """As a whole: whoever looks meanwhile sees the old one or the new one."""
    new = path.with_suffix(".new")
    new.write_bytes(content)
    new.replace(path)


def shown(port, authority, identity):
    """The serial number of the certificate at a port, for a client that trusts this authority alone."""
    context = authority.context(identity)
    with socket.create_connection(("127.0.0.1", port), 10) as plain:
        with context.wrap_socket(plain, server_hostname="localhost") as stream:
            return stream.getpeercert()["serialNumber"]


def syncs(group):
    """How often a member had to find its leader: every lost connection between servers adds to it."""
    return [number(server, name) for server in group for name in ("looking_count", "diff_count", "snap_count")]


@pytest.mark.limit(60 + 20 * ROUNDS)
def test_certificates_and_their_authority_are_replaced_under_load(kinds, tmp_path, authority, clients, summary):
    if set(kinds) != {"oxkeeper"}:
        pytest.skip("Apache's server does that with settings of its own")
    identity, anchors = authority.issue("server"), authority.anchors
    keys = {**authority.settings("ssl", identity), **authority.settings("ssl.quorum", identity), "sslQuorum": "true"}
    group = Group(kinds, tmp_path / "group", **keys)
    ports = {server: free_port() for server in group}
    for server, port in ports.items():
        server.settings = {**server.settings, "secureClientPort": port}
    group.start()
    leader = group.leader()
    readers = [clients.open(f"localhost:{port}", **authority.of_kazoo(identity)) for port in ports.values()]
    states, tls = [], authority.context(identity)
    for reader in readers:
        reader.add_listener(states.append)

    def over_tls(server, **options):
        return connect(ports[server], tls=tls, **options)

    all_ports = [*ports.values(), *(server.election_port for server in group), leader.quorum_port]
    before, began, now = syncs(group), time.monotonic(), authority
    with Writers.pinned(group, depth=1, period_s=0.002, connect=over_tls) as writers:
        for turn in range(ROUNDS):
            new = Authority(tmp_path / f"authority-{turn}")
            with taken_over(group, "both authorities are trusted"):
                put(anchors, new.certificate() + now.certificate())
            with taken_over(group, "certificates of the new one are shown"):
                new.issue("server", authority.folder)
            serials = {shown(port, new, identity) for port in all_ports}
            assert len(serials) == 1, "every port shows the new one"
            old = now.issue("late", tmp_path)
            with taken_over(group, "the new one alone is trusted"):
                put(anchors, new.certificate())
            for port in all_ports:
                with pytest.raises((ssl.SSLError, ConnectionError)):
                    refused(port, new, old)
            now = new
        took = time.monotonic() - began
        broken(group, identity)
        writers.wait_for_progress()
    assert not states and not any(writer.disconnects for writer in writers), "no client lost its connection"
    assert (syncs(group), group.leader()) == (before, leader), "no server lost its connection"
    writers.assert_sound(group)
    assert all(reader.exists("/writer-0") for reader in readers)
    written = writers.acknowledged()
    summary(f"{ROUNDS} new authorities in {took:.0f} s, {written} writes acknowledged, none lost, no connection closed")


def refused(port, authority, identity):
    """With TLS 1.3 a client learns that it is refused when it reads."""
    with socket.create_connection(("127.0.0.1", port), 10) as plain:
        with authority.context(identity).wrap_socket(plain, server_hostname="localhost") as stream:
            stream.sendall(b"ruok")
            if not stream.recv(1):
                raise ConnectionError("closed")


def broken(group, identity):
    """A file that cannot be used changes nothing, and monitoring sees it."""
    good = identity.read_bytes()
    put(identity, b"-----BEGIN NONSENSE-----\n")
    until(lambda: all(number(server, "tls_files_refused") == FOLLOWERS for server in group), 10, "it is counted")
    assert all("cannot be used" in server.log.read_text() for server in group)
    assert all(number(server, "tls_certificate_seconds_left") > 0 for server in group)
    put(identity, good)
    until(lambda: all(number(server, "tls_files_refused") == 0 for server in group), 10, "all is well again")
