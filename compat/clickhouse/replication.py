"""Steps that use ClickHouse's ordinary features. Each returns what a user of ClickHouse observes."""

import time
from concurrent.futures import ThreadPoolExecutor

from compat.clickhouse.cluster import Cluster, replicated, table_path
from compat.clickhouse.server import ClickHouse

Observed = dict[str, object]
#: The number of blocks that are inserted around a kill. Each has ten rows.
BLOCKS = 40


def insert(table: str, block: int = 0) -> str:
    """The statement that inserts ten consecutive numbers, from ten times `block`, as ids and values."""
    return f"INSERT INTO {table} VALUES " + ",".join(f"({row},{row})" for row in range(10 * block, 10 * block + 10))


def _insert_through_a_kill(cluster: Cluster, table: str, **settings: object) -> None:
    """Kills the leader while both servers insert. They repeat a failed insert, and rely on deduplication."""

    def write(server: ClickHouse, first_block: int) -> None:
        for block in range(first_block, BLOCKS, 2):
            server.wait_for(insert(table, block), [], **settings)
            time.sleep(0.1)  # The inserts must last until the kill.

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, server, index) for index, server in enumerate(cluster.servers)]
        cluster.first.wait_for(f"SELECT count() > 0 FROM {table}", [[1]])
        cluster.kill_leader()
        for writer in writers:
            writer.result()


def replicated_inserts(cluster: Cluster) -> Observed:
    with cluster.table("inserts"):
        _insert_through_a_kill(cluster, "inserts")
        totals = cluster.totals("inserts")
        cluster.second.query(insert("inserts"))
        repeated = cluster.totals("inserts")
    return {"totals": totals, "after a duplicate": repeated, "znodes left": cluster.exists(table_path("inserts"))}


def quorum_inserts(cluster: Cluster) -> Observed:
    with cluster.table("quorum"):
        _insert_through_a_kill(cluster, "quorum", insert_quorum=2)
        # Each insert has waited for both replicas, so they need no time to catch up.
        totals = [rows[0] for rows in cluster.on_both("SELECT count(), sum(value) FROM quorum")]
        cluster.second.query("DETACH TABLE quorum SYNC")
        alone = cluster.first.refusal(insert("quorum", BLOCKS), insert_quorum=2)
        cluster.second.query("ATTACH TABLE quorum")
        cluster.wait_until_writable()
    return {"totals": totals, "with one replica": alone}


def mutations(cluster: Cluster) -> Observed:
    """An update is still pending on one replica when that replica loses its session."""
    with cluster.table("mutated"):
        cluster.first.query(insert("mutated"))
        cluster.second.query("SYSTEM STOP REPLICATION QUEUES mutated")
        cluster.first.query("ALTER TABLE mutated UPDATE value = value + 100 WHERE 1", mutations_sync=1)
        cluster.kill_member_of(cluster.second)
        cluster.second.query("SYSTEM START REPLICATION QUEUES mutated")
        cluster.second.query("ALTER TABLE mutated DELETE WHERE id >= 5", mutations_sync=2)
        return {"totals": cluster.totals("mutated")}


def on_cluster(cluster: Cluster) -> Observed:
    hosts = cluster.first.query(f"CREATE TABLE spread ON CLUSTER pair (id UInt64) {replicated('spread')}")
    cluster.first.query("INSERT INTO spread VALUES (1), (2)")
    cluster.kill_member_of(cluster.first)
    hosts += cluster.second.query("ALTER TABLE spread ON CLUSTER pair ADD COLUMN value UInt64 DEFAULT 7")
    totals = cluster.totals("spread")
    hosts += cluster.first.query("DROP TABLE spread ON CLUSTER pair SYNC")
    return {"statuses": [host[2] for host in hosts], "totals": totals, "exists": cluster.on_both("EXISTS spread")}


def _create_database(server: ClickHouse, name: str) -> None:
    server.query(f"CREATE DATABASE {name} ENGINE = Replicated('/clickhouse/databases/{name}', 'one', '{{replica}}')")


def replicated_database(cluster: Cluster) -> Observed:
    """The second server joins late, so it must read the definitions of the existing tables."""
    _create_database(cluster.first, "shop")
    cluster.first.query("CREATE TABLE shop.drafts (id UInt64, value UInt64) ENGINE = ReplicatedMergeTree ORDER BY id")
    cluster.first.query(insert("shop.drafts"))
    cluster.kill_leader()
    _create_database(cluster.second, "shop")
    cluster.second.wait_for("SELECT count() FROM shop.drafts", [[10]])
    cluster.second.query("SYSTEM SYNC DATABASE REPLICA shop")
    cluster.second.query("RENAME TABLE shop.drafts TO shop.orders")
    tables, totals = cluster.on_both("SHOW TABLES FROM shop"), cluster.totals("shop.orders")
    cluster.on_both("DROP DATABASE shop SYNC")
    return {"tables": tables, "totals": totals, "znodes left": cluster.exists("/clickhouse/databases/shop")}


def _refresh_around_a_kill(cluster: Cluster, view: str, source: str) -> Observed:
    """Adds rows to `source` before and after a kill, and waits until `view` has them on both servers."""
    for block in range(2):
        if block:
            cluster.kill_member_of(cluster.first)
        cluster.first.query(insert(source, block))
        for server in cluster.servers:
            server.wait_for(f"SELECT count() FROM {view}", [[10 * block + 10]])
    return {"totals": [rows[0] for rows in cluster.on_both(f"SELECT count(), sum(value) FROM {view}")]}


def refreshable_view(cluster: Cluster) -> Observed:
    """Each server refreshes its own view of a replicated table."""
    with cluster.table("viewed"):
        view = "REFRESH EVERY 2 SECOND ENGINE = Memory AS SELECT * FROM default.viewed"
        # ClickHouse 24.8 crashes if this statement has ON CLUSTER.
        cluster.on_both(f"CREATE MATERIALIZED VIEW copied {view}")
        observed = _refresh_around_a_kill(cluster, "copied", "viewed")
        cluster.on_both("DROP VIEW copied SYNC")
    return observed


def coordinated_view(cluster: Cluster) -> Observed:
    """In a Replicated database, the servers agree on which of them refreshes a view."""
    for server in cluster.servers:
        _create_database(server, "reports")
    with cluster.table("sales"):
        view = "REFRESH EVERY 3 SECOND ENGINE = ReplicatedMergeTree ORDER BY id AS SELECT * FROM default.sales"
        try:
            if refusal := cluster.first.refusal(f"CREATE MATERIALIZED VIEW reports.sales {view}"):
                return {"refused": refusal}
            return _refresh_around_a_kill(cluster, "reports.sales", "sales")
        finally:
            cluster.on_both("DROP DATABASE reports SYNC")
