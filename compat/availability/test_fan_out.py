"""The notifications of many watchers take little memory, in the server and in the kernel."""

import contextlib
import resource
import struct
from pathlib import Path

import pytest

from compat.support import bulk, memory_limit
from compat.support import rawclient as wire
from compat.support.servers import LIMIT_S, connect, production

RECURSIVE = 1
CREATED, DELETED, CHANGED = 1, 2, 3
pytestmark = pytest.mark.limit(300)


@pytest.fixture
def server(tmp_path, summary, request):
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    group = production("oxkeeper", tmp_path, {"maxSessionTimeout": 300_000, "forceSync": "no"}, members=1)
    with memory_limit.limited(group, parent, 256):
        idle = memory_limit.peak_mebibytes(group[0].start().wait_serving())
        yield group[0]
        grown = memory_limit.peak_mebibytes(group[0]) - idle
        summary(f"{request.node.name}: the server grew by {grown} MiB")
        assert grown < 64, "the notifications may take 32 MiB, and the connections and the log take the rest"


@pytest.fixture
def watch(server):
    def watch(identity=None):
        client = stack.enter_context(connect(server, identity, timeout_ms=300_000))
        client.call(*wire.add_watch("/", RECURSIVE)).ok()
        return client

    with contextlib.ExitStack() as stack:
        yield watch


def event(zxid, kind, path):
    return struct.pack(">iiqiiii", 28 + len(path), -1, zxid, 0, kind, 3, len(path)) + path.encode()


def assert_receives(client, expected):
    client.sock.settimeout(LIMIT_S)
    with client.sock.makefile("rb") as stream:
        is_equal = stream.read(len(expected)) == expected
    assert is_equal, "the notifications differ"
    assert not client.take_events()


def queued_in_kernel(server):
    """The bytes in the send buffers of the client port."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return sum(int(row[4].split(":")[0], 16) for row in rows if row[1].endswith(f":{server.client_port:04X}"))


def test_each_watcher_hears_what_it_may_read_of_a_multi_and_of_a_sessions_end(server, watch):
    secret = [wire.ACL(wire.ALL, "digest", wire.digest_id(b"ann:secret"))]
    znodes = {f"/{number:0200}": number.bit_count() % 2 == 0 for number in range(3000)}
    watchers = [(watch(b"ann:secret" if number % 2 else None), number % 2) for number in range(300)]
    creates = [wire.create(it, b"", wire.OPEN_ACL if znodes[it] else secret, wire.EPHEMERAL) for it in znodes]
    with connect(server) as owner:
        changes = [(owner.call(*wire.multi(creates)).zxid, CREATED), (owner.call(*wire.close_session()).zxid, DELETED)]
    # The order in which a session's ephemerals are deleted is not specified.
    first, _ = watchers.pop()
    heard = [struct.pack(">i", len(frame := first.recv_frame())) + frame for _ in range(2 * len(znodes))]
    assert sorted(heard) == [event(zxid, kind, path) for zxid, kind in changes for path in znodes]
    expected = [b"".join(it for it in heard if znodes[it[32:].decode()]), b"".join(heard)]
    for client, is_ann in watchers:
        assert_receives(client, expected[is_ann])


def test_one_very_long_path_reaches_every_watcher(server, watch):
    watchers, path = [watch() for _ in range(300)], "/" + "x" * 900_000
    with connect(server) as writer:
        expected = event(writer.call(*wire.create(path)).zxid, CREATED, path)
    for client in watchers:
        assert_receives(client, expected)


def test_a_trickle_for_watchers_that_do_not_read_stays_out_of_the_kernel(server, watch):
    watchers, path = [watch() for _ in range(5)], "/" + "x" * 2000
    with connect(server) as writer:
        expected = [event(writer.call(*wire.create(path)).zxid, CREATED, path)]
        expected += [event(writer.call(*wire.set_data(path)).zxid, CHANGED, path) for _ in range(500)]
    assert 0 < queued_in_kernel(server) < len(watchers) * 150_000
    for client in watchers:
        assert_receives(client, b"".join(expected))


@pytest.mark.slow
def test_thousands_of_watchers_that_do_not_read_are_closed_and_one_that_reads_stays(server, watch, summary):
    path, most_queued = "/" + "x" * 50_000, 0
    with connect(server, timeout_ms=300_000) as writer:
        zxid = writer.call(*wire.create(path)).zxid
        for _ in range(3000):
            watch()
        reader = watch()
        zxid += 3001
        for _ in range(40):
            bulk.call_all(writer, [wire.set_data(path)] * 20)
            assert_receives(reader, b"".join(event(zxid + 1 + number, CHANGED, path) for number in range(20)))
            zxid += 20
            most_queued = max(most_queued, queued_in_kernel(server))
    summary(f"3,000 stalled watchers: {most_queued >> 20} MiB in the kernel's send buffers")
    assert most_queued < 32 << 20
    assert "bytes unread" in server.log_text()
