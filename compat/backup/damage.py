"""Damages one object of a backup in a folder, and judges what `backup restore` and `backup verify` then do."""

import gzip
import json
import random
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compat.backup import trees
from compat.backup.history import History
from compat.backup.load import Load
from compat.backup.site import LIMIT_S, Backup
from compat.support import harness

OBJECTS = ("log", "log index", "snapshot part", "snapshot index", "manifest", "manifest copy", "old manifest")
DAMAGES = ("flipped bit", "truncated", "empty", "missing", "sibling", "foreign")


@dataclass(frozen=True)
class Sample:
    """A finished backup that has every kind of object."""

    backup: Backup
    history: History
    #: The files of each kind, each with a zxid whose restore reads it. None stands for the latest point.
    objects: dict[str, list[tuple[Path, int | None]]]


def build_sample(directory: Path, seed: int) -> Sample:
    """Uploads a load until the backup has three snapshots and an index of logs."""
    backup = Backup(str(directory / "store"))
    server = backup.standalone(directory / "server", interval="100ms", snapshotInterval="1s", verifyInterval=0)

    def has_every_kind() -> bool:
        load.check()
        ranges = backup.manifest()["ranges"]
        return any(len(it["snapshots"]) >= 3 and {log["level"] for log in it["logs"]} == {0, 1} for it in ranges)

    backup.wait_for(0)
    with Load([server], seed=seed) as load:
        harness.until(has_every_kind, LIMIT_S, "the backup has three snapshots and an index")
    backup.wait_for(load.history.zxids[-1])
    server.stop()
    folder = backup.folder / "timeline-1"
    *old, newest = sorted((folder / "manifests").glob("*.json"))
    # The server may have stopped between a manifest and its copy.
    shutil.copyfile(newest, folder / "manifest.json")
    objects: dict[str, list[tuple[Path, int | None]]] = {kind: [] for kind in OBJECTS}
    objects["manifest"].append((newest, None))
    objects["manifest copy"].append((folder / "manifest.json", None))
    objects["old manifest"] += [(path, None) for path in old]

    def entries(index: dict[str, Any]) -> Any:
        return json.loads(gzip.decompress((folder / index["name"]).read_bytes()))

    def add_logs(segments: Iterable[dict[str, Any]]) -> None:
        for segment in segments:
            kind = "log index" if segment["level"] else "log"
            objects[kind].append((folder / segment["object"]["name"], int(segment["last"], 16)))
            if segment["level"]:
                add_logs(entries(segment["object"]))

    (only,) = backup.manifest()["ranges"]
    add_logs(only["logs"])
    for snapshot in only["snapshots"]:
        zxid = int(snapshot["exact_from"], 16)
        objects["snapshot index"].append((folder / snapshot["index"]["name"], zxid))
        objects["snapshot part"] += [(folder / part["name"], zxid) for part in entries(snapshot["index"])]
    return Sample(backup, load.history, objects)


@dataclass(frozen=True)
class Outcome:
    """The result of one trial."""

    #: Whether the restore has succeeded.
    restored: bool
    #: Whether `verify --all` has named the object.
    noticed: bool
    #: Why the restore is wrong although it has succeeded, if it is.
    wrong: str | None
    #: The other rules that were broken.
    problems: list[str]


def _damaged(path: Path, kind: str, damage: str, samples: tuple[Sample, Sample], draws: random.Random) -> bytes | None:
    """The new contents of a file, or None if it is to be deleted."""
    content = path.read_bytes()
    if damage == "flipped bit":
        at = draws.randrange(len(content))
        return content[:at] + bytes([content[at] ^ 1 << draws.randrange(8)]) + content[at + 1 :]
    if damage == "truncated":
        return content[: draws.randrange(1, len(content))]
    if damage == "foreign":
        return draws.choice(samples[1].objects[kind])[0].read_bytes()
    if damage == "sibling":
        siblings = {"manifest": "old manifest", "manifest copy": "old manifest", "log index": "snapshot index"}
        others = [other for other, _ in samples[0].objects[kind] if other != path]
        others = others or [other for other, _ in samples[0].objects[siblings.get(kind, "manifest")]]
        return draws.choice(others).read_bytes()
    return b"" if damage == "empty" else None


def trial(samples: tuple[Sample, Sample], kind: str, damage: str, draws: random.Random, target: Path) -> Outcome:
    """Damages an object of the first sample, restores to `target`, verifies, and undoes the damage."""
    sample = samples[0]
    path, zxid = draws.choice(sample.objects[kind])
    if draws.random() < 0.25:
        zxid = draws.choice([None, draws.choice(sample.history.zxids)])
    flags = [] if zxid is None else ["--zxid", hex(zxid)]
    original, content = path.read_bytes(), _damaged(path, kind, damage, samples, draws)
    assert content != original
    path.unlink()
    try:
        if content is not None:
            path.write_bytes(content)
        restore = sample.backup.run("restore", "--to", target, *flags)
        verify = sample.backup.run("verify", "--all", "--no-record")
    finally:
        path.write_bytes(original)
    name = str(path.relative_to(sample.backup.folder))
    context = f"{name} ({damage}), restore {' '.join(flags) or 'of the latest point'}"
    wrong, problems = None, []
    if restore.code == 0:
        found = trees.differences(trees.restored(target), sample.history.tree(zxid))
        wrong = f"{context}: {found}" if found else None
    elif restore.code != 1 or name not in restore.errors:
        problems.append(f"{context}: the failure does not name the object: {restore}")
    elif list(target.rglob("snapshot.*")):
        problems.append(f"{context}: the failed restore has left a snapshot")
    # Nothing reads an old manifest. A copy that is behind is normal, because it is written after its original.
    is_harmless = kind == "old manifest" or (kind, damage) == ("manifest copy", "sibling")
    # A manifest and its copy replace each other, so damage to one of them may be only a warning.
    codes = (0, 1) if "manifest" in kind else (1,)
    noticed = name in verify.output and verify.code in codes
    if not noticed and not (is_harmless and verify.code == 0):
        problems.append(f"{context}: verify --all does not report the object: {verify}")
    shutil.rmtree(target, ignore_errors=True)
    return Outcome(restore.code == 0, noticed, wrong, problems)
