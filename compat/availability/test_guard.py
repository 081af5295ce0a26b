"""No leak of one client kills a member with a memory limit, or stops the other applications."""

import contextlib
import itertools
import json
import resource
import shutil
import socket
import struct
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout

from compat.console.processes import SUPER
from compat.support import harness, memory_limit
from compat.support import rawclient as wire
from compat.support.commands import oxkeeper
from compat.support.measure import memory_mib
from compat.support.rawclient import ops
from compat.support.servers import APACHE, LIMIT_S, PRODUCTION, connect, slow_disk, start_led_by_last

pytestmark = pytest.mark.slow

REFUSED = -8
EPHEMERAL = 1
SETTINGS = {
    **PRODUCTION,
    "preAllocSize": 1024,
    "maxClientCnxns": 0,
    "maxSessionTimeout": 600_000,
    "admin.enableServer": "true",
    "admin.serverAddress": "127.0.0.1",
    "DigestAuthenticationProvider.superDigest": wire.digest_id(SUPER.encode()),
}


@pytest.fixture
def start(tmp_path, summary, request):
    """Starts a member for each limit in MiB. `None` stands for Apache ZooKeeper without a limit."""
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    limited = []

    def start_members(*limits, prepare=lambda group: None):
        group = harness.Ensemble(["oxkeeper" if limit else APACHE for limit in limits], tmp_path, SETTINGS)
        prepare(group)
        for server, limit in zip(group, limits, strict=True):
            server.settings["admin.serverPort"] = harness.free_port()
            server.settings["admin.enableServer"] = "true" if limit else "false"
            stack.callback(shutil.rmtree, server.data, ignore_errors=True)
            limited.extend([server] if limit else [])
        stack.enter_context(memory_limit.limited(group, parent, [limit or 4096 for limit in limits]))
        if len(limits) > 1:
            return start_led_by_last(group)
        group[0].members = []
        return group[0].start().wait_serving()

    with contextlib.ExitStack() as stack:
        yield start_members
        assert all(server.alive() for server in limited), "a member was killed"
        summary(f"{request.node.name}: peak memory of {[memory_limit.peak_mebibytes(it) for it in limited]} MiB")


def guard(server, auth=SUPER):
    url = f"http://127.0.0.1:{server.settings['admin.serverPort']}/commands/guard"
    request = urllib.request.Request(url, headers={"Authorization": f"digest {auth}"} if auth else {})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=LIMIT_S) as answer:
        return json.load(answer)


def refused_users(server):
    return [(user["kind"], user["path"] or user["host"]) for user in guard(server)["users"] if user["is_refused"]]


def wait_level(server, level):
    harness.until(lambda: guard(server)["memory"]["level"] == level, LIMIT_S, f"the memory is {level}")


def is_refused(reply):
    return reply.err == REFUSED or (reply.op == wire.MULTI and reply.body[5:9] == REFUSED.to_bytes(4, signed=True))


def leak(client, request, batch=50):
    """Sends requests until one is refused. Returns how many have passed before it."""
    deadline = time.monotonic() + 10 * LIMIT_S
    for first in itertools.count(0, batch):
        assert time.monotonic() < deadline, "nothing was refused"
        replies = [is_refused(it) for it in client.call_all([request(first + n) for n in range(batch)])]
        client.log.clear()
        if any(replies):
            return first + replies.index(True)


def leaking_client(server):
    client = connect(server, timeout_ms=600_000)
    client.call(*wire.create("/junk"))
    return client


def large_znode(n):
    return wire.create(f"/junk/{n}", bytes(50_000))


def long_watch(n):
    return wire.exists(f"/{n:05000}", True)


def small_ephemerals(n):
    return wire.multi([wire.create(f"/junk/{n}-{i}", flags=EPHEMERAL) for i in range(500)])


def assert_others_work(server):
    client = KazooClient(server.address, timeout=LIMIT_S)
    client.start(LIMIT_S)
    try:
        client.create("/other/data-", bytes(100_000), sequence=True, makepath=True)
        with client.Lock("/locks/deep/one", "holder"), pytest.raises(LockTimeout):
            client.Lock("/locks/deep/one", "waiter").acquire(timeout=0.3)
    finally:
        client.stop()
        client.close()


