"""Steps in which ClickHouse sends other requests when it detects Keeper's extensions, at sizes where that matters."""

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator

from compat.backup import s3
from compat.clickhouse.cluster import Cluster, table_path
from compat.clickhouse.replication import Observed, insert
from compat.clickhouse.server import HERE, LIMIT_S, ClickHouse, QueryError
from compat.support import harness, rawclient
from compat.support.servers import APACHE, leader_of


def alters_of_a_wide_table(cluster: Cluster) -> Observed:
    """A replica copies 30 log entries into its queue with one multi, which is larger than `jute.maxbuffer`."""
    columns = ", ".join(f"c{number} UInt8 COMMENT '{'x' * 130}'" for number in range(300))
    with cluster.table("wide", f"id UInt64, value UInt64, {columns}"):
        # ClickHouse doubles its batch size with each batch, so the replica must have copied a few.
        for block in range(7):
            cluster.first.query(insert("wide (id, value)", block))
            cluster.second.query("SYSTEM SYNC REPLICA wide")
        cluster.second.query("SYSTEM STOP PULLING REPLICATION LOG wide")
        for number in range(30):
            cluster.first.query(f"ALTER TABLE wide ADD COLUMN added{number} UInt8")
        cluster.second.query("SYSTEM START PULLING REPLICATION LOG wide")
        added = "SELECT count() FROM system.columns WHERE table = 'wide' AND name LIKE 'added%'"
        cluster.second.wait_for(added, [[30]])
        # An earlier kill would end the session and so reset the batch size.
        cluster.kill_leader()
        return {"added": cluster.on_both(added), "totals": cluster.totals("wide")}


def long_queue(cluster: Cluster) -> Observed:
    """A replica reads its whole queue when it gets a new session, and is read-only until then."""
    entry = "format version: 4\ncreate_time: 2025-01-01 00:00:00\nsource replica: first\nblock_id: \nget\n"
    entries = ((f"queue-{number:010}", f"{entry}all_{number}_{number}_0\n") for number in range(1000, 71_000))
    with cluster.table("queued"):
        cluster.second.query("SYSTEM STOP REPLICATION QUEUES queued")
        cluster.add_children(f"{table_path('queued')}/replicas/second/queue", entries)
        cluster.kill_member_of(cluster.second)
        [[size]] = cluster.second.query("SELECT queue_size FROM system.replicas WHERE table = 'queued'")
        refusal = cluster.second.refusal(insert("queued"))
    return {"entries": size, "insert error": refusal, "znodes left": cluster.exists(table_path("queued"))}


def large_keeper_map(cluster: Cluster) -> Observed:
    """One SELECT reads 70 MB of values from 9 MB of paths."""
    cluster.on_both("CREATE TABLE map (key String, value String) ENGINE = KeeperMap('/large') PRIMARY KEY key")
    row = "leftPad(toString(number), 700), repeat('v', 7000)"
    for first in range(0, 10_000, 100):
        cluster.first.query(f"INSERT INTO map SELECT {row} FROM numbers({first}, 100)")
    cluster.kill_leader()
    totals = cluster.second.query("SELECT count(), sum(length(value)) FROM map")
    cluster.on_both("DROP TABLE map SYNC")
    return {"totals": totals, "znodes left": cluster.exists("/clickhouse/maps/large/data")}


def read_only_root(cluster: Cluster) -> Observed:
    """ClickHouse may write below `/clickhouse`, but may create nothing in `/`."""

    def permit(permissions: int) -> None:
        with cluster.client() as client:
            client.call(*rawclient.set_acl("/", [rawclient.ACL(permissions, "world", "anyone")])).ok()

    permit(rawclient.READ | rawclient.ADMIN)
    try:
        with cluster.table("tenant"):
            cluster.kill_member_of(cluster.first)
            cluster.first.query(insert("tenant"))
            totals = cluster.totals("tenant")
        outside = "CREATE TABLE outside (id UInt64) ENGINE = ReplicatedMergeTree('/other/table', 'first') ORDER BY id"
        return {"totals": totals, "outside": cluster.first.refusal(outside)}
    finally:
        permit(rawclient.ALL)


