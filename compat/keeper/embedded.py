"""ClickHouse's own client, in the embedded engine chDB. `cargo xtask test clickhouse` installs it.

chDB reads its configuration once in a process, so each instance is a child process that runs this file.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

CACHE = Path(__file__).resolve().parents[1] / ".cache"
#: The directory of each version of the engine.
ENGINES = {"26.9": CACHE / "chdb", "26.12": CACHE / "chdb-26.12"}
#: Debian's Python, because the engine 26.9 cannot be imported into Python 3.15. This file must run on 3.11.
PYTHON = "/usr/bin/python3"
CONFIG = """<clickhouse>
  <logger><level>debug</level><log>{directory}/clickhouse.log</log><async>false</async></logger>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <keeper_map_path_prefix>/maps</keeper_map_path_prefix>
  <zookeeper>{zookeeper}</zookeeper>
</clickhouse>
"""
#: Turns off the search for cloud credentials. With crash reports off too, the engine connects only to our servers.
OFFLINE = {"AWS_EC2_METADATA_DISABLED": "true"}
#: Long timeouts, so that a busy machine ends no session.
TIMEOUTS = {"connection_timeout_ms": 30_000, "operation_timeout_ms": 60_000, "session_timeout_ms": 60_000}


class QueryError(Exception):
    """ClickHouse has answered a statement with an exception."""


class ClickHouse:
    """One engine, which runs inside a `with` block. `options` are elements of its `<zookeeper>` section."""

    def __init__(
        self, version: str, directory: Path, ports: Sequence[int], options: Mapping[str, object] | None = None
    ) -> None:
        self.installed, self.directory = ENGINES[version], directory
        directory.mkdir(parents=True)
        elements = [f"<node><host>127.0.0.1</host><port>{port}</port></node>" for port in ports]
        elements += [f"<{name}>{value}</{name}>" for name, value in {**TIMEOUTS, **(options or {})}.items()]
        (directory / "config.xml").write_text(CONFIG.format(directory=directory, zookeeper="".join(elements)))

    def __enter__(self) -> Self:
        with (self.directory / "errors.txt").open("wb") as errors:
            self.process = subprocess.Popen(
                [PYTHON, "-P", __file__],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                cwd=self.directory,
                env=os.environ | OFFLINE | {"PYTHONPATH": str(self.installed)},
            )
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    def query(self, statement: str) -> list[list[Any]]:
        """Returns the rows of the result."""
        assert self.process.stdin and self.process.stdout
        print(json.dumps(statement), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"chDB has ended; see {self.directory}"
        answer = json.loads(line)
        if "error" in answer:
            raise QueryError(answer["error"])
        return list(answer["rows"])

    def features(self) -> set[str]:
        """The features that ClickHouse has logged as enabled for its latest connection."""
        latest = (self.directory / "clickhouse.log").read_text().rpartition("Connected to ZooKeeper")[2]
        return set(re.findall(r"Keeper feature flag (\w+): enabled", latest))

    def event(self, name: str) -> int:
        """The value of one of ClickHouse's ProfileEvents since the start."""
        return int(self.query(f"SELECT sum(value) FROM system.events WHERE event = '{name}'")[0][0])

    def counted(self, statement: str) -> tuple[list[list[Any]], int]:
        """Returns the rows of the result, and the number of requests that ClickHouse has sent for it."""
        before = self.event("ZooKeeperTransactions")
        rows = self.query(statement)
        return rows, self.event("ZooKeeperTransactions") - before


def _serve() -> None:
    """Answers each statement on standard input with a line of JSON."""
    import chdb

    connection = chdb.connect(f"{Path.cwd()}/data?config-file={Path.cwd()}/config.xml")
    for line in sys.stdin:
        answer: dict[str, object]
        try:
            text = connection.query(json.loads(line), "JSONCompactEachRow").bytes()
            answer = {"rows": [json.loads(row) for row in text.splitlines()]}
        except RuntimeError as error:
            answer = {"error": str(error)}
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    _serve()
