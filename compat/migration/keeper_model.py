"""A model of ClickHouse Keeper's tree, and a writer of its files, after docs/spec/keeper-snapshot.md.

It also writes what the real Keeper of compat/keeper/real.py cannot: containers, TTL znodes and damaged files.
"""

import struct
from dataclasses import dataclass

Acl = tuple[tuple[int, str, str], ...]
CONTAINER = -(2**63)


@dataclass
class Znode:
    """A znode as Keeper stores it. An empty ACL is the open one."""

    data: bytes = b""
    acl: Acl = ()
    czxid: int = 0
    mzxid: int = 0
    ctime: int = 0
    mtime: int = 0
    version: int = 0
    cversion: int = 0
    aversion: int = 0
    owner: int = 0
    children: int = 0
    pzxid: int = 0
    sequence: int = 0
    ttl: int | None = None


def parent_of(path: str) -> str:
    return path.rpartition("/")[0] or "/"


class Tree:
    """Keeper's tree, with its rules for cversion and the sequence counter."""

    def __init__(self, zxid: int = 0) -> None:
        self.zxid = zxid
        self.znodes = {"/": Znode(children=1), "/keeper": Znode()}

    def create(self, path: str, data: bytes = b"", acl: Acl = (), owner: int = 0, sequential: bool = False) -> str:
        self.zxid += 1
        parent = self.znodes[parent_of(path)]
        if sequential:
            path += f"{parent.sequence:010}"
        parent.sequence += 1
        parent.cversion += 1
        parent.children += 1
        parent.pzxid = zxid = self.zxid
        time = 1_700_000_000_000 + zxid % 1_000_000
        self.znodes[path] = Znode(data, acl, zxid, zxid, time, time, owner=owner, pzxid=zxid)
        return path

    def set(self, path: str, data: bytes) -> None:
        self.zxid += 1
        znode = self.znodes[path]
        znode.data, znode.mzxid = data, self.zxid
        znode.mtime += 1000
        znode.version += 1
        self.znodes[parent_of(path)].cversion += 1

    def delete(self, path: str) -> None:
        self.zxid += 1
        del self.znodes[path]
        parent = self.znodes[parent_of(path)]
        parent.cversion += 1
        parent.children -= 1


def string(value: bytes | str) -> bytes:
    """A string after its length, which is an unsigned LEB128."""
    data = value.encode() if isinstance(value, str) else value
    length, prefix = len(data), b""
    while length >= 0x80:
        prefix += bytes([length & 0x7F | 0x80])
        length >>= 7
    return prefix + bytes([length]) + data


def znode_record(path: str, znode: Znode, acl_id: int, version: int) -> bytes:
    record = string(path) + string(znode.data) + struct.pack("<I" if version >= 7 else "<Q", acl_id)
    record += b"\0" if version == 5 else b""
    record += struct.pack("<qqqq", znode.czxid, znode.mzxid, znode.ctime, znode.mtime)
    record += struct.pack("<iiiq", znode.version, znode.cversion, znode.aversion, znode.owner)
    record += struct.pack("<i", len(znode.data)) if version == 5 else b""
    record += struct.pack("<iqq" if version >= 7 else "<iqi", znode.children, znode.pzxid, znode.sequence)
    record += struct.pack("<Q", 200) if version == 5 else b""
    if version >= 8:
        record += b"\0" if znode.ttl is None else struct.pack("<?q", True, znode.ttl)
    return record


def snapshot(tree: Tree, version: int = 6, log_index: int = 100) -> bytes:
    """An uncompressed snapshot with one session. Children come before their parents."""
    acls = sorted({znode.acl for znode in tree.znodes.values()} - {()})
    ids = {acl: number for number, acl in enumerate([(), *acls])}
    metadata = struct.pack("<BQQQ", 2, log_index, 1, 0) + bytes(25)
    parts = [bytes([version]), string(metadata), struct.pack("<qBQqQ", tree.zxid, 4, 77, 9, len(acls))]
    for acl in acls:
        parts.append(struct.pack("<IQ" if version >= 7 else "<QQ", ids[acl], len(acl)))
        parts += [struct.pack("<i", perms) + string(scheme) + string(name) for perms, scheme, name in acl]
    parts.append(struct.pack("<Q", len(tree.znodes)))
    parts += [znode_record(path, znode, ids[znode.acl], version) for path, znode in reversed(tree.znodes.items())]
    parts += [struct.pack("<QqqQ", 1, 8, 30_000, 1), string("digest"), string("ann:hash"), string(bytes(40))]
    return b"".join(parts)


def zstd_frame(content: bytes) -> bytes:
    """A zstd frame of stored blocks, which needs no library."""
    size = 64 * 1024
    blocks = [content[start : start + size] for start in range(0, len(content), size)]
    stored = b"".join((len(block) << 3).to_bytes(3, "little") + block for block in blocks)
    return b"\x28\xb5\x2f\xfd\x00\x58" + stored + b"\x01\0\0"


def changelog(first_index: int, operations: list[int]) -> bytes:
    """A changelog with one request of each of these operations. The checksums are not real."""
    records = []
    for index, operation in enumerate(operations, first_index):
        entry = struct.pack("<q", 8) + struct.pack(">iii", 8, 1, operation) + bytes(29)
        records.append(struct.pack("<QBQQiQ", 1, 2, index, 1, 1, len(entry)) + entry)
    return b"".join(records)
