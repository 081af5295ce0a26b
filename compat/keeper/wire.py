"""Requests and replies of ClickHouse Keeper's extensions. Section numbers are those of their specification."""

import struct
from collections.abc import Callable
from typing import Any, NamedTuple

from compat.support import rawclient
from compat.support.rawclient import In, Out, ops
from compat.support.rawclient.client import NO_PASSWORD, frame

Request = tuple[int, bytes]

FILTERED_LIST, CHECK_NOT_EXISTS, CREATE_IF_NOT_EXISTS, REMOVE_RECURSIVE = range(500, 504)
CHECK_STAT, TRY_REMOVE, LIST_WITH_DATA, LIST_RECURSIVE = range(504, 508)
#: The filters of a list.
ALL, PERSISTENT_ONLY, EPHEMERAL_ONLY = range(3)
#: The protocol versions with which ClickHouse asks for compression, 64-bit xids and trace contexts.
COMPRESSION, XID_64, TRACING = 10, 11, 12
NO_LIMIT = 2**32 - 1

FEATURE_FLAGS, API_VERSION = "/keeper/feature_flags", "/keeper/api_version"
MAX_REQUEST_SIZE, AVAILABILITY_ZONE = "/keeper/max_request_size", "/keeper/availability_zone"
#: The values of `FEATURE_FLAGS` under a leader that serves the writes, and under any other.
READS_AND_WRITES, READS_ONLY = b"\xf7\x72", b"\xc5\x32"
#: The flags that include the recursive removal, and the xid that asks for them.
ALL_FEATURES, ALL_FEATURES_XID = b"\xff\x72", 0x6F786B70
#: The stat that every znode matches in a CheckStat.
ANY_STAT = ops.Stat(*[-1] * 11)


class Listing(NamedTuple):
    """The reply to a list with stats and data."""

    names: list[str]
    stat: ops.Stat
    stats: list[ops.Stat]
    data: list[bytes]


def filtered_list(path: str | None, select: int = ALL, watch: bool = False) -> Request:
    return FILTERED_LIST, Out().string(path).bool(watch).raw([select]).bytes()


def list_with_data(
    path: str | None, select: int = ALL, watch: bool = False, stats: bool = True, data: bool = True
) -> Request:
    return LIST_WITH_DATA, filtered_list(path, select, watch)[1] + bytes([stats, data])


def list_recursive(path: str | None, limit: int = NO_LIMIT) -> Request:
    return LIST_RECURSIVE, Out().string(path).raw(struct.pack(">I", limit)).bytes()


def check_not_exists(path: str, version: int = -1) -> Request:
    return CHECK_NOT_EXISTS, Out().string(path).int(version).bytes()


def create_if_not_exists(path: str, data: bytes = b"", acl: Any = ops.OPEN_ACL, flags: int = 0) -> Request:
    return CREATE_IF_NOT_EXISTS, ops.create(path, data, acl, flags)[1]


def remove_recursive(path: str, limit: int = NO_LIMIT) -> Request:
    return REMOVE_RECURSIVE, list_recursive(path, limit)[1]


def check_stat(path: str, version: int = -1, stat: ops.Stat = ANY_STAT) -> Request:
    return CHECK_STAT, Out().string(path).int(version).raw(struct.pack(">qqqqiiiqiiq", *stat)).bytes()


def try_remove(path: str, version: int = -1) -> Request:
    return TRY_REMOVE, Out().string(path).int(version).bytes()


READS: list[Callable[..., Request]] = [filtered_list, list_with_data, list_recursive]
WRITES: list[Callable[..., Request]] = [
    check_not_exists,
    create_if_not_exists,
    remove_recursive,
    check_stat,
    try_remove,
]


def handshake(version: int, *options: bool, timeout_ms: int = 60_000, prefix: int = 45) -> bytes:
    """A connect request as ClickHouse sends it: the length prefix does not count the options (section 5)."""
    rest = Out().long(0).int(timeout_ms).long(0).buffer(NO_PASSWORD).bool(True).bytes()
    return struct.pack(">ii", prefix, version) + bytes(options) + bytes(rest[: prefix - 4])


