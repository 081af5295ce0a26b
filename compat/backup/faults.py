"""Faults that end or endanger a backup, and the places where each must show."""

import contextlib
import http.server
import re
import shutil
import subprocess
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from kazoo.client import KazooClient

from compat.backup.s3 import CREDENTIALS
from compat.backup.site import LIMIT_S, Backup, Ensemble, Server
from compat.support import harness
from compat.support.commands import environment, oxkeeper

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class FaultyBucket(http.server.ThreadingHTTPServer):
    """An S3 bucket in memory. The requests whose `METHOD KEY` matches a pattern hang or are denied."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", harness.free_port()), _Request)
        self.objects: dict[str, bytes] = {}
        self.hangs: str | None = None
        self.denies: str | None = None
        #: Whether the next copy of a manifest, which ends an upload, deletes all objects.
        self.empties = False
        #: The monotonic time of the first request that hung, was denied or emptied the bucket.
        self.first_hit: float | None = None
        self.closed = threading.Event()


class _Request(http.server.BaseHTTPRequestHandler):
    server: FaultyBucket

    def do_GET(self) -> None:
        url, bucket = urllib.parse.urlsplit(self.path), self.server
        key = url.path.removeprefix("/b/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        hangs, is_denied = (it and re.match(it, f"{self.command} {key}") for it in (bucket.hangs, bucket.denies))
        if hangs or is_denied:
            bucket.first_hit = bucket.first_hit or time.monotonic()
        if hangs:
            bucket.closed.wait()
            return
        code, reply = (403, b"") if is_denied else self.apply(key, dict(urllib.parse.parse_qsl(url.query)), body)
        with contextlib.suppress(ConnectionError):
            self.send_response(code)
            self.send_header("Content-Length", str(len(reply)))
            self.send_header("ETag", '"1"')
            self.send_header("Last-Modified", self.date_time_string())
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else reply)

    do_HEAD = do_PUT = do_DELETE = do_GET  # noqa: N815  (the base class looks for these names)

    def apply(self, key: str, query: dict[str, str], body: bytes) -> tuple[int, bytes]:
        objects = self.server.objects
        if self.command == "PUT":
            if "If-None-Match" in self.headers and objects.setdefault(key, body) is not body:
                return 412, b""
            objects[key] = body
            if self.server.empties and key.endswith("/manifest.json"):
                self.server.empties, self.server.first_hit = False, time.monotonic()
                objects.clear()
            return 200, b""
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if "list-type" not in query:
            found = objects.get(key)
            return (404, b"") if found is None else (200, found)
        prefix, entries = query.get("prefix", ""), set()
        for name, content in objects.copy().items():
            if name.startswith(prefix) and name > query.get("start-after", ""):
                folder, slash, _ = name.removeprefix(prefix).partition("/")
                details = f"<Size>{len(content)}</Size><LastModified>2020-01-01T00:00:00Z</LastModified>"
                entries.add(
                    f"<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"
                    if slash and "delimiter" in query
                    else f"<Contents><Key>{name}</Key>{details}</Contents>"
                )
        return 200, f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode()

    def log_message(self, *_: object) -> None:
        pass


@dataclass(frozen=True)
class Fault:
    """A fault, and regular expressions for the reports that name it. None means that there can be no such report."""

    inject: Callable[[Scene], object]
    log: str | None
    status: str | None
    #: A metric that must be above 0. None means that the series must disappear.
    metric: str | None
    alert: str
    in_folder: bool = False
    #: Whether snapshots and prunes are due every few intervals. The fault then begins with the first failed request.
    is_scheduled: bool = False
    #: Whether the fault is there from the start, so that the backup never becomes restorable.
    is_initial: bool = False
    #: `all` members, the `first` member, or one `sidecar` that runs `oxkeeper backup run`.
    uploaders: str = "all"


class Scene:
    """Three servers with a backup, to which one fault happens."""

    def __init__(self, fault: Fault, directory: Path, interval_ms: int) -> None:
        self.fault, self.directory, self.interval_ms = fault, directory, interval_ms
        self.bucket = FaultyBucket()
        in_bucket = Backup("s3://b/zk", f"http://127.0.0.1:{self.bucket.server_port}", CREDENTIALS)
        self.backup = Backup(str(directory / "mount/zk")) if fault.in_folder else in_bucket
        self.group = Ensemble(["oxkeeper"] * 3, directory, {"syncLimit": 20})
        self.metrics_ports = [harness.free_port() for _ in self.group]
        # An unused port keeps `status` from looking for an AdminServer at port 8080.
        self.sidecar_port, self.unused_port = harness.free_port(), harness.free_port()
        self.client = KazooClient(self.group[2].address, timeout=LIMIT_S)
        self._log_starts = [0, 0, 0]
        for server, port in zip(self.group, self.metrics_ports, strict=True):
            self._configure(server, port)

    def _configure(self, server: Server, metrics_port: int) -> None:
        server.variables = self.backup.variables
        server.settings |= {
            "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            "metricsProvider.httpHost": "127.0.0.1",
            "metricsProvider.httpPort": metrics_port,
        }
        if self.fault.uploaders == "all" or (self.fault.uploaders, server.sid) == ("first", 1):
            often = f"{4 * self.interval_ms}ms" if self.fault.is_scheduled else None
            server.settings |= self.backup.settings(
                interval=f"{self.interval_ms}ms", snapshotInterval=often, retention=often, verifyInterval=often
            )

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Starts everything, and waits for a verified backup unless the fault prevents one."""
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.bucket)
            threading.Thread(target=self.bucket.serve_forever, args=(0.1,), daemon=True).start()
            for end in (self.bucket.shutdown, self.bucket.closed.set, self.group.kill_all):
                stack.callback(end)
            if self.fault.is_initial:
                self.fault.inject(self)
            self.group.start(LIMIT_S)
            self.client.start(LIMIT_S)
            stack.callback(self.client.close)
            stack.callback(self.client.stop)
            if self.fault.uploaders == "sidecar":
                self.sidecar = stack.enter_context(self._start_sidecar())
                stack.callback(self.sidecar.kill)
            if not self.fault.is_initial:
                harness.until(self._is_healthy, 2 * LIMIT_S, lambda: f"a healthy backup:\n{self.status()}")
            yield

    def _start_sidecar(self) -> subprocess.Popen[bytes]:
        words = ["backup", "run", "--config", str(self.group[0].config), *self.backup.flags]
        words += ["--interval", f"{self.interval_ms}ms", "--metrics", f"127.0.0.1:{self.sidecar_port}"]
        with (self.directory / "run.log").open("wb") as log:
            variables = environment(self.backup.variables)
            return subprocess.Popen([harness.binary(), *words], stdout=log, stderr=log, env=variables)

    def _is_healthy(self) -> bool:
        self.write()
        time.sleep(self.interval_ms / 5000)
        metrics = self.metrics()
        is_verified = re.search(r"verification_timestamp_seconds [1-9]", metrics)
        has_problem = re.search(r"backup_problem\S* 1", metrics)
        return bool(is_verified) and not has_problem and not re.search("backup (is|has)", self.status())

    def write(self) -> None:
        self.client.set_async("/", b"data")

    def inject(self) -> None:
        """Begins the fault. Earlier lines of the logs no longer count."""
        if not self.fault.is_initial:
            self._log_starts = [len(server.log_text()) for server in self.group]
            self.fault.inject(self)

    def status(self) -> str:
        return oxkeeper("status", "--connect", self.group.hosts, "--admin", self.unused_port, "--timeout", "20s").text

    def warnings(self) -> str:
        """The warnings and errors that the servers have logged since the fault."""
        logs = (server.log_text()[start:] for server, start in zip(self.group, self._log_starts, strict=True))
        return "\n".join(re.findall(r"(?:WARN|ERROR).*", "".join(logs)))

    def metrics(self) -> str:
        """The samples of the backup from all processes that run."""
        text = ""
        for port in [*self.metrics_ports, self.sidecar_port]:
            with contextlib.suppress(OSError), DIRECT.open(f"http://127.0.0.1:{port}/metrics", timeout=20) as reply:
                text += reply.read().decode()
        return "\n".join(re.findall(r"^backup_.*", text, re.MULTILINE))

    def checks(self) -> dict[str, Callable[[], object]]:
        """For each place that can report the fault, a function that says whether it does now."""
        log, status, metric = self.fault.log, self.fault.status, self.fault.metric
        checks: dict[str, Callable[[], object]] = {
            "metric": lambda: re.search(rf"({metric})\S* [1-9]", self.metrics()) if metric else not self.metrics()
        }
        if log:
            checks["log"] = lambda: re.search(log, self.warnings())
        if status:
            checks["status"] = lambda: re.search(status, self.status())
        return checks


