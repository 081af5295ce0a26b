"""Restores and imports around lock-downs keep the promises of docs/spec/inherited-acls.md."""

import random

import pytest

from compat.backup.site import LIMIT_S, Backup, Server
from compat.backup.test_into import ANN, AS_ANN, AS_SUPER, SUPER, Case, case, paths  # noqa: F401
from compat.support import harness
from compat.support.commands import oxkeeper
from compat.support.rawclient import ops

MARKER, TOP = ops.ACL(0, "ip", "0.0.0.3"), ops.ACL(0, "ip", "0.0.0.4")
APP, READER, KEEPER, OWNER = (ops.ACL(ops.ALL, "ip", f"10.0.0.{number}") for number in range(1, 5))


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    directory = tmp_path_factory.mktemp("lock-downs")
    backup = Backup(str(directory / "store"))
    server = Server("oxkeeper", directory / "server", settings=backup.settings() | SUPER)
    server.jvm_flags = ["-Dznode.container.checkIntervalMs=50"]
    server.start().wait_serving()
    harness.until(lambda: backup.end() >= 0, LIMIT_S, "the backup begins")
    yield backup, server
    server.kill()


def shell(case, *words):  # noqa: F811
    return oxkeeper("shell", "-c", case.server.address, *AS_SUPER, *words)


def lock_down(case, path, *entries):  # noqa: F811
    acl = ",".join(f"{scheme}:{name}:cdrwa" for _, scheme, name in entries)
    shell(case, "setAcl", "--inherit", "-R", "-y", path, acl).ok()


def acls(case):  # noqa: F811
    return {path.removeprefix(case.top): acl for path, (_, acl) in case.contents().items()}


def test_older_data_comes_back_under_the_present_lock_down(case):  # noqa: F811
    top = case.top
    case.do(ops.create(top), ops.create(f"{top}/open", b"old"), ops.create(f"{top}/own", acl=[OWNER]))
    case.mark()
    lock_down(case, top, APP)
    case.do(ops.delete(f"{top}/open"), ops.delete(f"{top}/own"))
    case.do(ops.create(f"{top}/new"), ops.create(f"{top}/new/keys"))
    lock_down(case, f"{top}/new/keys", KEEPER)
    before = acls(case)
    report = case.json("--yes", "--delete-extra", *AS_SUPER)
    assert report["locked_down"] == [top, f"{top}/open"]
    assert paths(report["keep"]) == [f"{top}/new", f"{top}/new/keys"]
    assert acls(case) == before | {"/open": [APP, MARKER], "/own": [OWNER]}


def test_a_removed_reader_does_not_come_back(case):  # noqa: F811
    case.do(ops.create(case.top), ops.create(f"{case.top}/job"))
    lock_down(case, case.top, APP, READER)
    case.mark()
    lock_down(case, case.top, APP)
    case.do(ops.delete(f"{case.top}/job"))
    case.json("--yes", *AS_SUPER)
    assert acls(case) == {"": [APP, MARKER, TOP], "/job": [APP, MARKER]}


def test_a_marked_acl_gets_no_temporary_entry(case):  # noqa: F811
    case.do(ops.create(case.top), ops.create(f"{case.top}/job"))
    lock_down(case, case.top, APP)
    saved = case.mark()
    case.delete_all()
    refused = case.restore("--yes", *AS_ANN)
    assert refused.code == 1 and "permission" in refused.errors and case.contents() == {}, refused
    case.json("--yes", *AS_SUPER)
    assert case.contents() == saved


def test_a_user_of_the_lock_down_restores_without_seeing_its_hashes(case):  # noqa: F811
    case.do(ops.create(case.top), ops.create(f"{case.top}/a"), ops.create(f"{case.top}/a/b"))
    case.mark()
    without_admin = ANN._replace(perms=ops.ALL & ~ops.ADMIN)
    case.do(ops.delete(f"{case.top}/a/b"), ops.delete(f"{case.top}/a"), ops.set_acl(case.top, [without_admin, MARKER]))
    case.json("--yes", *AS_ANN)
    assert acls(case) == dict.fromkeys(["", "/a", "/a/b"], [without_admin, MARKER])


