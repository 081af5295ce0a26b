"""This release restores the backups of every earlier one."""

import subprocess

import pytest

from compat.backup.site import LIMIT_S, Backup, Server, last_zxid, start_from
from compat.lost_disks.site import paths, write
from compat.support import harness
from compat.support.harness import PREVIOUS


def test_the_backup_of_an_earlier_release_is_restored_whole(tmp_path):
    listing = subprocess.check_output([harness.binary(PREVIOUS), "--help"], text=True)
    # Continuous backups came with the command `recover`.
    if "\n  recover " not in listing:
        pytest.skip("the earlier release has no backups")
    backup = Backup(str(tmp_path / "store"))
    server = Server(PREVIOUS, tmp_path / "server", settings=backup.settings(interval="50ms"))
    server.start().wait_serving(LIMIT_S)
    backup.wait_for(0)
    for number in range(24):
        write(server, f"/znode-{number}")
        backup.wait_for(last_zxid(server))
    expected = paths(server)
    server.stop()
    backup.run("verify", "--all").ok()
    backup.run("restore", "--to", tmp_path / "restored").ok()
    assert paths(start_from(tmp_path / "restored", tmp_path / "copy")) == expected
