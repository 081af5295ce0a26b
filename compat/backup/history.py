"""The writes that a client knows to be committed, and the tree after each of them.

This is the oracle of the backup tests. It takes only the zxid and the time of each write from the servers, and
computes everything else.
"""

import random
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import accumulate
from typing import NamedTuple

from compat.backup.trees import OPEN_ACL, Acl, Node, Tree

#: A delete is a multi that also sets the data of a marker znode. The marker's stat gives the zxid and the time of the
#: delete, even if the reply is lost.
CREATE, SET, DELETE = range(3)
ACLS: tuple[Acl, ...] = (OPEN_ACL, (*OPEN_ACL, (1, "ip", "127.0.0.1")), (*OPEN_ACL, (3, "digest", "user:hash")))
_GROUPS = 10
_TEXT = random.Random(0).randbytes(1 << 15).hex().encode()


class Write(NamedTuple):
    """A request. No two have the same number."""

    number: int
    kind: int
    #: An index into `History.paths`.
    znode: int


def data_of(number: int) -> bytes:
    """The 100 bytes that a write stores, and no other write does."""
    start = number * 7919 % (len(_TEXT) - 90)
    return b"%010d" % number + _TEXT[start : start + 90]


class History:
    """Committed writes to `keys` znodes below `root`, in the order of their zxids."""

    def __init__(self, root: str, keys: int) -> None:
        groups = [f"{root}/group{number}" for number in range(_GROUPS)]
        names = [f"{groups[number % _GROUPS]}/key{number}" for number in range(keys)]
        #: The root, the groups, a marker for each key, and the keys.
        self.paths = [root, *groups, *(f"{name}-deleted" for name in names), *names]
        self.keys = range(len(self.paths) - keys, len(self.paths))
        #: Whether each znode exists after the last write.
        self.exists = [False] * len(self.paths)
        self.zxids, self.times = array("q"), array("q")
        self._writes = array("i")

    def __len__(self) -> int:
        return len(self.zxids)

    def marker(self, key: int) -> int:
        return key - len(self.keys)

    def witness(self, write: Write) -> str:
        """The znode that holds the data of `write` once that is committed."""
        return self.paths[self.marker(write.znode) if write.kind == DELETE else write.znode]

    def add(self, write: Write, zxid: int, time_ms: int) -> None:
        assert not self.zxids or self.zxids[-1] < zxid, f"{write} has zxid {zxid:#x}, after {self.zxids[-1]:#x}"
        self.exists[write.znode] = write.kind != DELETE
        self._writes.extend(write)
        self.times.append(time_ms)
        self.zxids.append(zxid)

    def resolve(self, unanswered: Iterable[Write], tree: Tree) -> int:
        """Adds those writes whose data `tree` has, and returns their number.

        Each write must go to a different key, and none may still be able to commit.
        """
        before = len(self)
        for write in unanswered:
            node = tree.get(self.witness(write))
            if node and node.data == data_of(write.number):
                self.add(write, node.mzxid, node.mtime)
        return len(self) - before

    def count_until(self, zxid: int) -> int:
        """The number of writes up to `zxid`."""
        return bisect_right(self.zxids, zxid)

    def counts_at(self, times_ms: Iterable[int]) -> list[int]:
        """For each time, the number of writes before the first one that is later."""
        latest = array("q", accumulate(self.times, max))
        return [bisect_right(latest, time_ms) for time_ms in times_ms]

    def tree(self, zxid: int | None = None) -> Tree:
        """The tree at `zxid`, or after the last write."""
        return next(self.trees([len(self) if zxid is None else self.count_until(zxid)]))

    def trees(self, counts: Iterable[int]) -> Iterator[Tree]:
        """The tree after each of these numbers of writes, which must be ascending."""
        index = {path: znode for znode, path in enumerate(self.paths)}
        parents = [index.get(path.rpartition("/")[0]) for path in self.paths]
        nodes: dict[int, _Znode] = {}
        done = 0
        for count in counts:
            assert done <= count <= len(self)
            for at in range(done, count):
                number, kind, znode = self._writes[3 * at : 3 * at + 3]
                zxid, time_ms = self.zxids[at], self.times[at]
                if kind != SET and (parent := parents[znode]) is not None:
                    nodes[parent].pzxid = zxid
                    nodes[parent].creations += kind == CREATE
                if kind == CREATE:
                    nodes[znode] = _Znode(number, zxid, time_ms)
                    continue
                if kind == DELETE:
                    del nodes[znode]
                    znode = self.marker(znode)
                node = nodes[znode]
                node.number, node.mzxid, node.mtime = number, zxid, time_ms
                node.version += 1
            done = count
            yield {self.paths[znode]: node.frozen() for znode, node in nodes.items()}


class _Znode:
    def __init__(self, number: int, zxid: int, time_ms: int) -> None:
        self.number = number
        self.acl = ACLS[number % len(ACLS)]
        self.czxid = self.mzxid = self.pzxid = zxid
        self.ctime = self.mtime = time_ms
        self.version = self.creations = 0

    def frozen(self) -> Node:
        stat = (self.czxid, self.mzxid, self.ctime, self.mtime, self.version, self.creations, 0, 0, self.pzxid)
        return Node(data_of(self.number), self.acl, *stat)
