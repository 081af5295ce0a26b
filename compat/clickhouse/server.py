"""One ClickHouse server as a process on loopback."""

import contextlib
import http.client
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from string import Template
from typing import Any
from urllib.parse import urlencode

from compat.support import harness

HERE = Path(__file__).resolve().parent
#: The versions of ClickHouse, each with the directory of the chDB release that contains it.
VERSIONS = {"25.8": harness.CACHE / "chdb-3.7.2", "24.8": harness.CACHE / "chdb-3.2.0"}
#: The server's whole environment. It must not look for cloud credentials, use a proxy, or fork a watchdog.
ENVIRONMENT = {"AWS_EC2_METADATA_DISABLED": "true", "CLICKHOUSE_WATCHDOG_ENABLE": "0", "TZ": "UTC"}
#: The time limit of a wait. It allows for several of ClickHouse's 30 s sessions to expire.
LIMIT_S = 120
#: The time limit of a statement. A DROP TABLE may send tens of thousands of requests, one after the other.
STATEMENT_LIMIT_S = 400

Rows = list[list[Any]]


class QueryError(Exception):
    """ClickHouse has answered a statement with an exception."""

    @property
    def code(self) -> str:
        """The name of the error code, such as `TABLE_IS_READ_ONLY`."""
        return str(re.findall(r"\(([A-Z_]+)\)", str(self))[-1])


def _addresses(element: str, ports: Iterable[int]) -> str:
    return "".join(f"<{element}><host>127.0.0.1</host><port>{port}</port></{element}>" for port in ports)


class ClickHouse:
    """A server, whose `name` is also its name as a replica."""

    def __init__(self, version: str, directory: Path) -> None:
        self.version, self.directory, self.name = version, directory, directory.name
        self.http_port, self.tcp_port = harness.free_port(), harness.free_port()

    @contextlib.contextmanager
    def running(self, ensemble: Iterable[harness.Server], replicas: Sequence[ClickHouse]) -> Iterator[None]:
        """Runs the server as one of `replicas`, which form the cluster `pair`."""
        self.directory.mkdir(parents=True)
        config = self.directory / "config.xml"
        config.write_text(
            Template((HERE / "config.xml.in").read_text()).substitute(
                name=self.name,
                directory=self.directory,
                http_port=self.http_port,
                tcp_port=self.tcp_port,
                interserver_port=harness.free_port(),
                members=_addresses("node", (member.client_port for member in ensemble)),
                replicas=_addresses("replica", (replica.tcp_port for replica in replicas)),
            )
        )
        self._launch()
        try:
            self._wait_until_started()
            yield
        finally:
            self._kill()

    def restart(self) -> None:
        """Kills the running server, and starts it again with its data and its configuration files."""
        self._kill()
        self._launch()
        self._wait_until_started()

    def _launch(self) -> None:
        [library] = VERSIONS[self.version].glob("chdb/_chdb.*.so")
        with (self.directory / "output.txt").open("ab") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-P", HERE / "launch.py", library, self.directory / "config.xml"],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd=self.directory,
                env=ENVIRONMENT | {"HOME": str(self.directory), "PATH": os.defpath},
            )

    def _wait_until_started(self) -> None:
        self.wait_for(f"SELECT startsWith(version(), '{self.version}.')", [[1]])

    def _kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def query(self, statement: str, **settings: object) -> Rows:
        """Runs a statement once, and returns the rows of its result."""
        assert self.process.poll() is None, f"ClickHouse has ended; see {self.directory}"
        parameters = urlencode({"default_format": "JSONCompactEachRow", "wait_end_of_query": 1, **settings})
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=STATEMENT_LIMIT_S)
        with contextlib.closing(connection):
            connection.request("POST", f"/?{parameters}", statement.encode())
            reply = connection.getresponse()
            text = reply.read().decode(errors="replace")
        if reply.status != http.client.OK:
            raise QueryError(f"{self.directory}: {statement[:200]}: {text}")
        return [json.loads(row) for row in text.splitlines()]

    def refusal(self, statement: str, **settings: object) -> str | None:
        """Runs a statement once. Returns the name of its error code, or None if it succeeds."""
        try:
            self.query(statement, **settings)
        except QueryError as error:
            return error.code
        return None

    def wait_for(self, statement: str, expected: Rows, **settings: object) -> None:
        """Repeats a statement until it succeeds with the expected result."""
        end = time.monotonic() + LIMIT_S
        while True:
            found: object
            try:
                found = self.query(statement, **settings)
            except (QueryError, ConnectionRefusedError) as error:
                found = error
            if found == expected:
                return
            assert time.monotonic() < end, f"{self.directory}: {statement} gives {found}, not {expected}"
            time.sleep(0.25)
