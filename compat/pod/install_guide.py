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


def start_generated_ensemble(hosts: Sequence[Host], later: Host) -> None:
    """Starts three hosts with the files of `oxkeeper init`, and adds a fourth. The operator works on the first."""
    operator = hosts[0]
    install, check, start = blocks("install.md", "Install it on each host")

    def set_up(host: Host) -> None:
        shutil.copytree(operator.root / "root/oxkeeper-init" / host.name, host.root / "root/oxkeeper-files")
        host.do(install)
        checked = host.run(check)
        assert checked.returncode in (0, 1) and checked.stdout, checked
        host.do(start)

    operator.do(*blocks("install.md", "Create the configuration"))
    for host in hosts:
        set_up(host)
    (use,) = blocks("install.md", "Connect to it")
    exports = use.splitlines(keepends=True)[0]
    wait_for_ensemble(operator, exports)
    assert operator.do(use).endswith("world\n")
    (copy,) = blocks("install.md", "Copying the present settings")
    operator.do(copy.replace("ssh zk1 ", ""))
    write, add = blocks("install.md", "Adding a member")
    operator.do(write.replace("ADDRESS", operator.do(f"getent ahostsv4 {later.name}").split()[0]))
    set_up(later)
    assert "4 of 4" in operator.do(exports + add)


def wait_for_ensemble(host: Host, exports: str) -> None:
    """Waits until `oxkeeper status` shows a leader and two followers."""

    def status() -> str:
        return host.run(f"{exports}oxkeeper status").stdout

    until(lambda: len(re.findall(r"^\d .* (leader|follower) ", status(), re.MULTILINE)) == 3, 60, status)
