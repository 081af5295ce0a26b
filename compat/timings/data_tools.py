"""The commands for logs and snapshots, and those that compare and copy two ensembles."""

from collections.abc import Iterator

from compat.support import disk
from compat.support.commands import oxkeeper
from compat.support.rawclient import ops
from compat.timings import apache, pipeline
from compat.timings.meter import command, mentions, prints, program
from compat.timings.results import Row
from compat.timings.sites import AS_SUPER_USER, Plan, Site, network, running
from compat.timings.trees import PREFIX, ROOT, Tree

#: Keeps all transactions in one log.
_ONE_LOG = {"snapCount": 2_000_000_000, "snapSizeLimitInKb": 2_000_000_000}
#: The time in which an import that has reached the cap must be finished, for the comparison after it.
_RESUME_LIMIT_S = 600


def _logs(site: Site, tree: Tree) -> Iterator[Row]:
    (log,) = disk.log_files(site.server.data)
    each_create = prints(f"{ROOT}/{PREFIX}", tree.count - 1)
    theirs = program(apache.tool("server.persistence.TxnLogToolkit", log), each_create, site)
    baseline = "Apache's zkTxnLogToolkit.sh"
    yield Row("log dump", str(tree), command(["log", "dump", log], each_create, site), baseline, theirs)
    yield Row("log verify", str(tree), command(["log", "verify", log], prints(": intact"), site), baseline, theirs)


def _snapshots(site: Site, tree: Tree) -> Iterator[Row]:
    def snapshot(name: str) -> object:
        (site.directory / name).mkdir()
        oxkeeper("backup", "now", *site.flags, *AS_SUPER_USER, "--file", site.directory / name).ok()
        return next((site.directory / name).iterdir())

    left = snapshot("left")
    pipeline.send(site, [ops.create("/added", b"data")])
    right = snapshot("right")

    # A snapshot also has the root, and the three znodes of `/zookeeper`.
    znodes = tree.count + 4
    summary = apache.tool("server.SnapshotRecursiveSummary", left, "/", 1)
    theirs = program(summary, prints(f"children: {tree.count - 1}\n"), site)
    checks = {"verify": mentions(znodes), "summary": mentions(znodes), "big": prints("Largest znodes")}
    for name, is_right in checks.items():
        ours = command(["snapshot", name, left], is_right, site)
        yield Row(f"snapshot {name}", str(tree), ours, "Apache's zkSnapshotRecursiveSummaryToolkit.sh", theirs)

    each_znode = prints(f"{ROOT}/{PREFIX}", tree.count - 1)
    ours = command(["snapshot", "export", left], each_znode, site)
    theirs = program(apache.tool("server.SnapshotFormatter", "-d", left), each_znode, site)
    yield Row("snapshot export", str(tree), ours, "Apache's zkSnapShotToolkit.sh -d", theirs)

    ours = command(["snapshot", "compare", left, right], prints("/added"), site, code=1)
    comparer = apache.tool("server.SnapshotComparer", "-l", left, "-r", right, "-b", 0, "-n", 0)
    theirs = program(comparer, prints("/added found only in right"), site)
    yield Row("snapshot compare", str(tree), ours, "Apache's zkSnapshotComparer.sh", theirs)


def files(plan: Plan) -> Iterator[Row]:
    for tree in Tree("deep", plan.small), Tree("deep", plan.large):
        with running(plan, settings=_ONE_LOG) as site:
            pipeline.send(site, tree.creates())
            yield from _logs(site, tree)
            yield from _snapshots(site, tree)


def _migration(source: Site, target: Site, tree: Tree) -> Iterator[Row]:
    what, both = source.describe(tree), [source.address, target.address]
    reads = list(tree.each(ops.get_children, ops.get_data, ops.get_acl))
    tree.plant(source)
    ours = command(["migrate", "import", *both, "--quiet", "0s"], lambda _: tree.is_at(target), source, target)
    if ours.state != "right":
        direct = [source.server.address, target.server.address]
        oxkeeper("migrate", "import", *direct, "--over", "--quiet", "0s", seconds=_RESUME_LIMIT_S).ok()
    # The trees are equal, because the command waits before it believes a difference.
    compared = command(["migrate", "compare", *both], mentions(tree.count + 3), source, target)
    yield Row("migrate compare", what, compared, "pipelined reads of both", pipeline.timed(source, reads * 2))
    # The command ends with a comparison of both trees.
    theirs = pipeline.timed(source, [*reads, *tree.creates("/piped"), *reads, *reads])
    yield Row("migrate import", what, ours, "pipelined reads, creates, and reads of both", theirs)


def migrate(plan: Plan) -> Iterator[Row]:
    for size, is_delayed in (plan.small, False), (plan.small, True), (plan.large, False):
        with network(is_delayed) as link, running(plan, link=link) as source, running(plan, link=link) as target:
            yield from _migration(source, target, Tree("deep", size))
