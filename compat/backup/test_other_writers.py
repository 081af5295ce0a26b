"""Data of servers without a UTF-8 locale, or with TTL znodes in the format of Apache ZooKeeper 3.5.3."""

import json
import subprocess

import pytest

from compat.backup.site import INTERVAL, LIMIT_S, Ensemble, Server, last_zxid, start_from
from compat.lost_disks.site import paths
from compat.support import harness
from compat.support.commands import environment, oxkeeper
from compat.support.rawclient import ops
from compat.support.servers import start_led_by_last
from compat.support.sessions import connect

OLD_TTL = {"extendedTypesEnabled": "true", "emulate353TTLNodes": "true"}
HOUR_MS = 3_600_000


def send(server, *requests):
    with connect(server) as client:
        for request in requests:
            client.call(*request).ok()
        client.close()


def mismatches(server):
    return float(server.metrics()["zk_digest_mismatches_count"])


@pytest.mark.slow
@pytest.mark.parametrize("charset", ["US-ASCII", "ISO-8859-1"])
def test_the_files_and_the_backup_of_apache_are_read_without_a_mismatch(charset, apache, backup, tmp_path):
    server = Server(apache, tmp_path / "server", settings=OLD_TTL)
    server.jvm_flags = [f"-Dfile.encoding={charset}"]
    server.start().wait_serving(LIMIT_S)
    command = [harness.binary(), "backup", "run", "--config", server.config, "--interval", INTERVAL, *backup.flags]
    with subprocess.Popen(command, env=environment()) as uploader:
        try:
            send(server, ops.create("/köln"), ops.create("/köln/東京", b"data"), ops.create_ttl("/lease", HOUR_MS))
            backup.wait_for(last_zxid(server))
        finally:
            uploader.terminate()
    server.kill()
    server.kind = "oxkeeper"
    assert mismatches(server.start().wait_serving(LIMIT_S)) == 0
    assert "-Dfile.encoding=UTF-8" in server.log_text()
    assert backup.json("verify")["chains"][-1]["digests_compared"] > 0
    backup.run("restore", "--to", tmp_path / "restored").ok()
    assert {"/köln", "/lease"} <= paths(start_from(tmp_path / "restored", tmp_path / "copy", **OLD_TTL))


@pytest.mark.slow
def test_only_apache_reports_its_locale_as_a_mismatch_in_a_mixed_ensemble(apache, tmp_path):
    group = Ensemble(["oxkeeper", "oxkeeper", apache], tmp_path, {"tickTime": 2000})
    *ours, theirs = group
    theirs.jvm_flags = ["-Dfile.encoding=US-ASCII"]
    start_led_by_last(group)
    # The answer to `hash` has the digest of every 128th transaction.
    send(theirs, ops.create("/köln"), *[ops.set_data("/köln", b"x")] * 130)
    assert all("/köln" in paths(server) for server in group)
    assert [mismatches(server) for server in group] == [0, 0, 0]
    [digests] = {harness.four_letter_word(server.client_port, "hash", LIMIT_S) for server in group}
    assert "100000080: " in digests

    theirs.kill()
    harness.until(group.leader, LIMIT_S, "an Oxkeeper member leads")
    theirs.start()
    send(group.wait_serving(LIMIT_S).leader(), ops.create("/genève"))
    assert "/genève" in paths(theirs) and mismatches(theirs) > 0
    # This member's log now has both kinds of digest, and the change is at the start of an epoch.
    theirs.kill()
    theirs.kind = "oxkeeper"
    assert "/genève" in paths(theirs.start().wait_serving(LIMIT_S))
    assert [mismatches(server) for server in group] == [0, 0, 0]

    group.kill_all()
    reader = Server(apache, ours[0].directory)
    reader.jvm_flags = theirs.jvm_flags
    assert {"/köln", "/genève"} <= paths(reader.start().wait_serving(LIMIT_S))
    assert "Digests are not matching" in reader.log_text()


def test_the_data_tools_show_old_ttl_znodes(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", OLD_TTL)
    send(server, ops.create_ttl("/lease", HOUR_MS))
    backup.wait_for(last_zxid(server))
    backup.run("restore", "--to", tmp_path / "restored").ok()
    for source in (server.data, *(tmp_path / "restored/version-2").glob("snapshot.*")):
        result = oxkeeper("snapshot", "export", source).ok()
        [lease] = (znode for znode in map(json.loads, result.text.splitlines()) if znode.get("path") == "/lease")
        assert (lease["kind"], lease["ttl_ms"]) == ("ttl", HOUR_MS) and "digest" not in result.errors
    oxkeeper("migrate", "compare", tmp_path / "restored", server.address).ok()
