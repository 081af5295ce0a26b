"""Servers with backup settings, and the `oxkeeper backup` commands.

    backup = Backup(str(tmp_path / "store"))
    server = backup.standalone(tmp_path / "server", retention="1h")
    ...                                              # writes
    backup.wait_for(last_zxid(server))
    backup.json("restore", "--to", tmp_path / "restored")
    restored = start_from(tmp_path / "restored", tmp_path / "new", "apache-3.9.7")

No process that is started here inherits cloud credentials or a proxy, so none can reach a real store.
"""

import json
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from compat.backup.s3 import CREDENTIALS, Bucket
from compat.support import harness
from compat.support.commands import Result, environment, oxkeeper

#: The time limit for a command, and for anything that a test waits for.
LIMIT_S = 60
#: The upload interval of the tests. The timeouts of the uploader are multiples of it.
INTERVAL = "200ms"
#: The interval for tests in which members fail. On a busy machine, a shorter one makes them take over all the time.
ENSEMBLE_INTERVAL = "500ms"
PREFIX = "oxkeeper.backup."


class Server(harness.Server):
    """A server whose environment is `environment(self.variables)`, at every start."""

    variables: Mapping[str, str] = {}

    def start(self, write_config: bool = True, **popen: Any) -> Self:
        super().start(write_config, **{"env": environment(self.variables), **popen})
        return self

    def backup_metric(self, name: str) -> float | None:
        """The metric whose name ends in `backup_<name>`, or None if the server does not report it."""
        values = (value for key, value in self.metrics().items() if key.endswith(f"backup_{name}"))
        return next(map(float, values), None)


class Ensemble(harness.Ensemble):
    """Servers of the class above. They are not started yet."""

    def __init__(self, kinds: list[str], directory: Path, settings: Mapping[str, object] | None = None) -> None:
        self.servers = [Server(kind, directory / f"server{sid}", sid, settings) for sid, kind in enumerate(kinds, 1)]
        for server in self.servers:
            server.members = self.servers

    def uploader(self) -> Server:
        """Waits until exactly one running member uploads, and returns it."""

        def only() -> Server | None:
            active = [server for server in self.running() if server.backup_metric("uploading") == 1]
            return active[0] if len(active) == 1 else None

        return harness.until(only, LIMIT_S, "exactly one member uploads")


def last_zxid(server: harness.Server) -> int:
    """The last transaction that a server has applied. Ask the server that the client wrote to."""
    return int(harness.until(server.srvr, LIMIT_S, f"{server} serves")["Zxid"], 16)


