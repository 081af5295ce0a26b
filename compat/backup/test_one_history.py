"""Clones, a folder that disappears, and a store that lets writers overwrite each other."""

import http.server
import json
import shutil
import tempfile
import threading
import time
from pathlib import Path

import pytest

from compat.backup.site import LIMIT_S
from compat.backup import s3, trees
from compat.backup.site import ENSEMBLE_INTERVAL, Backup, Ensemble, Server
from compat.backup.test_service import Careless, logged, status, until, write
from compat.support import harness
from compat.support.commands import oxkeeper


def assert_restores(backup, timeline, server, directory):
    backup.wait_for(write(server), timeline)
    backup.run("restore", "--to", directory, "--timeline", timeline).ok()
    trees.assert_equal(trees.restored(directory), trees.served(server), f"timeline {timeline}")


def test_the_clone_of_an_idle_standalone_server_gets_a_timeline_of_its_own(backup, tmp_path):
    original = backup.standalone(tmp_path / "original", interval=ENSEMBLE_INTERVAL)
    backup.wait_for(write(original))
    clone = Server("oxkeeper", tmp_path / "clone", settings=backup.settings(interval=ENSEMBLE_INTERVAL))
    harness.copy_directory(original.data, clone.data)
    write(clone.start().wait_serving(), 20)
    assert_restores(backup, 2, clone, tmp_path / "second")
    assert_restores(backup, 1, original, tmp_path / "first")
    logged(clone, "cannot continue timeline 1")
    logged(original, "uploads to timeline 2")
    assert status(original).code == status(clone).code == 1


def test_the_clone_of_a_stopped_ensemble_leaves_its_timeline_alone(backup, tmp_path):
    original = backup.ensemble(tmp_path / "original", interval=ENSEMBLE_INTERVAL)
    source = original.leader()
    backup.wait_for(write(source))
    original.kill_all()
    before = backup.objects()
    clone = Ensemble(["oxkeeper"] * 3, tmp_path / "clone", backup.settings(interval=ENSEMBLE_INTERVAL))
    for server in clone:
        harness.copy_directory(source.data / "version-2", server.data / "version-2")
    write(clone.start().leader(), 20)
    assert_restores(backup, 2, clone.leader(), tmp_path / "second")
    assert backup.objects() == before
    assert_restores(backup, 1, original.start().leader(), tmp_path / "first")


def test_a_folder_that_has_held_the_backup_is_not_created_again_after_a_restart(backup, tmp_path):
    server = backup.standalone(tmp_path / "server")
    backup.wait_for(write(server))
    server.stop()
    backup.folder.rename(tmp_path / "away")
    logged(server.start().wait_serving(), "The backup is not restorable")
    assert status(server).code == 1 and not backup.folder.exists()
    (tmp_path / "away").rename(backup.folder)
    assert_restores(backup, 1, server, tmp_path / "restored")
    until(lambda: status(server).code == 0, LIMIT_S, "status reports no problem")


def test_an_empty_mount_point_is_not_taken_for_an_emptied_store(backup, tmp_path):
    memory = Path("/dev/shm")
    if not memory.is_mount() or tmp_path.stat().st_dev != Path("/").stat().st_dev:
        pytest.skip("this test needs /dev/shm, and a temporary directory on the root file system")
    with tempfile.TemporaryDirectory(dir=memory) as mounted:
        backup.folder.symlink_to(mounted)
        server = backup.standalone(tmp_path / "server")
        backup.wait_for(write(server))
        server.stop()
    backup.folder.unlink()
    backup.folder.mkdir()
    logged(server.start().wait_serving(), "no file system is mounted at /dev/shm")
    assert list(backup.folder.iterdir()) == []
    (backup.folder / "timeline-1").mkdir()
    assert_restores(backup, 1, server, tmp_path / "restored")
    logged(server, "has lost its earlier history")


class SlowManifests(Careless):
    """Delays each manifest, so that two writers would both find its name free."""

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if "/manifests/" in self.path:
            self.server.written.append(json.loads(body)["manifest"]["generation"])
            time.sleep(0.15)
        self.server.objects[self.path] = body
        self.reply(200)


def test_uploads_and_prunes_of_one_server_take_turns_without_conditional_puts(tmp_path):
    with http.server.ThreadingHTTPServer(("127.0.0.1", harness.free_port()), SlowManifests) as store:
        store.objects, store.written = {}, []
        threading.Thread(target=store.serve_forever, daemon=True).start()
        backup = Backup("s3://b/zk", f"http://127.0.0.1:{store.server_port}", s3.CREDENTIALS)
        server = backup.standalone(tmp_path / "server", snapshotInterval="300ms", retention="1s", verifyInterval=0)
        until(lambda: write(server) and server.log_text().count("is pruned") >= 4, LIMIT_S, "four prunes")
        server.stop()
        assert len(set(store.written)) == len(store.written)
        backup.run("verify", "--all").ok()
        store.shutdown()


def test_recover_offers_the_timeline_of_the_survivor_and_not_that_of_a_clone(backup, tmp_path):
    original = backup.ensemble(tmp_path / "original", interval=ENSEMBLE_INTERVAL)
    survivor = next(server for server in original if server is not original.leader())
    backup.wait_for(write(survivor))
    survivor.stop()
    backup.wait_for(write(original.leader()))
    original.kill_all()
    clone = Ensemble(["oxkeeper"] * 3, tmp_path / "clone", backup.settings(interval=ENSEMBLE_INTERVAL))
    for server in clone:
        shutil.copytree(survivor.data / "version-2", server.data / "version-2", dirs_exist_ok=True)
    backup.wait_for(write(clone.start().leader()), timeline=2)
    found = oxkeeper("recover", "--yes", "-o", "json", survivor.config).ok().json["backup"]
    assert (found["timeline"], found["newer"]) == (1, True)


def test_two_names_of_one_standalone_server_are_no_split(tmp_path):
    server = Server("oxkeeper", tmp_path).start().wait_serving()
    names = f"{server.address},{server.address.replace('127.0.0.1', 'localhost')}"
    oxkeeper("status", "--connect", names, "--admin", harness.free_port()).ok()
