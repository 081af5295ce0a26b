"""A multiRead may have 128 MiB and its reply 1 GiB, and the server's memory stays bounded (section 2)."""

import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from compat.keeper import wire
from compat.keeper.servers import connect, standalone
from compat.support import rawclient
from compat.support.measure import memory_mib
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S

pytestmark = pytest.mark.slow

VALUE = bytes(range(250)) * 4000
#: Bytes of the result of a getData of `VALUE`, and of the rest of a multiRead's reply.
RESULT, ENVELOPE = 9 + 4 + len(VALUE) + 68, 16 + 9


@pytest.fixture
def server(tmp_path):
    started = standalone(tmp_path)
    with connect(started) as client:
        client.create("/big", data=VALUE)
    return started


def big_reads(count):
    return ops.multi_read([ops.get_data("/big")] * count)


def long_request(megabytes):
    return ops.multi_read([ops.get_data("/absent/".ljust(100_000, "x"))] * (10 * megabytes))


def begin_reply(client, request):
    """Sends a request, and returns the stream of its reply and the reply's length."""
    client.send(*request)
    client.sock.settimeout(LIMIT_S)
    stream = client.sock.makefile("rb")
    return stream, int.from_bytes(stream.read(4), "big")


def test_a_reply_of_a_gigabyte_takes_little_memory_and_shows_the_tree_before_later_writes(server):
    with connect(server) as client, connect(server) as other:
        assert client.error(big_reads(1074)) == ops.BAD_ARGUMENTS
        stream, length = begin_reply(client, big_reads(1073))
        with stream:
            assert (length, stream.read(16)[12:]) == (ENVELOPE + 1073 * RESULT, bytes(4))
            other.ok(ops.delete("/big"))
            other.create("/big", data=b"new")
            assert all(stream.read(RESULT)[13:-68] == VALUE for _ in range(1073))
            assert stream.read(9) == struct.pack(">i?i", -1, True, -1)
    assert memory_mib(server, "VmHWM") < 128


@pytest.mark.parametrize("xid_64", [False, True], ids=["xid-32", "xid-64"])
def test_replies_in_parts_keep_their_order_with_writes_and_notifications(server, xid_64):
    read = ops.multi_read([ops.get_data("/big", watch=True)] * 12)
    with connect(server, xid_64=xid_64) as client:
        requests = [ops.set_data("/"), long_request(2), read, read, ops.delete("/big"), long_request(2), read]
        replies = [reply.ok() for reply in client.call_all(requests)]
        assert all(result.value[0] == VALUE for result in replies[2] + replies[3])
        assert wire.errors(replies[1] + replies[5] + replies[6]) == [ops.NO_NODE] * 52
        assert [path for _, path in client.notifications()] == ["/big"]


def test_only_clickhouse_gets_a_list_with_more_than_64_mib_of_data(server):
    with connect(server, read_only=True) as clickhouse, connect(server, read_only=False) as tool:
        tool.create(*(f"/big/{number}" for number in range(68)), data=VALUE)
        assert tool.error(wire.list_with_data("/big")) == ops.BAD_ARGUMENTS
        stream, length = begin_reply(clickhouse, wire.list_with_data("/big"))
        with stream:
            assert wire.Reply(wire.LIST_WITH_DATA, 0, 0, 0, stream.read(length)[16:]).ok().data == [VALUE] * 68


def test_cve_2026_100302_clients_that_never_read_a_gigabyte_do_not_stop_others(server):
    with ExitStack() as stack, connect(server) as client:
        for _ in range(50):
            stack.enter_context(connect(server)).send(*big_reads(1000))
        assert wire.errors(client.ok(big_reads(10))) == [ops.OK] * 10
    assert memory_mib(server, "VmHWM") < 380


def test_long_requests_of_many_clients_take_turns(server):
    with connect(server) as first:
        xid, frame = first.encode(*long_request(60))

    def read(_):
        with connect(server) as client:
            # All threads send the same frame, because copying it would stall the other senders.
            client.pending.append((xid, ops.MULTI_READ))
            client.send_raw(frame)
            return wire.errors(client.reply(xid).ok())

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(read, range(8))) == [[ops.NO_NODE] * 600] * 8
    assert memory_mib(server, "VmHWM") < 300, "all requests together have 480 MB"


@pytest.mark.parametrize("stops", ["sending", "reading"])
def test_a_client_that_stops_within_a_long_request_is_closed_when_another_waits(server, stops):
    with connect(server) as stuck, connect(server) as client:
        _, frame = stuck.encode(ops.MULTI_READ, big_reads(500)[1][:-9] + long_request(90)[1])
        stuck.send_raw(frame[:-1] if stops == "sending" else frame)
        assert wire.errors(client.ok(long_request(20))) == [ops.NO_NODE] * 200
        with pytest.raises(rawclient.Closed):
            stuck.recv(LIMIT_S)
