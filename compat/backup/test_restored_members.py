"""Members that are restored one by one, in their old directories, form one new ensemble."""

import shutil

import pytest

from compat.backup.site import ENSEMBLE_INTERVAL, LIMIT_S, Ensemble, last_zxid
from compat.lost_disks.runbook import shell
from compat.lost_disks.site import Site, report, write
from compat.support import harness
from compat.support.manual import blocks
from compat.support.rawclient import ops
from compat.support.sessions import connect

SEQUENTIAL = 2


def ensemble_id(site):
    return harness.until(lambda: report(site[0]).get("ensemble_id"), LIMIT_S, "the ensemble has an id")


@pytest.mark.slow
def test_both_runbooks_begin_a_new_ensemble_in_the_home_of_the_servers_user(backup, tmp_path):
    [rename] = blocks("operations.md", "Replacing a member's data")
    [copy] = blocks("backup.md", "Copying the data files")
    [from_copy] = blocks("backup.md", "Restoring the data files")
    [from_backup] = (block for block in blocks("backup.md", "Restoring an ensemble") if "--to" in block)
    files = str(tmp_path / "copy")
    with Site(tmp_path, **backup.settings(interval=ENSEMBLE_INTERVAL)) as site:
        site.start()
        write(site[0], "/precious")
        backup.wait_for(last_zxid(site[0]))
        ids = {ensemble_id(site)}
        site.kill_all()
        shell(site, site[0], copy, BACKUP=files)
        for restore in (from_backup, from_copy):
            for server in site:
                for name in (".bash_history", "audit.log", "debug.tar.gz"):
                    (server.data / name).touch()
                shell(site, server, rename)
                shell(site, server, restore, BACKUP=files)
            site.start()
            site.wait_for_data(["/precious"])
            ids.add(ensemble_id(site))
            backup.wait_for(last_zxid(site[0]), timeline=len(ids))
            site.kill_all()
        assert len(ids) == 3


def test_members_agree_although_some_could_not_read_a_later_log(backup, tmp_path):
    original = backup.standalone(tmp_path / "original")
    backup.wait_for(0)
    write(original, "/queue")
    backup.wait_for(point := last_zxid(original))
    with connect(original) as client:
        for _ in range(2):
            client.call(*ops.create("/queue/item-", flags=SEQUENTIAL)).ok()
            backup.wait_for(last_zxid(original))
        original.kill()
    group = Ensemble(["oxkeeper"] * 3, tmp_path)
    logs = backup.manifest()["ranges"][0]["logs"]
    for server in group:
        errors = backup.run("restore", "--to", server.data, "--zxid", hex(point)).ok().errors
        assert ("may be issued again" in errors) == (server is not group[0])
        (backup.folder / "timeline-1" / logs.pop()["object"]["name"]).unlink()
    # The member with the highest zxid comes too late to be elected.
    for batch in (group[1:], group[:1]):
        for server in batch:
            server.start()
        group.wait_serving(LIMIT_S)
    stats = []
    for server in group:
        with connect(server) as client:
            stats.append(client.call(*ops.exists("/queue")).ok())
    assert stats == [stats[0]] * 3


def test_a_restore_names_a_member_that_still_runs(backup, tmp_path):
    original = backup.standalone(tmp_path / "original")
    backup.wait_for(0)
    original.kill()
    with Site(tmp_path, **backup.settings(interval=ENSEMBLE_INTERVAL)) as site:
        site[0].start()
        harness.until(lambda: "Cannot open channel" in site[0].log.read_text(), LIMIT_S, "an election")
        site[2].write_config()
        errors = backup.run("restore", "--config", site[2].config, "--to", site[2].data).ok().errors
        assert "still running on server 1" in errors and "oxkeeper recover" in errors


def test_a_member_that_is_restored_alone_leaves_the_others_their_writes(backup, tmp_path):
    original = backup.standalone(tmp_path / "original")
    write(original, "/old")
    backup.wait_for(last_zxid(original))
    original.kill()
    with Site(tmp_path, **backup.settings(interval=ENSEMBLE_INTERVAL)) as site:
        *others, late = site
        for server in site:
            server.write_config()
        for server in others:
            backup.run("restore", "--config", server.config, "--to", server.data).ok()
        site.form(others)
        write(site[0], "/uploaded")
        backup.wait_for(last_zxid(site[0]), timeline=2)
        refused = backup.run("restore", "--config", late.config, "--to", late.data)
        assert refused.code == 1 and "still running on servers 1 and 2" in refused.errors, refused

        backup.run("restore", "--to", tmp_path / "elsewhere").ok()
        shutil.copytree(tmp_path / "elsewhere", late.data, dirs_exist_ok=True)
        write(site[0], "/acknowledged")
        late.start()
        harness.until(lambda: "restored from a backup" in str(site.status()), LIMIT_S, site.status)
        [compare] = blocks("operations.md", "Members belong to different ensembles")
        assert "+ /acknowledged" in shell(site, late, compare, code=1)
        for server in others:
            server.kill()
            site.form([server])
        late.kill()
        late.wipe()
        late.start()
        site.wait_for_data(["/old", "/uploaded", "/acknowledged"])
