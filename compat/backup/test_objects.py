"""The objects in the store: they are usable without Oxkeeper, and damage to them is named."""

import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.backup import damage, trees
from compat.backup.site import start_from
from compat.support import harness


@pytest.fixture(scope="module")
def samples(tmp_path_factory):
    """Two backups of different servers."""
    before = list(harness.RUNNING)
    try:
        with ThreadPoolExecutor(2) as pool:
            return tuple(pool.map(damage.build_sample, map(tmp_path_factory.mktemp, ["own", "foreign"]), [1, 2]))
    finally:
        for server in set(harness.RUNNING) - set(before):
            server.kill()


def gunzip(paths):
    return subprocess.run(["gunzip", "-c", *paths], input=b"", capture_output=True, check=True).stdout


def test_gunzip_turns_the_objects_into_a_data_directory_for_apache(samples, apache, tmp_path):
    sample, files = samples[0], tmp_path / "files/version-2"
    files.mkdir(parents=True)
    objects = sorted(sample.backup.folder.glob("timeline-1/objects/*/*.gz"))
    newest = sample.backup.manifest()["ranges"][0]["snapshots"][-1]
    name = newest["index"]["name"].rpartition("/")[2].partition(".index")[0]
    parts = [path for path in objects if path.name.startswith(f"{name}.part")]
    (files / ".".join(name.split(".")[:2])).write_bytes(gunzip(parts))
    for path, _ in sample.objects["log"]:
        (files / ".".join(path.name.split(".")[:2])).write_bytes(gunzip([path]))

    server = start_from(files.parent, tmp_path / "apache", apache)
    trees.assert_equal(trees.served(server), sample.history.tree(), "the tree of Apache ZooKeeper")


@pytest.mark.parametrize("target", damage.OBJECTS)
def test_a_damaged_object_is_named_and_never_restored_silently(samples, target, tmp_path):
    draws = random.Random(target)
    for how in damage.DAMAGES:
        outcome = damage.trial(samples, target, how, draws, tmp_path / "restored")
        assert not outcome.wrong, outcome.wrong
        assert not outcome.problems, "\n".join(outcome.problems)
