"""A staged ensemble: three servers with a backup, applications under a steady load, and incidents to switch on."""

import contextlib
import itertools
import random
import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError, SequentialThreadingHandler
from kazoo.security import make_acl, make_digest_acl

from compat.console import content
from compat.console.processes import LIMIT_S, SUPER, Console, admin_addresses, secured_ensemble
from compat.support import harness, slow_fsync
from compat.support.clients import Clients
from compat.support.commands import oxkeeper

#: The host of each application. Its name is also its digest identity.
HOSTS = {
    "clickhouse-1": "127.0.1.11",
    "clickhouse-2": "127.0.1.12",
    "kafka-1": "127.0.2.21",
    "kafka-2": "127.0.2.22",
    "billing": "127.0.3.31",
    "checkout": "127.0.3.32",
    "inventory": "127.0.3.33",
    "search": "127.0.3.34",
}
SLOW_FSYNC_S = 1.2
_SETTINGS = {"tickTime": 1000, "syncLimit": 10, "oxkeeper.backup.interval": "1s"}
_BATCH = 200


def password(name: str) -> str:
    return f"{name}-secret"


class _FromHost(SequentialThreadingHandler):
    """Makes a kazoo client connect from a given loopback address."""

    def __init__(self, host: str) -> None:
        super().__init__()
        self._host = host

    def create_connection(self, address: tuple[str, int], timeout: float, **_: Any) -> socket.socket:
        connection = socket.create_connection(address, timeout, source_address=(self._host, 0))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection


