"""Slow volumes that can lose power, and delayed links. The crate `oxkeeper-testbed` implements them.

Each one is a process that removes its mounts and ends when its input is closed, so also when the test is killed.
"""

import contextlib
import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from compat.support import harness
from compat.support.needs import needs

FILE_SYSTEMS = ("ext4", "xfs")
EXIT_LIMIT_S = 60
#: The bit of CAP_SYS_ADMIN among the capabilities of a process. Root lacks it in most containers.
MAY_MOUNT = 1 << 21


def program() -> Path:
    """$OXKEEPER_TESTBED, or else the program that `cargo xtask test` builds."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", harness.COMPAT.parent / "target"))
    return Path(os.environ.get("OXKEEPER_TESTBED", target / "quick/oxkeeper-testbed"))


@needs("root")
def unavailable(file_system: str) -> str | None:
    """Returns why this machine cannot have a slow volume with this file system, or None."""
    capabilities = int(Path("/proc/self/status").read_text().split("CapEff:")[1].split()[0], 16)
    if os.geteuid() != 0 or not capabilities & MAY_MOUNT:
        return "the slow volume needs root with the right to mount"
    for device in ("/dev/fuse", "/dev/loop-control"):
        try:
            os.close(os.open(device, os.O_RDWR))
        except OSError:
            return f"the slow volume needs {device}"
    # A kernel with modules loads the file system at its first mount.
    has_modules = Path("/lib/modules", os.uname().release).exists()
    if not has_modules and file_system not in Path("/proc/filesystems").read_text().split():
        return f"the slow volume needs a kernel with {file_system}"
    return None


@dataclass(frozen=True)
class Counters:
    """The requests that have reached a device. `zero_writes` are those of the `writes` that contain only zeros."""

    writes: int
    zero_writes: int
    written_bytes: int
    flushes: int

    def __sub__(self, earlier: Counters) -> Counters:
        return Counters(**{name: value - getattr(earlier, name) for name, value in vars(self).items()})


@dataclass(frozen=True)
class Loss:
    """The sectors that no flush had covered at a power cut, and how many of them were lost."""

    unflushed_sectors: int
    lost_sectors: int


class _Process:
    """A subcommand of the program, which answers each line of JSON with another."""

    def __init__(self, *arguments: object) -> None:
        if not program().exists():
            raise RuntimeError(f"{program()} is missing; run `cargo build --profile quick -p oxkeeper-testbed`")
        # Its own session keeps Ctrl-C from removing a volume before the servers on it have ended.
        self.process = subprocess.Popen(
            [program(), *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        self._receive()

    def _send(self, command: str, **fields: float) -> None:
        print(json.dumps({"command": command, **fields}), file=self.process.stdin, flush=True)

    def _receive(self) -> Any:
        assert self.process.stdout
        if line := self.process.stdout.readline():
            return json.loads(line)
        raise RuntimeError(f"{self.process.args!r} has ended with exit status {self.process.wait(EXIT_LIMIT_S)}")

    def _call(self, command: str, **fields: float) -> Any:
        self._send(command, **fields)
        return self._receive()

    def close(self) -> None:
        assert self.process.stdin and self.process.stdout
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.wait(EXIT_LIMIT_S)
        self.process.stdout.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Link(_Process):
    """Forwards each loopback port in `routes` to its target port, and adds `round_trip_ms` to an exchange."""

    def __init__(self, routes: Mapping[int, int], round_trip_ms: float = 1) -> None:
        pairs = (f"{port}:{target}" for port, target in routes.items())
        super().__init__("link", "--round-trip-us", round(round_trip_ms * 1000), *pairs)


@needs("root")
class Volume(_Process):
    """A new file system with a journal, mounted on `path`. Its device has no latency until `set_speed`."""

    def __init__(self, path: Path, file_system: str, size_mib: int = 1024, seed: int = 0) -> None:
        self.path = path
        super().__init__("volume", path, "--file-system", file_system, "--size-mib", size_mib, "--seed", seed)

    def set_speed(self, latency_ms: float = 0, sigma: float = 0, requests_per_s: int = 0, bytes_per_s: int = 0) -> None:
        """Sets the median latency, the sigma of its log-normal distribution, and the caps. A cap of 0 is none."""
        caps = {"requests_per_s": requests_per_s, "bytes_per_s": bytes_per_s}
        self._call("set_speed", latency_us=round(latency_ms * 1000), sigma=sigma, **caps)

    def counters(self) -> Counters:
        return Counters(**self._call("count"))

    def sync(self) -> None:
        """Makes everything durable that has been written to the file system."""
        subprocess.run(["sync", "--file-system", self.path], check=True)

    def close(self) -> None:
        super().close()
        if self.process.returncode < 0:
            # The program was killed before it could clean up.
            for mount in (self.path, f"{self.path}.device"):
                subprocess.run(["umount", "--lazy", "--quiet", mount], check=False)


def cut_power(volumes: Sequence[Volume], lost_share: float = 1) -> list[Loss]:
    """Cuts the power of all volumes at once. Each unflushed sector is lost with the probability `lost_share`.

    Requests hang from now on. Send SIGKILL to the processes that use the volumes, and then call `restart`. A process
    whose request hangs can only be reaped after that.
    """
    for volume in volumes:
        volume._send("cut", lost_share=lost_share)
    return [Loss(**volume._receive()) for volume in volumes]


def restart(volumes: Sequence[Volume]) -> None:
    """Mounts the file systems again, from the sectors that have survived `cut_power`."""
    for volume in volumes:
        volume._send("restart")
    for volume in volumes:
        volume._receive()
