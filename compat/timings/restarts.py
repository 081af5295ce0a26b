"""The time until a server serves: after it has missed writes, and from files that are not in the page cache."""

import os
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from compat.support.measure import cpu_seconds, memory_mib
from compat.support.servers import LIMIT_S, connect, leader_of
from compat.timings import meter, pipeline
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, APACHE_SERVER, Plan, Site, running
from compat.timings.trees import ROOT, Tree


def _start(site: Site, tree: Tree, root: str) -> Sample:
    """Measures the start of the first server, which must then have `tree`."""
    sample, server, began = Sample(), site.server, time.monotonic()
    with meter.judged(sample):
        server.start()
        meter.wait_for(lambda: server.serving() or not server.alive(), LIMIT_S)
    sample.seconds = time.monotonic() - began
    assert server.alive(), server.log_tail()
    sample.server_cpu_s, sample.peak_mib = cpu_seconds(server.process.pid), memory_mib(server, "VmHWM")
    read_bytes = int(Path(f"/proc/{server.process.pid}/io").read_text().partition("read_bytes:")[2].split()[0])
    sample.note = f"read {read_bytes / 2**20:,.0f} MiB from disk"
    with meter.judged(sample):
        assert tree.is_at(site, root), f"{server} serves another tree"
    return sample


def _evict(directory: Path) -> None:
    for path in filter(Path.is_file, directory.rglob("*")):
        with path.open("rb") as file:
            # The kernel keeps dirty pages.
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def restart(plan: Plan) -> Iterator[Row]:
    """Both kinds start from the same files, which Oxkeeper has written with the default `snapCount`."""
    with running(plan, APACHE) as other:
        for tree in Tree("deep", plan.small), Tree("deep", plan.large), Tree("values", plan.large):
            with running(plan) as site:
                pipeline.send(site, tree.creates())
                site.server.stop()
                other.server.kill()
                other.server.wipe()
                shutil.copytree(site.server.data, other.server.data, dirs_exist_ok=True)
                samples = []
                for each in site, other:
                    _evict(each.server.data)
                    samples.append(_start(each, tree, ROOT))
            yield Row("restart with a cold page cache", str(tree), samples[0], APACHE_SERVER, samples[1])


def _catch_ups(site: Site, trees: list[Tree]) -> list[Sample]:
    """The first member misses the creates of each tree. At last it loses its files."""
    samples = []
    for tree in trees:
        site.server.kill()
        root = f"/missed-{tree.size}"
        with connect(leader_of(site.group)) as client:
            pipeline.Pipeline(tree.creates(root)).run(client)
        samples.append(_start(site, tree, root))
    site.server.kill()
    site.server.wipe()
    return [*samples, _start(site, trees[-1], root)]


def catch_up(plan: Plan) -> Iterator[Row]:
    trees, samples = [Tree("deep", plan.small), Tree("deep", plan.large)], []
    for kind in "oxkeeper", APACHE:
        with running(plan, kind, members=3) as site:
            samples.append(_catch_ups(site, trees))
    inputs = [*(f"{tree.count:,} missed creates" for tree in trees), f"{plan.small + plan.large:,}, to an empty disk"]
    for what, ours, theirs in zip(inputs, samples[0], samples[1], strict=True):
        yield Row("start and catch-up of a follower", what, ours, APACHE_SERVER, theirs)
