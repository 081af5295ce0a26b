"""A server without data does not serve while its backup has data, or cannot be read."""

import shutil

import pytest

from compat.backup.site import LIMIT_S, Backup, Ensemble, Server, last_zxid
from compat.lost_disks.site import paths, write
from compat.support import harness
from compat.support.commands import oxkeeper


def wait_for_finding(server, text):
    def is_found():
        problems = oxkeeper("status", "--connect", server.address, "-o", "json").json.get("problems", [])
        return any(it["kind"] == "awaits-restore" and text in str(it) for it in problems)

    harness.until(lambda: "This server has no data" in server.log_text(), LIMIT_S, "the server logs why it waits")
    harness.until(is_found, LIMIT_S, "status says why the server waits")
    assert not server.serving()


def start(servers):
    for server in servers:
        server.start()
    for server in servers:
        server.wait_serving(LIMIT_S)


def lose_data(server):
    server.kill()
    shutil.rmtree(server.data / "version-2")
    (server.data / "voters").unlink(missing_ok=True)


@pytest.mark.parametrize("members", [1, 3])
def test_emptied_servers_wait_and_can_be_restored_in_place(members, tmp_path):
    backup = Backup(str(tmp_path / "store"))
    settings = backup.settings()
    standalone = [Server("oxkeeper", tmp_path / "server", settings=settings)]
    servers = standalone if members == 1 else list(Ensemble(["oxkeeper"] * 3, tmp_path, settings))
    start(servers)
    write(servers[0], "/precious")
    backup.wait_for(last_zxid(servers[0]))
    for server in servers:
        lose_data(server)
    for server in servers:
        server.start()
    for server in servers:
        wait_for_finding(server, "oxkeeper backup restore")
    for server in servers:
        server.stop()
    for server in servers:
        backup.run("restore", "--to", server.data).ok()
    start(servers)
    assert "/precious" in paths(servers[0])


def test_an_unreadable_store_delays_a_first_start_but_not_a_join(tmp_path):
    store = tmp_path / "store"
    store.write_text("not a folder")
    servers = list(Ensemble(["oxkeeper"] * 3, tmp_path, Backup(str(store)).settings()))
    for server in servers[:2]:
        server.start()
    wait_for_finding(servers[0], "has not been able to read")
    store.unlink()
    store.mkdir()
    servers[0].wait_serving(LIMIT_S)
    servers[2].settings = {**servers[2].settings, "oxkeeper.backup.url": f"file://{servers[0].config}"}
    start(servers[2:])


@pytest.mark.parametrize("members", [1, 3])
def test_a_missing_folder_delays_a_first_start_and_is_not_created(members, tmp_path):
    backup = Backup(str(tmp_path / "share/store"))
    settings = backup.settings()
    shutil.rmtree(tmp_path / "share")
    standalone = [Server("oxkeeper", tmp_path / "server", settings=settings)]
    servers = standalone if members == 1 else list(Ensemble(["oxkeeper"] * 3, tmp_path, settings))
    for server in servers:
        server.start()
    for server in servers:
        wait_for_finding(server, "mount its file system, or create the folder")
        assert f"{backup.folder} does not exist" in server.log_text()
    assert not (tmp_path / "share").exists()
    backup.folder.mkdir(parents=True)
    servers[0].wait_serving(LIMIT_S)
    write(servers[0], "/first")
    backup.wait_for(last_zxid(servers[0]))


def test_a_server_with_data_creates_the_folder_of_its_new_backup(tmp_path):
    backup, server = Backup(str(tmp_path / "store")), Server("oxkeeper", tmp_path / "server")
    start([server])
    write(server, "/precious")
    server.stop()
    server.settings = {**server.settings, **backup.settings()}
    backup.folder.rmdir()
    start([server])
    backup.wait_for(last_zxid(server))
    assert "has failed" not in server.log_text()
