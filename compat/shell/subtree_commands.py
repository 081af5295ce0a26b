"""Every command on subtrees, with a tree to run it on and a check of its result."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from compat.support import bulk, harness
from compat.support.commands import oxkeeper
from compat.support.counting_link import CountingLink
from compat.support.rawclient import ops
from compat.support.sessions import connect

LIMIT_S = 300
OPEN = "world:anyone:cdrwa"


@dataclass
class Command:
    """In `line`, SOURCE and TARGET stand for the two servers. `is_right` gets the output."""

    name: str
    line: str
    is_right: Callable[[str], bool]
    #: Establishes the state that later commands need, if this one has failed.
    repair: Callable[[], object] = lambda: None


class Site:
    """A source with the subtree `/t` and a backup of it, and an empty target of any kind.

    Half of the znodes are children of one parent. The others form many small subtrees, three levels deep.
    """

    def __init__(self, directory: Path, znodes: int, target_kind: str = "oxkeeper") -> None:
        self.directory, store = directory, directory / "store"
        store.mkdir(mode=0o700)
        backup = {"oxkeeper.backup.url": store, "oxkeeper.backup.interval": "200ms"}
        self.source = harness.standalone("oxkeeper", directory / "source", **backup).start()
        self.target = harness.standalone(target_kind, directory / "target").start()
        self.paths = ["/t", "/t/small", "/t/wide"]
        with connect(self.source.wait_serving(), timeout_ms=60000) as client:
            bulk.call_all(client, map(ops.create, self.paths))
            for count, names in (
                (znodes // 2, ["wide/#"]),
                (znodes // 8, [f"small/#{it}" for it in ("", "/a", "/a/x", "/b")]),
            ):
                templates = [ops.create("/t/" + it.replace("#", "#" * 8), b"value ########") for it in names]
                bulk.create_many(client, count, *templates)
                self.paths += ["/t/" + it.replace("#", bulk.name(number)) for number in range(count) for it in names]
        self.paths.sort(key=lambda path: path.split("/"))
        self.shell(self.source, "export /t", directory / "export")
        self.restore = f"backup restore --store {store} --zxid {self.source.srvr()['Zxid']} --yes --path"
        unchanged = f"{self.restore} {self.paths[-1]} --into {self.source.address}".split()
        harness.until(lambda: oxkeeper(*unchanged).code == 0, LIMIT_S, "the backup has the tree")
        self.target.wait_serving()

    def shell(self, server: harness.Server, line: str, *words: object) -> str:
        return oxkeeper("shell", "-c", server.address, *line.split(), *words, seconds=LIMIT_S).text

    def words(self, command: Command, link: CountingLink) -> list[str]:
        """The arguments of `oxkeeper` that run `command` over `link`."""
        source, target = link.to(self.source.client_port), link.to(self.target.client_port)
        return command.line.replace("SOURCE", source).replace("TARGET", target).split()

    def is_copied(self, _output: str = "") -> bool:
        """Whether the target has the paths, the data, the ACLs and the counters of the source."""
        return self.shell(self.target, "export /t") == (self.directory / "export").read_text()

    def is_empty(self, _output: str = "") -> bool:
        return self.shell(self.target, "ls /") == "zookeeper\n"

    def has_acl(self, entry: str) -> bool:
        groups = map(json.loads, self.shell(self.target, "getAcl -R -o json /t").splitlines())
        return sum(it["znodes"] for it in groups if entry in it["acl"]) == len(self.paths)

    def commands(self) -> Iterator[Command]:
        """Yields the commands in an order in which each prepares the next. They leave the target empty."""
        paths, count, export = self.paths, len(self.paths), self.directory / "export"
        shell = "shell -c TARGET"

        def fill() -> None:
            self.shell(self.target, "import -x overwrite", export)

        def empty() -> None:
            self.shell(self.target, "deleteall /t")

        def is_created(output: str) -> bool:
            return output.startswith(f"{count} znodes created") and self.is_copied()

        yield Command("import", f"{shell} import {export}", is_created, fill)
        yield Command("ls -R", f"{shell} ls -R /t", lambda out: out.split() == paths)
        names = ["/t", *(path.rpartition("/")[2] for path in paths[1:])]
        yield Command("tree", f"{shell} tree /t", lambda out: [it.split()[-1] for it in out.splitlines()] == names)
        yield Command("find", f"{shell} find /t x", lambda out: out.split() == [it for it in paths if it[-1] == "x"])
        yield Command("find -d", f"{shell} find -d value /t", lambda out: len(out.split()) == count - 3)
        yield Command("du", f"{shell} du /t", lambda out: out.split()[3:5] == [str(count), str(14 * (count - 3))])
        yield Command("getAcl -R", f"{shell} getAcl -R /t", lambda out: f"{OPEN}  ({count} znodes" in out)
        yield Command("export", f"{shell} export /t", lambda out: out == export.read_text())
        yield Command("diff", "shell -c SOURCE diff -a /t TARGET/t", lambda out: out == "")
        yield Command("migrate compare", "migrate compare SOURCE TARGET", lambda out: " 0 differ" in out)
        line = f"{shell} setAcl -R /t {OPEN},ip:10.0.0.1:r"
        yield Command("setAcl -R", line, lambda _: self.has_acl("ip:10.0.0.1:r"))
        yield Command("import -x overwrite", f"{shell} import -x overwrite {export}", self.is_copied, fill)
        line = f"{shell} setAcl --inherit -R -y /t ip:127.0.0.1:cdrwa"
        yield Command("lock-down", line, lambda _: self.has_acl("ip:127.0.0.1:cdrwa"))
        yield Command("deleteall", f"{shell} deleteall /t", self.is_empty, empty)
        yield Command("cp", "shell -c SOURCE cp /t TARGET/t", is_created, fill)

        def is_pruned(output: str) -> bool:
            return json.loads(output)["deleted"] == count - 1 and self.shell(self.target, "tree /t") == "/t\n"

        prune = "prune /t --older-than 1ms --rate 1000000 -o json"
        yield Command("prune, dry run", f"{shell} {prune}", lambda out: json.loads(out)["selected"] == count - 1)
        token = json.loads(self.shell(self.target, prune))["token"]
        yield Command("prune", f"{shell} {prune} --confirm {token}", is_pruned)
        empty()
        yield Command("migrate import", "migrate import SOURCE TARGET --quiet 1ms", self.is_copied, fill)
        yield Command("zkCli.sh deleteall", "cli -server TARGET deleteall /t", self.is_empty, empty)
        yield Command("backup restore --into", f"{self.restore} /t --into TARGET", self.is_copied)
        empty()
