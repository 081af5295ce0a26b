"""Random extension writes, and a model of the tree that predicts their results from the specification."""

import random
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from compat.keeper import wire
from compat.support.rawclient import In, ops

NAMES = "abcdef"
MAX_DEPTH = 5
#: The outcomes that `Model.counts` distinguishes.
CHANGED, UNCHANGED, FAILED, ROLLED_BACK = "with effect", "without effect", "failed", "in a failed multi"


class Znode(NamedTuple):
    data: bytes
    version: int


class Step(NamedTuple):
    """A request with the error code and the value that its reply must have."""

    request: wire.Request
    error: int
    value: object


class Operation(NamedTuple):
    name: str
    request: wire.Request
    error: int
    changed: bool


def value_of(request: wire.Request) -> str | None:
    """The result of a successful write: the path for a CreateIfNotExists, and otherwise nothing."""
    return In(request[1]).string() if request[0] == wire.CREATE_IF_NOT_EXISTS else None


class Model:
    """The subtree below `root`, which must exist and be empty. No other client may change it."""

    def __init__(self, root: str, seed: int) -> None:
        self.root, self.random = root, random.Random(seed)
        self.tree = {root: Znode(b"", 0)}
        #: The number of extension writes by name, outcome, and whether they were in a multi.
        self.counts: Counter[tuple[str, str, bool]] = Counter()

    def _descendants(self, path: str) -> list[str]:
        prefix = f"{path}/"
        return [other for other in self.tree if other.startswith(prefix)]

    def _path(self) -> str:
        """A path below the root. Most such znodes exist or can be created, and a few have no parent."""
        path = self.random.choice(list(self.tree))
        levels = self.random.choices((0, 1, 2), (7, 12, 1))[0] or int(path == self.root)
        for _ in range(min(levels, MAX_DEPTH - path.count("/") + self.root.count("/"))):
            path += f"/{self.random.choice(NAMES)}"
        return path

    def _version(self, path: str) -> tuple[int, bool]:
        """A version for a request, and whether the znode exists and matches it."""
        version = self.random.choice((-1, -1, 0, 1))
        return version, path in self.tree and version in (-1, self.tree[path].version)

    def _check_not_exists(self, path: str) -> Operation:
        version, matches = self._version(path)
        error = ops.NODE_EXISTS if matches else ops.OK
        return Operation("CheckNotExists", wire.check_not_exists(path, version), error, False)

    def _check_stat(self, path: str) -> Operation:
        version, matches = self._version(path)
        children = sum(other.count("/") == path.count("/") + 1 for other in self._descendants(path))
        is_wrong = self.random.random() < 0.1
        request = wire.check_stat(path, version, wire.ANY_STAT._replace(numChildren=children + is_wrong))
        error = ops.NO_NODE if path not in self.tree else ops.OK if matches and not is_wrong else ops.BAD_VERSION
        return Operation("CheckStat", request, error, False)

    def _create_if_not_exists(self, path: str) -> Operation:
        data = self.random.randbytes(self.random.randrange(40))
        has_parent = path.rpartition("/")[0] in self.tree
        if creates := has_parent and path not in self.tree:
            self.tree[path] = Znode(data, 0)
        error = ops.OK if has_parent else ops.NO_NODE
        return Operation("CreateIfNotExists", wire.create_if_not_exists(path, data), error, creates)

    def _try_remove(self, path: str) -> Operation:
        version, matches = self._version(path)
        if deletes := matches and not self._descendants(path):
            del self.tree[path]
        return Operation("TryRemove", wire.try_remove(path, version), ops.OK, deletes)

    def _remove_recursive(self, path: str) -> Operation:
        # Large subtrees exceed every limit, which lets the tree grow.
        limit, below = self.random.choice((0, 2, 5, 30)), self._descendants(path)
        error = ops.NOT_EMPTY if below and len(below) + 1 > limit else ops.OK
        if deletes := not error and path in self.tree:
            for other in (path, *below):
                del self.tree[other]
        return Operation("RemoveRecursive", wire.remove_recursive(path, limit), error, deletes)

    def _operation(self) -> Operation:
        weights: dict[Callable[[str], Operation], int] = {
            self._create_if_not_exists: 10,
            self._try_remove: 3,
            self._remove_recursive: 2,
            self._check_not_exists: 2,
            self._check_stat: 2,
        }
        return self.random.choices(list(weights), list(weights.values()))[0](self._path())

    def _count(self, operation: Operation, in_multi: bool, is_rolled_back: bool = False) -> None:
        success = ROLLED_BACK if is_rolled_back else CHANGED if operation.changed else UNCHANGED
        self.counts[operation.name, FAILED if operation.error else success, in_multi] += 1

    def _single(self) -> Step:
        self._count(operation := self._operation(), in_multi=False)
        return Step(operation.request, operation.error, None if operation.error else value_of(operation.request))

    def _multi(self) -> Step:
        before = dict(self.tree)
        operations = [self._operation() for _ in range(self.random.randint(1, 5))]
        failure = next((index for index, operation in enumerate(operations) if operation.error), None)
        if failure is None:
            results = [ops.Result(it.request[0], ops.OK, value_of(it.request)) for it in operations]
        else:
            self.tree = before
            errors = [operation.error for operation in operations[: failure + 1]]
            errors += [ops.RUNTIME_INCONSISTENCY] * (len(operations) - len(errors))
            results = [ops.Result(ops.ERROR, error, error) for error in errors]
        # The server does not evaluate the operations after a failure, so they do not count.
        for operation in operations if failure is None else operations[: failure + 1]:
            self._count(operation, in_multi=True, is_rolled_back=failure is not None)
        return Step(ops.multi([operation.request for operation in operations]), ops.OK, results)

    def _set_data(self) -> Step:
        path, data = self.random.choice(list(self.tree)), self.random.randbytes(8)
        self.tree[path] = Znode(data, self.tree[path].version + 1)
        return Step(ops.set_data(path, data), ops.OK, self.tree[path].version)

    def steps(self, writes: int) -> list[Step]:
        """Generates requests with at least this many extension writes, and applies them to the model."""
        steps, goal = [], self.counts.total() + writes
        while self.counts.total() < goal:
            steps.append(self.random.choices((self._single, self._multi, self._set_data), (6, 3, 1))[0]())
        return steps

    def check_tree(self, client: wire.Connection) -> None:
        """Compares the model with the server's tree. It uses only standard requests, so the server can be any."""
        client.ok(ops.sync())
        found, level = {}, [self.root]
        while level:
            for path, reply in zip(level, client.call_all([ops.get_data(path) for path in level]), strict=True):
                found[path] = Znode(reply.ok()[0], reply.ok()[1].version)
            listed = zip(level, client.call_all([ops.get_children(path) for path in level]), strict=True)
            level = [f"{path}/{name}" for path, reply in listed for name in reply.ok()]
        assert found == self.tree, f"the tree differs from the model: {found.items() ^ self.tree.items()}"


def send_and_check(client: wire.Connection, steps: list[Step], meanwhile: Callable[[], object] | None = None) -> None:
    """Pipelines the steps and checks every reply. `meanwhile` is called after the first reply."""
    for step, xid in zip(steps, client.send_all([step.request for step in steps]), strict=True):
        reply = client.reply(xid)
        value = reply.ok().version if reply.op == ops.SET_DATA else reply.value
        assert (reply.err, value) == (step.error, step.value), f"{reply} is not the reply of {step}"
        if meanwhile:
            meanwhile()
            meanwhile = None
