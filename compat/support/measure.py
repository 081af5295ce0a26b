"""Measures the speed, memory and CPU time of servers."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from compat.support import harness
from compat.support.commands import oxkeeper


def bench(hosts: str, seconds: float, *words: object, warmup_s: float = 0, setup_s: float = 600) -> Any:
    """Runs `oxkeeper bench` and returns its report. It may take `setup_s` to create and delete its znodes."""
    times = ["--duration", f"{round(seconds * 1000)}ms", "--warmup", f"{round(warmup_s * 1000)}ms"]
    return oxkeeper("bench", "--connect", hosts, "-o", "json", *times, *words, seconds=seconds + setup_s).ok().json


def percentile(values: Sequence[float], fraction: float) -> float:
    return sorted(values)[int(len(values) * fraction)]


def memory_mib(server: harness.Server, field: str) -> float:
    """A field of the process's status: `VmRSS` is its resident memory, and `VmHWM` the peak of that."""
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(status.partition(f"{field}:")[2].split()[0]) / 1024


def cpu_seconds(pid: int) -> float:
    """The CPU time that a process has used, in user mode and in the kernel."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