class World:
    """The servers and their clients. `pace` multiplies the rate of the steady load."""

    def __init__(self, directory: Path, kind: str = "oxkeeper", pace: float = 1, **settings: object) -> None:
        self.directory, self.kind, self._pace = directory, kind, pace
        self.store = directory / "backup"
        self.store.mkdir(parents=True)
        own = {"oxkeeper.backup.url": self.store} if kind == "oxkeeper" else {}
        self.ensemble = secured_ensemble(kind, directory, _SETTINGS | own | settings)
        self.applications: dict[str, KazooClient] = {}
        #: The session id of each application, as the console shows it.
        self.sessions: dict[str, str] = {}
        self._disks: dict[int, slow_fsync.Disk] = {}
        self._clients = Clients()
        self._stopped = threading.Event()
        self._threads: list[threading.Thread] = []

    def allow_slow_disks(self) -> Self:
        """Prepares the servers for `slow_disk`. Call it before they start."""
        for server in self.ensemble:
            self._disks[server.sid] = slow_fsync.Disk(server.directory / "fsync-delay")
            server.wrapper = self._disks[server.sid].command
        return self

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.ensemble.start(90)
            self.root = self._clients.open(self.ensemble, timeout=60, auth_data=[("digest", SUPER)])
            self._populate()
            self._start_applications()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        for disk in self._disks.values():
            disk.restore()
        self._clients.close()
        self.ensemble.kill_all()
        for thread in self._threads:
            thread.join(LIMIT_S)

    def console(self, *options: object, port: int = 0) -> Console:
        """Starts a console for this ensemble and its backup."""
        store = ["--store", self.store] if self.kind == "oxkeeper" else []
        return Console(self.ensemble, self.directory / "console.log", *store, *options, port=port)

    def connect(self, name: str, first: int = 0) -> KazooClient:
        """Opens a session from the host of an application, with its identity. It prefers the server at `first`."""
        servers = [self.ensemble[(first + offset) % 3].address for offset in range(3)]
        return self._clients.open(
            ",".join(servers),
            timeout=30,
            randomize_hosts=False,
            handler=_FromHost(HOSTS[name]),
            auth_data=[("digest", f"{name}:{password(name)}")],
        )

    def describe(self, name: str) -> dict[str, str]:
        return {"identity": f"digest:{name}", "host": HOSTS[name], "session": self.sessions[name]}

    def wait_for_backup(self) -> None:
        """Waits until the backup has every change that was made so far."""
        zxid = int(self.ensemble.leader().srvr()["Zxid"], 16)

        def is_uploaded() -> bool:
            listed = oxkeeper("backup", "list", "--store", self.store, "-o", "json")
            timelines = listed.json["timelines"] if listed.code == 0 else []
            return any(int(kept["to_zxid"], 16) >= zxid for timeline in timelines for kept in timeline["ranges"])

        harness.until(is_uploaded, LIMIT_S, f"the backup reaches {zxid:#x}")

    def slow_disk(self, sid: int, seconds: float = SLOW_FSYNC_S) -> None:
        """Delays every fsync of one member."""
        self._disks[sid].delay(seconds)

    def hammer(self, name: str, path: str) -> dict[str, str]:
        """Makes an application read one znode several hundred times a second. Returns who does it."""
        client = self.applications[name]

        def read() -> None:
            for reply in [client.get_async(path) for _ in range(20)]:
                reply.get(timeout=LIMIT_S)

        self.repeat(0.05, read)
        return self.describe(name)

    def stick_lock(self, name: str, path: str) -> dict[str, str]:
        """Makes an application take a lock and never release it, while the other services wait. Returns the holder."""
        client = self.applications[name]
        assert client.Lock(path, f"{name}-worker").acquire(timeout=LIMIT_S)
        for other in content.SERVICES:
            if other != name:
                self.contend(self.applications[other].Lock(path, f"{other}-worker"))
        harness.until(lambda: len(client.get_children(path)) >= len(content.SERVICES), LIMIT_S, "the others wait")
        return self.describe(name)

    def delete_subtree(self, name: str, path: str) -> dict[str, object]:
        """Makes an application delete a subtree. Returns who did it, and the number of znodes."""
        client = self.applications[name]
        self.wait_for_backup()
        paths = [found for found in content.znodes() if f"{found}/".startswith(f"{path}/")]
        for reply in [client.delete_async(found) for found in reversed(paths)]:
            reply.get(timeout=LIMIT_S)
        return {**self.describe(name), "znodes": len(paths)}

    def _populate(self) -> None:
        znodes = list(content.znodes().items())
        for start in range(0, len(znodes), _BATCH):
            transaction = self.root.transaction()
            for path, data in znodes[start : start + _BATCH]:
                transaction.create(path, data)
            assert all(isinstance(result, str) for result in transaction.commit())
        owner = make_digest_acl("billing", password("billing"), all=True)
        self.root.set_acls(content.GUARDED, [owner, make_acl("ip", HOSTS["billing"], read=True)])
        oxkeeper("shell", "--connect", self.ensemble.hosts, "setquota", "-n", 1000, content.LIMITED).ok()

    def command_options(self) -> list[str]:
        """The options with which a command such as `oxkeeper status` reaches this ensemble as the super user."""
        return ["--connect", self.ensemble.hosts, "--admin", admin_addresses(self.ensemble), f"--auth=digest:{SUPER}"]

    def _start_applications(self) -> None:
        self.applications = {name: self.connect(name, first) for first, name in enumerate(HOSTS)}
        self.sessions = {name: hex(client.client_id[0]) for name, client in self.applications.items()}
        for number, replica in enumerate(content.REPLICAS, 1):
            self._run_clickhouse(self.applications[f"clickhouse-{number}"], replica)
            self._run_broker(f"kafka-{number}", number)
        for service in content.SERVICES:
            self._run_service(service)

    def _run_clickhouse(self, client: KazooClient, replica: str) -> None:
        tables = [content.table_path(shard, table) for shard in content.SHARDS for table in content.TABLES]
        for table in tables:
            client.create(f"{table}/replicas/{replica}/is_active", b"pid: 4711", ephemeral=True)
        client.ChildrenWatch("/clickhouse/task_queue/ddl", lambda _: None)
        numbers = itertools.count()

        def insert() -> None:
            table, number = random.choices(tables, weights=range(len(tables), 0, -1))[0], next(numbers)
            text = f"format version: 4\nsource replica: {replica}\nget\n202601_{number}_{number}_0\n"
            entry = client.create(f"{table}/log/log-", text.encode(), sequence=True)
            client.get_children(f"{table}/log")
            client.get(entry)
            client.set(f"{table}/replicas/{replica}/log_pointer", b"%d" % number)
            client.delete(entry)

        self.repeat(0.25 / self._pace, insert)

    def _run_broker(self, name: str, number: int) -> None:
        client = self.applications[name]
        broker = {"version": 5, "host": HOSTS[name], "port": 9092, "endpoints": [f"PLAINTEXT://{HOSTS[name]}:9092"]}
        client.create(f"/kafka/brokers/ids/{number}", content.as_json(broker), ephemeral=True)
        client.ChildrenWatch("/kafka/brokers/ids", lambda _: None)
        for topic in content.TOPICS:
            client.DataWatch(f"/kafka/brokers/topics/{topic}", lambda *_: None)

        def read_state() -> None:
            client.get(f"/kafka/brokers/topics/{random.choice(content.TOPICS)}/partitions/{random.randrange(4)}/state")

        self.repeat(0.1 / self._pace, read_state)

    def _run_service(self, name: str) -> None:
        client = self.applications[name]
        instance = content.as_json({"name": name, "address": HOSTS[name], "port": 8443, "serviceType": "DYNAMIC"})
        client.create(f"/services/{name}/instances/{name}-1", instance, ephemeral=True)
        client.DataWatch(f"/config/{name}/settings", lambda *_: None)
        for other in content.SERVICES:
            client.ChildrenWatch(f"/services/{other}/instances", lambda _: None)
        self.contend(client.Lock("/election/scheduler", f"{name}-1"))

        def read_configuration() -> None:
            client.get(f"/config/{name}/flags/rollout/percent")
            client.get_children(f"/services/{random.choice(content.SERVICES)}/instances")

        def run_job() -> None:
            with client.Lock(lock, f"{name}-worker"):
                job = client.create("/jobs/queue/job-", content.as_json({"owner": name}), sequence=True)
                self._stopped.wait(random.uniform(0.5, 2))
                client.delete(job)

        lock = content.LOCKS[content.SERVICES.index(name)]
        self.repeat(0.2 / self._pace, read_configuration)
        self.repeat(1 / self._pace, run_job)

    def contend(self, lock: Any) -> None:
        """Joins the queue of a lock in the background, and keeps the lock when it gets it."""

        def acquire() -> None:
            lock.acquire()
            self._stopped.wait()

        self.repeat(0.01, acquire)

    def repeat(self, pause_s: float, step: Callable[[], object]) -> None:
        """Repeats `step` in the background until the ensemble ends, with pauses of about `pause_s`."""

        def run() -> None:
            while not self._stopped.wait(pause_s * random.uniform(0.5, 1.5)):
                # Like real applications, these carry on after an election or an outage.
                with contextlib.suppress(KazooException, KazooTimeoutError):
                    step()

        self._threads.append(threading.Thread(target=run, daemon=True))
        self._threads[-1].start()
