"""An ensemble backs up to S3 while its members are killed."""

import random

from compat.backup import points, trees
from compat.backup.load import Load
from compat.backup.site import ENSEMBLE_INTERVAL, LIMIT_S
from compat.support import harness


def test_the_backup_has_no_gap_and_exact_points_after_the_uploader_and_the_leader_are_killed(s3_backup, tmp_path):
    group = s3_backup.ensemble(tmp_path, interval=ENSEMBLE_INTERVAL, snapshotInterval="1s")
    s3_backup.wait_for(0)
    with Load(group) as load:
        for victim in (group.uploader, lambda: harness.until(group.leader, LIMIT_S, "one server leads")):
            s3_backup.wait_for(load.wait_for_writes(200))
            killed = victim()
            killed.kill()
            # The two others must continue the backup by themselves.
            s3_backup.wait_for(load.wait_for_writes(200))
            killed.start()
            group.wait_serving()
        harness.until(lambda: len(s3_backup.manifest()["ranges"][0]["snapshots"]) > 1, LIMIT_S, "a second snapshot")
    history = load.history
    s3_backup.wait_for(history.zxids[-1])
    trees.assert_equal(trees.served(group.wait_serving().leader()), history.tree(), "the tree of the ensemble")
    assert [server.backup_metric("last_gap_timestamp_seconds") for server in group] == [0, 0, 0]
    group.kill_all()

    assert len(s3_backup.manifest()["ranges"]) == 1
    assert s3_backup.names(timeline=2) == []
    # The last write of an epoch and the first of the next are the likeliest to be lost or doubled.
    firsts = [at for at in range(1, len(history)) if history.zxids[at] >> 32 != history.zxids[at - 1] >> 32]
    assert firsts, "there was no election"
    edges = [at for first in firsts for at in (first - 1, first)]
    named = [points.Point(at + 1, ("--zxid", hex(history.zxids[at]))) for at in edges]
    drawn = points.draw(history, 10, random.Random(1))
    points.assert_exact(s3_backup, history, sorted([*named, *drawn, points.Point(len(history), ())]), tmp_path / "to")
    s3_backup.run("verify", "--all").ok()
