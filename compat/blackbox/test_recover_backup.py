"""`oxkeeper recover` compares the survivor with the continuous backup."""

import json
import socket

import pytest

from compat.lost_disks.runbook import shell
from compat.lost_disks.site import LIMIT_S, Site, files, report, write
from compat.support import harness
from compat.support.harness import until

URL = "oxkeeper.backup.url"


@pytest.fixture
def site(tmp_path):
    """A serving ensemble with a backup. Server 1 has /early."""
    settings = {URL: tmp_path / "the store", "oxkeeper.backup.interval": "200ms"}
    settings[URL].mkdir()
    with harness.borrowed_ports(), Site(tmp_path, **settings) as site:
        site.form(site[1:])
        site.form(site[:1])
        write(site[0], "/early")
        yield site


def wait_for_upload(site, server, timeline=1):
    zxid = int(report(server)["zxid"], 16)

    def is_uploaded():
        listed = site.run("backup", "list", "--config", server.config, "-o", "json").stdout or "{}"
        lines = json.loads(listed).get("timelines", [])[timeline - 1 :]
        return any(zxid <= int(part["to_zxid"], 16) for line in lines for part in line["ranges"])

    until(is_uploaded, LIMIT_S, "the upload")


def miss_a_write(site):
    site[0].kill()
    write(site[1], "/late")
    wait_for_upload(site, site[1])
    site.lose_all_but(site[0])


def test_a_newer_backup_is_offered_and_the_printed_commands_restore_it(site):
    miss_a_write(site)
    before = files(site[0])
    asked = site.run("recover", site[0].config, answer="no\n")
    assert asked.returncode == 1 and files(site[0]) == before, asked
    assert "! The backup is newer" in asked.stdout and "although the backup is newer?" in asked.stderr, asked
    commands = [line.strip() for line in asked.stdout.splitlines() if line.startswith(" " * 7)]
    shell(site, site[0], "\n".join(commands))
    for server in site[1:]:
        server.write_config()
        shell(site, server, commands[-1].replace(str(site[0].directory), str(server.directory)))
    site.start()
    site.wait_for_data(["/early", "/late"])


def test_a_flag_or_a_property_names_the_backup(site):
    miss_a_write(site)
    store = site[0].settings.pop(URL)
    site[0].write_config()
    assert site.recover(site[0])["backup"] is None
    for word in (f"--store={store}", f"-D{URL}={store}"):
        backup = site.recover(site[0], word)["backup"]
        assert backup["newer"] and "--store" in backup["commands"][0], backup
        shell(site, site[0], backup["commands"][0])


def test_the_timeline_of_the_empty_members_is_not_offered(site, monkeypatch):
    wait_for_upload(site, site[0])
    site[0].stop()
    monkeypatch.setenv("OXKEEPER_ALLOW_NEW_ENSEMBLE", "yes")
    site.form(site.lose_all_but(site[0]))
    write(site[1], *(f"/stray-{n}" for n in range(20)))
    wait_for_upload(site, site[1], timeline=2)
    backup = site.recover(site[0])["backup"]
    assert (backup["timeline"], backup["newer"], backup["commands"]) == (1, False, []), backup


def test_the_recovered_ensemble_continues_above_every_epoch_of_the_backup(site):
    miss_a_write(site)
    for server in site[1:]:
        server.write_config()
        done = site.run("backup", "restore", "--config", server.config, "--to", server.data, "--epoch", 5000)
        assert done.returncode == 0, done
    site.form(site[1:])
    write(site[1], "/restored")
    wait_for_upload(site, site[1])
    used = int(report(site[1])["zxid"], 16) >> 32
    site.lose_all_but(site[0])
    site.recover(site[0])
    site.start()
    site.wait_for_data(["/early"])
    assert int(report(site[0])["zxid"], 16) >> 32 > used >= 5000


def test_a_store_that_is_missing_or_silent_is_reported_and_the_recovery_goes_on(site, tmp_path):
    site[0].kill()
    site.lose_all_but(site[0])
    keys = tmp_path / "keys"
    keys.write_text("AWS_ACCESS_KEY_ID=test\nAWS_SECRET_ACCESS_KEY=test\n")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoint = f"--endpoint=http://127.0.0.1:{silent.getsockname()[1]}"
        bucket = ["--store=s3://bucket/zk", endpoint, f"--credentials-file={keys}", "--backup-timeout=500ms"]
        for words, cause in ((bucket, "did not answer"), ([f"--store={tmp_path}/unmounted"], "unmounted")):
            done = site.recover(site[0], *words)
            assert done["outcome"] == "requested" and cause in done["backup"]["error"], done
            assert "The backup could not be read" in done["warnings"][-1], done
    assert not (tmp_path / "unmounted").exists()
