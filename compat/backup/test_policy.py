"""A backup keeps its encryption and its retention until all members or an operator change them."""

import pytest

from compat.backup.site import ENSEMBLE_INTERVAL, LIMIT_S, PREFIX
from compat.backup.test_commands import DAY_MS
from compat.backup.test_retention import RECIPIENT
from compat.backup.test_service import logged, until, write
from compat.support.commands import oxkeeper
from compat.support.harness import free_port


def has_plaintext(backup, timeline=1):
    return any(name.endswith(".gz") and ("/log." in name or ".part" in name) for name in backup.names(timeline))


def kinds(*flags):
    result = oxkeeper("backup", "status", "-o", "json", *flags)
    assert result.code == bool(result.json["problems"]), result
    return [problem["kind"] for problem in result.json["problems"]]


@pytest.mark.slow
def test_a_rolling_change_takes_effect_with_the_last_member(backup, tmp_path):
    # Without the private key, the members could not verify the earlier objects after the change.
    group = backup.ensemble(
        tmp_path, interval=ENSEMBLE_INTERVAL, ageRecipients=RECIPIENT, retention="90d", verifyInterval=0
    )
    views = [backup.flags, ["--connect", ",".join(server.address for server in group), "--admin", free_port()]]
    for server in group:
        backup.wait_for(write(server))
        assert not has_plaintext(backup) and backup.json("policy")["policy"]["retention_ms"] == 90 * DAY_MS
        if server is not group[0]:
            until(lambda: all("backup-policy-differs" in kinds(*view) for view in views), LIMIT_S, "it is reported")
            assert "keeps more" in backup.run("prune", "--config", group[0].config, "--dry-run").ok().errors
        server.stop()
        server.settings = {**server.settings, PREFIX + "retention": "1d"}
        del server.settings[PREFIX + "ageRecipients"]
        server.start()
        group.wait_serving(LIMIT_S)
    backup.wait_for(write(group[0]))
    assert has_plaintext(backup) and backup.json("policy")["policy"]["retention_ms"] == DAY_MS
    until(lambda: not any(kinds(*view) for view in views), LIMIT_S, "the backup is healthy")


def test_a_rebuilt_server_without_the_key_waits_for_a_decision(backup, tmp_path):
    old = backup.standalone(tmp_path / "old", ageRecipients=RECIPIENT)
    backup.wait_for(write(old))
    old.kill()
    rebuilt = backup.consenting().standalone(tmp_path / "rebuilt")
    logged(rebuilt, "has no key")
    zxid = write(rebuilt)
    until(lambda: backup.manifest(2).get("policy"), LIMIT_S, "the server has begun a timeline")
    assert kinds(*backup.flags) == ["backup-not-restorable"] and not has_plaintext(backup, 2)
    backup.run("policy", "--timeline", 2, "--allow-plaintext").ok()
    backup.wait_for(zxid, timeline=2)
    assert "No problem" in backup.run("status").ok().text
