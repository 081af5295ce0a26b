"""Commands on subtrees give the same results with ClickHouse Keeper's extensions as with standard requests."""

import json

import pytest

from compat.shell.shell_runner import Shell
from compat.support import harness

OPEN = ["world:anyone:cdrwa"]
# Small limits, which small trees can exceed.
LIMITS = {"jute.maxbuffer": 8192, "jute.maxbuffer.extrasize": 1024, "multiRead.maxResponseBytes": 20000}


class Pair:
    """Two servers that get the same commands. Only the first offers the extensions."""

    def __init__(self, servers, home):
        self.servers = servers
        self.shells = [Shell(server.address, home) for server in servers]

    def run(self, *words, chroot="", script=""):
        """Returns the result of a command, which must be the same on both servers."""
        results = [shell.chroot(chroot).run(*words, script=script) for shell in self.shells]
        extended, standard = ((result.returncode, result.stdout, result.stderr) for result in results)
        assert extended == standard, words
        return results[0]

    def create(self, top, znodes, acls=None):
        """Imports `znodes`, a dict of paths below `top` and their data. Then sets `acls`, a dict by path."""
        lines = [{"subtree": top, "version": 1}, {"path": "", "acl": OPEN}]
        for path, data in znodes.items():
            lines.append({"path": path, "acl": OPEN} | ({} if data is None else {"data": data}))
        lines.append({"end": len(znodes) + 1})
        for shell in self.shells:
            shell.ok("import", "-", script="\n".join(map(json.dumps, lines)))
            for path, permissions in (acls or {}).items():
                shell.ok("setAcl", top + path, f"world:anyone:{permissions}")

    def count(self, operation):
        """Returns the number of requests of this kind that the first server has received."""
        return int(self.servers[0].metrics()[f"zk_op_count_{operation}"])

    def counts(self, *words, **options):
        """Runs a command that must succeed, and returns the first server's requests by kind."""
        kinds = "get_children get_data exists get_acl delete list_with_data remove_recursive".split()
        before = {kind: self.count(kind) for kind in kinds}
        assert self.run(*words, **options).returncode == 0
        after = {kind: self.count(kind) for kind in kinds}
        return {kind: after[kind] - before[kind] for kind in kinds if after[kind] > before[kind]}


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    home = tmp_path_factory.mktemp("pair")
    settings = [LIMITS | {"oxkeeper.keeperExtensions": enabled} for enabled in ("true", "false")]
    servers = [harness.standalone("oxkeeper", home / str(n), **own) for n, own in enumerate(settings)]
    try:
        for server in servers:
            server.start().wait_serving()
        yield Pair(servers, home)
    finally:
        for server in servers:
            server.kill()


# In a sorted list of paths, /a-b would come between /a and its children.
TREE = {"/a": "one", "/a/x": "", "/a/y": None, "/a/y/deep": "é", "/a-b": "two", "/c": None, "/c/z": "three"}
READS = ["tree", "tree -L 1", "tree -L 2", "du", "du -L 3 -o json", "export", "ls -R", "find"]


def test_reads_agree_with_and_without_a_chroot(pair):
    pair.create("/reads", TREE)
    for command in READS:
        assert pair.run(*command.split(), "/reads").returncode == 0
    for command in ("tree", "du", "export"):
        assert pair.run(command, "/", chroot="/reads").returncode == 0
        assert pair.run(command, "/a/y", chroot="/reads").returncode == 0
        assert pair.run(command, "/reads/none").returncode == 1
    assert "quota" in pair.run("tree", "/zookeeper").stdout
    assert "deep" in pair.run("tree", "/").stdout
    assert "1 ephemeral" in pair.run(script="create -e /reads/e\nexport /reads\ndelete /reads/e\n").stderr


def test_leaves_need_no_request_of_their_own(pair):
    pair.create("/few", TREE)
    assert pair.counts("tree", "/few")["list_with_data"] == 4
    du = pair.counts("du", "/few")
    assert du["exists"] == 1 and "get_children" not in du
    export = pair.counts("export", "/few")
    # No list has ACLs. One further getACL asks whether the server shows the types of znodes.
    assert (export["get_data"], export["get_acl"]) == (8, 9) and "exists" not in export
    deleted = pair.counts("deleteall", "/few")
    assert deleted["remove_recursive"] == 1 and "delete" not in deleted
    assert pair.run("deleteall", "/few").returncode == 1


@pytest.mark.parametrize("hidden", ["", "/a", "/a/x"])
def test_unreadable_znodes_are_reported_alike(pair, hidden):
    top = f"/hidden{len(hidden)}"
    pair.create(top, TREE, {hidden: "cdwa"})
    for command in ("tree", "du", "export"):
        result = pair.run(command, top)
        assert result.returncode == 1 and top + hidden in result.stderr
    pair.run("tree", "-L", "2", top)


def test_lists_above_the_limit_of_a_reply_are_read_one_by_one(pair):
    many = {"/many": None} | {f"/many/{n}": str(n) for n in range(300)}
    large = {"/large": None} | {f"/large/{n}": "x" * 4000 for n in range(6)}
    pair.create("/limit", many | large)
    assert pair.counts("du", "/limit")["exists"] == 301
    assert pair.counts("export", "/limit")["get_data"] >= 306


@pytest.mark.parametrize(
    ("name", "acls", "is_deleted"),
    [
        ("leaf-without-delete", {"/a/x": "crwa"}, True),
        ("leaf-without-read", {"/a/x": "cdwa"}, True),
        ("parent-without-delete", {"/a": "crwa"}, False),
        ("parent-without-read", {"/a": "cdwa"}, False),
    ],
)
def test_deleteall_deletes_the_same_znodes_whatever_the_acls(pair, name, acls, is_deleted):
    pair.create(f"/{name}", TREE, acls)
    assert pair.run("deleteall", f"/{name}").returncode == (0 if is_deleted else 1)
    assert pair.run("ls", f"/{name}").stdout == ("" if is_deleted else "a\n")
    pair.run("tree", f"/{name}")


def test_deleteall_deletes_a_subtree_that_exceeds_a_transaction(pair):
    pair.create("/long", {f"/{n:0>200}": None for n in range(60)})
    deleted = pair.counts("deleteall", "/long")
    assert (deleted["remove_recursive"], deleted["delete"]) == (1, 61)
    assert pair.run("stat", "/long").returncode == 1


def test_deleteall_of_the_root_keeps_the_chroot(pair):
    pair.create("/jail", TREE, {"/c/z": "r"})
    deleted = pair.counts("deleteall", "-y", "/", chroot="/jail")
    assert (deleted["remove_recursive"], deleted["delete"]) == (2, 3)
    assert pair.run("tree", "/jail").stdout == "/jail\n"
    assert pair.run("deleteall", "/zookeeper").returncode == 1
