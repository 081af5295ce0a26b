"""`oxkeeper shell` works on a real ClickHouse Keeper with its default settings."""

import subprocess

import pytest

from compat.keeper import real
from compat.support import harness

pytestmark = pytest.mark.skipif(not real.is_installed(), reason=real.NOT_INSTALLED)


@pytest.fixture(scope="module")
def keeper(tmp_path_factory):
    with real.Keeper(tmp_path_factory.mktemp("keeper")) as started:
        yield started


def run(keeper, *words):
    command = [harness.binary(), "shell", "--connect", keeper.address, *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=60)


def lines(keeper, *words):
    done = run(keeper, *words)
    assert done.returncode == 0 and "warning" not in done.stderr, done
    return done.stdout.splitlines()


def test_znodes_are_created_read_changed_and_deleted(keeper):
    lines(keeper, "create", "/app", "first")
    lines(keeper, "create", "-p", "/app/a/b", "deep")
    lines(keeper, "create", "-s", "/app/n-")
    assert lines(keeper, "get", "/app") == ["first"]
    lines(keeper, "set", "/app", "second")
    assert lines(keeper, "get", "/app") == ["second"]
    assert lines(keeper, "ls", "/app") == ["a", "n-0000000001"]
    assert lines(keeper, "tree", "/app") == ["/app", "├── a", "│   └── b", "└── n-0000000001"]
    assert lines(keeper, "find", "/app", "b*") == ["/app/a/b"]
    assert lines(keeper, "du", "/app")[1].split() == ["4", "10", "/app"]
    lines(keeper, "deleteall", "/app")
    assert "app" not in lines(keeper, "ls", "/")


def test_an_export_can_be_imported(keeper, tmp_path):
    lines(keeper, "create", "-p", "/original/a/b", "data", "world:anyone:cdra")
    lines(keeper, "export", "/original", tmp_path / "export")
    lines(keeper, "import", tmp_path / "export", "/copy")
    assert lines(keeper, "get", "/copy/a/b") == ["data"]
    assert lines(keeper, "getAcl", "/copy/a/b") == ["world:anyone:cdra"]
    assert lines(keeper, "diff", "/original", "/copy") == []


def test_an_acl_is_set_and_shown(keeper):
    lines(keeper, "create", "/guarded")
    lines(keeper, "setAcl", "/guarded", "world:anyone:ra")
    assert lines(keeper, "getAcl", "/guarded") == ["world:anyone:ra"]
    assert run(keeper, "set", "/guarded", "data").returncode == 1


def test_the_open_acl_is_shown_although_keeper_sends_an_empty_list(keeper):
    lines(keeper, "create", "/open")
    assert lines(keeper, "getAcl", "/open") == ["world:anyone:cdrwa"]


@pytest.mark.parametrize(("flags", "name"), [(["-c"], "container"), (["-t", "1000"], "TTL")], ids=["container", "ttl"])
def test_a_kind_of_znode_that_keeper_has_turned_off_is_named(keeper, flags, name):
    done = run(keeper, "create", *flags, "/special")
    assert done.returncode == 1 and name in done.stderr and "Keeper" in done.stderr, done
    assert "special" not in lines(keeper, "ls", "/")
