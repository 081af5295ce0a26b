"""Sends requests that were encoded beforehand on one connection, without waiting for any reply.

This is the baseline of the features that Apache ZooKeeper lacks. It knows all paths in advance, which a command cannot.
"""

import struct
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from compat.support import rawclient
from compat.support.bulk import Request
from compat.support.rawclient.client import request
from compat.timings.meter import measured
from compat.timings.results import Sample
from compat.timings.sites import Site

#: The length and the error code of a reply or a notification.
_HEADER = struct.Struct(">i12xi")


class Pipeline:
    """Encoded requests, all of which must succeed."""

    def __init__(self, requests: Iterable[Request]) -> None:
        frames = [request(op, body, xid) for xid, (op, body) in enumerate(requests, 1)]
        self._count, self._bytes = len(frames), b"".join(frames)

    def run(self, client: rawclient.Client) -> None:
        client.sock.settimeout(10 * client.wait_s)
        with ThreadPoolExecutor(1) as pool:
            sent = pool.submit(client.send_raw, self._bytes)
            receive(client, self._count)
            sent.result()


def receive(client: rawclient.Client, count: int) -> None:
    """Reads `count` replies or notifications, and fails on one with an error.

    It skips their bodies, because `bulk.read_reply` is slower than the server.
    """
    data, at = b"", 0
    while count or at > len(data):
        block = client.sock.recv(1 << 18)
        assert block, "the server has closed the connection"
        data, at = data[at:] + block, max(0, at - len(data))
        last = len(data) - _HEADER.size
        while at <= last:
            length, error = _HEADER.unpack_from(data, at)
            assert not error, f"a request has failed with error {error}"
            at += 4 + length
            count -= 1


def timed(site: Site, requests: Iterable[Request]) -> Sample:
    """Measures a session that sends `requests`. Like a command, it must first be opened, and is then closed."""
    pipeline = Pipeline(requests)
    with measured(site) as sample, site.connect() as client:
        pipeline.run(client)
        client.close()
    return sample


def send(site: Site, requests: Iterable[Request]) -> None:
    """Sends `requests` without measuring them, and not over the link."""
    with site.connect(is_direct=True) as client:
        Pipeline(requests).run(client)
        client.close()
