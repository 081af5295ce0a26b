"""`migrate convert` writes a directory from which servers start with Keeper's data, or it writes nothing."""

import json
import shutil
import subprocess

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import make_digest_acl_credential

from compat.migration.keeper_model import CONTAINER, Tree, changelog, snapshot, zstd_frame
from compat.support import harness
from compat.support.clients import Clients, walk

PING, CLOSE, SET_DATA = 11, -11, 5


@pytest.fixture
def clients():
    opened = Clients()
    with harness.borrowed_ports():
        yield opened
        opened.close()
        harness.end_all()


@pytest.fixture
def tree():
    """A table of ClickHouse. Its zxids are beyond 32 bits."""
    tree = Tree(zxid=5 << 32)
    for path in ("/t", "/t/metadata", "/t/log"):
        tree.create(path)
    for number in range(3):
        tree.set("/t/metadata", b"structure %d" % number)
    tree.znodes["/t/metadata"].aversion = 2
    tree.znodes["/t/log"].sequence = 1_500_000_000
    tree.create("/t/log/log-", b"entry", sequential=True)
    tree.create("/t/is_active", owner=8)
    tree.create("/t/secret", b"s", acl=((31, "digest", make_digest_acl_credential("ann", "pw")),))
    tree.create("/t/container", owner=CONTAINER)
    tree.znodes[tree.create("/t/ttl")].ttl = 2**40 - 1
    return tree


@pytest.fixture
def snapshots(tmp_path, tree):
    """Keeper's snapshot directory, with its changelog directory next to it."""
    for name in ("snapshots", "log"):
        (tmp_path / "keeper" / name).mkdir(parents=True)
    (tmp_path / "keeper/snapshots/snapshot_100.bin.zstd").write_bytes(zstd_frame(snapshot(tree, 8)))
    (tmp_path / "keeper/log/changelog_99_200.bin").write_bytes(changelog(99, [SET_DATA, SET_DATA, PING, CLOSE]))
    return tmp_path / "keeper/snapshots"


def convert(source, to, *flags):
    words = [harness.binary(), "migrate", "convert", source, "--to", to, *flags]
    return subprocess.run(words, capture_output=True, text=True, timeout=90)


@pytest.mark.slow(only="apache-3.9.7-ensemble")
@pytest.mark.parametrize("members", [1, 3], ids=["standalone", "ensemble"])
@pytest.mark.parametrize("server_kind", ["oxkeeper", "apache-3.9.7"])
def test_servers_start_with_keepers_data(server_kind, members, tree, snapshots, clients, tmp_path):
    if reason := harness.unavailable(server_kind):
        pytest.skip(reason)
    if members == 1:
        servers = [harness.standalone(server_kind, tmp_path / "server")]
    else:
        servers = harness.Ensemble([server_kind] * members, tmp_path).servers
    done = convert(snapshots, servers[0].data)
    assert done.returncode == 0 and "/keeper, 1 session and 1 ephemeral znode" in done.stdout, done
    for server in servers[1:]:
        shutil.copytree(servers[0].data / "version-2", server.data / "version-2")
    for server in servers:
        server.start()
    for server in servers:
        server.wait_serving(90)

    kept = {path: znode for path, znode in tree.znodes.items() if path not in ("/keeper", "/t/is_active")}
    for server in servers:
        client = clients.open(server, auth_data=[("digest", "ann:pw")])
        served = walk(client)
        assert set(served) == {*kept, "/zookeeper", "/zookeeper/quota", "/zookeeper/config"}
        for path, it in kept.items():
            data, stat, acl = served[path]
            assert (data, acl) == (it.data, list(it.acl or [(31, "world", "anyone")])), path
            assert stat[:5] == (it.czxid, it.mzxid, it.ctime, it.mtime, it.version), path
            assert (stat[6], stat[7], stat[10]) == (it.aversion, 0, it.pzxid), path
    assert client.set("/t/metadata", b"altered", version=3).mzxid > tree.zxid
    assert client.create("/t/log/log-", sequence=True) == "/t/log/log-1500000001"
    with pytest.raises(NoAuthError):
        clients.open(servers[0]).get("/t/secret")
    assert not any("digest mismatch" in server.log_text().lower() for server in servers)


