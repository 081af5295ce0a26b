"""The requests and background jobs that `stalls` measures. Each function prepares a server and yields its rows."""

import contextlib
import os
import resource
import time
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from compat.admin.servers import ask, open_ports
from compat.availability.bystanders import Waits, bystanders
from compat.keeper import wire
from compat.support import harness, rawclient
from compat.support.bulk import BATCH, call_all, count_of, create_many, name, read_reply
from compat.support.measure import bench
from compat.support.rawclient import ops
from compat.support.rawclient.client import connect_request, frame
from compat.support.servers import LIMIT_S, SESSION_TIMEOUT_MS, connect, is_apache, production

Rows = Iterator[tuple[str, Waits]]
#: A snapshot that the preparation had started would disturb the measurement.
NO_SNAPSHOTS = {"snapCount": 2_000_000_000, "snapSizeLimitInKb": -1}
#: The time limit for one step, at any scale.
STEP_LIMIT_S = 600
#: File descriptors that are left for other uses than client connections.
SPARE_DESCRIPTORS = 1500
#: The most reads in ClickHouse Keeper's form of multiRead, with the default settings.
MAX_KEEPER_READS = 65_536


@dataclass
class Setup:
    kind: str
    directory: Path
    scale: float

    def scaled(self, usual: int) -> int:
        return max(1, round(usual * self.scale))

    def connections(self, usual: int) -> int:
        """Scales a number of connections up to the descriptor limit and the number of local ports."""
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        return min(self.scaled(usual), limit - SPARE_DESCRIPTORS, 25_000)

    def server(self, settings: Mapping[str, object] | None = None) -> harness.Server:
        """A standalone server with an AdminServer and a metrics port. It is not started yet."""
        server = production(self.kind, self.directory, {**NO_SNAPSHOTS, **(settings or {})}, members=1)[0]
        server.jvm_flags.append(f"-Xmx{round(3000 * max(1, self.scale / 2))}m")
        server.settings |= {"admin.snapshot.enabled": "true", "admin.idleTimeout": 1000 * STEP_LIMIT_S}
        return open_ports(server, prometheus=True)

    def start(self, settings: Mapping[str, object] | None = None) -> tuple[harness.Server, rawclient.Client]:
        server = self.server(settings).start().wait_serving(LIMIT_S)
        return server, connect(server, wait_s=STEP_LIMIT_S)


def fill(client: rawclient.Client, count: int, flags: int = ops.PERSISTENT) -> None:
    """Creates `/many` with `count` children."""
    client.call(*ops.create("/many")).ok()
    create_many(client, count, ops.create("/many/########", flags=flags))


def four_letter_word(server: harness.Server, word: str) -> int:
    """Returns the number of lines in the answer."""
    lines = 0
    with contextlib.closing(rawclient.Client(("127.0.0.1", server.client_port), STEP_LIMIT_S).sock) as connection:
        connection.sendall(word.encode())
        while block := connection.recv(1 << 20):
            lines += block.count(b"\n")
    return lines


def idle(setup: Setup) -> Rows:
    server, _ = setup.start()
    with bystanders(server) as waits:
        time.sleep(1)
    yield "nothing, for comparison", waits


def batch(setup: Setup) -> Rows:
    server, client = setup.start()
    fill(client, count := setup.scaled(300_000))
    with bystanders(server) as waits:
        replies = call_all(client, [ops.get_all_children_number("/many")] * 400)
    assert {count_of(reply) for reply in replies} == {count}
    yield f"400 pipelined getAllChildrenNumber of {count:,} znodes", waits


def multis(setup: Setup) -> Rows:
    server, client = setup.start()
    with bystanders(server) as waits:
        fill(client, count := setup.scaled(300_000))
    yield f"{count:,} creates in pipelined multis of {BATCH:,}", waits


