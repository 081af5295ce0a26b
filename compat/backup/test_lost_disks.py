"""All disks are lost, and the ensemble is restored from S3 with the commands of the manual."""

import shutil
import subprocess

import pytest

from compat.backup import trees
from compat.backup.load import Load
from compat.backup.site import ENSEMBLE_INTERVAL, LIMIT_S, last_zxid, start_from
from compat.support import harness
from compat.support.commands import Result, environment
from compat.support.manual import blocks


def write(group, root):
    """Makes some writes below `root`, and returns their history."""
    with Load(group, rate=1000, keys=30, root=root) as load:
        load.wait_for_writes(150)
    return load.history


def lose_disks(group):
    group.kill_all()
    for server in group:
        server.wipe()
        server.write_config()


@pytest.fixture
def lost(s3_backup, tmp_path):
    """An ensemble that has lost its disks, and the history that its backup has."""
    group = s3_backup.ensemble(tmp_path, interval=ENSEMBLE_INTERVAL, verifyInterval=0)
    s3_backup.wait_for(0)
    history = write(group, "/before")
    s3_backup.wait_for(max(map(last_zxid, group)))
    lose_disks(group)
    # The store may still be working on a request of a killed member.
    harness.until(lambda: s3_backup.objects() == s3_backup.objects(), LIMIT_S, "the store is idle")
    return group, history


def restore(server):
    """Runs the manual's commands, which list the backup and restore timeline 1, on a member's machine."""
    script = "".join(blocks("backup.md", "Restoring an ensemble")[:2])
    variables = {"PROGRAM": str(harness.binary()), "CONF": str(server.config), "DATA": str(server.data)}
    command = ["sh", "-ec", f'oxkeeper() {{ "$PROGRAM" "$@"; }}\n{script}']
    done = subprocess.run(command, capture_output=True, text=True, env=environment(server.variables | variables))
    return Result(done.returncode, done.stdout, done.stderr)


def assert_continues(backup, group, history, timeline, directory):
    """Starts the restored members. They must serve `history`, and upload to a new timeline."""
    older = [backup.objects(number) for number in range(1, timeline)]
    assert all(older)
    group.start()
    for server in group:
        trees.assert_equal(trees.served(server), history.tree(), f"the tree of {server}")
    later = write(group, "/after")
    assert later.zxids[0] > history.zxids[-1]
    backup.wait_for(later.zxids[-1], timeline)
    group.kill_all()

    assert [backup.objects(number) for number in range(1, timeline)] == older
    assert backup.names(timeline + 1) == []
    # The newest timeline continues the others, so it needs no --timeline.
    backup.run("restore", "--to", directory / "latest").ok()
    trees.assert_equal(trees.restored(directory / "latest"), history.tree() | later.tree(), "the new timeline")
    backup.run("restore", "--to", directory / "first", "--timeline", 1).ok()
    trees.assert_equal(trees.restored(directory / "first"), history.tree(), "the first timeline")


def test_the_restored_ensemble_begins_a_new_timeline_and_apache_starts_too(lost, s3_backup, apache, tmp_path):
    group, history = lost
    for server in group:
        restore(server).ok()
    shutil.copytree(group[0].data, tmp_path / "restored")
    assert_continues(s3_backup, group, history, 2, tmp_path)

    server = start_from(tmp_path / "restored", tmp_path / "apache", apache)
    trees.assert_equal(trees.served(server), history.tree(), "the tree of Apache ZooKeeper")
    assert write([server], "/apache").zxids[0] > history.zxids[-1]
    assert "digest mismatch" not in server.log_text().lower()


def test_a_member_is_restored_beside_its_renamed_data_but_not_after_the_others_have_started(s3_backup, tmp_path):
    group = s3_backup.ensemble(tmp_path, interval=ENSEMBLE_INTERVAL, verifyInterval=0)
    s3_backup.wait_for(write(group, "/before").zxids[-1])
    group.kill_all()
    harness.until(lambda: s3_backup.objects() == s3_backup.objects(), LIMIT_S, "the store is idle")
    for server in group:
        (server.data / "version-2").rename(server.data / "version-2.old")
    *early, late = group
    for server in early:
        restore(server).ok()
    for server in early:
        server.start()
    for server in early:
        server.wait_serving()
    s3_backup.wait_for(write(early, "/after").zxids[-1], timeline=2)

    refused = restore(late)
    assert refused.code == 1 and "start it with an empty dataDir" in refused.errors, refused
    assert not (late.data / "version-2").exists()


def test_empty_servers_that_have_begun_a_timeline_do_not_hide_the_backup(lost, s3_backup, tmp_path):
    group, history = lost
    first = s3_backup.objects(1)
    for server in group:
        server.variables = s3_backup.consenting().variables
    s3_backup.wait_for(write(group.start(), "/empty").zxids[-1], timeline=2)
    group.kill_all()
    assert s3_backup.objects(1) == first

    files = sorted(group[0].data.rglob("*"))
    assert restore(group[0]).code == 1
    assert sorted(group[0].data.rglob("*")) == files

    lose_disks(group)
    ambiguous = s3_backup.run("restore", "--to", group[0].data)
    assert ambiguous.code != 0 and "--timeline" in ambiguous.errors, ambiguous
    for server in group:
        restore(server).ok()
    assert_continues(s3_backup, group, history, 3, tmp_path)