def _delete_snapshot_part(scene: Scene) -> None:
    objects = scene.bucket.objects
    del objects[max(key for key in list(objects) if re.match(SNAPSHOT_PART, key))]


def _hang(requests: str) -> Callable[[Scene], None]:
    return lambda scene: setattr(scene.bucket, "hangs", requests)


def _deny(requests: str) -> Callable[[Scene], None]:
    return lambda scene: setattr(scene.bucket, "denies", requests)


SNAPSHOT_PART = r".*/snapshot\..*\.part"
FAULTS = {
    # A store that is emptied during an upload gets its manifest back, and has deleted objects instead.
    "emptied store": Fault(
        lambda scene: setattr(scene.bucket, "empties", True),
        "has lost",
        "has lost its earlier",
        "history_lost",
        "HistoryLost",
    ),
    "deleted object": Fault(
        _delete_snapshot_part, "missing", "is not restorable|damaged", "not_restorable|damaged", "NotRestorable|Damaged"
    ),
    "missing mount": Fault(
        lambda scene: shutil.move(scene.backup.folder, scene.directory / "unmounted"),
        "is not restorable",
        "is not restorable|has lost its earlier",
        "not_restorable|history_lost",
        "NotRestorable|HistoryLost",
        in_folder=True,
    ),
    "store too slow for a snapshot": Fault(
        _hang(f"PUT {SNAPSHOT_PART}"), "restor", "is not restorable", "not_restorable", "NotRestorable", is_initial=True
    ),
    "hanging store": Fault(_hang(".*"), "backup (is behind|has failed)", "backup is behind", "behind", "Stalled"),
    "store denies access": Fault(_deny(".*"), "backup has failed", "backup is behind", "behind", "Stalled"),
    "old snapshot": Fault(
        _deny(f"PUT {SNAPSHOT_PART}"),
        "needed a new snapshot",
        "has an old snapshot",
        "old_snapshot",
        "SnapshotOld",
        is_scheduled=True,
    ),
    "failing prune": Fault(
        _deny("DELETE (?!.*(manifest|probe))"),
        "[Pp]run",
        "not being pruned",
        "prune_failing",
        "PruneFailing",
        is_scheduled=True,
    ),
    # The other members know nothing of this backup, so only the alert can report that it has stopped.
    "only uploading member down": Fault(
        lambda scene: scene.group[0].kill(), None, None, None, "NoUploader", uploaders="first"
    ),
    "only backup run down": Fault(
        lambda scene: scene.sidecar.kill(), None, None, None, "NoUploader", uploaders="sidecar"
    ),
    "server of the only backup run down": Fault(
        lambda scene: scene.group[0].kill(), None, None, "waiting", "NoUploader", uploaders="sidecar"
    ),
}