@dataclass(frozen=True)
class Backup:
    """The URL of a backup, with the means to reach it."""

    url: str
    endpoint: str | None = None
    #: Environment variables of servers and commands, such as credentials.
    variables: Mapping[str, str] = field(default_factory=dict)
    #: The bucket of an `s3://` URL, for reading its objects directly.
    bucket: Bucket | None = None

    @classmethod
    def in_s3(cls, bucket: Bucket, prefix: str, port: int | None = None) -> Self:
        """A backup in `bucket`. With `port`, servers and commands reach it through the proxy there."""
        return cls(f"s3://{bucket.name}/{prefix}", f"http://127.0.0.1:{port or bucket.port}", CREDENTIALS, bucket)

    def __post_init__(self) -> None:
        is_local = self.url.startswith(("/", "file://"))
        assert is_local or "://127.0.0.1:" in (self.endpoint or ""), "a cloud URL needs an endpoint on loopback"

    @property
    def folder(self) -> Path:
        """The folder of a local backup."""
        return Path(self.url.removeprefix("file://"))

    @property
    def flags(self) -> list[str]:
        return ["--store", self.url, *(["--endpoint", self.endpoint] if self.endpoint else [])]

    def settings(self, **options: object) -> dict[str, object]:
        """Lines for zoo.cfg. An option without a dot is a backup setting, and None leaves it out.

        It creates the folder of a local backup, as a user must before a first start.
        """
        if self.endpoint is None and not self.folder.exists():
            self.folder.mkdir(mode=0o700, parents=True)
        options = {"url": self.url, "endpoint": self.endpoint, "interval": INTERVAL} | options
        return {key if "." in key else PREFIX + key: value for key, value in options.items() if value is not None}

    def consenting(self) -> Self:
        """The same backup, for servers that begin with an empty tree whatever it holds."""
        return replace(self, variables={**self.variables, "OXKEEPER_ALLOW_NEW_ENSEMBLE": "yes"})

    def standalone(self, directory: Path, other: Mapping[str, object] | None = None, **options: object) -> Server:
        """Starts a server that uploads here. `other` has further lines for zoo.cfg."""
        server = Server("oxkeeper", directory, settings={**self.settings(**options), **(other or {})})
        server.variables = self.variables
        return server.start().wait_serving()

    def ensemble(self, directory: Path, other: Mapping[str, object] | None = None, **options: object) -> Ensemble:
        """Starts three servers that upload here. `other` has further lines for zoo.cfg."""
        group = Ensemble(["oxkeeper"] * 3, directory, {**self.settings(**options), **(other or {})})
        for server in group:
            server.variables = self.variables
        return group.start()

    def run(self, *words: object, stdin: str = "", seconds: float = LIMIT_S) -> Result:
        """Runs `oxkeeper backup WORDS` on this backup."""
        return oxkeeper("backup", *words, *self.flags, variables=self.variables, stdin=stdin, seconds=seconds)

    def json(self, *words: object, seconds: float = LIMIT_S) -> Any:
        """Runs `oxkeeper backup WORDS -o json`, which must succeed, and returns its output."""
        return self.run(*words, "-o", "json", seconds=seconds).ok().json

    def read(self, name: str) -> bytes | None:
        """The contents of the object with this name relative to the URL, or None if there is none."""
        if self.bucket:
            return self.bucket.read(f"{self.url.split('/', 3)[3]}/{name}")
        try:
            return (self.folder / name).read_bytes()
        except FileNotFoundError:
            return None

    def names(self, timeline: int = 1) -> list[str]:
        """The names of all objects of a timeline, relative to the URL."""
        if self.bucket:
            prefix = f"{self.url.split('/', 3)[3]}/"
            return [key.removeprefix(prefix) for key in self.bucket.keys(f"{prefix}timeline-{timeline}/")]
        files = (path for path in (self.folder / f"timeline-{timeline}").rglob("*") if path.is_file())
        return sorted(str(path.relative_to(self.folder)) for path in files)

    def manifest(self, timeline: int = 1) -> dict[str, Any]:
        """The manifest of a timeline, read directly from the store. It has no ranges if there is none yet."""
        stored = self.read(f"timeline-{timeline}/manifest.json")
        return json.loads(stored)["manifest"] if stored else {"ranges": []}

    def end(self, timeline: int = 1) -> int:
        """The last zxid that can be restored, or -1."""
        for found in reversed(self.manifest(timeline)["ranges"]):
            through = int(found["end"]["through"], 16)
            if int(found["snapshots"][0]["exact_from"], 16) <= through:
                return through
        return -1

    def wait_for(self, zxid: int, timeline: int = 1, seconds: float = LIMIT_S) -> None:
        """Waits until the backup reaches `zxid`."""
        harness.until(
            lambda: self.end(timeline) >= zxid,
            seconds,
            lambda: f"timeline {timeline} reaches {zxid:#x}; it ends at {self.end(timeline):#x}",
        )

    def objects(self, timeline: int = 1) -> dict[str, bytes]:
        """The contents of all objects of a timeline, by their names relative to the URL."""
        contents = {name: self.read(name) for name in self.names(timeline)}
        # A running uploader deletes old manifests.
        return {name: content for name, content in contents.items() if content is not None}


def start_from(restored: Path, directory: Path, kind: str = "oxkeeper", **settings: object) -> Server:
    """Starts a standalone server in `directory`, on a copy of the data directory `restored`."""
    server = Server(kind, directory, settings=settings)
    shutil.copytree(restored, server.data, dirs_exist_ok=True)
    return server.start().wait_serving(LIMIT_S)
