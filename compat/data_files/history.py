"""The writes of the clients, and every tree that has existed.

Each write is one multi. It creates a znode with a name of its own, stores that name in the root, and sometimes deletes
the znode of the write before. A gap in a log, or a mixture of two histories, thus gives a tree that no write has made.
"""

from dataclasses import dataclass
from typing import Any

from compat.support import rawclient
from compat.support.rawclient import ops


@dataclass(frozen=True)
class Tree:
    """The data, the version and the children of the root."""

    last_write: str = ""
    version: int = 0
    children: frozenset[str] = frozenset()

    def __str__(self) -> str:
        return f"the tree of {self.last_write or 'no write'} (version {self.version}, {len(self.children)} znodes)"


def read_tree(client: rawclient.Client) -> Tree:
    root, children = client.call(*ops.multi_read([ops.get_data("/"), ops.get_children("/")])).ok()
    data, stat = root.value
    return Tree((data or b"").decode(), stat.version, frozenset(children.value) - {"zookeeper"})


class Refused(Exception):
    """The servers have refused a write."""


class History:
    """The trees of one run. After a restore they form branches."""

    def __init__(self) -> None:
        #: Every tree that a write has made or may have made, in the order of the writes.
        self.trees = [Tree()]
        #: The trees that count as having the data. There are several after an unanswered write or a restore.
        self.wanted = {Tree()}

    def propose(self, tree: Tree) -> tuple[Tree, Any]:
        """Returns the next tree after `tree`, and the request that makes it."""
        name = f"write-{len(self.trees):05}"
        requests = [ops.set_data("/", name.encode(), tree.version), ops.create(f"/{name}", bytes(100))]
        children = tree.children | {name}
        if tree.version % 3 == 2:
            requests.append(ops.delete(f"/{tree.last_write}"))
            children -= {tree.last_write}
        following = Tree(name, tree.version + 1, children)
        self.trees.append(following)
        self.wanted.add(following)
        return following, ops.multi(requests)

    def write(self, client: rawclient.Client, tree: Tree) -> Tree:
        """Makes one write after `tree`. If the connection fails, both trees stay wanted."""
        following, request = self.propose(tree)
        reply = client.call(*request)
        if reply.err == ops.BAD_ARGUMENTS or (not reply.err and reply.ok()[0].err == ops.BAD_ARGUMENTS):
            self.trees.remove(following)
            self.wanted.remove(following)
            raise Refused
        results = reply.ok()
        assert not any(result.err for result in results), f"a write after {tree} has failed: {results}"
        self.wanted = {following}
        return following