class Walk:
    """Random steps in a subtree that is locked down, with a stricter lock-down in the container `keys`."""

    def __init__(self, case: Case, seed, directory):  # noqa: F811
        self.case, self.rng, self.directory = case, random.Random(seed), directory
        self.keys = f"{case.top}/a/keys"
        self.points, self.exports = [], []
        case.do(ops.create(case.top), ops.create(f"{case.top}/a"), ops.create_container(self.keys))
        case.do(ops.create(f"{self.keys}/a"), ops.create(f"{case.top}/b"))
        self.save(case.top)
        order = [(case.top, APP, READER), (self.keys, KEEPER)]
        for top, *entries in self.rng.sample(order, 2):
            lock_down(case, top, *entries)

    def some_path(self):
        return self.rng.choice(sorted(self.case.contents()))

    def save(self, path=None):
        self.case.mark()
        self.points.append(self.case.zxid)
        file = self.directory / f"export-{len(self.exports)}"
        shell(self.case, "export", path or self.some_path(), file).ok()
        self.exports.append(file)

    def create(self):
        path, acl = f"{self.some_path()}/{self.rng.choice('abc')}", self.rng.choice([ops.OPEN_ACL, [OWNER]])
        if self.case.client.call(*ops.create(path, acl=acl)).err == ops.OK and acl == [OWNER]:
            assert self.case.contents()[path][1] == acl, "an application's own ACL is stored as it is"

    def set_acl(self):
        # With equal ACLs, the consent of `-y` would merge the two lock-downs.
        path = self.some_path()
        own = [OWNER, KEEPER] if path == self.keys else [OWNER]
        self.case.do(ops.set_acl(path, self.rng.choice([ops.OPEN_ACL, own])))

    def delete(self):
        if (path := self.some_path()) not in (self.case.top, self.keys):
            self.case.client.call(*ops.delete(path))

    def reap(self):
        """Empties `keys`, and waits until the leader has reaped a container that became empty after it."""
        below = [path for path in self.case.contents() if path.startswith(f"{self.keys}/")]
        self.case.do(*map(ops.delete, sorted(below, reverse=True)))
        witness = f"{self.case.top}/witness"
        self.case.do(ops.create_container(witness), ops.create(f"{witness}/x"), ops.delete(f"{witness}/x"))
        harness.until(lambda: self.case.client.call(*ops.exists(witness)).err != ops.OK, LIMIT_S, "a copy is reaped")

    def change_outer(self):
        if self.rng.random() < 0.5:
            lock_down(self.case, self.case.top, APP, *self.rng.sample([READER], self.rng.randrange(2)))
        else:
            shell(self.case, "setAcl", "--add", "-R", "-y", self.case.top, f"ip:{READER.id}:r").ok()

    def import_(self):
        done = shell(self.case, "import", "-x", "overwrite", self.rng.choice(self.exports))
        assert done.code == 0 or "nothing was imported: the file gives" in done.errors, done

    def restore(self):
        self.case.zxid = self.rng.choice(self.points)
        extra = self.rng.choice([[], ["--delete-extra"]])
        self.case.json("--yes", "--overwrite-recreated", *AS_SUPER, *extra)

    def check(self):
        found = {path: acl for path, (_, acl) in self.case.contents().items()}
        assert {path for path, acl in found.items() if TOP in acl and MARKER in acl} == {self.case.top, self.keys}
        for path, acl in found.items():
            allowed = [KEEPER] if f"{path}/".startswith(f"{self.keys}/") else [APP, READER]
            assert {entry.id for entry in acl} <= {entry.id for entry in [*allowed, OWNER, MARKER, TOP]}, (path, acl)


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 20))])
def test_random_steps_keep_the_promises(case, seed, tmp_path):  # noqa: F811
    walk = Walk(case, seed, tmp_path)
    cheap = [walk.create, walk.create, walk.set_acl, walk.delete]
    steps = [*cheap * 3, walk.save, walk.reap, walk.change_outer, walk.import_, walk.restore]
    for step in walk.rng.choices(steps, k=80):
        step()
        walk.check()