def test_the_newest_finished_snapshot_is_taken_and_reported(tree, snapshots, tmp_path):
    (snapshots / "snapshot_9.bin").write_bytes(b"older")
    (snapshots / "snapshot_102.bin").write_bytes(snapshot(tree, 8))
    (snapshots / "tmp_snapshot_102.bin").touch()
    done = convert(snapshots / "snapshot_102.bin", tmp_path / "data")
    assert done.returncode == 1 and "unfinished" in done.stderr, done
    done = convert(snapshots.parent, tmp_path / "data", "-o", "json")
    report = json.loads(done.stdout)
    assert report["snapshot"].endswith("snapshot_100.bin.zstd") and "snapshot_102.bin" in done.stderr
    assert (report["zxid"], report["later_writes"], report["compression"]) == (hex(tree.zxid), 0, "zstd")
    assert (report["containers"], report["ttl_znodes"]) == (1, 1) and "extendedTypesEnabled" in done.stderr
    assert {file.stat().st_mode & 0o777 for file in (tmp_path / "data/version-2").iterdir()} == {0o600}


def test_writes_after_the_snapshot_are_lost_only_on_request(snapshots, tmp_path):
    (snapshots / "../log/changelog_103_300.bin.zstd").write_bytes(zstd_frame(changelog(103, [SET_DATA, PING]))[:-3])
    done = convert(snapshots, tmp_path / "data")
    assert done.returncode == 1 and "has 1 write after the snapshot" in done.stderr, done
    assert not (tmp_path / "data").exists()
    done = convert(snapshots, tmp_path / "data", "--allow-lost-writes")
    assert done.returncode == 0 and "warning: Keeper's changelog has 1 write" in done.stderr, done


@pytest.mark.parametrize("rest", [b"", bytes(4096) + changelog(101, [SET_DATA])], ids=["truncated", "zeroed"])
def test_an_incomplete_changelog_is_refused(snapshots, tmp_path, rest):
    (snapshots / "../log/changelog_99_200.bin").write_bytes(changelog(99, [SET_DATA] * (2 if rest else 1)) + rest)
    done = convert(snapshots, tmp_path / "data")
    assert done.returncode == 1 and "may have writes after the snapshot" in done.stderr, done


def test_a_missing_changelog_is_refused(snapshots, tmp_path):
    shutil.rmtree(snapshots.parent / "log")
    assert convert(snapshots, tmp_path / "data", "--changelog-dir", snapshots).returncode == 2
    done = convert(snapshots, tmp_path / "data")
    assert done.returncode == 1 and "no changelog was found" in done.stderr, done
    assert "--changelog-dir" in done.stderr and not (tmp_path / "data").exists()
    assert convert(snapshots, tmp_path / "data", "--allow-lost-writes").returncode == 0


def test_existing_data_is_never_overwritten(snapshots, tmp_path):
    assert convert(snapshots, tmp_path / "data").returncode == 0
    before = {file: file.stat().st_mtime_ns for file in (tmp_path / "data/version-2").iterdir()}
    done = convert(snapshots, tmp_path / "data")
    assert done.returncode == 1 and "already holds data" in done.stderr, done
    assert {file: file.stat().st_mtime_ns for file in (tmp_path / "data/version-2").iterdir()} == before


@pytest.mark.parametrize(
    ("spoil", "flags", "message"),
    [
        (lambda content: b"\x63" + content[1:], [], "format version is 99"),
        (lambda content: content[:-60], [], "truncated"),
        (lambda content: content.replace(b"/t/log/log-", b"/t/bog/log-"), [], 'below "/t/bog"'),
        (lambda content: content, ["--max-memory", "0"], "--max-memory"),
    ],
    ids=["unknown version", "truncated", "orphan", "too large"],
)
def test_a_refused_snapshot_leaves_nothing_behind(tree, tmp_path, spoil, flags, message):
    (tmp_path / "snapshot").write_bytes(spoil(snapshot(tree)))
    done = convert(tmp_path / "snapshot", tmp_path / "new/data", *flags)
    assert done.returncode == 1 and message in done.stderr and done.stdout == "", done
    assert not (tmp_path / "new").exists()
