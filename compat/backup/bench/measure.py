"""Measurements and output that several benchmarks share."""

import os
import statistics
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from compat.backup.site import LIMIT_S
from compat.support import harness
from compat.support.commands import oxkeeper

#: Long limits, so that a saturated machine causes no elections, and purges, which the backup must hold back.
SERVER_SETTINGS = {"syncLimit": 20, "preAllocSize": 65536, "autopurge.purgeInterval": "1m"}


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def table(title: str, header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Prints a sentence and a Markdown table."""
    lines = [f"| {' | '.join(map(str, row))} |" for row in [header, *rows]]
    print("\n".join([title, "", lines[0], "|" + "---|" * len(header), *lines[1:], ""]), flush=True)


def spread(values: Sequence[float], form: str) -> str:
    """The median, with the lowest and the highest value if there are several."""
    median = format(statistics.median(values), form)
    return median if len(values) == 1 else f"{median} ({min(values):{form}} to {max(values):{form}})"


def verdict(target: str, is_met: bool) -> str:
    return f"{target}: {'met' if is_met else 'missed'}"


def memory_mib(server: harness.Server, field: str) -> float:
    """A field of the process's status: `VmRSS` is its resident memory, and `VmHWM` the peak of that."""
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(status.partition(f"{field}:")[2].split()[0]) / 1024


def cpu_seconds(pid: int) -> float:
    """The CPU time that a process has used, in user mode and in the kernel."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class Writes:
    """The result of `oxkeeper bench`."""

    per_second: float
    p50_ms: float
    p99_ms: float


def write(group: harness.Ensemble, seconds: float, rate: int | None = None, warmup: str = "1s") -> Writes:
    """Sets the data of znodes below `/bench`, at `rate` writes a second or as fast as possible."""
    pace = ["--rate", rate, "--outstanding", 4] if rate else ["--outstanding", 32]
    words = ["--workload", "write", "--connections", 16, *pace, "--root", "/bench", "--keep", "--json"]
    times = ["--warmup", warmup, "--duration", f"{round(seconds * 1000)}ms"]
    report = oxkeeper("bench", "--connect", group.hosts, *words, *times, seconds=seconds + LIMIT_S).ok().json
    assert not report["errors"], f"writes have failed: {report['errors']}"
    latency = max(report["latency"].values(), key=lambda it: it["count"])
    return Writes(report["throughput"], latency["p50_us"] / 1000, latency["p99_us"] / 1000)
