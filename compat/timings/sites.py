"""The sizes of a run, and the servers and links on which its rows are measured."""

import contextlib
import http.client
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from compat.console.processes import SUPER
from compat.support import harness, rawclient, servers
from compat.support.counting_link import CountingLink

APACHE = "apache-3.10.0"
#: The title of a baseline in which Apache ZooKeeper's server does the same work.
APACHE_SERVER = "Apache 3.10.0"
AS_SUPER_USER = ("--auth", f"digest:{SUPER}")
#: The benchmark's own sessions send no pings.
SESSION_TIMEOUT_MS = 3_600_000
_LINK_DELAY_S = 0.001


@dataclass(frozen=True)
class Plan:
    """`large` is the number of znodes in a large input, and `cap_s` the time after which a command is ended."""

    directory: Path
    large: int
    cap_s: float

    @property
    def small(self) -> int:
        return self.large // 10


@dataclass(frozen=True)
class Site:
    """Running servers. Measured clients reach the first one at `address`, which passes `link` if there is one."""

    group: harness.Ensemble
    directory: Path
    cap_s: float
    link: CountingLink | None
    address: str

    @property
    def server(self) -> harness.Server:
        return self.group[0]

    @property
    def flags(self) -> list[object]:
        """The flags that direct an operator's command to the first server."""
        return ["--connect", self.address, "--admin", self.server.settings["admin.serverPort"]]

    def describe(self, what: object) -> str:
        return f"{what}, 1 ms link" if self.link else str(what)

    def connect(self, *, is_direct: bool = False) -> rawclient.Client:
        """Opens a session. Sessions that prepare or check a row are direct, so that the link does not count them."""
        port = self.server.client_port if is_direct else int(self.address.rpartition(":")[2])
        return servers.connect(port, timeout_ms=SESSION_TIMEOUT_MS)

    def request(self, port_setting: str, path: str, body: bytes | None = None) -> bytes:
        """Makes an HTTP request as the super user, to the port in this setting. With a body, it is a POST."""
        connection = http.client.HTTPConnection("127.0.0.1", self.server.settings[port_setting], servers.LIMIT_S)
        with contextlib.closing(connection):
            connection.request("GET" if body is None else "POST", path, body, {"Authorization": f"digest {SUPER}"})
            response = connection.getresponse()
            answer = response.read()
        assert response.status == 200, f"{path} has status {response.status}: {answer[:200]!r}"
        return answer


@contextlib.contextmanager
def running(
    plan: Plan,
    kind: str = "oxkeeper",
    *,
    link: CountingLink | None = None,
    members: int = 1,
    settings: Mapping[str, object] | None = None,
    jvm_flags: Sequence[str] = (),
) -> Iterator[Site]:
    """Starts new servers with production settings and a super user, and removes them and their files afterwards."""
    directory = Path(tempfile.mkdtemp(dir=plan.directory))
    with harness.borrowed_ports():
        common = {"maxSessionTimeout": SESSION_TIMEOUT_MS, "admin.serverAddress": "127.0.0.1"}
        # Apache ZooKeeper's AdminServer slows its start, so only the rows that use it turn it on.
        common["admin.enableServer"] = "false" if kind == APACHE else "true"
        group = servers.production(kind, directory, {**common, **(settings or {})}, members)
        digest = rawclient.digest_id(SUPER.encode())
        for server in group:
            server.settings["admin.serverPort"] = harness.free_port()
            server.jvm_flags += [f"-Dzookeeper.DigestAuthenticationProvider.superDigest={digest}", *jvm_flags]
        try:
            group.start(servers.LIMIT_S)
            address = link.to(group[0].client_port) if link else group[0].address
            yield Site(group, directory, plan.cap_s, link, address)
        finally:
            group.kill_all()
            shutil.rmtree(directory)


def network(is_delayed: bool) -> contextlib.AbstractContextManager[CountingLink | None]:
    """Provides a link that adds 1 ms to each round trip, or None for plain loopback."""
    return CountingLink(_LINK_DELAY_S) if is_delayed else contextlib.nullcontext()
