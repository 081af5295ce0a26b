"""`cp` copies what `export` and `import` copy, and changes nothing if it cannot copy everything."""

import json

import pytest

from compat.shell.shell_runner import Shell
from compat.support import harness

TREE = """create /app top
create /app/data value world:anyone:ra,ip:10.0.0.1:cdrwa
create /app/empty ''
create /app/queue
create -s /app/queue/item-
create -s /app/queue/item-
delete /app/queue/item-0000000001
create -c /app/container
create -t 3600000 /app/ttl
"""


def znodes(shell, top):
    return shell.ok("export", top).splitlines()[1:]


def test_a_copy_has_the_data_acls_types_and_counters_but_no_ephemerals(own):
    own.ok(script=TREE)
    done = own.run(script="create -e /app/lock\ncd /app\ncp . ../new/copy\n")
    assert done.returncode == 0 and "7 znodes created" in done.stdout and "1 ephemeral znode" in done.stderr, done
    assert znodes(own, "/new/copy") == znodes(own, "/app")
    assert "item-0000000002" in own.run("create", "-s", "/new/copy/queue/item-").stderr
    assert json.loads(own.ok("cp", "-o", "json", "/app", "/new/copy"))["same"] == 7


def test_existing_znodes_are_overwritten_only_on_request(own):
    own.ok(script=TREE + "create /copy other\ncreate /copy/mine\n")
    refused = own.run("cp", "/app", "/copy")
    assert refused.returncode == 1 and "nothing was copied" in refused.stderr, refused
    assert own.ok("ls", "/copy") == "mine\n"
    assert "6 znodes created, 0 overwritten, 1 skipped" in own.ok("cp", "-x", "skip", "/app", "/copy")
    assert own.ok("get", "/copy") == "other\n"
    assert "1 overwritten" in own.ok("cp", "-x", "overwrite", "/app", "/copy")
    assert own.run("diff", "-a", "/app", "/copy").stdout == "+ /mine  null world:anyone:cdrwa\n"


def test_a_copy_into_itself_or_without_a_path_is_refused(own):
    own.ok(script=TREE)
    before, other_name = znodes(own, "/"), own.address.replace("127.0.0.1", "localhost")
    for source, target in ("/app", "/app"), ("/app", "/app/x"), ("/", "/x"), ("/app", f"{other_name}/app/x"):
        refused = own.run("cp", source, target)
        assert refused.returncode == 1 and "into itself" in refused.stderr, refused
    assert "into itself" in own.chroot("/app").run("cp", "/", f"{own.address}/app/x").stderr
    assert "has no path" in own.run("cp", "/app", own.address).stderr
    assert own.run("cp", "/missing", "/x").returncode == own.run("cp", "/app", "/x/").returncode == 1
    assert znodes(own, "/") == before
    own.ok("cp", "/app", "/apple")


@pytest.mark.parametrize("acl", ["ip:10.0.0.1:cdrwa", "digest:bob:Kd3fbFlnPUNuVSLLSbAu0K7IbCE=:a,world:anyone:r"])
def test_nothing_is_copied_if_a_part_cannot_be_read(own, acl):
    own.ok(script=f"create /app\ncreate /app/closed x {acl}\n")
    assert own.run("cp", "/app", "/copy").returncode == 1
    assert own.ok("ls", "/") == "app\nzookeeper\n"


def test_a_subtree_goes_to_another_ensemble_and_back(own, tmp_path):
    server = harness.standalone("oxkeeper", tmp_path / "other").start().wait_serving()
    other = Shell(server.address, tmp_path)
    own.ok(script=TREE)
    own.ok("cp", "/app", f"{other.address}/app")
    own.ok("create", "/jail")
    own.chroot("/jail").ok("cp", f"{other.address}/app", "/back")
    assert znodes(own, "/app") == znodes(other, "/app") == znodes(own, "/jail/back")


def test_an_ephemeral_znode_is_neither_a_source_nor_a_target(own):
    own.ok("create", "/lasting", "same")
    for line in "cp /lock /copy", "cp /lasting /lock", "cp -x overwrite /lasting /lock":
        refused = own.run(script=f"create -e /lock same\n{line}\n")
        assert refused.returncode == 1 and "/lock is ephemeral" in refused.stderr, refused
    assert "1 skipped" in own.ok(script="create -e /lock same\ncp -x skip /lasting /lock\n")
