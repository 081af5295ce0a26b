"""Clean Debian machines for the tests of the packages.

A machine is a root file system from debootstrap under a writable layer, booted with systemd by systemd-nspawn. It has
no checkout, and its network namespace reaches only the other machines. Root file systems are cached.
"""

import fcntl
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

from compat.pod import pods
from compat.support.harness import until

CACHE = (pods.COMPAT / ".cache").resolve() / "roots"
SUITE = "bookworm"
BASE = "systemd,systemd-sysv,dbus,sudo,adduser,libgssapi-krb5-2,python3-venv,python3-pytest,python3-kazoo"
#: Where a machine sees the files of the release.
RELEASE = "/mnt/release"
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"}


def impossible() -> str | None:
    """Why machines cannot be booted here, or None."""
    for program in ("debootstrap", "systemd-nspawn", "nsenter"):
        if not shutil.which(program):
            return f"{program} is not installed"
    return pods.impossible()


def _cached(name: str, wanted: str, make: Callable[[Path], None]) -> Path:
    """Returns a directory of the cache. Calls `make` unless it has filled the directory for the same `wanted`."""
    CACHE.mkdir(parents=True, exist_ok=True)
    directory, stamp = CACHE / name, CACHE / f"{name}.txt"
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text() != wanted:
            if directory.exists():
                shutil.rmtree(directory)
            make(directory)
            stamp.write_text(wanted)
    return directory


def base() -> Path:
    """A minimal Debian with systemd and Python."""

    def make(directory: Path) -> None:
        # The mounts of debootstrap end with its mount namespace, even if it is killed.
        options = ["--variant=minbase", f"--include={BASE}"]
        pods.run("unshare", "--mount", "debootstrap", *options, SUITE, directory, limit=1200)

    return _cached("base", f"{SUITE} {BASE}", make)


def base_with(*packages: str) -> Path:
    """The base system with these Debian packages installed."""

    def make(directory: Path) -> None:
        pods.run("cp", "-a", base(), directory, limit=300)
        shutil.copy("/etc/hosts", directory / "etc/hosts")
        install = "apt-get update && apt-get install -y --no-install-recommends " + " ".join(packages)
        # Nothing boots, and policy-rc.d keeps the packages from starting a service.
        policy = directory / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        isolated = ["unshare", "--mount", "--pid", "--fork", f"--root={directory}", "--mount-proc"]
        pods.run(*isolated, "sh", "-c", install, limit=1200, env=ENVIRONMENT)
        policy.unlink()

    return _cached(packages[0], f"{SUITE} {BASE} {packages}", make)


def _systemd_control_groups() -> list[Path]:
    """This process's control groups in the hierarchies that systemd manages."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if Path("/sys/fs/cgroup/cgroup.controllers").exists():
        return [Path(f"/sys/fs/cgroup{groups['']}")]
    mounts = {"name=systemd": Path("/sys/fs/cgroup/systemd"), "": Path("/sys/fs/cgroup/unified")}
    return [Path(f"{mount}{groups[name]}") for name, mount in mounts.items() if mount.exists()]


class Machine:
    """A booted machine on the network of `node`.

    `mounts` maps its paths to read-only directories of the host, and `shared` to directories that it may write.
    """

    def __init__(
        self, node: pods.Node, name: str, root: Path, mounts: Mapping[str, Path], shared: Mapping[str, Path]
    ) -> None:
        self.name = name
        self._node, self._mounts, self._shared = node, mounts, shared
        self._id = node.next_name(name)
        self._network = pods.Pod(node, name, None, command=["init"], user="0:0", domain="").place()
        self.address: str = self._network.address
        #: The network namespace of the bridge between the machines, from which a client can reach all of them.
        self.switch = Path("/run/netns", node.name)
        #: The machine's file system, as the host sees it.
        self.root: Path = node.overlay(root, self._id)
        for file in ("hosts", "resolv.conf"):
            shutil.copy(self._network.directory / file, self.root / "etc" / file)
        (self.root / "etc/hostname").write_text(f"{name}\n")
        # Each systemd needs a control group of its own.
        self._groups = [group / self._id for group in _systemd_control_groups()]
        for group in self._groups:
            group.mkdir()
        self._process: subprocess.Popen[bytes] | None = None
        self._init = 0

    def __repr__(self) -> str:
        return self.name

    def boot(self) -> None:
        """Boots, and waits until systemd has started all enabled units."""
        join = "".join(f"echo $$ >{group}/cgroup.procs; " for group in self._groups)
        command = ["sh", "-ec", f'{join}exec "$@"', "sh", "systemd-nspawn", "--boot", "--register=no", "--keep-unit"]
        command += ["--resolv-conf=off", "--link-journal=no", "--console=pipe", f"--directory={self.root}"]
        command += [f"--machine={self._id}", f"--network-namespace-path=/run/netns/{self._network.namespace}"]
        command += [f"--bind-ro={source}:{place}" for place, source in self._mounts.items()]
        command += [f"--bind={source}:{place}" for place, source in self._shared.items()]
        console = self._network.directory / "console"
        with console.open("wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._process = process

        def has_booted() -> bool:
            assert process.poll() is None, console.read_text()
            for child in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split():
                self._init = int(child)
                if self._is_systemd():
                    return self.run("systemctl is-system-running --wait").stdout.strip() in ("running", "degraded")
            return False

        until(has_booted, 90, console.read_text)

    def _is_systemd(self) -> bool:
        try:
            return Path(f"/proc/{self._init}/comm").read_text() == "systemd\n"
        except OSError:
            return False

    def power_off(self) -> None:
        """Shuts down in order, or by force if that takes too long."""
        if self._process:
            self._process.terminate()
            try:
                self._process.wait(40)
            except subprocess.TimeoutExpired:
                if self._is_systemd():
                    os.kill(self._init, signal.SIGKILL)
                self._process.kill()
                self._process.wait()
            self._process = None

    def close(self) -> None:
        """Powers off, and removes the mount, the network and the control groups."""
        self.power_off()
        self._node.unmount(self.root)
        self._network.unplace()
        for group in self._groups:
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)

    def run(self, script: str, limit: float = 120) -> subprocess.CompletedProcess[str]:
        """Runs commands as root in /root, until one fails."""
        command = ["nsenter", "--all", f"--target={self._init}", "bash", "-ec", f"cd /root\n{script}"]
        return subprocess.run(
            command, capture_output=True, text=True, timeout=limit, stdin=subprocess.DEVNULL, env=ENVIRONMENT
        )

    def do(self, script: str, limit: float = 120) -> str:
        """Like `run`, but the commands must succeed. Returns their output."""
        ended = self.run(script, limit)
        if ended.returncode:
            journal = self.run("journalctl --no-pager -n 30 -u oxkeeper").stdout
            raise AssertionError(f"{self}:\n{script}\n{ended.stdout}{ended.stderr}\n{journal}")
        return ended.stdout
