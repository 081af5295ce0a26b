"""Measures the peak resident memory of `backup restore --into` for a large subtree.

All znodes have one parent and were changed after their creation, because such a tree takes the most memory. Each
restore prints JSON, and reads its result back. One server runs at a time, and holds the whole tree in memory.
"""

import argparse
import random
import subprocess
import sys
import time
from pathlib import Path

from compat.backup import trees
from compat.backup.site import Backup, Server, last_zxid
from compat.support import harness
from compat.support.commands import environment
from compat.support.rawclient import ops
from compat.support.report import progress, table, verdict

_LIMIT_S = 1800
_TARGET_MIB = 400
_TOP = "/bench"
#: Keeps the servers from taking snapshots by themselves.
_SETTINGS = {"snapCount": 2_000_000_000, "snapSizeLimitInKb": 2_000_000_000, "forceSync": "no"}
#: Runs a command and prints its peak KiB. A direct child would inherit the far higher peak of this process.
_LAUNCHER = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--znodes", type=int, default=1_000_000, help="number of znodes")
    parser.add_argument("--bytes", type=int, default=1024, help="size of each znode, up to 1000000")


def _path(number: int) -> str:
    return f"{_TOP}/item-{number:09}"


def _data(number: int, size: int) -> bytes:
    return random.Random(number).randbytes(size)


def _write(server: Server, args: argparse.Namespace, is_damage: bool) -> None:
    """Creates the znodes, or overwrites each with other data of the same size."""
    step = max(1, 500_000 // (args.bytes + 200))
    with trees.connect(server) as client:
        if not is_damage:
            client.call(*ops.create(_TOP)).ok()
        for first in range(0, args.znodes, step):
            numbers = range(first, min(first + step, args.znodes))
            creates = [] if is_damage else [ops.create(_path(number)) for number in numbers]
            sets = [ops.set_data(_path(number), _data(number + is_damage, args.bytes)) for number in numbers]
            client.call(*ops.multi(creates + sets)).ok()


def _check(server: Server, args: argparse.Namespace) -> None:
    """Compares the number of znodes, and a sample of them, with the generated tree."""
    with trees.connect(server) as client:
        assert client.call(*ops.exists(_TOP)).ok().numChildren == args.znodes, "the restored tree is incomplete"
        for number in random.Random(args.seed).choices(range(args.znodes), k=50):
            is_right = client.call(*ops.get_data(_path(number))).ok()[0] == _data(number, args.bytes)
            assert is_right, f"{_path(number)} has the wrong data"


def _snapshots(backup: Backup) -> list[int]:
    return [int(it["zxid"], 16) for part in backup.manifest()["ranges"] for it in part["snapshots"]]


def measure(args: argparse.Namespace, directory: Path) -> list[tuple[list[str], float, float]]:
    """Returns the description, the peak MiB and the seconds of each restore."""
    backup = Backup(str(directory / "store"))
    server = backup.standalone(directory / "server", _SETTINGS, interval="1s", verifyInterval=0)
    backup.wait_for(0)
    _write(server, args, is_damage=False)
    points = {"logs": last_zxid(server)}
    # A further transaction puts the next snapshot after that point.
    trees.connect(server).close()
    backup.wait_for(last_zxid(server), seconds=_LIMIT_S)
    assert len(_snapshots(backup)) == 1, "some of the data is in a snapshot"
    server.kill()
    server.settings |= backup.settings(interval="1s", snapshotInterval="1s")
    server.start().wait_serving(_LIMIT_S)
    harness.until(lambda: _snapshots(backup)[-1] > points["logs"], _LIMIT_S, "a snapshot is uploaded")
    points["snapshot"] = _snapshots(backup)[-1]
    backup.wait_for(points["snapshot"], seconds=_LIMIT_S)
    server.kill()
    server.wipe()
    results = []

    def restore(target: Server, source: str, live: str, *flags: str) -> None:
        words = ["--into", target.address, "--path", _TOP, "--zxid", hex(points[source]), "-o", "json", *flags]
        command = [str(harness.binary()), "backup", "restore", *words, *backup.flags]
        began, variables = time.monotonic(), environment({"TMPDIR": str(directory)})
        peak_kib = int(subprocess.check_output([sys.executable, "-c", _LAUNCHER, *command], env=variables))
        results.append(([source, live, f"`{flags[0]}`"], peak_kib / 1024, time.monotonic() - began))
        progress(f"{source}, {live} tree, {flags[0]}: {results[-1][1]:.0f} MiB")

    for source in points:
        target = Server("oxkeeper", directory / source, settings=_SETTINGS).start().wait_serving()
        restore(target, source, "empty", "--dry-run")
        restore(target, source, "empty", "--yes")
        _check(target, args)
        _write(target, args, is_damage=True)
        restore(target, source, "overwritten", "--yes", "--delete-extra")
        _check(target, args)
        target.kill()
        target.wipe()
    return results


def run(args: argparse.Namespace, directory: Path) -> None:
    table(
        f"Restores of {args.znodes:,} znodes with {args.bytes:,} random bytes each into a standalone server.",
        ["data in", "live tree", "flag", "peak MiB", "seconds", "target"],
        [
            [*what, f"{mib:.0f}", f"{seconds:.1f}", verdict(f"below {_TARGET_MIB} MiB", mib < _TARGET_MIB)]
            for what, mib, seconds in measure(args, directory)
        ],
    )
