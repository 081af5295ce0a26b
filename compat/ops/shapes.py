"""The usual shapes of an ensemble, as real servers on loopback addresses."""

import socket
import ssl
import subprocess
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from compat.support import harness
from compat.support import rawclient as wire

OURS, APACHE = "oxkeeper", "apache-3.9.7"


class Layout(Enum):
    """Where the members are, and how their configuration gives the client ports."""

    #: One server without server.N lines.
    STANDALONE = 1
    #: One host. The server.N lines have the client ports.
    PORTS_IN_LINES = 2
    #: The same lines in a dynamic configuration file, with reconfig enabled.
    DYNAMIC_FILE = 3
    #: The zoo.cfg of ZooKeeper's guide: a host for each member, one clientPort, plain server.N lines.
    CLASSIC = 4
    #: Like CLASSIC, but all members share a host, so each has its own clientPort.
    CLASSIC_ONE_HOST = 5
    #: Like CLASSIC, but the clientPort differs from host to host.
    CLASSIC_OTHER_PORTS = 6


@dataclass(frozen=True)
class Shape:
    layout: Layout
    #: The value of 4lw.commands.whitelist; None for the default.
    whitelist: str | None = None
    admin: bool = False
    tls_only: bool = False
    observer: bool = False
    #: Further lines of zoo.cfg.
    extra: tuple[str, ...] = ()

    @property
    def one_seed_finds_all(self) -> bool:
        return self.layout not in (Layout.CLASSIC_ONE_HOST, Layout.CLASSIC_OTHER_PORTS)

    @property
    def lists_clients(self) -> bool:
        return self.admin or self.whitelist == "*"


class Member(harness.Server):
    """A server of a `Site`."""

    def __init__(self, site: Site, kind: str, sid: int) -> None:
        super().__init__(kind, site.directory / f"server{sid}", sid)
        self.site = site
        self.admin_port = harness.free_port()
        self.jvm_flags = [f"-Dzookeeper.DigestAuthenticationProvider.superDigest={wire.SUPER_DIGEST}"]

    @property
    def address(self) -> str:
        return f"{self.host}:{self.client_port}"

    def member_line(self) -> str:
        line = f"server.{self.sid}={self.host}:{self.quorum_port}:{self.election_port}:{self.role}"
        return f"{line};{self.address}" if self.site.has_ports_in_lines else line

    def config_text(self) -> str:
        shape = self.site.shape
        # The limits are long, so that a busy machine causes no elections.
        lines = ["tickTime=200", "initLimit=150", "syncLimit=100", "maxSessionTimeout=60000", "preAllocSize=64"]
        lines += [f"dataDir={self.data}", "autopurge.purgeInterval=1", *shape.extra]
        lines.append(f"admin.enableServer={str(shape.admin).lower()}")
        if shape.admin:
            lines += [f"admin.serverAddress={self.host}", f"admin.serverPort={self.admin_port}"]
        if shape.whitelist:
            lines.append(f"4lw.commands.whitelist={shape.whitelist}")
        if shape.tls_only:
            lines += [f"secureClientPortAddress={self.host}", f"secureClientPort={self.client_port}"]
            lines += [f"ssl.keyStore.location={self.site.identity}", f"ssl.trustStore.location={self.site.ca}"]
            lines += ["serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"]
        elif not self.site.has_ports_in_lines:
            lines += [f"clientPortAddress={self.host}", f"clientPort={self.client_port}"]
        members = [member.member_line() for member in self.site.members]
        if shape.layout is Layout.DYNAMIC_FILE:
            dynamic = self.directory / "zoo.cfg.dynamic"
            dynamic.write_text("\n".join(members) + "\n")
            lines += ["reconfigEnabled=true", f"dynamicConfigFile={dynamic}"]
        elif shape.layout is not Layout.STANDALONE:
            lines += members
        return "\n".join(lines) + "\n"

    def srvr(self) -> dict[str, str]:
        try:
            with self.site.secure(socket.create_connection((self.host, self.client_port), 3), self.host) as link:
                link.sendall(b"srvr")
                answer = link.makefile().read()
        except OSError:
            return {}
        pairs = (line.partition(": ") for line in answer.splitlines())
        return {key: value for key, _, value in pairs} if "Mode:" in answer else {}


class Site:
    """Servers in one shape. The members have the `kinds` in turn."""

    def __init__(self, shape: Shape, kinds: tuple[str, ...], directory: Path) -> None:
        self.shape, self.directory = shape, directory
        self.has_ports_in_lines = shape.layout in (Layout.PORTS_IN_LINES, Layout.DYNAMIC_FILE)
        self.ca, self.identity = directory / "ca.pem", directory / "127.0.0.1.pem"
        count = 1 if shape.layout is Layout.STANDALONE else 3 + shape.observer
        self.members = [Member(self, kinds[index % len(kinds)], index + 1) for index in range(count)]
        self.voters = self.members[:3]
        if shape.observer:
            self.members[3].role = "observer"
        for member in self.members:
            if shape.layout in (Layout.CLASSIC, Layout.CLASSIC_OTHER_PORTS):
                member.host = f"127.0.0.{member.sid}"
            if shape.layout is Layout.CLASSIC:
                first = self.members[0]
                member.client_port, member.admin_port = first.client_port, first.admin_port
                member.quorum_port, member.election_port = first.quorum_port, first.election_port
        if shape.tls_only:
            for words in (["ca"], ["server", *dict.fromkeys(member.host for member in self.members)]):
                command = [str(harness.binary()), "certs", *words, "--dir", str(directory)]
                subprocess.run(command, check=True, capture_output=True)

    def start(self) -> Site:
        for member in self.members:
            member.start()
        for member in self.members:
            member.wait_serving(120)
        return self

    def secure(self, link: socket.socket, host: str) -> socket.socket:
        """Wraps a connection in TLS if the client ports need it."""
        if not self.shape.tls_only:
            return link
        context = ssl.create_default_context(cafile=self.ca)
        context.load_cert_chain(self.identity)
        return context.wrap_socket(link, server_hostname=host)

    def flags(self, seeds: list[Member] | None = None) -> list[str]:
        """The flags with which any command reaches `seeds`, or all members."""
        tls = ["--ca", str(self.ca), "--cert", str(self.identity)] if self.shape.tls_only else []
        return ["--connect", ",".join(member.address for member in seeds or self.members), *tls]

    def inspect_flags(self, seeds: list[Member] | None = None) -> list[str]:
        """The same for the commands that also ask AdminServers."""
        admins = ",".join(f"{member.host}:{member.admin_port}" for member in self.members)
        return [*self.flags(seeds), "--admin", admins, "--timeout", "20s"]
