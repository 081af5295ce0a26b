"""The shell's `watch`, and the server's watches."""

from collections.abc import Iterator

from compat.support import harness
from compat.support.rawclient import ops
from compat.timings import meter, pipeline
from compat.timings.pipeline import Pipeline
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, APACHE_SERVER, Plan, Site, network, running
from compat.timings.trees import ROOT, Tree

_NEW = b"fresh"
_PERSISTENT_RECURSIVE = 1
_START_LIMIT_S = 60


def _changes(tree: Tree) -> Pipeline:
    return Pipeline(ops.set_data(path, _NEW) for path in tree.paths())


def _watch_command(site: Site, tree: Tree) -> Sample:
    """Measures the time from the first write until `watch` has shown each znode's new data."""
    words = [harness.binary(), "shell", "--connect", site.address, "watch", ROOT]
    changes, shown, partial_line = _changes(tree), set[bytes](), b""
    process = meter.Process(words, site.directory, _START_LIMIT_S + 2 * site.cap_s)
    with site.connect(is_direct=True) as writer, process.output.open("rb") as output:

        def is_watching() -> bool:
            writer.call(*ops.set_data(ROOT, b"ready")).ok()
            return b"ready" in output.read()

        def has_shown_all() -> bool:
            nonlocal partial_line
            lines, _, partial_line = (partial_line + output.read()).rpartition(b"\n")
            # A change of the root from before the measurement may be shown late, with the new data.
            shown.update(line.split()[2] for line in lines.splitlines() if _NEW in line)
            return len(shown) == tree.count

        try:
            harness.until(is_watching, _START_LIMIT_S, "`watch` shows a change")
            with meter.measured(site) as sample:
                changes.run(writer)
                meter.wait_for(has_shown_all, site.cap_s)
        finally:
            process.interrupt()
            process.wait()
    process.collect(sample)
    sample.note = f"{len(shown) / sample.seconds:,.0f} changes a second; CPU includes the start"
    return sample


def _notified(site: Site, tree: Tree, *, is_recursive: bool, reads: bool = False) -> Sample:
    """Measures watching every znode, changing it, receiving the notification and, with `reads`, reading it."""
    one_shots = (ops.get_data(path, watch=True) for path in tree.paths())
    watches = Pipeline([ops.add_watch(ROOT, _PERSISTENT_RECURSIVE)] if is_recursive else one_shots)
    changes, new_data = _changes(tree), Pipeline(tree.each(ops.get_data) if reads else [])
    with site.connect() as watcher, site.connect(is_direct=True) as writer:
        with meter.measured(site) as sample:
            watches.run(watcher)
            changes.run(writer)
            pipeline.receive(watcher, tree.count)
            new_data.run(watcher)
        watcher.close()
    return sample


def rows(plan: Plan) -> Iterator[Row]:
    small, large = Tree("deep", plan.small), Tree("deep", plan.large)
    for tree, is_delayed in (small, False), (small, True), (large, False):
        with network(is_delayed) as link, running(plan, link=link) as site:
            tree.plant(site)
            ours, theirs = _watch_command(site, tree), _notified(site, tree, is_recursive=True, reads=True)
            yield Row("watch", site.describe(tree), ours, "a recursive watch, and pipelined getData", theirs)
    with running(plan) as site, running(plan, APACHE) as other:
        for each in site, other:
            small.plant(each)
            # This warms the JVM up.
            _notified(each, small, is_recursive=False)
        for name, is_recursive in ("one-time watches", False), ("a recursive watch", True):
            ours, theirs = (_notified(each, small, is_recursive=is_recursive) for each in (site, other))
            yield Row(f"{name}: set and fire", str(small), ours, APACHE_SERVER, theirs)
