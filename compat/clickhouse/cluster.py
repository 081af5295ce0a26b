"""Two ClickHouse servers on an ensemble of three members with default limits."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator
from pathlib import Path

from compat.clickhouse.server import LIMIT_S, ClickHouse, Rows
from compat.support import harness, rawclient
from compat.support.servers import PRODUCTION, connect, leader_of


def table_path(table: str) -> str:
    return f"/clickhouse/tables/{table}"


def replicated(table: str) -> str:
    """The engine clause of a replicated table that has the column `id`."""
    return f"ENGINE = ReplicatedMergeTree('{table_path(table)}', '{{replica}}') ORDER BY id"


class Cluster:
    """The ClickHouse servers `first` and `second`, and their ensemble."""

    def __init__(self, kind: str, version: str, directory: Path) -> None:
        self.ensemble = harness.Ensemble([kind] * 3, directory, PRODUCTION)
        for member in self.ensemble:
            member.jvm_flags = ["-Xmx1000m"]
        self.servers = [ClickHouse(version, directory / name) for name in ("first", "second")]
        self.first, self.second = self.servers

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            stack.callback(self.ensemble.kill_all)
            self.ensemble.start(LIMIT_S)
            for server in self.servers:
                stack.enter_context(server.running(self.ensemble, self.servers))
            yield

    def on_both(self, statement: str, **settings: object) -> list[Rows]:
        return [server.query(statement, **settings) for server in self.servers]

    @contextlib.contextmanager
    def table(self, name: str, columns: str = "id UInt64, value UInt64") -> Iterator[None]:
        """Provides a table with a replica on each server."""
        self.on_both(f"CREATE TABLE {name} ({columns}) {replicated(name)}")
        try:
            yield
        finally:
            self.on_both(f"DROP TABLE {name} SYNC")

    def totals(self, table: str) -> Rows:
        """Returns the number of rows and the sum of `value` on each replica, once it has caught up."""
        self.on_both(f"SYSTEM SYNC REPLICA {table}")
        return [rows[0] for rows in self.on_both(f"SELECT count(), sum(value) FROM {table}")]

    def kill_leader(self) -> None:
        """Kills the leader, restarts it under its successor, and waits until ClickHouse can write."""
        self._kill(leader_of(self.ensemble))

    def kill_member_of(self, server: ClickHouse) -> None:
        """Like `kill_leader`, for the member that `server` is connected to. That always ends its session."""
        [[port]] = server.query("SELECT port FROM system.zookeeper_connection")
        self._kill(next(member for member in self.ensemble if member.client_port == port))

    def _kill(self, member: harness.Server) -> None:
        member.kill()
        leader_of(self.ensemble)
        member.start()
        self.ensemble.wait_serving(LIMIT_S)
        self.wait_until_writable()

    def wait_until_writable(self) -> None:
        for server in self.servers:
            server.wait_for("SELECT count() > 0 FROM system.zookeeper WHERE path = '/'", [[1]])
            server.wait_for("SELECT table FROM system.replicas WHERE is_readonly OR is_session_expired", [])

    def client(self) -> rawclient.Client:
        """Opens an ordinary ZooKeeper session on the leader."""
        return connect(leader_of(self.ensemble))

    def exists(self, path: str) -> bool:
        with self.client() as client:
            client.call(*rawclient.sync()).ok()
            return bool(client.call(*rawclient.exists(path)).err == 0)

    def add_children(self, parent: str, children: Iterable[tuple[str, str]]) -> None:
        """Creates znodes from names and data. ClickHouse would take many minutes to accumulate as many."""
        creates = (rawclient.create(f"{parent}/{name}", data.encode()) for name, data in children)
        with self.client() as client:
            while batch := list(itertools.islice(creates, 1000)):
                client.call(*rawclient.multi(batch)).ok()