def purge(setup: Setup) -> Rows:
    if is_apache(setup.kind):
        return  # Its shortest purge interval is one hour.
    count = setup.scaled(10)
    server, client = setup.start({"snapCount": 1000, "autopurge.purgeInterval": "1s"})
    files = server.data / "version-2"
    old = [setup.directory / f"log.{zxid:x}" for zxid in range(1, count + 1)]
    for path in old:
        # The blocks must be on the disk and not in the page cache, like those of a log that was written long ago.
        with path.open("wb") as log:
            log.write(b"ZKLG\0\0\0\2".ljust(200 << 20, b"\1"))
            log.flush()
            os.fsync(log.fileno())
            os.posix_fadvise(log.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        client.ping()

    def has_left_the_old_zxids_behind() -> bool:
        call_all(client, [ops.set_data("/")] * 300)
        return min(int(path.suffix[1:], 16) for path in files.glob("log.*")) > count

    harness.until(has_left_the_old_zxids_behind, STEP_LIMIT_S, "the first logs are purged")
    # The space of the last log is freed after its name is gone.
    with bystanders(server, after_s=1) as waits:
        old = [path.rename(files / path.name) for path in old]
        harness.until(lambda: not any(path.exists() for path in old), STEP_LIMIT_S, "the old logs are purged")
    yield f"a purge of {count:,} logs of 200 MiB", waits


def log_roll(setup: Setup) -> Rows:
    count = setup.scaled(60_000)
    server = setup.server({"snapCount": 200}).start().wait_serving(LIMIT_S)
    server.kill()
    # The history seems to have one log for each transaction, and a snapshot after the last. A start reads only the
    # newest log, so the others can be empty. `seams` is described in docs/spec/storage-formats.md, section 10.5.
    files = server.data / "version-2"
    (files / "snapshot.0").rename(files / f"snapshot.{count:x}")
    seams = ["oxkeeper seams 1\n"]
    for zxid in range(1, count + 1):
        (files / f"log.{zxid:x}").write_bytes(b"ZKLG\0\0\0\2".ljust(16, b"\0") if zxid == count else b"")
        seams.append(f"{zxid:x} {zxid - 1:x}\n")
    listed = "".join(seams).encode()
    (files / "seams").write_bytes(listed + b"crc32 %08x\n" % zlib.crc32(listed))
    os.sync()
    client = connect(server.start().wait_serving(STEP_LIMIT_S), wait_s=STEP_LIMIT_S)
    with bystanders(server) as waits:
        for _ in range(400):
            call_all(client, [ops.set_data("/")])
    assert sum(entry.startswith("log.") for entry in os.listdir(files)) > count + 1, "the log was not rolled"
    yield f"a log roll with {count:,} logs", waits


def ephemerals(setup: Setup) -> Rows:
    server, client = setup.start()
    fill(client, count := setup.scaled(1_000_000), ops.EPHEMERAL)
    with bystanders(server) as waits:
        assert count_of(call_all(client, [ops.get_ephemerals("/many")])[0]) == count
    yield f"getEphemerals of {count:,} znodes", waits
    with bystanders(server, after_s=1) as waits:
        call_all(client, [ops.close_session()])
    with connect(server) as other:
        assert other.call(*ops.exists("/many")).ok().numChildren == 0
    yield f"the end of a session with {count:,} ephemeral znodes", waits


def takeover(setup: Setup) -> Rows:
    server, client = setup.start()
    fill(client, count := setup.scaled(1_000_000), ops.EPHEMERAL)
    with connect(server, wait_s=STEP_LIMIT_S) as other, bystanders(server) as waits:
        client.send_all([ops.close_session()])
        create = ops.create(f"/many/{name(count - 1)}")
        harness.until(lambda: not other.call(*create, timeout=STEP_LIMIT_S).err, STEP_LIMIT_S, "the znode is created")
    yield f"the end of a session with {count:,} ephemeral znodes, one of which a third client creates again", waits


def fleet(setup: Setup) -> Rows:
    server, client = setup.start()
    owners = [connect(server, wait_s=STEP_LIMIT_S) for _ in range(setup.connections(500))]
    for number, owner in enumerate(owners):
        client.call(*ops.create(f"/{number}")).ok()
        create_many(owner, 1000, ops.create(f"/{number}/########", flags=ops.EPHEMERAL))
        for other in owners[number % 100 :: 100]:
            other.ping()
    with bystanders(server) as waits:
        for owner in owners:
            owner.send_all([ops.close_session()])
        for owner in owners:
            read_reply(owner)
            owner.drop()
    yield f"{len(owners):,} sessions with 1,000 ephemeral znodes each close together", waits


def children_and_watches(setup: Setup) -> Rows:
    server, client = setup.start()
    fill(client, count := setup.scaled(1_000_000))
    with bystanders(server) as waits:
        assert count_of(call_all(client, [ops.get_children("/many")])[0]) == count
    yield f"getChildren of {count:,} names", waits
    zxid, step = client.call(*ops.exists("/")).zxid, 50_000
    requests = []
    for start in range(0, count, step):
        paths = [f"/many/{name(number)}" for number in range(start, min(start + step, count))]
        requests.append(ops.set_watches(zxid, data=paths))
    with bystanders(server) as waits:
        call_all(client, requests)
    yield f"setting {count:,} watches again", waits
    with bystanders(server) as waits:
        assert four_letter_word(server, "wchp") >= 2 * count
    yield f"`wchp` with {count:,} watches", waits
    with bystanders(server, after_s=1) as waits:
        client.drop()
        harness.until(lambda: not float(server.metrics().get("zk_watch_count", 1)), STEP_LIMIT_S, "no watch is left")
    yield f"closing a connection with {count:,} watches", waits


def keeper_reads(setup: Setup) -> Rows:
    if setup.kind != "oxkeeper":
        return  # Other servers lack ClickHouse Keeper's extensions.
    server, client = setup.start({"multiRead.maxResponseBytes": 2_000_000_000})
    client.call(*ops.get_data(wire.FEATURE_FLAGS)).ok()
    client.call(*ops.create("/many")).ok()
    create_many(client, count := setup.scaled(1_000_000), ops.create("/many/########", bytes(32)))
    with bystanders(server) as waits:
        assert count_of(call_all(client, [wire.list_with_data("/many")])[0]) == count
    yield f"a list of {count:,} children with stats and data", waits
    with bystanders(server) as waits:
        assert count_of(call_all(client, [wire.list_recursive("/many")])[0]) == count
    yield f"a recursive list of {count:,} znodes", waits
    reads = MAX_KEEPER_READS
    request = ops.multi_read(ops.get_data(f"/many/{name(number % count)}", watch=True) for number in range(reads))
    with bystanders(server) as waits:
        call_all(client, [request])
    assert float(server.metrics()["zk_watch_count"]) == min(reads, count)
    yield f"the largest multiRead, which has {reads:,} reads with watches", waits


def remove_recursive(setup: Setup) -> Rows:
    if setup.kind != "oxkeeper":
        return  # Other servers lack ClickHouse Keeper's extensions.
    server, client = setup.start()
    client.call(*ops.get_data(wire.FEATURE_FLAGS)).ok()
    # With the default jute.maxbuffer, a transaction holds few more than 80,000 such deletes.
    count = min(setup.scaled(10_000), 80_000)
    fill(client, count - 1)
    with bystanders(server) as waits:
        call_all(client, [wire.remove_recursive("/many")])
    assert client.call(*ops.exists("/many")).err == ops.NO_NODE
    yield f"RemoveRecursive of {count:,} znodes", waits


def monitoring(server: harness.Server, what: str) -> Rows:
    with bystanders(server) as waits:
        assert four_letter_word(server, "mntr") > 10
    yield f"`mntr` with {what}", waits
    with bystanders(server) as waits:
        assert ask(server, "/metrics", port="metricsProvider.httpPort")[0] == 200
    yield f"a scrape with {what}", waits


def quotas(setup: Setup) -> Rows:
    server, client = setup.start()
    quota = "/zookeeper/quota/app########"
    limits = ops.create(f"{quota}/zookeeper_limits", b"count=1000,bytes=1000000")
    stats = ops.create(f"{quota}/zookeeper_stats", b"count=0,bytes=0")
    create_many(client, count := setup.scaled(100_000), ops.create("/app########"), ops.create(quota), limits, stats)
    yield from monitoring(server, f"{count:,} quotas")


def connections(setup: Setup) -> Rows:
    count = setup.connections(18_000)
    server, _ = setup.start({"clientPortListenBacklog": 1000})
    with contextlib.ExitStack() as stack:
        for start in range(0, count, 500):
            address = ("127.0.0.1", server.client_port)
            clients = [stack.enter_context(rawclient.Client(address, LIMIT_S)) for _ in range(min(500, count - start))]
            for client in clients:
                client.send_raw(frame(connect_request(SESSION_TIMEOUT_MS)))
            for client in clients:
                client.read_handshake()
        yield from monitoring(server, f"{count:,} connections")


def acls(setup: Setup) -> Rows:
    server, client = setup.start()
    client.call(*ops.create("/many")).ok()
    acl = [ops.ACL(ops.ALL, "digest", "user########:hash")]
    create_many(client, count := setup.scaled(1_100_000), ops.create("/many/########", acl=acl))
    with bystanders(server) as waits:
        assert ask(server, "/commands/snapshot?streaming=false", Authorization="ip")[0] == 200
    yield f"a snapshot with {count:,} different ACLs", waits


def reconnects(setup: Setup) -> Rows:
    count = setup.connections(10_000)
    group = production(setup.kind, setup.directory, {**NO_SNAPSHOTS, "clientPortListenBacklog": 16384}).start(LIMIT_S)
    with bystanders(group.followers()[0]) as waits:
        report = bench(group.hosts, 8, "--workload", "reconnect", "--connections", count, "--timeout", "120s", "--keep")
    assert report["operations"], "no client has reconnected"
    yield f"{count:,} clients of three servers connect, reconnect and close", waits


def reaping(setup: Setup) -> Rows:
    server = setup.server()
    server.jvm_flags += ["-Dznode.container.checkIntervalMs=200", "-Dznode.container.maxPerMinute=6000000"]
    client = connect(server.start().wait_serving(LIMIT_S), wait_s=STEP_LIMIT_S)
    client.call(*ops.create("/many")).ok()
    with bystanders(server) as waits:
        create_many(client, count := setup.scaled(30_000), ops.create_ttl("/many/########", 1))
        harness.until(lambda: not client.call(*ops.exists("/many")).ok().numChildren, STEP_LIMIT_S, "all are deleted")
    yield f"creating and reaping {count:,} TTL znodes, with a limit of 100,000 a second", waits


CAUSES = {
    "idle": idle,
    "batch": batch,
    "multis": multis,
    "purge": purge,
    "log-roll": log_roll,
    "ephemerals": ephemerals,
    "takeover": takeover,
    "fleet": fleet,
    "watches": children_and_watches,
    "keeper-reads": keeper_reads,
    "remove-recursive": remove_recursive,
    "quotas": quotas,
    "connections": connections,
    "acls": acls,
    "reconnects": reconnects,
    "reaping": reaping,
}
