"""`oxkeeper sizes`, and the console's pages."""

import contextlib
from collections.abc import Iterator

from compat.console.bench.tab import Tab
from compat.console.processes import Console
from compat.support.commands import Result
from compat.support.measure import cpu_seconds
from compat.support.rawclient import ops
from compat.timings import meter, monitoring, pipeline
from compat.timings.results import Row, Sample
from compat.timings.sites import AS_SUPER_USER, Plan, Site, network, running
from compat.timings.trees import PREFIX, ROOT, Tree

_LISTING = "pipelined getChildren2"
_PAGE_ROWS = 200


def _sizes(site: Site, tree: Tree) -> Iterator[Row]:
    def counts_all(result: Result) -> bool:
        return bool(result.json["is_complete"] and result.json["znodes"] == tree.count)

    tree.plant(site)
    listed = pipeline.timed(site, tree.each(ops.get_children2))
    words = ["sizes", ROOT, *site.flags, "-o", "json", "--max-znodes", 2 * tree.count, "--max-time", "1h"]
    for name, credentials in ("sizes as the super user", AS_SUPER_USER), ("sizes", ()):
        yield Row(name, site.describe(tree), meter.command([*words, *credentials], counts_all, site), _LISTING, listed)


def sizes(plan: Plan) -> Iterator[Row]:
    for size, is_delayed in (plan.small, False), (plan.small, True), (plan.large, False):
        with network(is_delayed) as link, running(plan, link=link) as site:
            yield from _sizes(site, Tree("deep", size))


def _page(site: Site, address: str, expected: str, limited: str | None = None) -> Sample:
    """Measures a page of a new console. A page that has `limited` in place of `expected` has reached its own limit."""
    with Console(site.group, site.directory / "console.log") as it, contextlib.closing(Tab(it)) as tab:
        cpu_s = cpu_seconds(it.process.pid)
        with meter.measured(site) as sample:
            page = tab.get(address)
            if expected not in page and limited and limited in page:
                raise meter.Capped("the page is incomplete")
            assert expected in page, f"/{address} lacks {expected!r}: {page}"
        sample.cpu_s, sample.peak_mib = cpu_seconds(it.process.pid) - cpu_s, it.memory_mib("VmHWM")
    return sample


def _data_pages(site: Site, tree: Tree) -> Iterator[Row]:
    listed, visited = pipeline.timed(site, tree.each(ops.get_children2)), "The search has visited"
    if tree.shape == "wide":
        first_page = pipeline.timed(site, [ops.get_children(ROOT), *map(ops.exists, tree.paths()[:_PAGE_ROWS])])
        ours = _page(site, f"data?path={ROOT}", PREFIX)
        yield Row("console: data", str(tree), ours, f"getChildren, and {_PAGE_ROWS} pipelined exists", first_page)
    else:
        name = tree.paths()[-1].rpartition("/")[2]
        ours = _page(site, f"search?path={ROOT}&text={name}", f"{visited} {tree.count:,} znodes", limited=visited)
        yield Row("console: search", str(tree), ours, _LISTING, listed)
    ours = _page(site, f"sizes?path={ROOT}", f">{tree.count:,} znodes")
    yield Row("console: sizes", str(tree), ours, _LISTING, listed)


def _status_pages(site: Site, sessions: int) -> Iterator[Row]:
    with monitoring.held_lock(site) as holder, monitoring.idle_sessions(site, sessions):
        pages = [
            ("overview", "", "standalone", ["status"], "standalone"),
            ("timeline", "timeline", site.address, ["events"], "Started"),
            ("sessions", "sessions", "127.0.0.1:", ["sessions"], holder),
            ("locks", "locks", monitoring.LOCK, ["locks"], monitoring.LOCK),
        ]
        for name, address, on_page, words, in_output in pages:
            ours = _page(site, address, on_page)
            theirs = meter.command([*words, *site.flags, *AS_SUPER_USER], meter.contains(in_output), site)
            yield Row(f"console: {name}", f"{sessions:,} idle sessions", ours, f"oxkeeper {words[0]}", theirs)


def console(plan: Plan) -> Iterator[Row]:
    for tree in Tree("deep", plan.small), Tree("deep", plan.large), Tree("wide", plan.large):
        with running(plan) as site:
            tree.plant(site)
            yield from _data_pages(site, tree)
    with running(plan) as site:
        yield from _status_pages(site, monitoring.most_sessions(plan))
