"""A malformed extension request gets an error or a closed connection, and harms neither the tree nor a server."""

import contextlib
import random
import socket
import struct

import pytest

from compat.keeper import wire
from compat.keeper.servers import connect, open_socket
from compat.support import rawclient
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S


@pytest.fixture(params=["leader", "follower"])
def member(request, every_role):
    processes = [server.process.pid for server in every_role]
    yield every_role.by_role[request.param]
    assert [server.process.pid for server in every_role.running()] == processes
    assert [server.mode() for server in every_role] == ["follower", "follower", "leader", "observer", "observer"]
    assert not [server for server in every_role if "panicked" in server.log_text()]


def valid_requests(path):
    reads, writes = [build(path) for build in wire.READS], [build(path) for build in wire.WRITES]
    return [*reads, *writes, ops.multi_read([ops.exists(path), *reads]), ops.multi(writes[1:])]


def test_every_truncated_request_gets_a_marshalling_error(client, root):
    for op, body in valid_requests(root):
        replies = client.call_all([(op, body[:length]) for length in range(len(body))])
        assert {reply.err for reply in replies} == {ops.MARSHALLING_ERROR}, op
    assert client.has(root)


def test_bad_lengths_null_paths_and_unknown_filters_get_a_marshalling_error(client, root):
    for op, body in valid_requests(root)[:8]:
        for length in (-2, 2**31 - 1, len(body)):
            assert client.error((op, struct.pack(">i", length) + body[4:])) == ops.MARSHALLING_ERROR, (op, length)
    unknown_filters = [wire.filtered_list(root, 3), wire.list_with_data(root, 255)]
    for request in [build(None) for build in wire.READS] + unknown_filters:
        assert client.error(request) == ops.MARSHALLING_ERROR
    for build in wire.WRITES:
        assert client.error(build(None)) in (ops.MARSHALLING_ERROR, ops.BAD_ARGUMENTS)
    assert client.has(root)


def test_reads_and_writes_cannot_be_mixed_or_nested(client, root):
    remove = wire.remove_recursive(root)
    for request in (
        *(ops.multi([remove, build(root)]) for build in wire.READS),
        *(ops.multi_read([ops.exists(root), build(root)]) for build in wire.WRITES),
        ops.multi([ops.multi([remove])]),
        ops.multi([remove, (508, remove[1])]),
        ops.multi_read([ops.multi_read([ops.exists(root)])]),
    ):
        assert client.error(request) == ops.MARSHALLING_ERROR
    assert client.has(root)


@pytest.mark.parametrize("op", [499, 508, 997, 7305324], ids=["499", "508", "session-id", "forwarded-multi"])
def test_other_operation_numbers_stay_unknown(client, root, op):
    client.send(op, ops.multi([wire.remove_recursive(root)])[1])
    assert [reply.err for reply in client.until_closed(LIMIT_S)] == [ops.UNIMPLEMENTED]


@pytest.mark.parametrize("xid_64", [False, True], ids=["xid-32", "xid-64"])
def test_requests_with_random_damage_are_all_answered(member, root, xid_64):
    generator, requests = random.Random(1), []
    for _ in range(1000):
        op, body = generator.choice(valid_requests(f"{root}/damaged"))
        damaged = bytearray(body)
        for _ in range(generator.randint(1, 3)):
            damaged[generator.randrange(len(body))] = generator.choice((0, 1, 0x7F, 0xFF, generator.randrange(256)))
        requests.append((op, bytes(damaged)))
    with connect(member, xid_64=xid_64) as client:
        assert {ops.OK, ops.MARSHALLING_ERROR} < {reply.err for reply in client.call_all(requests)}


def test_a_frame_that_is_too_short_for_a_64_bit_header_closes_the_connection(member):
    for length in range(12):
        with connect(member, xid_64=True) as client:
            client.send_raw(struct.pack(">i", length) + bytes(length))
            assert client.until_closed(LIMIT_S) == []


def test_a_truncated_handshake_gets_no_session(member):
    for handshake in (wire.handshake(wire.XID_64, False), wire.handshake(wire.TRACING, True, False)):
        for length in range(1, len(handshake)):
            with open_socket(member) as client, pytest.raises(rawclient.Closed):
                client.send_raw(handshake[:length])
                # The server may have closed the connection already.
                with contextlib.suppress(OSError):
                    client.sock.shutdown(socket.SHUT_WR)
                client.read_handshake()
