"""Subtrees move from any root to any other, with and without a chroot, and never into /zookeeper."""

import json

import pytest


@pytest.mark.parametrize("flags", [[], ["-b"]])
def test_an_export_of_the_root_is_imported_below_any_path(own, flags):
    own.ok("create", "-p", "/a/b", "1")
    own.ok("export", *flags, "/", "all")
    own.ok("create", "/made")
    for target in ("/copy", "/deep/er/", "/made"):
        own.ok("import", "all", target)
        assert own.ok("find", target.rstrip("/"), "?").split() == [f"{target.rstrip('/')}/{p}" for p in ("a", "a/b")]
    own.chroot("/made").ok("import", "all", "/inner")
    assert own.ok("get", "/made/inner/a/b") == "1\n"


def test_a_subtree_is_imported_at_the_root(own):
    own.ok("create", "-p", "/app/x/y", "1")
    own.ok("export", "/app", "app")
    own.ok("import", "app", "/")
    assert own.ok("get", "/x/y") == "1\n"


def test_below_a_chroot_zookeeper_is_an_ordinary_znode(own):
    own.ok("create", "-p", "/app/zookeeper/mine", "1")
    app = own.chroot("/app")
    for command in ("tree /", "find /", "du -L 2 /", "export /"):
        assert "mine" in app.ok(*command.split()), command
    assert app.ok("diff", "/", f"{own.address}/app/") == ""
    app.ok("deleteall", "-y", "/")
    assert own.ok("ls", "/app") == ""


def test_an_import_does_not_write_to_the_znodes_of_the_servers(own):
    own.ok(script="create -p /app/zookeeper/quota/x 1\ncreate /app/kept 2\nexport /app app\n")
    refused = own.run("import", "-x", "overwrite", "app", "/")
    assert refused.returncode == 1 and "/zookeeper" in refused.stderr
    assert own.ok("ls", "/") == "app\nzookeeper\n"
    assert "1 znode created, 0 overwritten, 3 skipped" in own.ok("import", "-x", "skip", "app", "/")
    assert own.ok("ls", "/zookeeper/quota") == ""


def test_a_path_in_the_file_cannot_leave_the_target(own):
    lines = [{"subtree": "/a", "version": 1}, {"path": "x", "acl": ["world:anyone:cdrwa"]}, {"end": 1}]
    assert own.run("import", "-", "/copy", script="\n".join(map(json.dumps, lines))).returncode == 1
    assert own.ok("ls", "/") == "zookeeper\n"


def test_an_import_refuses_a_mistyped_root(own):
    own.ok(script="create -p /app/x\nexport /app app\n")
    for target in ("", "//"):
        assert own.run("import", "app", target).returncode == 1, target
    assert own.ok("ls", "/") == "app\nzookeeper\n"


def test_deleteall_says_that_zookeeper_is_reserved(own):
    done = own.run("deleteall", "/zookeeper")
    assert done.returncode == 1 and "are reserved" in done.stderr and "DELETE" not in done.stderr, done