@contextlib.contextmanager
def _s3_queue(server: ClickHouse, table: str) -> Iterator[str]:
    """Provides an S3Queue table on a bucket with one object. Yields the path of the table's znodes."""
    path = f"/clickhouse/s3queue/{table}"
    with s3.S3Server(server.directory / f"s3-{table}") as store:
        url = f"http://127.0.0.1:{store.bucket.port}/{store.bucket.name}"
        access = f"'{s3.ACCESS_KEY}', '{s3.SECRET_KEY}', 'CSV'"
        server.query(f"INSERT INTO FUNCTION s3('{url}/first.csv', {access}, 'id UInt64') VALUES (1), (2), (3)")
        server.query(
            f"CREATE TABLE {table} (id UInt64) ENGINE = S3Queue('{url}/*.csv', {access}) "
            f"SETTINGS mode = 'unordered', keeper_path = '{path}', s3queue_tracked_files_limit = 0"
        )
        try:
            yield path
        finally:
            server.query(f"DROP TABLE {table} SYNC")


def read_s3_queue(cluster: Cluster) -> Observed:
    with _s3_queue(cluster.first, "incoming"):
        try:
            return {"rows": cluster.first.query("SELECT id FROM incoming", stream_like_engine_allow_direct_select=1)}
        except QueryError as error:
            return {"refused": error.code}


def dropped_s3_queue(cluster: Cluster) -> Observed:
    """The table tracks 36,000 objects, whose deletes do not fit into one transaction."""
    record = {"last_exception": "", "last_processed_timestamp": int(time.time()), "processing_id": "", "retries": 0}
    files = ((str(10**19 + number), json.dumps({"file_path": f"{number}.csv", **record})) for number in range(36_000))
    with _s3_queue(cluster.first, "events") as path:
        cluster.add_children(f"{path}/processed", files)
        cluster.kill_leader()
        [[tracked]] = cluster.first.query(f"SELECT max(numChildren) FROM system.zookeeper WHERE path = '{path}'")
    return {"tracked": tracked, "znodes left": cluster.exists(path)}


def java_multi_read(cluster: Cluster) -> Observed:
    """A Java client that shares the ensemble reads the paths by which ClickHouse detects the extensions."""
    cluster.add_children("/clickhouse", [("java", "shared")])
    java = ["java", *harness.JVM_FLAGS, "-cp", harness.classpath(APACHE), str(HERE / "MultiRead.java")]
    words = [leader_of(cluster.ensemble).address, "/clickhouse/absent", "/clickhouse/java"]
    done = subprocess.run([*java, *words], capture_output=True, text=True, timeout=LIMIT_S, check=False)
    assert done.returncode == 0, done.stderr
    return {"results": [line for line in done.stdout.splitlines() if line.startswith(("data ", "error "))]}


def named_collection(cluster: Cluster) -> Observed:
    """One server creates, changes and drops a collection, and the other should follow.

    This step must precede all kills: a lost session can end the task in which ClickHouse reloads collections.
    """
    value = "SELECT collection['token'] FROM system.named_collections WHERE name = 'account'"
    cluster.first.query("CREATE NAMED COLLECTION account AS token = 'old'")
    cluster.second.wait_for(value, [["old"]])
    time.sleep(2)  # A reload that the creation has caused must not pick up the change by chance.
    cluster.first.query("ALTER NAMED COLLECTION account SET token = 'new'")
    time.sleep(5)  # This is ten times `update_timeout_ms`. No event marks a change that is missed.
    after_alter = cluster.second.query(value)
    cluster.first.query("CREATE NAMED COLLECTION unrelated AS token = ''")
    cluster.second.wait_for(value, [["new"]])
    cluster.first.query("DROP NAMED COLLECTION account")
    cluster.second.wait_for(value, [])
    return {"after ALTER": after_alter}
