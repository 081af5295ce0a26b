"""Kills the leader again and again under writes, then compares random points with the acknowledged state.

Three servers back up to S3, with the default settings except for a snapshot every minute. Every znode of every restored
snapshot is compared with a model: its data, its ACL and its whole stat.
"""

import argparse
import random
import time
from pathlib import Path

from compat.backup import points, trees
from compat.backup.bench.measure import SERVER_SETTINGS
from compat.backup.load import Load
from compat.backup.s3 import S3Server
from compat.backup.site import LIMIT_S, Backup, Ensemble, start_from
from compat.support import harness
from compat.support.report import progress, table

#: This many of the restored directories are also read through a server.
STARTS = 4


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=600, help="duration of the writes")
    parser.add_argument("--rate", type=int, default=5000, help="writes a second")
    parser.add_argument("--kill-every", type=float, default=20, help="seconds between two kills of the leader")
    parser.add_argument("--keys", type=int, default=2000, help="znodes that are written; each has a marker znode too")
    parser.add_argument("--points", type=int, default=200, help="points to restore")
    parser.add_argument("--jobs", type=int, default=2, help="restores at the same time")


def kill_leaders(args: argparse.Namespace, group: Ensemble, backup: Backup, load: Load) -> tuple[int, int, float]:
    """Returns the number of kills, how many of them hit the uploader, and the backup's largest lag in seconds."""
    began, kills, uploaders, lag = time.monotonic(), 0, 0, 0.0
    while (elapsed := time.monotonic() - began) < args.seconds:
        load.check()
        if elapsed >= (kills + 0.5) * args.kill_every:
            assert not backup.names(timeline=2), "the ensemble has begun a second timeline"
            leader = harness.until(group.leader, LIMIT_S, "one server leads")
            uploaders += leader.backup_metric("uploading") == 1
            leader.kill()
            harness.until(group.leader, LIMIT_S, "another server leads")
            leader.start()
            kills += 1
            progress(f"{elapsed:.0f} s: {kills} kills, {len(load.history):,} writes, largest lag {lag:.1f} s")
        now, uploaded = time.time(), load.history.count_until(backup.end())
        if uploaded < len(load.history):
            lag = max(lag, now - load.history.times[uploaded] / 1000)
        time.sleep(0.25)
    return kills, uploaders, lag


def run(args: argparse.Namespace, directory: Path) -> None:
    with S3Server(directory / "s3") as s3:
        backup = Backup.in_s3(s3.bucket, "points")
        group = backup.ensemble(directory, SERVER_SETTINGS, interval=None, snapshotInterval="1m")
        backup.wait_for(0)
        with Load(group, args.rate, args.keys, seed=args.seed) as load:
            kills, uploaders, lag = kill_leaders(args, group, backup, load)
        history = load.history
        trees.assert_equal(trees.served(group.wait_serving().leader()), history.tree(), "the tree of the ensemble")
        backup.wait_for(history.zxids[-1])
        group.kill_all()
        began, wrong, started = time.monotonic(), [], 0
        drawn = points.draw(history, args.points, random.Random(args.seed))
        restores = points.restore_each(backup, history, drawn, directory / "restored", args.jobs)
        for number, (point, target, expected) in enumerate(restores):
            found = trees.differences(trees.restored(target), expected)
            if number >= (started + 0.5) * len(drawn) / STARTS:
                server = start_from(target, directory / f"started-{number}")
                found += trees.differences(trees.served(server), expected)
                server.kill()
                started += 1
                progress(f"{number + 1} points compared in {time.monotonic() - began:.0f} s")
            wrong += [f"{' '.join(point.flags)}: {found}"] if found else []
        ranges, others = backup.manifest()["ranges"], backup.names(2)
    snapshots = [snapshot for it in ranges for snapshot in it["snapshots"]]
    stored = sum(part["stored_bytes"] for part in snapshots + [log for it in ranges for log in it["logs"]])
    table(
        f"Three servers, S3 on loopback, {args.seconds:.0f} s of writes, a leader killed every {args.kill_every:g} s.",
        ["figure", "value"],
        [
            ["committed writes", f"{len(history):,} ({len(history) / args.seconds:,.0f} a second)"],
            ["writes without a reply", f"{load.lost_replies:,}, of which {load.committed_without_reply:,} committed"],
            ["leaders killed", f"{kills}, of which {uploaders} were uploading"],
            ["takeovers of the upload", sum(server.log_text().count("takes over the backup") for server in group)],
            ["gaps", len(ranges) - 1],
            ["largest age of a write that was not in the backup", f"{lag:.1f} s"],
            ["size of the backup", f"{stored / 2**20:,.1f} MiB, with {len(snapshots)} snapshots"],
            ["points that equal the acknowledged state", f"{len(drawn) - len(wrong)} of {len(drawn)}"],
            ["points that were also read through a server", started],
            ["time for all restores", f"{time.monotonic() - began:.0f} s, {args.jobs} at a time"],
        ],
    )
    assert not wrong, "\n".join(["wrong restores:", *wrong])
    assert len(ranges) == 1 and not others, "the backup has a gap or a second timeline"
