"""An ensemble with the default whitelist and no AdminServer, and the commands that an operator runs on it."""

import json
import os
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Self

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import Ensemble, Server, until
from compat.support.rawclient import ops
from compat.support.sessions import connect

#: Short ticks make a run quick. The limits are long, so that a busy machine causes no elections.
SETTINGS = {"tickTime": 100, "initLimit": 100, "syncLimit": 30, "preAllocSize": 64}
#: Seconds that anything may take before it counts as a failure.
LIMIT_S = 60


class Site(Ensemble):
    """Three servers. As a context manager, it ends its own servers and releases their ports."""

    def __init__(self, directory: Path, kinds: Iterable[str] = ("oxkeeper",) * 3, **settings: object) -> None:
        super().__init__(list(kinds), directory, {**SETTINGS, **settings})
        self.directory = directory
        # It is never started. Its port keeps `status` from looking for an AdminServer at port 8080.
        self.unused = Server("oxkeeper", directory / "unused")
        for server in self:
            del server.settings["4lw.commands.whitelist"]
            server.write_config()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for server in [*self, self.unused]:
            if server.alive():
                server.kill()
            elif server.process is not None:
                server.wait_exit(5)
            server.release_ports()

    def environment(self) -> dict[str, str]:
        """Variables with which a command asks these servers and no others."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("OXKEEPER_", "ZOO"))}
        own = {"OXKEEPER_CONNECT": self.hosts, "OXKEEPER_ADMIN": str(self.unused.client_port)}
        return inherited | own | {"XDG_CONFIG_HOME": str(self.directory)}

    def run(self, *words: object, answer: str = "") -> subprocess.CompletedProcess[str]:
        """Runs `oxkeeper` with `answer` on its standard input."""
        command = [str(harness.binary()), *map(str, words)]
        variables = self.environment()
        return subprocess.run(
            command, check=False, input=answer, capture_output=True, text=True, timeout=2 * LIMIT_S, env=variables
        )

    def status(self) -> dict[str, Any]:
        return json.loads(self.run("status", "--timeout", "20s", "-o", "json").stdout)

    def recover(self, server: Server, *words: object) -> dict[str, Any]:
        """Runs `recover --yes`, which must succeed, and returns its result."""
        done = self.run("recover", "--yes", "--timeout", "20s", "-o", "json", *words, server.config)
        assert done.returncode == 0, f"recover ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def lose_all_but(self, survivor: Server) -> list[Server]:
        """Kills the other servers and empties their disks. Returns them."""
        lost = [server for server in self if server is not survivor]
        for server in lost:
            if server.alive():
                server.kill()
            server.wipe()
        return lost

    def form(self, servers: Iterable[Server]) -> None:
        """Starts these servers and waits until they serve."""
        for server in [server.start() for server in servers]:
            server.wait_serving(LIMIT_S)

    def wait_for_data(self, present: Iterable[str], absent: Iterable[str] = ()) -> None:
        """Waits until all three servers serve the znodes `present`, and none of `absent`."""
        wanted, unwanted = set(present), set(absent)

        def wrong() -> list[Server]:
            found = {server: paths(server) for server in self}
            return [server for server, has in found.items() if has is None or wanted - has or unwanted & has]

        def describe() -> str:
            return "".join(f"\n{server} serves {paths(server)}\n{server.log_tail()}" for server in wrong())

        until(lambda: not wrong(), LIMIT_S, describe)


def write(server: Server, *new_paths: str) -> None:
    """Creates top-level znodes, and returns when they are in this server's own files."""
    with connect(server) as client:
        for path in new_paths:
            client.call(*ops.create(path)).ok()
        client.close()
    # A follower may apply a commit before it has flushed the proposal.
    until(lambda: has_in_files(server.directory, new_paths[-1]), LIMIT_S, f"{server} has logged its writes")


def paths(server: Server) -> set[str] | None:
    """The top-level znodes that a server serves; None if it does not serve."""
    try:
        with connect(server) as client:
            client.call(*ops.sync("/")).ok()
            children = client.call(*ops.get_children("/")).ok()
            client.close()
    except (OSError, wire.Closed, AssertionError):
        return None
    return {f"/{name}" for name in children}


def report(server: Server) -> dict[str, Any]:
    """The answer to `oxst`; empty if there is none."""
    answer = harness.four_letter_word(server.client_port, "oxst", 20)
    return json.loads(answer) if answer.startswith("{") else {}


def has_in_files(directory: Path, path: str, names: str = "[ls]*.*") -> bool:
    """Whether a log or snapshot below `directory` holds the name of a znode."""
    for file in directory.rglob(f"version-2/{names}"):
        try:
            if path.encode() in file.read_bytes():
                return True
        except FileNotFoundError:
            continue  # the server has renamed it
    return False


def files(server: Server) -> dict[Path, bytes]:
    """Everything in a server's data directory."""
    return {file: file.read_bytes() for file in server.data.rglob("*") if file.is_file()}


def clone(source: Path, server: Server) -> None:
    """Gives a stopped server a copy of a data directory."""
    server.wipe()
    harness.copy_directory(source, server.data)
    server.write_config()
