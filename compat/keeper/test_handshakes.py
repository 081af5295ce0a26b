"""ClickHouse's handshakes, and sessions with 64-bit xids (section 5)."""

import struct
import time

import pytest

from compat.keeper import wire, workload
from compat.keeper.servers import connect, open_socket
from compat.support import rawclient
from compat.support.disk import log_files, log_records
from compat.support.harness import until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S

MAX_BUFFER = 0xFFFFF
#: The xid of ClickHouse's closeSession.
CLOSE_XID = 2**63 - 1


@pytest.fixture
def server(every_role):
    return every_role.by_role["follower"]


@pytest.fixture
def client(member):
    with connect(member, xid_64=True) as connection:
        assert connection.accepted.version == wire.XID_64
        yield connection


@pytest.mark.parametrize("first", [2**31 - 20, 2**32 - 20, 2**62], ids=["2^31", "2^32", "2^62"])
def test_pipelined_requests_keep_their_xids_across_the_limits_of_an_int(client, root, first):
    client.next_xid = first
    model = workload.Model(root, seed=2)
    workload.send_and_check(client, model.steps(100))
    model.check_tree(client)


def test_xids_that_differ_only_in_their_high_half_are_distinct(client, root):
    # The low halves include the xids of notifications, pings and auth.
    xids = [high << 32 | low for low in (7, 2**32 - 1, 2**32 - 2, 2**32 - 4) for high in (0, 1, 2)]
    requests = [ops.create(f"{root}/{xid}") if index % 2 else ops.sync(f"/{xid}") for index, xid in enumerate(xids)]
    client.send_raw(b"".join(client.encode(*request, xid)[1] for request, xid in zip(requests, xids, strict=True)))
    replies = [client.recv() for _ in xids]
    assert [(reply.xid, reply.ok().rpartition("/")[2]) for reply in replies] == [(xid, str(xid)) for xid in xids]


def test_notifications_pings_auth_and_close_have_64_bit_xids(member, client, root):
    client.next_xid = 2**40
    assert client.ping().xid == ops.XID_PING
    assert client.call(*ops.auth("digest", b"user:password")).xid == ops.XID_AUTH
    assert ("digest", "user") in client.ok(ops.who_am_i())
    client.create(f"{root}/ephemeral", flags=ops.EPHEMERAL)
    client.ok(ops.get_data(root, watch=True))
    with connect(member) as other:
        other.ok(ops.set_data(root))
        assert client.wait_event(LIMIT_S)[:3] == (ops.NODE_DATA_CHANGED, 3, root)
        client.send(*ops.close_session(), xid=CLOSE_XID)
        assert [(reply.xid, reply.err) for reply in client.until_closed(LIMIT_S)] == [(CLOSE_XID, ops.OK)]
        assert not other.has(f"{root}/ephemeral")


def test_large_replies_and_the_notifications_between_them_are_framed_correctly(client, root):
    client.next_xid = 2**33
    values = {str(number): bytes([number]) * 400_000 for number in range(6)}
    for name, value in values.items():
        client.create(f"{root}/{name}", data=value)
    requests = [wire.list_with_data(root, watch=True), ops.create(f"{root}/new"), ops.get_data(f"{root}/5")]
    listing, _, (data, _) = (reply.ok() for reply in client.call_all(requests))
    assert dict(zip(listing.names, listing.data, strict=True)) == values and data == values["5"]
    assert client.notifications() == [(ops.NODE_CHILDREN_CHANGED, root)]


def test_a_request_may_be_four_bytes_longer_than_max_buffer(client, root):
    largest = MAX_BUFFER + 4 - 12 - len(ops.set_data(root)[1])
    assert client.ok(ops.set_data(root, bytes(largest))).dataLength == largest
    with pytest.raises(rawclient.Closed):
        client.call(*ops.set_data(root, bytes(largest + 1)))


def test_the_log_has_the_lowest_31_bits_of_a_large_xid(server):
    with connect(server, xid_64=True) as client:
        zxid = client.call(*ops.set_data("/"), xid=2**40 + 2**31 + 5).zxid

    def logged():
        records = (record for path in log_files(server.data) for record in log_records(path))
        return [struct.unpack_from(">qi", payload) for logged_zxid, _, payload in records if logged_zxid == zxid]

    assert until(logged, LIMIT_S, "the write is in the log") == [(client.session, 5)]


@pytest.mark.parametrize("prefix", [44, 45], ids=["without-read-only", "with-read-only"])
def test_a_handshake_and_a_request_may_arrive_byte_by_byte(server, prefix):
    def trickle(data):
        for byte in data:
            client.send_raw(bytes([byte]))
            # Without a pause, the server would read several bytes at once.
            time.sleep(0.002)

    with open_socket(server) as client:
        trickle(wire.handshake(wire.XID_64, False, prefix=prefix))
        assert client.read_handshake().version == wire.XID_64
        xid, request = client.encode(*ops.get_data(wire.FEATURE_FLAGS), xid=2**35)
        trickle(request)
        assert client.reply(xid).ok()[0] == wire.READS_AND_WRITES


def test_a_request_may_arrive_together_with_the_handshake(server):
    with open_socket(server) as client:
        client.send_raw(wire.handshake(wire.XID_64, False) + struct.pack(">iqi", 12, ops.XID_PING, ops.PING))
        assert client.read_handshake().version == wire.XID_64
        assert struct.unpack(">qqi", client.recv_frame())[::2] == (ops.XID_PING, ops.OK)


def test_compression_is_answered_with_version_0(server):
    with open_socket(server) as client:
        client.send_raw(wire.handshake(wire.COMPRESSION))
        assert client.read_handshake().version == 0


@pytest.mark.parametrize(
    "handshake",
    [wire.handshake(wire.XID_64, True), wire.handshake(wire.TRACING, True, False)],
    ids=["xid-64-with-compression", "tracing"],
)
def test_an_unsupported_handshake_is_closed_without_an_answer(server, handshake):
    with open_socket(server) as client:
        client.send_raw(handshake)
        with pytest.raises(rawclient.Closed):
            client.read_handshake()
    if handshake[7] == wire.TRACING:
        setting = "pass_opentelemetry_tracing_context"
        until(lambda: setting in server.log_text(), LIMIT_S, "the log names the setting to turn off")


@pytest.mark.parametrize("version", [wire.XID_64, wire.TRACING])
def test_the_version_of_a_standard_handshake_is_ignored(server, version):
    with open_socket(server) as client:
        assert client.handshake(version=version).version == 0
        assert client.has("/")
