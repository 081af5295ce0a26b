"""Servers with the settings of a production system, and the clients and loads that go with them."""

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from compat.support import harness, sessions, slow_fsync

#: The time limit for anything that should happen soon.
LIMIT_S = 60
SESSION_TIMEOUT_MS = 60_000
#: The shortest session timeout that a server grants with the timing of `PRODUCTION`.
SHORT_SESSION_S = 4
APACHE = "apache-3.9.7"
#: The timing of Apache ZooKeeper's sample configuration, and its default preallocation.
PRODUCTION = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "preAllocSize": 65536}
#: Undoes the harness's JVM flags, which favour a quick start. The heap is that of `zkServer.sh`.
PRODUCTION_JVM = ["-Xmx1000m", "-XX:-UseSerialGC", "-XX:+UseG1GC", "-XX:TieredStopAtLevel=4"]
connect = partial(sessions.connect, wait_s=LIMIT_S, timeout_ms=SESSION_TIMEOUT_MS, retry=True)


def production(
    kind: str, directory: Path, settings: Mapping[str, object] | None = None, members: int = 3
) -> harness.Ensemble:
    """Returns an ensemble that is not started yet. A single member is a standalone server."""
    group = harness.Ensemble([kind] * members, directory, {**PRODUCTION, **(settings or {})})
    for server in group:
        server.jvm_flags = list(PRODUCTION_JVM)
    if members == 1:
        group[0].members = []
    return group


def slow_disk(server: harness.Server) -> slow_fsync.Disk:
    """Gives a server that is not started yet a disk that can be delayed or stalled."""
    disk = slow_fsync.Disk(server.directory / "fsync-delay")
    server.wrapper = disk.command
    return disk


def start_led_by_last(group: harness.Ensemble) -> harness.Ensemble:
    """Starts three members so that the last one leads: with equal histories, the highest id wins."""
    for batch in (group[1:], group[:1]):
        for server in reversed(batch):
            server.start()
        group.wait_serving(LIMIT_S)
    assert group.leader() is group[2]
    return group


def is_apache(kind: str) -> bool:
    return kind.startswith("apache")


def leader_of(servers: Sequence[harness.Server] | harness.Ensemble) -> harness.Server:
    """Waits until one of `servers` leads, and returns it."""
    return harness.until(
        lambda: next((server for server in servers if server.mode() == "leader"), None), LIMIT_S, "one server leads"
    )


def epoch(server: harness.Server) -> int:
    """The epoch of the server's last transaction. It waits until the server serves."""
    return int(harness.until(server.srvr, LIMIT_S, f"{server} serves")["Zxid"], 16) >> 32
