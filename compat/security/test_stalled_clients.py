"""Clients that stop reading or sending, in plaintext and over TLS, on a follower with little memory."""

import contextlib
import os
import resource
import select
import socket
import ssl
import time

import pytest

from compat.support import memory_limit
from compat.support import rawclient as wire
from compat.support.harness import Ensemble, free_port, until
from compat.support.measure import memory_mib

WAIT_S = 60
pytestmark = [pytest.mark.slow, pytest.mark.limit(180)]


@pytest.fixture
def follower(kind, tmp_path, authority):
    if kind != "oxkeeper":
        pytest.skip("Apache ZooKeeper queues replies without a limit")
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    settings = {
        **authority.settings("ssl", authority.issue("server")),
        "jute.maxbuffer": 9_000_000,
        "maxClientCnxns": 0,
        "maxSessionTimeout": 120_000,
        "secureClientPortAddress": "127.0.0.1",
        "syncLimit": 120,
        "oxkeeper.leaderTimeout": 0,
    }
    group = Ensemble([kind] * 2, tmp_path, settings)
    for server in group:
        server.settings["secureClientPort"] = free_port()
    with memory_limit.limited(group, parent, 256):
        (server,) = group.start().followers()
        yield server
        assert memory_mib(server, "VmHWM") < 240


@pytest.fixture(params=["plaintext", "tls"])
def connect(request, follower, authority):
    tls = request.param == "tls" and authority.context(authority.issue("ann"))

    def connect(timeout_ms=120_000, **resumed):
        client = wire.Client(("127.0.0.1", follower.settings["secureClientPort"] if tls else follower.client_port))
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        if tls:
            client.sock = tls.wrap_socket(client.sock, server_hostname="localhost")
        client.handshake(timeout_ms=timeout_ms, **resumed)
        stack.callback(client.drop)
        return client

    with contextlib.ExitStack() as stack:
        yield connect


def create(client, path, size):
    data = os.urandom(size)
    client.reply(client.send(*wire.create(path, data)), WAIT_S).ok()
    return data


def send(client, requests):
    client.sock.settimeout(WAIT_S)
    return [client.send(*request) for request in requests]


def changing_reads(path, count):
    """Returns writes and reads of 900 kB each, whose replies all differ."""
    pairs = ((wire.set_data(path, os.urandom(900_000)), wire.get_data(path)) for _ in range(count))
    return (request for pair in pairs for request in pair)


def test_a_client_may_send_more_than_all_buffers_hold_before_it_reads(connect):
    client = connect()
    data = create(client, "/a", 900_000)
    xids = send(client, [wire.get_data("/a")] * 100 + [wire.set_data("/a", data[::-1])] * 120)
    replies = [client.reply(xid, WAIT_S).ok() for xid in xids]
    assert all(reply[0] == data for reply in replies[:100])
    assert [stat.version for stat in replies[100:]] == list(range(1, 121))


def test_stalled_clients_stay_connected_while_a_healthy_one_is_served(connect):
    healthy = connect()
    data = create(healthy, "/a", 8_000_000)
    readers = [(client, client.send(*wire.get_data("/a"))) for client in (connect() for _ in range(20))]
    write = wire.set_data("/", bytes(900_000))
    writers = [(client, *client.encode(*write)) for client in (connect() for _ in range(10))]
    for client, _, frame in writers:
        client.send_raw(frame[:-1])
    # A client that holds up others is closed after two seconds.
    time.sleep(3)
    create(healthy, "/b", 900_000)
    for client, xid in [(healthy, healthy.send(*wire.get_data("/a"))), *readers]:
        assert client.reply(xid, WAIT_S).ok()[0] == data
    for client, xid, frame in writers:
        client.send_raw(frame[-1:])
        client.reply(xid, WAIT_S).ok()


