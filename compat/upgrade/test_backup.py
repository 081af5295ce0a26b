"""This release and an earlier one restore and continue each other's backups."""

import subprocess

import pytest

from compat.backup.site import ENSEMBLE_INTERVAL, LIMIT_S, Backup, Ensemble, Server, last_zxid, start_from
from compat.lost_disks.site import paths, write
from compat.support import harness
from compat.support.commands import environment
from compat.support.harness import PREVIOUS
from compat.support.rawclient import ops
from compat.support.sessions import connect

SEQUENTIAL = 2


def run(kind, backup, *words):
    command = [harness.binary(kind), "backup", *words, *backup.flags]
    done = subprocess.run(command, env=environment(), capture_output=True, text=True, timeout=LIMIT_S, check=False)
    assert done.returncode == 0, done


def call(server, request):
    with connect(server) as client:
        result = client.call(*request).ok()
        client.close()
    return result


def enqueue(server):
    return call(server, ops.create("/queue/item-", flags=SEQUENTIAL))


@pytest.mark.parametrize("first", [PREVIOUS, "oxkeeper"])
@pytest.mark.parametrize("members", [1, 3], ids=["standalone", "ensemble"])
def test_the_releases_take_turns_on_one_timeline(members, first, tmp_path):
    backup = Backup(str(tmp_path / "store"))
    if members == 1:
        servers = [Server(first, tmp_path / "server", settings=backup.settings(interval="50ms"))]
    else:
        servers = list(Ensemble([first] * members, tmp_path, backup.settings(interval=ENSEMBLE_INTERVAL)))
    other = {PREVIOUS: "oxkeeper", "oxkeeper": PREVIOUS}
    points = []
    for turn, kind in enumerate([first, other[first], first]):
        for server in servers:
            server.kind = kind
            server.start()
        for server in servers:
            server.wait_serving(LIMIT_S)
        backup.wait_for(0)
        write(servers[0], f"/turn-{turn}" if turn else "/queue")
        points.append((last_zxid(servers[0]), paths(servers[0])))
        # The standalone server uploads so many logs that each release indexes some of the other's.
        for _ in range(24 if members == 1 else 2):
            last_item = enqueue(servers[0])
            backup.wait_for(last_zxid(servers[0]))
        for server in servers:
            server.stop()

        reader = other[kind]
        for number, (zxid, expected) in enumerate(points):
            directory = tmp_path / f"restore-{turn}-{number}"
            run(reader, backup, "restore", "--to", directory / "files", "--zxid", hex(zxid))
            copy = start_from(directory / "files", directory, reader)
            assert paths(copy) == expected and enqueue(copy) > last_item
            copy.stop()
        run(reader, backup, "verify", "--all")
        assert [len(timeline["ranges"]) for timeline in backup.json("list")["timelines"]] == [1]


def test_ttl_znodes_in_the_old_format_are_restored_from_the_earlier_releases_backup(tmp_path):
    backup = Backup(str(tmp_path / "store"))
    types = {"extendedTypesEnabled": "true", "emulate353TTLNodes": "true"}
    server = Server(PREVIOUS, tmp_path / "server", settings=backup.settings(snapshotInterval="1s") | types)
    server.start().wait_serving(LIMIT_S)
    backup.wait_for(0)
    call(server, ops.create_ttl("/lease", 3_600_000))
    created = last_zxid(server)

    def is_in_a_snapshot():
        return paths(server) and int(backup.manifest()["ranges"][0]["snapshots"][-1]["zxid"], 16) > created

    harness.until(is_in_a_snapshot, LIMIT_S, "a later snapshot is uploaded")
    backup.wait_for(last_zxid(server))
    server.stop()
    backup.run("verify", "--all").ok()
    for name, flags in {"log": ["--zxid", hex(created)], "snapshot": []}.items():
        backup.run("restore", "--to", tmp_path / name, *flags).ok()
        assert "/lease" in paths(start_from(tmp_path / name, tmp_path / f"from-{name}", **types))
