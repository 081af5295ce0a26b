"""`prune`, `verify`, `now` and `list` follow what the backup records, rather than guessing."""

import shutil

import pytest

from compat.backup.site import LIMIT_S
from compat.backup.site import Backup
from compat.backup.test_commands import DAY_MS, edit_manifest
from compat.backup.test_service import logged, until, write
from compat.support.commands import oxkeeper

RECIPIENT = "age12c3gcv06wkq8qpgsd063nz4lessmz6t2emlr6zwnesluqacf235qfthky8"


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    """A backup with three chains and a retention of 90 days, and its stopped server."""
    directory = tmp_path_factory.mktemp("stopped")
    backup = Backup(str(directory / "store"))
    server = backup.standalone(directory / "server", verifyInterval=0, retention="90d")
    for _ in range(2):
        backup.wait_for(write(server))
        oxkeeper("backup", "now", "--config", server.config).ok()
    backup.wait_for(write(server))
    server.kill()
    return backup, server


@pytest.fixture
def store(stopped, backup):
    shutil.copytree(stopped[0].folder, backup.folder)
    return backup


def date_back(manifest):
    """Makes the backup look as it does from a machine whose clock is a month ahead."""
    manifest["written_ms"] -= 30 * DAY_MS
    for snapshot in manifest["ranges"][0]["snapshots"]:
        snapshot["taken_ms"] -= 30 * DAY_MS


def test_prune_does_not_trust_its_clock_unless_it_is_told_to(store):
    edit_manifest(store, date_back)
    report = store.json("prune", "--retention", "7d")
    assert [chain["reason"] for chain in report["chains"]] == ["age_unconfirmed", "age_unconfirmed", "newest"]
    assert "--trust-clock" in store.run("prune", "--retention", "7d").ok().text
    assert store.json("prune", "--retention", "7d", "--trust-clock")["removed_snapshots"] == 2


def test_prune_never_uses_the_default_retention(store, tmp_path):
    config = tmp_path / "zoo.cfg"
    config.write_text("tickTime=2000\n")
    edit_manifest(store, date_back)
    assert "--retention 90d" in store.run("prune").errors
    assert store.json("prune", "--config", config, "--trust-clock")["removed_snapshots"] == 0
    edit_manifest(store, lambda manifest: manifest.pop("policy"))
    result = store.run("prune", "--config", config)
    assert result.code == 2 and "the retention is not known" in result.errors, result


def test_commands_use_the_timeline_of_the_configured_server(store, stopped):
    def fork(manifest):
        manifest.update(id="other", written_ms=manifest["written_ms"] + DAY_MS, origin={"forked_from": 1})

    edit_manifest(store, fork, timeline=2)
    for flags, expected in (([], 2), (["--config", stopped[1].config], 1)):
        assert store.json("prune", "--retention", "1d", *flags)["timeline"] == expected
        assert {chain["timeline"] for chain in store.json("verify", *flags)["chains"]} == {expected}
    listed = [(it["forked_from"], it["retention_ms"]) for it in store.json("list")["timelines"]]
    assert listed == [(None, 90 * DAY_MS), (1, 90 * DAY_MS)]


def test_list_offers_no_chain_whose_objects_are_gone(store, tmp_path):
    last = store.manifest()["ranges"][0]["logs"][-1]["object"]["name"]
    (store.folder / "timeline-1" / last).unlink()
    [timeline] = store.json("list")["timelines"]
    [found], [incomplete] = timeline["ranges"], timeline["incomplete_chains"]
    assert len(found["chains"]) == 2 and last in incomplete["damage"]
    assert store.json("restore", "--to", tmp_path / "new", "--zxid", found["to_zxid"])["restored"]
    shutil.rmtree(store.folder / "timeline-1/objects")
    assert "Restorable" not in store.run("list").ok().text


def test_now_needs_the_keys_of_an_encrypted_backup(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", ageRecipients=RECIPIENT)
    backup.wait_for(write(server))
    now = ["now", "--connect", server.address, "--data-dir", server.data]
    result = backup.run(*now)
    assert result.code == 1 and "--age-recipients" in result.errors, result
    backup.run(*now, "--age-recipients", RECIPIENT).ok()
    assert all(name.endswith(".age") for name in backup.names() if ".part" in name)


def test_a_server_tries_to_prune_while_its_uploads_fail(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", verifyInterval=0, retention="4s")
    backup.wait_for(write(server))
    first = [name for name in backup.names() if ".part" in name]
    oxkeeper("backup", "now", "--config", server.config).ok()
    server.kill()
    # A folder in the place of the manifest's next generation refuses the write, even to root.
    manifests = backup.folder / "timeline-1/manifests"
    blocker = manifests / f"{max(int(path.stem) for path in manifests.glob('*.json')) + 1:012}.json"
    blocker.mkdir()
    server.start().wait_serving()
    logged(server, "Pruning the backup has failed")
    blocker.rmdir()
    until(lambda: not any(map(backup.read, first)), LIMIT_S, "the first snapshot is deleted")