def test_a_stalled_sender_whose_memory_others_need_is_closed_and_keeps_its_session(connect):
    healthy, stalled = connect(), [connect() for _ in range(22)]
    for client in stalled:
        client.send_raw(client.encode(*wire.set_data("/", bytes(900_000)))[1][:50_000])
    time.sleep(0.5)
    create(healthy, "/a", 900_000)
    closed = select.select([client.sock for client in stalled], [], [], WAIT_S)[0]
    assert 0 < len(closed) < len(stalled), "only those with a grant are closed"
    for client in (client for client in stalled if client.sock in closed):
        connect(session=client.session, passwd=client.passwd).call(*wire.exists("/a")).ok()


def test_clients_that_vanish_in_the_middle_of_queued_requests_expire_in_time(connect):
    healthy, vanished = connect(), [connect(timeout_ms=3000) for _ in range(120)]
    for client in vanished:
        client.call(*wire.create("/dead-", flags=3)).ok()
    for client in vanished:
        client.send_raw(client.encode(*wire.set_data("/", bytes(900_000)))[1][:50_000])
    began = time.monotonic()
    create(healthy, "/a", 100_000)
    assert time.monotonic() < began + 2, "a shorter write passes them"
    until(lambda: len(healthy.call(*wire.get_children("/")).ok()) == 2, 8, "all sessions have expired")


def test_a_sender_that_does_not_read_is_served_while_stalled_readers_hold_the_spare_input(connect):
    client = connect()
    data = create(client, "/a", 900_000)
    for reader in [connect() for _ in range(120)]:
        reader.send_all([wire.get_data("/a")] * 3300)
    time.sleep(1)
    xids = send(client, [wire.get_data("/a"), wire.exists("/" + "a" * 3000), wire.set_data("/a", data)] * 30)
    assert [client.reply(xid, WAIT_S).err for xid in xids] == [wire.OK, wire.NO_NODE, wire.OK] * 30


def test_a_client_that_only_pings_for_several_timeouts_keeps_its_session(connect):
    create(connect(), "/a", 900_000)
    client = connect(timeout_ms=2000)
    xids = send(client, [wire.get_data("/a")] * 20)
    for _ in range(35):
        time.sleep(0.2)
        client.send(*wire.ping())
    client.reply(xids[-1], WAIT_S).ok()


def test_a_sender_whose_replies_exceed_the_memory_is_closed_before_it_expires(connect, follower):
    client = connect(timeout_ms=10_000)
    client.call(*wire.create("/a", flags=wire.EPHEMERAL)).ok()
    with pytest.raises(wire.Closed):
        send(client, changing_reads("/a", 300))
    connect().call(*wire.exists("/a")).ok()
    assert "memory for unread replies" in follower.log_text()


def test_one_stalled_client_cannot_keep_the_memory_that_a_sender_needs(connect):
    stalled, sender = connect(), connect()
    create(stalled, "/a", 0)
    create(sender, "/b", 0)
    send(stalled, changing_reads("/a", 70))
    for xid in send(sender, changing_reads("/b", 40)):
        sender.reply(xid, WAIT_S).ok()


def test_a_watcher_that_has_stalled_gets_every_notification_in_order(connect):
    watcher, writer = connect(), connect()
    watcher.call(*wire.add_watch("/", 1)).ok()
    paths = [f"/{number}-" + "x" * (100_000 if number % 50 == 0 else 1000) for number in range(300)]
    for xid in send(writer, map(wire.create, paths)):
        writer.reply(xid, WAIT_S).ok()
    watcher.reply(watcher.send(*wire.sync()), WAIT_S).ok()
    assert [event.path for event in watcher.take_events()] == paths


def test_unfinished_handshakes_take_bounded_memory_and_lock_nobody_out(follower, authority):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    address, tls = ("127.0.0.1", follower.settings["secureClientPort"]), authority.context(authority.issue("ann"))
    hello = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        tls.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
    hello = hello.read()
    with contextlib.ExitStack() as stack:
        for _ in range(3000):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(socket.create_connection(address, WAIT_S)).sendall(hello)
        time.sleep(2)
        client = wire.Client(address)
        client.sock = tls.wrap_socket(client.sock, server_hostname="localhost")
        with client:
            client.handshake()
        assert int(follower.metrics()["zk_outstanding_tls_handshake"]) <= 1024
