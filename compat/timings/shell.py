"""The subtree commands: those of `oxkeeper shell` beside the pipeline, and those of `zkCli.sh` beside the original."""

import json
from collections.abc import Callable, Iterator, Sequence

from compat.support import harness
from compat.support.commands import Result
from compat.support.rawclient import ops
from compat.timings import apache, meter, pipeline
from compat.timings.meter import prints
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, Plan, Site, network, running
from compat.timings.trees import PREFIX, ROOT, Tree, descendants

_NEW_ACL = [*ops.OPEN_ACL, ops.ACL(ops.READ, "ip", "127.0.0.1")]
_NEW_ACL_TEXT = "world:anyone:cdrwa,ip:127.0.0.1:r"


def _shell(site: Site, words: Sequence[object], is_right: Callable[[Result], object], code: int = 0) -> Sample:
    return meter.command(["shell", "--connect", site.address, *words], is_right, site, code=code)


def _listings(site: Site, tree: Tree) -> Iterator[Row]:
    def counts_all(result: Result) -> bool:
        return bool(json.loads(result.text.partition("\n")[0])["znodes"] == tree.count)

    last = tree.paths()[-1]
    listings: dict[str, tuple[list[str], Callable[[Result], bool]]] = {
        "ls -R": (["ls", "-R", ROOT], lambda result: sorted(result.text.split()) == sorted(tree.paths())),
        "tree": (["tree", ROOT], prints(PREFIX, tree.count - 1)),
        "find": (["find", ROOT, last.rpartition("/")[2]], lambda result: result.text.split() == [last]),
        "du": (["du", "-o", "json", ROOT], counts_all),
    }
    listed = pipeline.timed(site, tree.each(ops.get_children2))
    for name, (words, is_right) in listings.items():
        yield Row(name, site.describe(tree), _shell(site, words, is_right), "pipelined getChildren2", listed)


def _copies(site: Site, tree: Tree) -> Iterator[Row]:
    what, file = site.describe(tree), site.directory / "export.jsonl"
    reads = (ops.get_children, ops.get_data, ops.get_acl)
    read = pipeline.timed(site, tree.each(*reads))
    exported = _shell(site, ["export", ROOT, file], lambda _: file.read_bytes().count(b'"path"') == tree.count)
    yield Row("export", what, exported, "pipelined getChildren, getData, getACL", read)

    created = pipeline.timed(site, tree.creates("/other"))
    if exported.state == "right":
        imported = _shell(site, ["import", file, "/imported"], lambda _: tree.is_at(site, "/imported"))
    else:
        imported = Sample(state="skipped", note="it needs a whole export; raise --cap")
    yield Row("import", what, imported, "pipelined create", created)

    copied = _shell(site, ["cp", ROOT, "/copy"], lambda _: tree.is_at(site, "/copy"))
    both = pipeline.timed(site, [*tree.each(*reads), *tree.creates("/piped")])
    yield Row("cp", what, copied, "pipelined reads and creates", both)

    changed = tree.paths("/other")[-1]
    pipeline.send(site, [ops.set_data(changed, b"changed")])

    def finds_the_change(result: Result) -> bool:
        return len(result.text.splitlines()) == 1 and changed.rpartition("/")[2] in result.text

    compared = _shell(site, ["diff", "-a", ROOT, "/other"], finds_the_change, code=1)
    read_both = pipeline.timed(site, [*tree.each(*reads), *tree.each(*reads, root="/other")])
    yield Row("diff -a", what, compared, "pipelined reads of both", read_both)


def _changes(site: Site, tree: Tree) -> Iterator[Row]:
    what = site.describe(tree)
    for root in ("/baseline", "/pruned", "/deleted"):
        tree.plant(site, root)
    set_acls = pipeline.timed(site, (ops.set_acl(path, _NEW_ACL) for path in tree.paths("/baseline")))
    ours = _shell(site, ["setAcl", "-R", ROOT, _NEW_ACL_TEXT], lambda _: tree.is_at(site, ROOT, _NEW_ACL))
    yield Row("setAcl -R", what, ours, "pipelined setACL", set_acls)

    listed = pipeline.timed(site, tree.each(ops.get_children2, root="/baseline"))
    deleted = pipeline.timed(site, [*tree.each(ops.get_children2, root="/baseline"), *tree.deletes("/baseline")])
    ours = _shell(site, ["deleteall", "/deleted"], lambda _: descendants(site, "/deleted") is None)
    yield Row("deleteall", what, ours, "pipelined getChildren2 and delete", deleted)

    prune, tokens = ["prune", "/pruned", "--older-than", "0s", "-o", "json"], []

    def selects_all(result: Result) -> bool:
        tokens.append(result.json["token"])
        return bool(result.json["selected"] == tree.count - 1)

    yield Row("prune, dry run", what, _shell(site, prune, selects_all), "pipelined getChildren2", listed)
    if tokens:
        confirm = [*prune, "--rate", 10_000_000, "--confirm", tokens[0]]
        ours = _shell(site, confirm, lambda _: descendants(site, "/pruned") == 0)
    else:
        ours = Sample(state="skipped", note="it needs a whole dry run; raise --cap")
    yield Row("prune --confirm", what, ours, "pipelined getChildren2 and delete", deleted)


def commands(plan: Plan) -> Iterator[Row]:
    cases = [
        (Tree("deep", plan.small), False, [_listings, _copies, _changes]),
        (Tree("deep", plan.small), True, [_listings, _copies, _changes]),
        (Tree("deep", plan.large), False, [_listings, _copies, _changes]),
        (Tree("wide", plan.large), False, [_listings]),
        (Tree("values", plan.large), False, [_copies]),
        (Tree("acls", plan.large), False, [_copies]),
    ]
    for tree, is_delayed, parts in cases:
        with network(is_delayed) as link, running(plan, link=link) as site:
            tree.plant(site)
            for part in parts:
                yield from part(site, tree)


def _zkcli_samples(site: Site, tree: Tree) -> dict[str, Sample]:
    script = site.directory / "zkCli.sh"
    script.symlink_to(harness.binary().resolve())
    start = apache.tool("ZooKeeperMain") if site.server.kind == APACHE else [script]

    def run(is_right: Callable[[Result], object], *words: str) -> Sample:
        return meter.program([*start, "-server", site.address, *words], is_right, site)

    tree.plant(site)
    return {
        "get": run(prints(tree.data(0).decode()), "get", ROOT),
        "ls -R": run(prints(f"{ROOT}/{PREFIX}", tree.count - 1), "ls", "-R", ROOT),
        "setAcl -R": run(lambda _: tree.is_at(site, ROOT, _NEW_ACL), "setAcl", "-R", ROOT, _NEW_ACL_TEXT),
        "deleteall": run(lambda _: descendants(site, ROOT) is None, "deleteall", ROOT),
    }


def zkcli(plan: Plan) -> Iterator[Row]:
    # The original waits for each reply, so larger trees would only reach the cap.
    for tree, is_delayed in (Tree("deep", plan.small // 10), True), (Tree("deep", plan.small), False):
        samples = []
        for kind in "oxkeeper", APACHE:
            with network(is_delayed) as link, running(plan, kind, link=link) as site:
                samples.append(_zkcli_samples(site, tree))
        for name, ours in samples[0].items():
            yield Row(f"zkCli.sh {name}", site.describe(tree), ours, "Apache's zkCli.sh and server", samples[1][name])
