"""Reads a tree from a snapshot file or from a running server, without any of Oxkeeper's code.

The file format is in docs/spec/storage-formats.md, section 6.
"""

import struct
import zlib
from functools import partial
from pathlib import Path
from typing import NamedTuple

from compat.support import harness, rawclient, sessions
from compat.support.rawclient import ops

Acl = tuple[tuple[int, str, str], ...]
OPEN_ACL: Acl = ((31, "world", "anyone"),)
#: The ACL id and the stat of a znode in a snapshot.
RECORD = struct.Struct(">qqqqqiiiqq")
_BATCH = 100
connect = partial(sessions.connect, wait_s=30, sync=True)


class Node(NamedTuple):
    """A znode, with the fields of its stat in the order of a snapshot."""

    data: bytes
    acl: Acl
    czxid: int
    mzxid: int
    ctime: int
    mtime: int
    version: int
    #: The number of children that were ever created. Clients see a cversion that also counts deletions.
    creations: int
    aversion: int
    owner: int
    pzxid: int


#: All znodes by path, except the root and `/zookeeper`, which servers maintain by themselves.
Tree = dict[str, Node]


def _is_included(path: str) -> bool:
    return path.strip("/").partition("/")[0] not in ("", "zookeeper")


def parse_snapshot(stored: bytes) -> Tree:
    """The tree in an uncompressed snapshot, whose checksum must be right."""
    data = rawclient.In(stored)
    assert (data.raw(4), data.int(), data.long()) == (b"ZKSN", 2, -1), "this is not a snapshot"
    data.raw(12 * data.int())  # the sessions
    acls = {-1: OPEN_ACL}
    for _ in range(data.int()):
        number = data.long()
        acls[number] = tuple(map(tuple, data.vector(ops.read_acl)))
    tree = {}
    while (path := data.string()) != "/":
        value = data.buffer() or b""
        acl, *stat = RECORD.unpack(data.raw(RECORD.size))
        if _is_included(path):
            tree[path] = Node(value, acls[acl], *stat)
    assert zlib.adler32(stored[: data.at]) == data.long(), "the checksum of the snapshot is wrong"
    return tree


def restored(directory: Path) -> Tree:
    """The tree in a data directory that `backup restore` has written."""
    (snapshot,) = directory.glob("version-2/snapshot.*")
    assert not list(directory.glob("version-2/log.*")), f"{directory} has a log, so its snapshot is not the whole tree"
    return parse_snapshot(snapshot.read_bytes())


def read(client: rawclient.Client, paths: list[str]) -> Tree:
    """Those of `paths` that exist."""
    tree = {}
    for start in range(0, len(paths), _BATCH):
        batch = paths[start : start + _BATCH]
        replies = client.call_all([request(path) for path in batch for request in (ops.get_data, ops.get_acl)])
        for path, value, acl in zip(batch, replies[::2], replies[1::2], strict=True):
            if value.err != ops.NO_NODE:
                data, stat = value.ok()
                creations = (stat.cversion + stat.numChildren) // 2
                fields = (*stat[:5], creations, stat.aversion, stat.ephemeralOwner, stat.pzxid)
                tree[path] = Node(data or b"", tuple(map(tuple, acl.ok()[0])), *fields)
    return tree


def served(server: harness.Server) -> Tree:
    """The tree that a server shows. Nothing may write meanwhile."""
    with connect(server) as client:
        paths, done = [""], 0
        while batch := paths[done : done + _BATCH]:
            done += len(batch)
            replies = client.call_all([ops.get_children(path or "/") for path in batch])
            paths += [f"{path}/{name}" for path, reply in zip(batch, replies, strict=True) for name in reply.ok()]
        tree = read(client, [path for path in paths if _is_included(path)])
        client.close()
    return tree


def differences(found: Tree, expected: Tree) -> list[str]:
    """The first few differences of two trees. The list is empty if they are equal."""
    paths = sorted(path for path in found.keys() | expected.keys() if found.get(path) != expected.get(path))
    return [f"{path} is {found.get(path)}, but should be {expected.get(path)}" for path in paths[:3]]


def assert_equal(found: Tree, expected: Tree, what: str) -> None:
    """Fails with the first differences. `what` names the tree that was found."""
    assert found == expected, "\n".join([f"{what} is wrong:", *differences(found, expected)])
