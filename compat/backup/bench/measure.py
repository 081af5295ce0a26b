"""The settings and the load that several benchmarks share."""

from dataclasses import dataclass

from compat.support import harness
from compat.support.measure import bench

#: Long limits, so that a saturated machine causes no elections, and purges, which the backup must hold back.
SERVER_SETTINGS = {"syncLimit": 20, "preAllocSize": 65536, "autopurge.purgeInterval": "1m"}


@dataclass(frozen=True)
class Writes:
    """The result of `oxkeeper bench`."""

    per_second: float
    p50_ms: float
    p99_ms: float


def write(group: harness.Ensemble, seconds: float, rate: int | None = None, warmup_s: float = 1) -> Writes:
    """Sets the data of znodes below `/bench`, at `rate` writes a second or as fast as possible."""
    pace = ["--rate", rate, "--outstanding", 4] if rate else ["--outstanding", 32]
    words = ["--workload", "write", "--connections", 16, *pace, "--root", "/bench", "--keep"]
    report = bench(group.hosts, seconds, *words, warmup_s=warmup_s)
    assert not report["errors"], f"writes have failed: {report['errors']}"
    latency = max(report["latency"].values(), key=lambda it: it["count"])
    return Writes(report["throughput"], latency["p50_us"] / 1000, latency["p99_us"] / 1000)
