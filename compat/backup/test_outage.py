"""The store goes away and returns."""

import random
import time

import pytest

from compat.backup import points, trees
from compat.backup.load import Load
from compat.backup.s3 import Proxy
from compat.backup.site import LIMIT_S, Backup, last_zxid
from compat.support import harness
from compat.support.commands import oxkeeper

#: Many small logs and snapshots, and frequent purges.
PURGING = {"snapCount": 50, "preAllocSize": 16, "autopurge.purgeInterval": "200ms", "autopurge.snapRetainCount": 3}


@pytest.fixture
def proxy(bucket):
    with Proxy(bucket.port) as running:
        yield running


@pytest.fixture
def remote(bucket, proxy, tmp_path):
    """A backup that is reached through the proxy."""
    return Backup.in_s3(bucket, tmp_path.name, proxy.port)


def oldest(server, kind):
    """The lowest zxid in the name of a `log` or `snapshot` file."""
    suffixes = [path.suffix[1:] for path in (server.data / "version-2").glob(f"{kind}.*")]
    return min(int(suffix, 16) for suffix in suffixes if set(suffix) <= set("0123456789abcdef"))


def refuse(proxy, server):
    """Makes the store refuse connections, and waits until the server has noticed. Returns the time."""
    failures = server.backup_metric("failures_total")
    proxy.switch("refuse")
    harness.until(lambda: server.backup_metric("failures_total") > failures, LIMIT_S, "an upload fails")
    return time.time()


def status(server):
    """The output of `oxkeeper status`, on one line."""
    with harness.borrowed_ports():
        # An unused port keeps the command from looking for an AdminServer at port 8080.
        return " ".join(oxkeeper("status", "--connect", server.address, "--admin", harness.free_port()).text.split())


def test_writes_go_on_and_purge_keeps_the_logs_until_the_store_returns(remote, proxy, tmp_path):
    server = remote.standalone(tmp_path / "server", PURGING)
    remote.wait_for(0)
    with Load([server]) as load:
        remote.wait_for(load.wait_for_writes(100))

        cut_off = refuse(proxy, server)
        later = load.wait_for_writes(200)
        end = remote.end()
        harness.until(lambda: oldest(server, "snapshot") > later, LIMIT_S, "a purge removes the older snapshots")
        assert oldest(server, "log") <= end + 1
        assert remote.end() < later
        assert 0 < server.backup_metric("last_upload_timestamp_seconds") <= cut_off
        harness.until(lambda: "backup is failing" in status(server), LIMIT_S, "the status shows the failure")

        proxy.switch("forward")
        remote.wait_for(later)
        harness.until(lambda: oldest(server, "log") > later, LIMIT_S, "a purge removes the uploaded logs")
    remote.wait_for(load.history.zxids[-1])
    harness.until(lambda: server.backup_metric("last_upload_timestamp_seconds") > cut_off, LIMIT_S, "the metric moves")
    harness.until(lambda: "failing" not in status(server), LIMIT_S, "the warning goes away")
    assert "timeline 1" in status(server)
    assert server.backup_metric("last_gap_timestamp_seconds") == 0
    assert len(remote.manifest()["ranges"]) == 1
    points.assert_exact(remote, load.history, points.draw(load.history, 4, random.Random(1)), tmp_path / "to")


def test_a_store_that_never_answers_delays_neither_the_start_nor_writes_nor_the_stop(remote, proxy, tmp_path):
    proxy.switch("hang")
    server = remote.consenting().standalone(tmp_path / "server")
    harness.until(lambda: proxy.connections, LIMIT_S, "the server sends a request")
    with Load([server]) as load:
        load.wait_for_writes(200)
    assert server.backup_metric("last_upload_timestamp_seconds") == 0
    # A request to the store times out only after 20 s.
    server.stop(seconds=15)

    proxy.switch("forward")
    server.start().wait_serving()
    remote.wait_for(load.history.zxids[-1])
    remote.run("restore", "--to", tmp_path / "restored").ok()
    trees.assert_equal(trees.restored(tmp_path / "restored"), load.history.tree(), "the restore")


def test_past_the_pending_limit_the_chain_restarts_and_the_gap_is_reported(remote, proxy, tmp_path):
    server = remote.standalone(tmp_path / "server", PURGING, maxPendingSize="128KiB")
    remote.wait_for(0)
    # The load is small while the store is reachable, so that even a slow upload stays within the limit.
    with Load([server], rate=50, keys=4, root="/before") as before:
        before.wait_for_writes(20)
    remote.wait_for(last_zxid(server))
    cut_off = refuse(proxy, server)
    with Load([server], rate=1000, root="/during") as during:
        missing = during.wait_for_writes(1)
        harness.until(lambda: oldest(server, "log") > missing, LIMIT_S, "a purge removes logs that are not uploaded")
    proxy.switch("forward")
    remote.wait_for(last_zxid(server))

    harness.until(lambda: server.backup_metric("last_gap_timestamp_seconds") >= int(cut_off), LIMIT_S, "the gap metric")
    assert "maxPendingSize" in server.log_text()
    assert "after a gap" in status(server)
    assert remote.names(timeline=2) == []
    first, second = remote.manifest()["ranges"]
    refused = remote.run("restore", "--to", tmp_path / "gap", "--zxid", hex(missing))
    assert refused.code == 1 and not list((tmp_path / "gap").rglob("snapshot.*")), refused
    for nearest in (first["end"]["last"], second["snapshots"][0]["exact_from"]):
        assert nearest in refused.errors, refused

    remote.run("restore", "--to", tmp_path / "before", "--zxid", first["end"]["last"]).ok()
    trees.assert_equal(trees.restored(tmp_path / "before"), before.history.tree(), "the restore before the gap")
    remote.run("restore", "--to", tmp_path / "after").ok()
    expected = before.history.tree() | during.history.tree()
    trees.assert_equal(trees.restored(tmp_path / "after"), expected, "the restore after the gap")


def test_the_backup_goes_on_after_a_damaged_record_in_the_open_log(remote, proxy, tmp_path):
    server = remote.standalone(tmp_path / "server")
    remote.wait_for(0)
    refuse(proxy, server)
    with Load([server], rate=50, keys=4, root="/damaged") as before:
        before.wait_for_writes(20)
    with (server.data / "version-2" / "log.1").open("r+b") as log:
        log.seek(log.read().index(b"/damaged/"))
        log.write(b"?")
    proxy.switch("forward")
    remote.wait_for(last_zxid(server))
    with Load([server], rate=50, keys=4, root="/after") as after:
        after.wait_for_writes(20)
    remote.wait_for(last_zxid(server))

    first, second = remote.manifest()["ranges"]
    assert first["logs"] and second["logs"]
    remote.run("restore", "--to", tmp_path / "restored").ok()
    expected = before.history.tree() | after.history.tree()
    trees.assert_equal(trees.restored(tmp_path / "restored"), expected, "the restore after the damage")