JUNK, WATCHER = ("subtree", "/junk"), ("watcher", "127.0.0.1")
LEAKS = {
    "data": (large_znode, JUNK),
    "names": (lambda n: wire.create(f"/junk/{n:020000}"), JUNK),
    "top-level": (lambda n: wire.create(f"/{n}", bytes(50_000)), ("subtree", "/")),
    "acls": (lambda n: wire.create(f"/junk/{n}", acl=[(31, "digest", f"{n}:{i}") for i in range(200)]), JUNK),
    "ephemerals": (small_ephemerals, JUNK),
    "watches": (lambda n: wire.exists(f"/{n:0200}", True), WATCHER),
    "recursive-watches": (lambda n: wire.add_watch(f"/{n:05000}", 1), WATCHER),
}


@pytest.mark.parametrize("leaked", LEAKS)
def test_a_leak_is_refused_and_named_and_counted_as_it_is_resident(start, summary, leaked):
    server, (request, user) = start(128), LEAKS[leaked]
    empty = memory_mib(server, "RssAnon")
    with leaking_client(server) as client:
        leak(client, request)
        wait_level(server, "short")
        assert user in refused_users(server)
        counted, resident = guard(server)["bytes"]["used"] >> 20, memory_mib(server, "RssAnon") - empty
        summary(f"{leaked}: {counted} MiB counted, {resident:.0f} MiB resident")
        assert 0.75 < counted / resident < 1.25
        assert_others_work(server)
        harness.until(lambda: "The guard refused" in server.log_text(), LIMIT_S, "the refusal is logged")


def test_the_memory_of_a_leak_that_was_cleaned_up_serves_another_kind(start):
    server = start(128)
    with leaking_client(server) as client:
        leak(client, small_ephemerals)
        client.send(*wire.close_session())
        client.until_closed(LIMIT_S)
    wait_level(server, "normal")
    with leaking_client(server) as client:
        assert leak(client, long_watch) > 11_000
    wait_level(server, "normal")
    with leaking_client(server) as client:
        assert leak(client, large_znode) > 1100


def test_a_client_is_disconnected_if_its_watches_cannot_be_restored(start):
    server = start(128)
    with connect(server) as client, pytest.raises(wire.Closed):
        for n in range(1000):
            client.call(*wire.set_watches(0, exist=[f"/{n}/{i:05000}" for i in range(50)])).ok()
    wait_level(server, "normal")


@pytest.mark.parametrize("identities", [0, 6])
def test_a_leak_of_sessions_does_not_lock_out_other_hosts(start, identities):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    server = start(128)
    with leaking_client(server) as steady, contextlib.ExitStack() as stack:
        for n in range(1100):
            steady.call(*large_znode(n)).ok()
        with pytest.raises(wire.Closed):
            for _ in range(4000):
                client = wire.Client(("127.0.0.1", server.client_port), LIMIT_S, source=("127.0.0.2", 0))
                stack.callback(client.drop)
                client.handshake(timeout_ms=600_000)
                with contextlib.suppress(wire.Closed):
                    for n in range(identities):
                        client.call(*wire.auth("digest", f"{n:010000}:x".encode()))
        assert refused_users(server) == [("host", "127.0.0.2")]
        assert_others_work(server)
        steady.call(*large_znode("more")).ok()


def test_a_client_that_keeps_being_refused_is_delayed(start):
    with leaking_client(start(128)) as client:
        leak(client, large_znode)
        begun = time.monotonic()
        for _ in range(20):
            assert all(map(is_refused, client.call_all([wire.create("/junk/again", bytes(3000))] * 500)))
        assert time.monotonic() - begun > 2


def test_the_mode_is_reloaded_and_the_super_user_is_never_refused(start):
    server = start(128)
    with leaking_client(server) as client:
        leak(client, large_znode)
        for mode, error, counted in [("warn", 0, 1), ("off", 0, 0), ("enforce", REFUSED, 1)]:
            with server.config.open("a") as file:
                file.write(f"oxkeeper.guard={mode}\n")
            assert "oxkeeper.guard" in oxkeeper("reload", server.config).ok().text
            before = guard(server)["refused_writes"]["last_hour"]
            assert client.call(*large_znode(mode)).err == error
            assert guard(server)["refused_writes"]["last_hour"] - before == counted
        client.call(*wire.auth("digest", SUPER.encode())).ok()
        client.call(*large_znode("super")).ok()
    public = wire.four_letter_word(("127.0.0.1", server.client_port), "oxst")
    assert "short" in str(public) and "junk" not in str(public)
    with pytest.raises(urllib.error.HTTPError):
        guard(server, auth=None)


def test_the_smallest_voter_decides_for_the_clients_of_an_apache_follower(start):
    apache, small, leader = start(None, 128, 1024)
    with leaking_client(apache) as client:
        leak(client, large_znode)
        assert is_refused(client.call(*wire.multi([wire.check("/junk"), large_znode("multi")])))
    assert guard(leader)["memory"] == {"level": "short", "own_level": "normal", "member": small.sid}
    assert_others_work(apache)


