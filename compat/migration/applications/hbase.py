"""Apache HBase in distributed mode: two masters and two region servers, with a local directory in place of HDFS."""

import time
from contextlib import suppress
from pathlib import Path
from xml.sax.saxutils import escape

from kazoo.exceptions import NoNodeError

from compat.migration.applications.jvm import Jvm
from compat.migration.applications.kafka import LOGGING
from compat.migration.applications.migration import PATIENCE_S, viewer
from compat.support.harness import Ensemble, free_port, until

ROOT = "/hbase"
#: How long the client writes in each stage of a migration.
STAGE_S = 5

MASTER = ["org.apache.hadoop.hbase.master.HMaster", "start"]
REGION_SERVER = ["org.apache.hadoop.hbase.regionserver.HRegionServer", "start"]
#: The packages of the JDK whose internals HBase uses.
OPENED_PACKAGES = ["java.lang", "java.lang.reflect", "java.nio", "jdk.internal.misc", "jdk.internal.ref", "sun.nio.ch"]

SETTINGS = {
    "hbase.cluster.distributed": "true",
    # The servers listen only on loopback, and have no web pages.
    "hbase.master.hostname": "localhost",
    "hbase.master.ipc.address": "127.0.0.1",
    "hbase.master.info.port": "-1",
    "hbase.unsafe.regionserver.hostname": "localhost",
    "hbase.regionserver.ipc.address": "127.0.0.1",
    "hbase.regionserver.info.port": "-1",
    # Hadoop's default local file system ignores flushes, so a killed server would lose the end of its log.
    "fs.file.impl": "org.apache.hadoop.fs.RawLocalFileSystem",
    "hbase.wal.provider": "filesystem",
    "hbase.unsafe.stream.capability.enforce": "false",
    # The master waits for both region servers, so that each of them gets regions of the first table.
    "hbase.master.wait.on.regionservers.mintostart": "2",
    "hbase.master.wait.on.regionservers.maxtostart": "2",
    # The client retries often, so that it continues soon after a failover.
    "hbase.client.pause": "20",
    "hbase.client.retries.number": "60",
}


class Process(Jvm):
    """A master, a region server or the client, with its own hbase-site.xml."""

    def __init__(self, directory: Path, name: str, main: list[str], classpath: str, hosts: str) -> None:
        self.port = free_port()
        home = directory / name
        home.mkdir()
        settings = SETTINGS | {
            "hbase.zookeeper.quorum": hosts,
            "hbase.rootdir": f"file://{directory}/hbase",
            "hbase.tmp.dir": str(home),
            "hbase.master.port": str(self.port),
            "hbase.regionserver.port": str(self.port),
        }
        properties = "".join(
            f"<property><name>{key}</name><value>{escape(value)}</value></property>\n"
            for key, value in settings.items()
        )
        (home / "hbase-site.xml").write_text(f"<configuration>\n{properties}</configuration>\n")
        (home / "log4j.properties").write_text(LOGGING)
        flags = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED_PACKAGES]
        super().__init__(directory, name, [*flags, "-cp", f"{home}:{classpath}", *main], heap_mib=512)


class HBase:
    def __init__(self, directory: Path, classpath: str, group: Ensemble) -> None:
        def process(name: str, main: list[str]) -> Process:
            return Process(directory, name, main, classpath, group.hosts)

        self.viewer = viewer(group)
        self.master = process("master", MASTER)
        self.backup_master = process("backup-master", MASTER)
        self.region_servers = [process(f"region-server-{number}", REGION_SERVER) for number in range(2)]
        self.load = process("load", ["HbaseLoad"])
        self.processes = [self.master, self.backup_master, *self.region_servers, self.load]
        #: The session with which each running server has registered.
        self.registered: dict[Process, int] = {}

    def start(self) -> None:
        for server in (self.master, *self.region_servers):
            server.start()
        self.wait_registered(self.master, "master")
        self.backup_master.start()
        self.wait_registered(self.backup_master, f"backup-masters/localhost,{self.backup_master.port},")
        for server in self.region_servers:
            self.wait_registered(server, f"rs/localhost,{server.port},")
        self.load.start()

    def wait_registered(self, server: Process, prefix: str) -> None:
        """Waits for the server's znode, whose path starts with `prefix`, and records its session."""

        def session() -> int | None:
            assert server.process.poll() is None, f"{server.name} has ended: {server.tail()}"
            return next((self.owner(path) for path in self.server_znodes() if path.startswith(prefix)), None)

        self.registered[server] = until(session, PATIENCE_S, f"{server.name} registers")

    def server_znodes(self) -> list[str]:
        """The paths of the ephemeral znodes of masters and region servers, relative to HBase's root."""
        paths = ["master"]
        for parent in ("backup-masters", "rs"):
            with suppress(NoNodeError):
                names = self.viewer.retry(self.viewer.get_children, f"{ROOT}/{parent}")
                paths += [f"{parent}/{name}" for name in names]
        return paths

    def owner(self, path: str) -> int | None:
        """The session that owns one of HBase's znodes, or None if the znode does not exist."""
        stat = self.viewer.retry(self.viewer.exists, f"{ROOT}/{path}")
        return stat.ephemeralOwner if stat else None

    def sessions(self) -> set[int | None]:
        return {self.owner(path) for path in self.server_znodes()}

    def servers_of(self, table: str) -> set[Process]:
        """The region servers that have regions of this table."""
        ports = self.load.ask(f"ports {table}").split()
        return {server for server in self.region_servers if str(server.port) in ports}

    def kill(self, server: Process) -> None:
        server.end()
        del self.registered[server]

    def work(self, stage: int) -> None:
        """Creates a table in each stage of a migration."""
        print(" ", self.load.ask(f"table stage-{stage}"), flush=True)
        time.sleep(STAGE_S)

    def end(self) -> tuple[dict[str, str], list[str]]:
        """Stops the writes and reads all rows. Returns the client's figures and the problems."""
        figures = dict(pair.split("=") for pair in self.load.ask("end").split("; "))
        problems = [f"rows {name}: {figures[name]}" for name in ("lost", "unexpected") if figures[name] != "0"]
        if self.sessions() != set(self.registered.values()):
            problems.append("the registered sessions are not those of the running servers")
        return figures, problems
