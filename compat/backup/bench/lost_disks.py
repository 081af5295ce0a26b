"""Kills all three servers under writes and deletes their disks, then measures how many seconds of writes are lost.

The backup goes to S3 with the default settings. In every second round the uploader is killed first, and the others
follow around the time of the takeover, when the backup is furthest behind. The ensemble is then restored, and Apache
ZooKeeper 3.9.7 is started from the same restore.
"""

import argparse
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from compat.backup import trees
from compat.backup.bench.measure import SERVER_SETTINGS
from compat.backup.load import Load
from compat.backup.s3 import S3Server
from compat.backup.site import Backup, last_zxid, start_from
from compat.support.report import progress, table, verdict

#: The default upload interval, in seconds. Another member takes over 1.4 intervals after the last upload.
INTERVAL_S = 5


class Round(NamedTuple):
    fault: str
    lost_writes: int
    #: From the first write that is lost to the loss of the disks.
    lost_seconds: float
    #: From the first restore command until all members serve.
    recovery_seconds: float


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=12, help="number of losses")
    parser.add_argument("--rate", type=int, default=500, help="writes a second")
    parser.add_argument("--jobs", type=int, default=4, help="rounds at the same time")


def play(backup: Backup, directory: Path, rate: int, kills_uploader: bool, draws: random.Random) -> Round:
    group = backup.ensemble(directory, SERVER_SETTINGS, interval=None)
    fault = "all three at once"
    with Load(group, rate, keys=500, seed=draws.randrange(10**6)) as load:
        backup.wait_for(load.wait_for_writes(1))
        uploaded = time.monotonic()
        time.sleep(draws.uniform(0, INTERVAL_S))
        if kills_uploader:
            group.uploader().kill()
            delay = max(0.0, uploaded + draws.uniform(1.2, 1.7) * INTERVAL_S - time.monotonic())
            fault = f"the uploader, and the others {delay:.1f} s later"
            time.sleep(delay)
        lost_at = time.time()
        group.kill_all()
        load.abandon()
    for server in group:
        server.wipe()

    began = time.monotonic()
    for server in group:
        backup.run("restore", "--to", server.data).ok()
    shutil.copytree(group[0].data, directory / "restored")
    group.start()
    recovery_seconds = time.monotonic() - began

    history, tree = load.history, trees.restored(directory / "restored")
    history.resolve(load.unanswered, tree)
    end = max(node.mzxid for node in tree.values())
    expected, kept = history.tree(end), history.count_until(end)
    assert kept >= history.count_until(backup.end()), "the restore ends before the backup does"
    apache = start_from(directory / "restored", directory / "apache", "apache-3.9.7")
    for server in [*group, apache]:
        trees.assert_equal(trees.served(server), expected, f"the tree of the restored {server}")
        assert last_zxid(server) > history.zxids[-1], f"the zxids of {server} have gone back"
    apache.kill()
    group.kill_all()
    lost_seconds = lost_at - history.times[kept] / 1000 if kept < len(history) else 0.0
    progress(f"{fault}: {lost_seconds:.1f} s lost")
    return Round(fault, len(history) - kept, lost_seconds, recovery_seconds)


def run(args: argparse.Namespace, directory: Path) -> None:
    def numbered(number: int) -> Round:
        name, draws = f"round-{number}", random.Random(f"{args.seed}-{number}")
        return play(Backup.in_s3(s3.bucket, name), directory / name, args.rate, number % 2 == 1, draws)

    with S3Server(directory / "s3") as s3, ThreadPoolExecutor(args.jobs) as pool:
        rounds = list(pool.map(numbered, range(args.rounds)))
    worst = max(it.lost_seconds for it in rounds)
    table(
        f"Three servers, S3 on loopback, {args.rate:,} writes a second. After every round, the three members and "
        f"Apache ZooKeeper 3.9.7 served the restored state exactly. The largest loss was {worst:.1f} s "
        f"({verdict('at most 10 s', worst <= 10)}).",
        ["killed", "writes lost", "seconds of writes lost", "seconds to restore and start"],
        [[it.fault, f"{it.lost_writes:,}", f"{it.lost_seconds:.1f}", f"{it.recovery_seconds:.1f}"] for it in rounds],
    )
