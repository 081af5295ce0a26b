"""`migrate convert` reads the files of a real ClickHouse Keeper, and `migrate import` copies from a running one."""

import json
import subprocess

import pytest

from compat.keeper import real
from compat.keeper.servers import connect, standalone
from compat.support import harness
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S

pytestmark = pytest.mark.skipif(not real.is_installed(), reason=real.NOT_INSTALLED)

LOGIN = "ann:secret"
PRIVATE = [ops.ACL(ops.ALL, "digest", ops.digest_id(LOGIN.encode()))]
#: Snapshots with zstd have several chunks then.
SMALL_CHUNKS = {"snapshot_nodes_per_chunk": 1000}
#: The forms of the changelog.
CHANGELOGS = {
    "plain": {},
    "compressed": {"compress_logs": 1},
    "batched": {"write_log_entry_version": 1},
    "prefilled": {"changelog_prefill_next_file": 1},
}


def log_in(server):
    client = connect(server)
    client.ok(ops.auth("digest", LOGIN.encode()))
    return client


def fill(client):
    client.create("/t", "/t/metadata", "/t/log", "/t/parts", "/t/größe")
    client.create("/t/large", data=bytes(range(256)) * 2000)
    client.create("/t/private", "/t/private/child", data=b"private", acl=PRIVATE)
    client.create("/t/is_active", flags=ops.EPHEMERAL)
    client.create(*[f"/t/parts/all_{number}" for number in range(1200)], data=b"part")
    client.create(*["/t/log/log-"] * 5, flags=ops.SEQUENTIAL)
    client.ok(ops.delete("/t/log/log-0000000004"))
    client.ok(ops.multi([ops.set_data("/t/metadata", b"structure %d" % number) for number in range(3)]))
    client.ok(ops.set_acl("/t/metadata", [ops.ACL(ops.READ | ops.WRITE, "world", "anyone"), *PRIVATE]))


def read_tree(client, path="/t"):
    """The data, ACL and stat of each persistent znode. Keeper shows the open ACL as an empty one."""
    tree, level = {}, [path]
    while level:
        reads = (ops.get_data, ops.get_acl, ops.get_children)
        replies = [client.call_all([read(path) for path in level]) for read in reads]
        paths, level = level, []
        for path, data, acl, children in zip(paths, *replies, strict=True):
            if not data.ok()[1].ephemeralOwner:
                tree[path] = (data.ok()[0], sorted(acl.ok()[0] or ops.OPEN_ACL), data.ok()[1])
            level += [f"{path}/{name}" for name in children.ok()]
    return tree


def with_fields(tree, *fields):
    return {path: (data, acl, [getattr(stat, name) for name in fields]) for path, (data, acl, stat) in tree.items()}


def next_number(client):
    return int(client.ok(ops.create("/t/log/log-", flags=ops.SEQUENTIAL))[-10:])


def migrate(*words):
    return subprocess.run([harness.binary(), "migrate", *words], capture_output=True, text=True, timeout=90)


@pytest.mark.parametrize(
    ("version", "compression", "settings"),
    [
        *[(version, compression, {}) for version in range(6, 10) for compression in ("zstd", "lz4")],
        pytest.param(9, "zstd", SMALL_CHUNKS, id="chunks"),
        pytest.param(9, "zstd", {"use_lsmt_storage": 1}, id="lsm-storage"),
    ],
)
def test_a_converted_snapshot_serves_keepers_tree(tmp_path, version, compression, settings):
    form = {"write_snapshot_version": version, "compress_snapshots_with_zstd_format": int(compression == "zstd")}
    with real.Keeper(tmp_path / "keeper", form | settings) as keeper, log_in(keeper) as client:
        fill(client)
        expected = read_tree(client)
        keeper.stop()
    server = harness.standalone("oxkeeper", tmp_path / "server")
    done = migrate("convert", keeper.snapshots, "--to", server.data, "-o", "json")
    assert done.returncode == 0, done
    report = json.loads(done.stdout)
    assert (report["format_version"], report["compression"]) == (version, compression)
    assert (report["later_writes"], report["warnings"]) == (0, [])

    kept = ("czxid", "mzxid", "ctime", "mtime", "version", "aversion", "dataLength")
    with log_in(server.start().wait_serving(LIMIT_S)) as client:
        served = read_tree(client)
        assert with_fields(served, *kept) == with_fields(expected, *kept)
        assert served["/t/log"][2].pzxid == expected["/t/log"][2].pzxid
        assert not client.has("/t/is_active") and not client.has("/keeper")
        assert next_number(client) == 5


@pytest.mark.parametrize("settings", CHANGELOGS.values(), ids=CHANGELOGS)
def test_writes_after_the_snapshot_are_lost_only_on_request(tmp_path, settings):
    keeper = real.Keeper(tmp_path / "keeper", settings)
    with keeper, connect(keeper) as client:
        client.create("/early")
        keeper.stop()
    # This Keeper is killed, so it writes no snapshot.
    with keeper, connect(keeper) as client:
        client.create(*[f"/late-{number}" for number in range(20)])

    server = harness.standalone("oxkeeper", tmp_path / "server")
    done = migrate("convert", keeper.snapshots, "--to", server.data)
    assert done.returncode == 1 and "after the snapshot" in done.stderr, done
    assert not (server.data / "version-2").exists()
    done = migrate("convert", keeper.snapshots, "--to", server.data, "--allow-lost-writes", "-o", "json")
    assert done.returncode == 0 and json.loads(done.stdout)["later_writes"] > 0, done
    with connect(server.start().wait_serving(LIMIT_S)) as client:
        assert client.has("/early") and not client.has("/late-0")


@pytest.mark.parametrize("settings", CHANGELOGS.values(), ids=CHANGELOGS)
def test_the_end_of_a_session_after_the_snapshot_is_no_write_unless_it_is_in_a_batch(tmp_path, settings):
    with real.Keeper(tmp_path / "keeper", settings) as keeper, connect(keeper) as client:
        client.create("/early")
        # Keeper takes the snapshot, and then closes the session.
        keeper.stop()
    done = migrate("convert", keeper.snapshots, "--to", tmp_path / "data")
    if settings == CHANGELOGS["batched"]:
        # The converter does not look into a batch, so it must assume a write.
        assert done.returncode == 1 and "--allow-lost-writes" in done.stderr, done
    else:
        assert done.returncode == 0 and "warning" not in done.stderr, done


def test_an_import_copies_keepers_tree_and_follows_its_changes(tmp_path):
    server = standalone(tmp_path / "server")
    with real.Keeper(tmp_path / "keeper") as keeper, log_in(keeper) as source:
        fill(source)
        ends = [keeper.address, server.address, "--auth", f"digest:{LOGIN}"]
        command = [harness.binary(), "migrate", "import", *ends, "--quiet", "3s"]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
            try:
                while "caught up" not in (line := process.stderr.readline()):
                    assert line
                changes = [ops.create("/t/late"), ops.set_data("/t/metadata", b"new"), ops.delete("/t/parts/all_7")]
                source.ok(ops.multi(changes))
                assert process.wait(60) == 0, process.stderr.read()
            finally:
                process.kill()
        done = migrate("compare", *ends)
        assert "- /t/is_active\n" in done.stdout and ", 1 differ" in done.stdout, done
        # The first session was idle meanwhile, and may have expired.
        with log_in(keeper) as source, log_in(server) as target:
            copied = read_tree(target)
            assert "/t/late" in copied
            assert with_fields(copied, "version") == with_fields(read_tree(source), "version")
            assert not target.has("/t/is_active") and not target.has("/keeper")
            assert next_number(target) >= next_number(source)
