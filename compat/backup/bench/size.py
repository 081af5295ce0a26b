"""Compares the time of a restore from a folder with the time of a restart, for large trees.

The znodes have 100 bytes and one parent, like those of the restart figures in docs/performance.md. A restart lasts from
the start of a standalone server until it serves. A restore lasts until its files are on disk. Both read from the page
cache.
"""

import argparse
import os
import random
import shutil
import statistics
import struct
import time
import zlib
from collections.abc import Iterator
from pathlib import Path

from compat.backup import trees
from compat.backup.site import Backup, Server
from compat.support.report import progress, spread, table, verdict

_LIMIT_S = 900
_BATCH = 10_000
_TEXT = random.Random(0).randbytes(1 << 20).hex().encode()


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--znodes", type=int, nargs="+", default=[1_000_000, 10_000_000], help="sizes of the trees")
    parser.add_argument("--rounds", type=int, default=3, help="restarts and restores of each tree")
    parser.add_argument("--random-data", action="store_true", help="random hex digits instead of one repeated byte")


def _data(zxid: int, is_random: bool) -> bytes:
    start = zxid * 7919 % (len(_TEXT) - 100)
    return _TEXT[start : start + 100] if is_random else b"x" * 100


def _string(text: bytes) -> bytes:
    return struct.pack(">i", len(text)) + text


def _snapshot_body(znodes: int, is_random: bool) -> Iterator[bytes]:
    """A snapshot without its seal. Transaction 1 has created `/bench`, and transaction N `/bench/nN`."""
    yield b"ZKSN" + struct.pack(">iqii", 2, -1, 0, 0)
    for path in (b"", b"/zookeeper", b"/zookeeper/quota", b"/zookeeper/config"):
        yield _string(path) + _string(b"") + trees.RECORD.pack(-1, *[0] * 9)
    yield _string(b"/bench") + _string(b"") + trees.RECORD.pack(-1, 1, 1, 0, 0, 0, znodes - 1, 0, 0, znodes)
    pack = struct.Struct(">i17si100s" + trees.RECORD.format[1:]).pack
    for first in range(2, znodes + 1, _BATCH):
        zxids = range(first, min(first + _BATCH, znodes + 1))
        yield b"".join(
            [pack(17, b"/bench/n%09d" % n, 100, _data(n, is_random), -1, n, n, 0, 0, 0, 0, 0, 0, n) for n in zxids]
        )
    yield _string(b"/")


def _write_snapshot(directory: Path, znodes: int, is_random: bool) -> int:
    """Writes a data directory, and returns the size of its snapshot."""
    (directory / "version-2").mkdir()
    with (directory / f"version-2/snapshot.{znodes:x}").open("wb") as file:
        checksum = zlib.adler32(b"")
        for block in _snapshot_body(znodes, is_random):
            file.write(block)
            checksum = zlib.adler32(block, checksum)
        file.write(struct.pack(">q", checksum) + _string(b"/"))
        file.flush()
        os.fsync(file.fileno())
        return file.tell()


def _check(server: Server, znodes: int, is_random: bool, draws: random.Random) -> None:
    """Compares the number of znodes, and a sample of them, with the generated tree."""
    zxids = [2, znodes, *(draws.randint(2, znodes) for _ in range(1000))]
    expected = {
        f"/bench/n{n:09}": trees.Node(_data(n, is_random), trees.OPEN_ACL, n, n, 0, 0, 0, 0, 0, 0, n) for n in zxids
    }
    with trees.connect(server) as client:
        trees.assert_equal(trees.read(client, list(expected)), expected, "the restored tree")
    # The count includes the three znodes of `/zookeeper`, and the root twice.
    assert int(server.srvr()["Node count"]) == znodes + 5, f"the restored tree is incomplete: {server.srvr()}"


def measure(args: argparse.Namespace, znodes: int, directory: Path) -> tuple[list[float], list[float], str]:
    """Returns the seconds of each restart and of each restore, and the sizes."""
    backup, server = Backup(str(directory / "store")), Server("oxkeeper", directory / "server")
    file_bytes = _write_snapshot(server.data, znodes, args.random_data)
    plain = server.settings
    server.settings = plain | backup.settings(interval=None, verifyInterval=0)
    began = time.monotonic()
    server.start().wait_serving(_LIMIT_S)
    backup.wait_for(znodes, seconds=_LIMIT_S)
    progress(f"{znodes:,} znodes: started and uploaded in {time.monotonic() - began:.1f} s")
    server.kill()
    server.settings = plain
    restarts, restores = [], []
    restored = Server("oxkeeper", directory / "restored")
    for _ in range(args.rounds):
        restored.wipe()
        os.sync()
        began = time.monotonic()
        server.start().wait_serving(_LIMIT_S)
        restarts.append(time.monotonic() - began)
        server.kill()
        began = time.monotonic()
        backup.run("restore", "--to", restored.data, seconds=_LIMIT_S).ok()
        restores.append(time.monotonic() - began)
        progress(f"{znodes:,} znodes: restart {restarts[-1]:.2f} s, restore {restores[-1]:.2f} s")
    _check(restored.start().wait_serving(_LIMIT_S), znodes, args.random_data, random.Random(args.seed))
    restored.kill()
    stored_bytes = backup.manifest()["ranges"][0]["snapshots"][0]["stored_bytes"]
    shutil.rmtree(directory)
    return restarts, restores, f"{file_bytes / 2**20:,.0f}, {stored_bytes / 2**20:,.0f}"


def run(args: argparse.Namespace, directory: Path) -> None:
    rows = []
    for znodes in args.znodes:
        restarts, restores, sizes = measure(args, znodes, directory / str(znodes))
        restore = statistics.median(restores)
        ratio = restore / statistics.median(restarts)
        times = [spread(restarts, ".2f"), spread(restores, ".2f"), f"{restore * 1e6 / znodes:.2f}"]
        rows.append([f"{znodes:,}", sizes, *times, f"{ratio:.2f}", verdict("at most 3", ratio <= 3)])
    data = "random hex digits" if args.random_data else "equal bytes"
    table(
        f"Znodes with 100 {data}, restored from a folder, rounds: {args.rounds}. Times are medians with their range.",
        ["znodes", "MiB on disk, stored", "restart, s", "restore, s", "restore per million, s", "ratio", "target"],
        rows,
    )
