"""`migrate import` and `migrate compare` with a stand-in for ClickHouse Keeper as the source."""

import json
import subprocess

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.migration.keeper_model import CONTAINER
from compat.migration.keeper_server import ADD_WATCH, Keeper
from compat.support import harness
from compat.support.clients import Clients


@pytest.fixture
def keeper(request):
    started = Keeper(disguised=getattr(request, "param", False))
    yield started
    started.close()


@pytest.fixture
def start(tmp_path):
    """Starts a standalone server, and returns its address and a client of it."""
    clients = Clients()

    def started(name="target"):
        server = harness.standalone("oxkeeper", tmp_path / name).start().wait_serving()
        return server.address, clients.open(server)

    with harness.borrowed_ports():
        yield started
        clients.close()
        harness.end_all()


def migrate(*words):
    return subprocess.run([harness.binary(), "migrate", *words], capture_output=True, text=True, timeout=90)


def copy(source, target, *flags):
    return migrate("import", source, target, "--quiet", "50ms", *flags)


def test_open_znodes_are_copied_and_keepers_own_are_not(keeper, start):
    address, target = start()
    keeper.create("/clickhouse", b"x")
    keeper.create("/clickhouse/public", acl=((1, "world", "anyone"),) * 2)
    keeper.create("/clickhouse/container", owner=CONTAINER)
    keeper.create("/clickhouse/container/child")
    done = copy(keeper.address, address)
    assert done.returncode == 0 and "/keeper is not copied" in done.stderr, done
    assert target.get_acls("/clickhouse")[0] == OPEN_ACL_UNSAFE
    assert target.exists("/clickhouse/container/child") and not target.exists("/keeper")
    assert ADD_WATCH not in keeper.operations
    done = migrate("compare", keeper.address, address)
    assert done.returncode == 0 and " 0 differ" in done.stdout, done


def test_an_applications_own_keeper_znode_is_copied_and_compared(start):
    (source_address, source), (address, target) = start("source"), start()
    source.create("/keeper/config", b"mine", makepath=True)
    done = copy(source_address, address)
    assert done.returncode == 0 and "does not offer Keeper's extensions" in done.stderr, done
    assert target.get("/keeper/config")[0] == b"mine"
    target.set("/keeper/config", b"changed")
    assert "~ /keeper/config" in migrate("compare", source_address, address).stdout


def test_a_resumed_import_removes_a_copy_of_the_feature_flags(keeper, start):
    address, target = start()
    target.create("/keeper/feature_flags", b"\xff", makepath=True)
    assert copy(keeper.address, address, "--over").returncode == 0
    assert not target.exists("/keeper")


def test_versions_are_kept_also_if_the_target_is_ahead(keeper, start):
    address, target = start()
    for path, version in (("/few", 3), ("/many", 9001), ("/behind", 1), ("/same", 1), ("/behind/child", 2)):
        keeper.create(path, b"data")
        keeper.znodes[path].version = version
    for path, writes in (("/behind", 5), ("/same", 1)):
        target.create(path)
        for _ in range(writes):
            target.set(path, b"old")
    done = copy(keeper.address, address, "--over")
    assert done.returncode == 0, done
    for path in ("/few", "/many", "/behind", "/same", "/behind/child"):
        data, stat = target.get(path)
        assert (data, stat.version) == (b"data", keeper.znodes[path].version), path


def test_a_read_only_znode_keeps_its_version_and_its_acl(start):
    (origin, source), (address, target) = start("source"), start()
    source.create("/frozen")
    source.set("/frozen", b"final")
    source.set_acls("/frozen", read_only := [make_acl("world", "anyone", read=True)])
    done = copy(origin, address)
    assert done.returncode == 0, done
    acl, stat = target.get_acls("/frozen")
    assert (acl, stat.version, target.get("/frozen")[0]) == (read_only, 1, b"final")


def test_a_shell_export_of_a_keeper_can_be_imported(keeper, start, tmp_path):
    address, target = start()
    # The stand-in does not serve the list with data, so it must not offer it.
    keeper.znodes["/keeper/feature_flags"].data = b"\xc0"
    keeper.create("/container", owner=CONTAINER)
    keeper.create("/container/child", b"data")
    file = tmp_path / "export.jsonl"
    for words in ([keeper.address, "export", "/", file], [address, "import", file, "-x", "skip"]):
        subprocess.run([harness.binary(), "shell", "-c", *words], check=True, timeout=90)
    assert sorted(target.get_children("/")) == ["container", "zookeeper"]
    assert target.get("/container/child")[0] == b"data"


@pytest.mark.parametrize("version", [2_000_000_000, -5])
def test_an_import_does_not_start_if_it_cannot_keep_the_versions(keeper, start, version):
    address, target = start()
    keeper.znodes[keeper.create("/pointer", b"7")].version = version
    keeper.set(keeper.create("/metadata"), b"altered")
    done = copy(keeper.address, address)
    assert done.returncode == 1 and "/pointer" in done.stderr and "--max-version" in done.stderr, done
    assert target.get_children("/") == ["zookeeper"]
    done = copy(keeper.address, address, "--max-version", "1000", "-o", "json")
    report = json.loads(done.stdout)
    assert (done.returncode, report["outcome"], report["versions_reset"]) == (0, "equal", 1), done
    assert done.stderr.index("will be reset") < done.stderr.index("caught up")
    assert [target.exists(path).version for path in ("/pointer", "/metadata")] == [0, 1]


@pytest.mark.parametrize("chroot", ["", "/app"])
def test_sequence_numbers_do_not_go_back_for_a_keeper_that_was_a_zookeeper(keeper, start, chroot):
    address, target = start()
    keeper.create("/app")
    log = keeper.znodes[keeper.create("/app/log")]
    log.cversion = log.sequence = 1000
    done = copy(keeper.address + chroot, address)
    assert done.returncode == 0 and "upper bound" in done.stderr, done
    assert target.create("/app/log/log-".removeprefix(chroot), sequence=True).endswith("-0000001000")


def test_an_import_does_not_start_if_a_counter_could_be_used_up(keeper, start):
    address, target = start()
    keeper.znodes[keeper.create("/log")].cversion = -2_000_000_000
    done = copy(keeper.address, address)
    assert done.returncode == 1 and "/log" in done.stderr and "migrate convert" in done.stderr, done
    assert not target.exists("/log")


@pytest.mark.parametrize("keeper", [False, True], ids=["recognized", "disguised"], indirect=True)
def test_changes_are_followed_although_a_recursive_watch_reports_its_own_path(keeper, start):
    address, target = start()
    for path in ("/a", "/a/b", "/a/gone"):
        keeper.create(path)
    words = [harness.binary(), "migrate", "import", keeper.address, address, "--quiet", "10m"]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as process:
        try:
            while "caught up" not in (line := process.stderr.readline()):
                assert line
            keeper.create("/a/b/new")
            keeper.delete("/a/gone")
            harness.until(lambda: target.exists("/a/b/new") and not target.exists("/a/gone"), 30, "both are copied")
            for _ in range(3):
                keeper.set("/a/b", b"changed")
            harness.until(lambda: target.exists("/a/b").version == 3, 30, "the version is copied")
        finally:
            process.kill()


def test_an_import_ends_if_a_parent_cannot_be_copied(start):
    (source_address, source), (address, _) = start("source"), start()
    acl = [make_acl("world", "anyone", read=True, create=True), make_digest_acl("ann", "secret", all=True)]
    source.create("/guarded", acl=acl)
    source.create("/guarded/child")
    done = copy(source_address, address)
    assert done.returncode == 1 and "not copied: /guarded" in done.stderr, done
