"""The znodes of the staged ensemble, which imitate those of ClickHouse, Kafka and some services."""

import gzip
import json
import struct

TABLES = ("events", "orders", "page_views", "payments")
SHARDS = ("01", "02")
REPLICAS = ("ch-1", "ch-2")
TOPICS = ("clicks", "invoices", "orders", "shipments")
SERVICES = ("billing", "checkout", "inventory", "search")
TENANTS = ("acme", "globex", "initech", "umbrella")
LOCKS = ("/locks/invoice-run", "/locks/reindex", "/locks/schema-migration", "/locks/stock-sync")
#: The znode that only the identity `billing` may read.
GUARDED = "/config/billing/credentials"
#: The znode with a quota.
LIMITED = "/jobs"


def as_json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def table_path(shard: str, table: str) -> str:
    return f"/clickhouse/tables/{shard}/{table}"


def znodes() -> dict[str, bytes]:
    """Returns the persistent znodes, each after its parent."""
    leaves = _clickhouse() | _kafka() | _configuration() | _tenants()
    leaves |= dict.fromkeys([*LOCKS, "/election/scheduler", "/jobs/queue"], b"")
    leaves |= {f"/services/{service}/instances": b"" for service in SERVICES}
    tree: dict[str, bytes] = {}
    for path, data in leaves.items():
        names = path.split("/")
        for depth in range(2, len(names)):
            tree.setdefault("/".join(names[:depth]), b"")
        tree[path] = data
    return tree


def _clickhouse() -> dict[str, bytes]:
    found = {"/clickhouse/task_queue/ddl": b""}
    for shard in SHARDS:
        for table in TABLES:
            path = table_path(shard, table)
            found[f"{path}/metadata"] = b"metadata format version: 1\nindex granularity: 8192\nprimary key: id\n"
            found[f"{path}/columns"] = b"columns format version: 1\n2 columns:\n`id` UInt64\n`time` DateTime\n"
            found[f"{path}/log"] = b""
            for replica in REPLICAS:
                found[f"{path}/replicas/{replica}/host"] = f"host: {replica}.example.com\nport: 9009\n".encode()
                found[f"{path}/replicas/{replica}/log_pointer"] = b"0"
                for part in range(6):
                    found[f"{path}/replicas/{replica}/parts/202601_{part}_{part}_0"] = struct.pack(">QQ", part, 8192)
    return found


def _kafka() -> dict[str, bytes]:
    found = {"/kafka/brokers/ids": b"", "/kafka/controller_epoch": b"7"}
    for topic in TOPICS:
        path = f"/kafka/brokers/topics/{topic}"
        found[path] = as_json({"version": 3, "partitions": {number: [1, 2] for number in range(4)}})
        for number in range(4):
            state = {"controller_epoch": 7, "leader": number % 2 + 1, "version": 1, "leader_epoch": 3, "isr": [1, 2]}
            found[f"{path}/partitions/{number}/state"] = as_json(state)
    return found


def _configuration() -> dict[str, bytes]:
    found = {}
    for service in SERVICES:
        settings = {"pool": {"min": 4, "max": 32}, "timeout_ms": 1500, "account_id": 9007199254740993}
        found[f"/config/{service}/settings"] = as_json(settings)
        found[f"/config/{service}/flags/rollout/percent"] = b"25"
    synonyms = {f"term-{number}": [f"word-{number}", f"phrase-{number}"] for number in range(200)}
    return found | {
        GUARDED: b"user=billing\npassword=not-a-real-one\n",
        "/config/search/synonyms.json.gz": gzip.compress(as_json(synonyms), mtime=0),
        "/config/search/bloom-filter": bytes(number * 37 % 256 for number in range(512)),
    }


def _tenants() -> dict[str, bytes]:
    return {
        f"/tenants/{tenant}/shards/{shard:02}/range-{number:02}": as_json({"from": number << 20, "db": shard})
        for size, tenant in enumerate(TENANTS, 10)
        for shard in range(size)
        for number in range(20)
    }
