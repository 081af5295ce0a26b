"""Backup and restore, beside the snapshot and restore commands of Apache ZooKeeper's AdminServer."""

import shutil
import time
from collections.abc import Iterator

from compat.security.certificates import listening
from compat.support.commands import Result, oxkeeper
from compat.support.rawclient import ops
from compat.timings import pipeline
from compat.timings.meter import command, judged, measured, mentions, prints
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, AS_SUPER_USER, Plan, Site, network, running
from compat.timings.trees import ROOT, Tree, descendants

_APACHE_FLAGS = [f"-Dzookeeper.admin.{it}" for it in ("snapshot.enabled=true", "restore.enabled=true")]
_SNAPSHOT, _RESTORE = "Apache's AdminServer: snapshot", "Apache's AdminServer: restore"


def _apache(plan: Plan, tree: Tree) -> tuple[Sample, Sample]:
    """Measures the download of a snapshot, and its upload."""
    with running(plan, APACHE, settings={"admin.enableServer": "true"}, jvm_flags=_APACHE_FLAGS) as site:
        tree.plant(site)
        listening(site.server.settings["admin.serverPort"])
        site.request("admin.serverPort", "/commands/ruok")
        with measured(site) as taken:
            snapshot = site.request("admin.serverPort", "/commands/snapshot?streaming=true")
        pipeline.send(site, [ops.create("/later")])
        with measured(site) as restored:
            site.request("admin.serverPort", "/commands/restore", snapshot)
        with judged(restored):
            assert tree.is_at(site) and descendants(site, "/later") is None, "the tree was not restored"
    return taken, restored


def _take(site: Site, tree: Tree, *target: object) -> Sample:
    # The count includes the root, and the three znodes of `/zookeeper`. It has the root twice, as in `srvr`.
    return command(["backup", "now", *site.flags, *AS_SUPER_USER, *target], mentions(tree.count + 5), site)


def _files(plan: Plan, site: Site, tree: Tree) -> Iterator[Row]:
    what, store, restored = str(tree), ["--store", site.directory / "store"], site.directory / "restored"

    def starts_a_server(_: Result) -> bool:
        with running(plan) as new:
            new.server.kill()
            new.server.wipe()
            shutil.copytree(restored, new.server.data, dirs_exist_ok=True)
            new.group.start()
            return tree.is_at(new)

    snapshot, restore = _apache(plan, tree)
    yield Row("backup now --file", what, _take(site, tree, "--file", site.directory), _SNAPSHOT, snapshot)
    # The server refuses a second snapshot within 300 ms, and the command would then pause.
    time.sleep(0.3)
    yield Row("backup now --store", what, _take(site, tree, *store), _SNAPSHOT, snapshot)
    verified = command(["backup", "verify", *store], prints("No damage was found"), site)
    yield Row("backup verify", what, verified, _RESTORE, restore)
    ours = command(["backup", "restore", *store, "--to", restored], starts_a_server, site)
    yield Row("backup restore --to", what, ours, _RESTORE, restore)


def _into(plan: Plan, source: Site, tree: Tree, is_delayed: bool) -> Row:
    store = ["--store", source.directory / f"into-{is_delayed}"]
    oxkeeper("backup", "now", *source.flags, *AS_SUPER_USER, *store).ok()
    with network(is_delayed) as link, running(plan, link=link) as site:
        words = ["backup", "restore", *store, "--into", site.address, "--path", ROOT, "--yes"]
        ours = command(words, lambda _: tree.is_at(site), site)
        theirs = pipeline.timed(site, tree.creates("/piped"))
        return Row("backup restore --into", site.describe(tree), ours, "pipelined create", theirs)


def rows(plan: Plan) -> Iterator[Row]:
    for tree in Tree("deep", plan.small), Tree("deep", plan.large):
        with running(plan) as site:
            tree.plant(site)
            yield from _files(plan, site, tree)
            yield _into(plan, site, tree, is_delayed=False)
            if tree.size == plan.small:
                yield _into(plan, site, tree, is_delayed=True)