def _read_results(data: In) -> list[ops.Result]:
    """Reads the results of a multi, or of a multiRead in Apache ZooKeeper's form or in Keeper's."""
    results: list[ops.Result] = []
    while True:
        kind, done, error = data.int(), data.bool(), data.int()
        if done:
            assert (kind, error) == (-1, -1), "ClickHouse accepts no other terminator"
            return results
        value = data.int() if kind == ops.ERROR else None if error else _read_body(kind, data)
        results.append(ops.Result(kind, error, value))


def _read_body(op: int, data: In) -> Any:
    if op in (ops.MULTI, ops.MULTI_READ):
        return _read_results(data)
    if op == LIST_WITH_DATA:
        return Listing(data.strings(), ops.read_stat(data), data.vector(ops.read_stat), data.vector(In.buffer))
    same_layout = {FILTERED_LIST: ops.GET_CHILDREN2, LIST_RECURSIVE: ops.GET_CHILDREN, CREATE_IF_NOT_EXISTS: ops.CREATE}
    reader = ops.REPLIES.get(same_layout.get(op, op))
    return reader(data) if reader else None


class Reply(rawclient.Reply):
    """A reply to any operation. Like ClickHouse, it accepts no bytes after the last field."""

    def __init__(self, op: int, xid: int, zxid: int, err: int, body: bytes) -> None:
        self.op, self.xid, self.zxid, self.err, self.body = op, xid, zxid, err, body
        data = In(body)
        self.value = None if err else _read_body(op, data)
        assert not data.rest(), f"{len(data.rest())} bytes follow the last field of {self}"


class Connection(rawclient.Client):
    """A raw client that also knows the extensions and 64-bit xids."""

    next_xid: int

    def _header(self, rest: str) -> struct.Struct:
        return struct.Struct((">q" if self.accepted and self.accepted.version == XID_64 else ">i") + rest)

    def send_raw(self, data: bytes) -> None:
        # A wait for a reply leaves a short timeout on the socket, and a long request may need more.
        self.sock.settimeout(self.wait_s)
        super().send_raw(data)

    def encode(self, op: int, body: bytes = b"", xid: int | None = None) -> tuple[int, bytes]:
        if xid is None:
            xid = ops.FIXED_XIDS.get(op)
        if xid is None:
            xid, self.next_xid = self.next_xid, self.next_xid + 1
        self.pending.append((xid, op))
        return xid, frame(self._header("i").pack(xid, op) + body)

    def recv(self, timeout: float | None = None) -> Reply | rawclient.Event:
        payload, header = self.recv_frame(timeout), self._header("qi")
        (xid, zxid, error), body = header.unpack_from(payload), payload[header.size :]
        if xid == ops.XID_EVENT:
            data = In(body)
            self.events.append(event := rawclient.Event(data.int(), data.int(), data.string(), zxid, error))
            assert not data.rest(), f"bytes follow {event}"
            return event
        self.replies.append(reply := Reply(self._op_of(xid), xid, zxid, error, body))
        return reply

    def ok(self, request: Request) -> Any:
        """Sends a request that must succeed, and returns the value of its reply."""
        return self.call(*request).ok()

    def error(self, request: Request) -> int:
        """Sends a request, and returns the error code of its reply."""
        return int(self.call(*request).err)

    def read_flags(self) -> bytes:
        return bytes(self.ok(ops.get_data(FEATURE_FLAGS))[0])

    def create(self, *paths: str, **fields: Any) -> None:
        for reply in self.call_all([ops.create(path, **fields) for path in paths]):
            reply.ok()

    def has(self, path: str) -> bool:
        return self.error(ops.exists(path)) == ops.OK

    def notifications(self) -> list[tuple[int, str]]:
        """The type and the path of each notification since the last call."""
        return [(event.type, event.path) for event in self.take_events()]


def errors(results: list[ops.Result]) -> list[int]:
    """The error code of each result of a multi or multiRead."""
    return [result.err for result in results]