@pytest.mark.parametrize("fault", ["frozen", "stalled"])
def test_the_buffers_fit_beside_a_refused_leak(start, fault):
    disks = []
    group = start(256, 256, 256, prepare=lambda group: disks.append(slow_disk(group[0])))
    begin, end = {"frozen": (group[0].pause, group[0].resume), "stalled": (disks[0].stall, disks[0].restore)}[fault]
    with leaking_client(group[2]) as client, contextlib.ExitStack() as stack:
        assert leak(client, large_znode) > 3400
        for first in range(0, 3000, 300):
            stalled = connect(group[2])
            stack.callback(stalled.drop)
            stalled.send_all([wire.get_data(f"/junk/{first + n}") for n in range(300)])
        begin()
        for _ in range(30):
            assert not any(it.err for it in client.call_all([wire.set_data("/junk/0", bytes(50_000))] * 100))
        assert all(server.alive() for server in group)
        end()
    group.wait_serving(2 * LIMIT_S)
    assert_others_work(group[0])


def test_the_sockets_of_stalled_readers_fit_into_the_limit(start, summary):
    server, data = start(256), bytes(1_000_000)
    with leaking_client(server) as client, contextlib.ExitStack() as stack:
        for n in range(60):
            client.call(*wire.create(f"/junk/{n}", data)).ok()
        for _ in range(150):
            stalled = connect(server, timeout_ms=600_000)
            stack.callback(stalled.drop)
            stalled.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            stalled.send_all([wire.get_data(f"/junk/{n}") for n in range(4)])
        time.sleep(5)
        queued = sum(unsent_bytes(server)) >> 20
        summary(f"150 stalled readers: {queued} MiB in sockets, {memory_mib(server, 'RssAnon'):.0f} MiB resident")
        assert queued + memory_mib(server, "RssAnon") < 256
        assert_others_work(server)


def unsent_bytes(server):
    for line in (
        Path("/proc/net/tcp").read_text().splitlines()[1:] + Path("/proc/net/tcp6").read_text().splitlines()[1:]
    ):
        _, local, _, _, queues, *_ = line.split()
        if local.endswith(f":{server.client_port:04X}"):
            yield int(queues.partition(":")[0], 16)


def test_the_watches_of_a_leak_are_not_listed_as_a_whole(start):
    server = start(128, prepare=lambda group: group[0].settings.update({"4lw.commands.whitelist": "*"}))
    with leaking_client(server) as client:
        client.call(*long_watch(0))
        assert harness.four_letter_word(server.client_port, "wchp").startswith("/000")
        leak(client, LEAKS["watches"][0])
        for word in ("wchp", "wchc"):
            assert "does not fit" in harness.four_letter_word(server.client_port, word)


def test_large_requests_under_a_rate_limit_stay_in_their_sockets(start):
    server = start(128, prepare=lambda group: group[0].settings.update({"oxkeeper.rateLimits": "127.0.0.2=10"}))
    leak(leaking_client(server), large_znode)

    def send(_):
        with wire.Client(("127.0.0.1", server.client_port), LIMIT_S, source=("127.0.0.2", 0)) as client:
            client.handshake(timeout_ms=60_000)
            client.sock.settimeout(LIMIT_S)
            xid = client.send(*wire.create("/junk/large", bytes(1_000_000)))
            # The server cannot see a ping behind a delayed request, so it sends ping replies unasked.
            while (header := struct.unpack_from(">iqi", client.recv_frame(LIMIT_S))) == (ops.XID_PING, -1, ops.OK):
                pass
            assert header[0] == xid
            return header[2]

    with ThreadPoolExecutor(100) as pool:
        errors = pool.map(send, range(100))
        assert_others_work(server)
        assert set(errors) == {REFUSED}


def test_listing_a_leak_kills_no_member(start):
    server = start(128)
    client = leaking_client(server)
    leak(client, LEAKS["names"][0])
    assert client.call(*wire.get_children("/junk")).err == REFUSED
    harness.until(lambda: "refused a read" in server.log_text(), 10, "the refusal is logged")
    assert_others_work(server)
    count = client.call(*wire.exists("/junk")).ok().numChildren
    assert len(oxkeeper("shell", "-c", server.address, "ls", "/junk").ok().text.split()) == count
    oxkeeper("shell", "-c", server.address, "deleteall", "/junk").ok()
    wait_level(server, "normal")
