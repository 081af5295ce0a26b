"""Requests and replies that are too many or too large for the raw client's ordinary methods."""

import itertools
import struct
from collections.abc import Iterable

from compat.support import rawclient
from compat.support.rawclient import ops
from compat.support.rawclient.client import request

Request = tuple[int, bytes]
#: Operations in one multi. It stays below the default jute.maxbuffer.
BATCH = 4000
#: Multis in flight, so that the server works while the next one is encoded.
WINDOW = 3
_MULTI_END = struct.pack(">i?i", -1, True, -1)


def read_reply(client: rawclient.Client) -> bytes:
    """Returns the body of the next reply without decoding it, and fails if the reply is an error."""

    def read(length: int) -> bytes:
        blocks = []
        while length:
            blocks.append(client.sock.recv(min(length, 1 << 20)))
            assert blocks[-1], "the server has closed the connection"
            length -= len(blocks[-1])
        return b"".join(blocks)

    client.sock.settimeout(client.wait_s)
    length, _xid, _zxid, error = struct.unpack(">iiqi", read(20))
    assert error == ops.OK, f"a request has failed with error {error}"
    return read(length - 16)


def call_all(client: rawclient.Client, requests: Iterable[Request]) -> list[bytes]:
    """Sends all requests with one write, and returns the bodies of their replies."""
    frames = [request(op, body, ops.FIXED_XIDS.get(op, xid)) for xid, (op, body) in enumerate(requests, 1)]
    client.sock.settimeout(client.wait_s)
    client.send_raw(b"".join(frames))
    return [read_reply(client) for _ in frames]


def count_of(body: bytes) -> int:
    """The integer at the start of a reply: a count, or the length of a list."""
    return int(struct.unpack_from(">i", body)[0])


def name(number: int) -> str:
    return f"{number:08d}"


def create_many(client: rawclient.Client, count: int, *templates: Request) -> None:
    """Sends `count` copies of the creates in `templates`. In copy n, `name(n)` replaces each `########`."""
    encoded = b"".join(struct.pack(">i?i", op, False, -1) + body for op, body in templates)
    parts, step = encoded.split(b"########"), BATCH // len(templates)
    starts = range(0, count, step)
    for index, start in enumerate(itertools.chain(starts, [count] * WINDOW)):
        if start < count:
            copies = [(b"%08d" % number).join(parts) for number in range(start, min(start + step, count))]
            client.send_raw(request(ops.MULTI, b"".join(copies) + _MULTI_END, index + 1))
        if index >= WINDOW:
            assert count_of(read_reply(client)) != ops.ERROR, "a multi has failed"
