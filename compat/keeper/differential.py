"""Generated requests of the extensions, and the parts of their replies in which Keeper and Oxkeeper must agree.

Both servers get the same requests on one connection each. `comparable` removes from the replies only the deliberate
differences, which section 7 of docs/spec/keeper-extensions.md lists.
"""

import random
from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

from compat.keeper import wire
from compat.support.rawclient import In, ops

NAMES = "abc"
#: Znodes without DELETE would freeze the tree, so the generator begins a new subtree after this many requests.
REQUESTS_PER_SUBTREE = 250


class Step(NamedTuple):
    """A request, with its operations if it is a multi or a multiRead."""

    request: wire.Request
    parts: tuple[wire.Request, ...] = ()


class Generator:
    """Requests for the znodes below `root`. There are so few paths that most outcomes are frequent."""

    def __init__(self, root: str, seed: int) -> None:
        self.root, self.random, self.count = root, random.Random(seed), 0
        self.subtree = root
        #: The paths at which a znode without READ may have been created.
        self.unreadable: set[str] = set()

    def _path(self) -> str:
        [depth] = self.random.choices((1, 2, 3, 4), (5, 8, 4, 1))
        return "/".join([self.subtree, *self.random.choices(NAMES, k=depth)])

    def _flip(self, probability: float = 0.5) -> bool:
        return self.random.random() < probability

    def _choose(self, weights: dict[Callable[[], wire.Request], int]) -> wire.Request:
        return self.random.choices(list(weights), list(weights.values()))[0]()

    def _write(self) -> wire.Request:
        pick = self.random.choice
        path, version, data = self._path(), pick((-1, -1, 0, 1)), self.random.randbytes(self.random.randrange(9))
        flags = ops.EPHEMERAL if self._flip(0.15) else ops.PERSISTENT
        withheld = pick((ops.READ, ops.CREATE_PERM, ops.DELETE_PERM)) if self._flip(0.15) else 0
        acl = [ops.ACL(ops.ALL - withheld, "world", "anyone")]
        field = pick(("version", "aversion", "dataLength", "numChildren"))
        stat = wire.ANY_STAT._replace(**{field: pick((-1, 0, 0, 1))})
        request = self._choose(
            {
                lambda: wire.create_if_not_exists(path, data, acl, flags): 10,
                lambda: wire.check_not_exists(path, version): 2,
                lambda: wire.check_stat(path, version, stat): 2,
                lambda: wire.try_remove(path, version): 2,
                lambda: wire.remove_recursive(path, pick((1, 1, 2, 3, 5, wire.NO_LIMIT))): 2,
                lambda: ops.create(path, data, acl, flags): 1,
                lambda: ops.set_data(path, data, version): 2,
                lambda: ops.delete(path, version): 1,
                lambda: ops.check(path, version): 1,
            }
        )
        if withheld == ops.READ and request[0] in (ops.CREATE, wire.CREATE_IF_NOT_EXISTS):
            self.unreadable.add(path)
        return request

    def _read(self) -> wire.Request:
        path = self.subtree if self._flip(0.1) else self._path()
        select, watch = self.random.randrange(3), self._flip(0.3)
        return self._choose(
            {
                lambda: wire.filtered_list(path, select, watch): 3,
                lambda: wire.list_with_data(path, select, watch, self._flip(), self._flip()): 3,
                lambda: wire.list_recursive(path, self.random.choice((0, 1, 4, wire.NO_LIMIT, wire.NO_LIMIT))): 3,
                lambda: ops.exists(path, watch): 1,
                lambda: ops.get_data(path, watch): 1,
                lambda: ops.get_children(path, watch): 1,
                lambda: ops.get_children2(path, watch): 1,
            }
        )

    def step(self) -> Step:
        self.count += 1
        if self.count % REQUESTS_PER_SUBTREE == 1:
            self.subtree = f"{self.root}/{self.count}"
            return Step(ops.create(self.subtree))
        operation, combine = self.random.choice(((self._write, ops.multi), (self._read, ops.multi_read)))
        # Apache ZooKeeper and Oxkeeper serve a check only in a multi.
        if self._flip(0.7) and (request := operation())[0] != ops.CHECK:
            return Step(request)
        parts = tuple(operation() for _ in range(self.random.randint(1, 4)))
        return Step(combine(parts), parts)


def describe(step: Step) -> str:
    """The number, the path and the remaining bytes of each operation."""
    fields = [(op, In(body)) for op, body in step.parts or [step.request]]
    return f"{step.request[0]}: " + ", ".join(f"{op} {body.string()} {body.rest().hex()}" for op, body in fields)


def _stat(stat: ops.Stat) -> tuple[int, ...]:
    """Zxids, times and session ids are each server's own, and Keeper counts cversion differently."""
    return stat.version, stat.aversion, stat.ephemeralOwner != 0, stat.dataLength, stat.numChildren


def _value(request: wire.Request, value: Any) -> object:
    """The order of children is unspecified."""
    match request[0]:
        case _ if value is None:
            return None
        case ops.EXISTS | ops.SET_DATA:
            return _stat(value)
        case ops.GET_DATA:
            return value[0], _stat(value[1])
        case ops.GET_CHILDREN:
            return sorted(value)
        case ops.GET_CHILDREN2 | wire.FILTERED_LIST:
            return sorted(value[0]), _stat(value[1])
        case wire.LIST_WITH_DATA:
            stats = dict(zip(value.names, map(_stat, value.stats), strict=bool(value.stats)))
            data = dict(zip(value.names, value.data, strict=bool(value.data)))
            return sorted(value.names), _stat(value.stat), stats, data
        case wire.LIST_RECURSIVE:
            # That order also decides which paths of the last level fit below the limit.
            depths = [path.count("/") for path in value]
            is_cut = len(value) == int.from_bytes(request[1][-4:])
            return depths, sorted(path for path in value if not is_cut or path.count("/") < depths[-1])
    return value


def _error(request: wire.Request, code: int) -> int:
    """The order of children decides whether a recursive removal first meets its limit or a znode without DELETE."""
    is_limited = request[0] == wire.REMOVE_RECURSIVE and int.from_bytes(request[1][-4:]) != wire.NO_LIMIT
    return ops.NOT_EMPTY if is_limited and code == ops.NO_AUTH else code


def _result(request: wire.Request, result: ops.Result) -> object:
    if result.type == ops.ERROR:
        return result.type, _error(request, result.err), _error(request, result.value)
    # A deliberate difference: Keeper labels the result of a filtered list as getChildren2. ClickHouse and our client
    # take the layout from the request, and look at the label only to recognize an error.
    is_relabelled = (request[0], result.type) == (wire.FILTERED_LIST, ops.GET_CHILDREN2)
    return wire.FILTERED_LIST if is_relabelled else result.type, result.err, _value(request, result.value)


def comparable(step: Step, reply: wire.Reply) -> object:
    if reply.err or not step.parts:
        return _error(step.request, reply.err), _value(step.request, reply.value)
    return [_result(*pair) for pair in zip(step.parts, reply.value, strict=True)]


def outcomes(step: Step, reply: wire.Reply) -> Counter[tuple[int, int, bool]]:
    """Counts the operations by their number, their error code, and whether they were part of a larger request."""
    if not step.parts:
        return Counter([(step.request[0], reply.err, False)])
    return Counter((op, result.err, True) for (op, _), result in zip(step.parts, reply.value, strict=True))


def parents_of_changed(step: Step) -> set[str]:
    """The parents of the znodes that the step's setData operations name."""
    return {In(body).string().rpartition("/")[0] for op, body in step.parts or [step.request] if op == ops.SET_DATA}
