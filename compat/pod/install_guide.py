"""Follows docs/install.md as printed, on any kind of test host."""

import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from compat.support.harness import until
from compat.support.manual import blocks

NAMES = ("zk1", "zk2", "zk3")


class Host(Protocol):
    """A host on which commands run as root, in /root."""

    name: str
    root: Path

    def run(self, script: str) -> subprocess.CompletedProcess[str]: ...

    def do(self, script: str) -> str: ...


def try_the_tarball(host: Host) -> None:
    """Starts a server from the unpacked tarball, and checks that a write survives its restart."""
    (commands,) = blocks("install.md", "Tarball")
    assert "\nworld\n" in host.do(commands)
    again = host.do("cd oxkeeper-*/\nbin/zkServer.sh start\nbin/zkCli.sh get /hello\nbin/zkServer.sh stop")
    assert "\nworld\n" in again, again


def start_ensemble(hosts: Sequence[Host], tls: bool) -> str:
    """Configures, starts and uses three hosts that have Oxkeeper installed. Returns the client's `export` lines."""
    my_id, configuration = blocks("install.md", "1. Configure each host")
    (use,) = blocks("install.md", "4. Use the ensemble")
    if tls:
        certificates, configuration, use = blocks("install.md", "The same ensemble with TLS")
        hosts[0].do(certificates)
        for host in hosts[1:]:
            for file in ("ca.pem", f"{host.name}.pem"):
                shutil.copy(hosts[0].root / "root" / file, host.root / "root")
    for number, host in enumerate(hosts, 1):
        host.do(my_id.replace("echo 1", f"echo {number}") + configuration)
        # The page announces warnings, which have the exit code 1.
        check = host.run(*blocks("install.md", "2. Check the configuration"))
        assert check.returncode in (0, 1) and check.stdout, check
    for host in hosts:
        host.do(*blocks("install.md", "3. Start the servers"))
    exports = "".join(line for line in use.splitlines(keepends=True) if line.startswith("export "))
    wait_for_ensemble(hosts[0], exports)
    assert hosts[0].do(use).endswith("world\n")
    return exports


def wait_for_ensemble(host: Host, exports: str) -> None:
    """Waits until `oxkeeper status` shows a leader and two followers."""

    def status() -> str:
        return host.run(f"{exports}oxkeeper status").stdout

    until(lambda: len(re.findall(r"^\d .* (leader|follower) ", status(), re.MULTILINE)) == 3, 60, status)
