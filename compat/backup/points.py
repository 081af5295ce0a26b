"""Restores points of a backup, and compares each with the history of a load."""

import random
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from compat.backup import trees
from compat.backup.history import History
from compat.backup.site import Backup


@dataclass(frozen=True, order=True)
class Point:
    """A state of a history, and the flags of `backup restore` that name it."""

    writes: int
    flags: tuple[str, ...]


def rfc3339(time_ms: int) -> str:
    return (datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=time_ms)).isoformat(timespec="milliseconds")


def draw(history: History, count: int, draws: random.Random, first: int = 0) -> list[Point]:
    """Random points from the write with index `first` on, in order. Half are zxids, and half are times."""
    indexes = [draws.randrange(first, len(history)) for _ in range(count - count // 2)]
    points = [Point(index + 1, ("--zxid", hex(history.zxids[index]))) for index in indexes]
    times = [draws.randint(history.times[first], history.times[-1]) for _ in range(count // 2)]
    counts = history.counts_at(times)
    points += [Point(writes, ("--time", rfc3339(time_ms))) for writes, time_ms in zip(counts, times, strict=True)]
    return sorted(points)


def restore_each(
    backup: Backup, history: History, points: list[Point], directory: Path, jobs: int = 1
) -> Iterator[tuple[Point, Path, trees.Tree]]:
    """Yields each point with its restored directory and the expected tree. The directory is deleted afterwards."""

    def restore(number: int) -> Path:
        target = directory / f"point-{number}"
        backup.run("restore", "--to", target, *points[number].flags, seconds=600).ok()
        return target

    directory.mkdir(exist_ok=True)
    pool = ThreadPoolExecutor(jobs)
    try:
        targets = pool.map(restore, range(len(points)))
        for point, expected, target in zip(points, history.trees(it.writes for it in points), targets, strict=True):
            yield point, target, expected
            shutil.rmtree(target)
    finally:
        pool.shutdown(cancel_futures=True)


def assert_exact(backup: Backup, history: History, points: list[Point], directory: Path) -> None:
    """Fails unless each point restores to the tree that the history has there."""
    for point, target, expected in restore_each(backup, history, points, directory):
        trees.assert_equal(trees.restored(target), expected, f"the restore with {' '.join(point.flags)}")
