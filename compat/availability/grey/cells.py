"""The cells of the campaign: a set that covers every fault, victim and configuration, but not their whole product."""

from dataclasses import dataclass

from compat.availability.grey import scene
from compat.availability.grey.faults import (
    Fault,
    IdleLinks,
    Loss,
    LossWhileJoining,
    NarrowLink,
    Pause,
    RollingRestart,
    StalledDisk,
    StalledReaders,
    WritesWithoutReading,
)
from compat.availability.grey.scene import Configuration, Victim


@dataclass(frozen=True)
class Cell:
    fault_name: str
    fault: Fault
    victim: Victim
    configuration: Configuration

    @property
    def name(self) -> str:
        return f"{self.fault_name}/{self.victim.name}/{self.configuration.name}"


@dataclass(frozen=True)
class AcceptedLoss:
    """The names of the measures in which a cell may be worse, and the reason. Any other worse measure still fails."""

    measures: tuple[str, ...]
    reason: str


_LEASE = AcceptedLoss(("disconnects",), "The lease ends, so that no lock can be held twice.")
_TIME_TO_RECONNECT = AcceptedLoss(("lock delay",), "A live client would have needed that time to reconnect.")
_SLOW_ELECTION = "The paused leader is replaced, and the election and its return wait for slow fsyncs."

#: The cells that may be worse, by name. Either Apache ZooKeeper's behaviour is unsafe there, or the loss is the price
#: of a larger gain that a setting can give up. docs/limits.md must describe each of them.
ACCEPTED_LOSSES: dict[str, AcceptedLoss] = {
    "pause-3s/behind-master/defaults": _LEASE,
    "pause-3s/mixed-leader/defaults": _LEASE,
    "pause-3s-x3/leader/initLimit=30000": AcceptedLoss(
        ("disconnects", "lock delay"), "Each pause hits another leader, whose clients get time to reconnect."
    ),
    "pause-1.6s-x4/leader/slow-fsyncs": AcceptedLoss(("disconnects", "gap elsewhere"), _SLOW_ELECTION),
    "pause-4s/leader/slow-fsyncs": AcceptedLoss(("gap at the victim",), _SLOW_ELECTION),
    "pause-8s/leader/defaults": _TIME_TO_RECONNECT,
    "loss-0.8s-x3/leader/tickTime=500": _TIME_TO_RECONNECT,
    "loss-5s/observer/defaults": AcceptedLoss(("lock delay",), "A delayed heartbeat counts from its arrival."),
    "disk-8s/follower/tickTime=500": _TIME_TO_RECONNECT,
}

LEADER = Victim("leader", scene.LEADER)
FOLLOWER = Victim("follower", scene.FOLLOWER)
OBSERVER = Victim("observer", scene.OBSERVER)
BEHIND_MASTER = Victim("behind-master", scene.OBSERVER, has_master=True)
MIXED_LEADER = Victim("mixed-leader", scene.LEADER, apache_sid=scene.FOLLOWER)
MIXED_FOLLOWER = Victim("mixed-follower", scene.FOLLOWER, apache_sid=scene.LEADER)

DEFAULTS = Configuration("defaults")
DOCKER = Configuration("syncLimit=2", {"initLimit": 5, "syncLimit": 2})
CLICKHOUSE = Configuration("initLimit=30000", {"initLimit": 30_000, "syncLimit": 10})
FAST_TICK = Configuration("tickTime=500", {"tickTime": 500})
SMALL = Configuration("256MiB", memory_mib=256)
LARGE_LOG = Configuration("large-log", device_latency_ms=3, log_mb=300)
SLOW_FSYNCS = Configuration("slow-fsyncs", device_latency_ms=60)

#: At this pace, the leader restarts shortly after a ping of the 40 s sessions that the previous restart has moved.
_LONGER_SESSIONS = RollingRestart("maxSessionTimeout", 6000, 40_000, every_s=15)
_CELLS = [
    Cell("pause-0.5s-x5", Pause(0.5, times=5, every_s=3), LEADER, FAST_TICK),
    Cell("pause-1.6s", Pause(1.6), LEADER, DEFAULTS),
    Cell("pause-1.6s-x4", Pause(1.6, times=4), LEADER, DEFAULTS),
    Cell("pause-3s-x3", Pause(3, times=3), LEADER, CLICKHOUSE),
    Cell("pause-3s-x3", Pause(3, times=3), FOLLOWER, DEFAULTS),
    Cell("pause-3s", Pause(3), LEADER, DOCKER),
    Cell("pause-3s", Pause(3), BEHIND_MASTER, DEFAULTS),
    Cell("pause-3s", Pause(3), MIXED_LEADER, DEFAULTS),
    Cell("pause-5s", Pause(5), LEADER, FAST_TICK),
    Cell("pause-5s", Pause(5), OBSERVER, CLICKHOUSE),
    Cell("pause-5s", Pause(5), MIXED_FOLLOWER, DEFAULTS),
    Cell("pause-8s", Pause(8), LEADER, DEFAULTS),
    Cell("pause-8s", Pause(8), FOLLOWER, DOCKER),
    Cell("pause-8s-loaded", Pause(8, megabytes_per_s=10), FOLLOWER, SMALL),
    Cell("pause-8s-loaded", Pause(8, megabytes_per_s=10), OBSERVER, SMALL),
    Cell("pause-1.6s", Pause(1.6), LEADER, LARGE_LOG),
    Cell("pause-1.6s", Pause(1.6), LEADER, SLOW_FSYNCS),
    Cell("pause-1.6s-x4", Pause(1.6, times=4), LEADER, LARGE_LOG),
    Cell("pause-1.6s-x4", Pause(1.6, times=4), LEADER, SLOW_FSYNCS),
    Cell("pause-3s-x3", Pause(3, times=3), FOLLOWER, SLOW_FSYNCS),
    Cell("pause-4s", Pause(4), LEADER, LARGE_LOG),
    Cell("pause-4s", Pause(4), LEADER, SLOW_FSYNCS),
    Cell("loss-0.8s-x3", Loss(0.8, times=3), LEADER, DEFAULTS),
    Cell("loss-0.8s-x3", Loss(0.8, times=3), LEADER, FAST_TICK),
    Cell("loss-2s", Loss(2), LEADER, CLICKHOUSE),
    Cell("loss-2s", Loss(2), FOLLOWER, DEFAULTS),
    Cell("loss-2s", Loss(2), BEHIND_MASTER, DEFAULTS),
    Cell("loss-2s", Loss(2), MIXED_FOLLOWER, DEFAULTS),
    Cell("loss-5s", Loss(5), LEADER, DEFAULTS),
    Cell("loss-5s", Loss(5), FOLLOWER, DOCKER),
    Cell("loss-5s", Loss(5), OBSERVER, DEFAULTS),
    Cell("loss-20pct", Loss(10, percent=20), LEADER, DEFAULTS),
    Cell("loss-joining", LossWhileJoining(3), FOLLOWER, CLICKHOUSE),
    Cell("narrow-up-16s", NarrowLink("up", 16, 2_000_000, 500_000), FOLLOWER, DEFAULTS),
    Cell("narrow-up-7s", NarrowLink("up", 7), FOLLOWER, DOCKER),
    Cell("narrow-up-7s", NarrowLink("up", 7), OBSERVER, CLICKHOUSE),
    Cell("narrow-up-7s", NarrowLink("up", 7), BEHIND_MASTER, DEFAULTS),
    Cell("narrow-up-7s", NarrowLink("up", 7), MIXED_FOLLOWER, DEFAULTS),
    Cell("narrow-up-3s", NarrowLink("up", 3), LEADER, DEFAULTS),
    Cell("narrow-down-7s", NarrowLink("down", 7), FOLLOWER, DEFAULTS),
    Cell("narrow-down-7s", NarrowLink("down", 7), OBSERVER, FAST_TICK),
    Cell("narrow-down-7s", NarrowLink("down", 7), BEHIND_MASTER, DEFAULTS),
    Cell("narrow-down-7s", NarrowLink("down", 7), MIXED_FOLLOWER, DEFAULTS),
    Cell("narrow-down-16s", NarrowLink("down", 16, 2_000_000, 500_000), FOLLOWER, SMALL),
    Cell("disk-3s", StalledDisk(3), MIXED_LEADER, DEFAULTS),
    Cell("disk-8s", StalledDisk(8), LEADER, DEFAULTS),
    Cell("disk-8s", StalledDisk(8), LEADER, DOCKER),
    Cell("disk-8s", StalledDisk(8), FOLLOWER, FAST_TICK),
    Cell("disk-8s", StalledDisk(8), BEHIND_MASTER, CLICKHOUSE),
    Cell("disk-8s-loaded", StalledDisk(8, megabytes_per_s=10), FOLLOWER, SMALL),
    Cell("idle-proxy", IdleLinks("proxy"), LEADER, DEFAULTS),
    Cell("idle-proxy", IdleLinks("proxy"), MIXED_LEADER, FAST_TICK),
    Cell("idle-firewall", IdleLinks("firewall"), LEADER, CLICKHOUSE),
    Cell("idle-firewall", IdleLinks("firewall"), OBSERVER, DOCKER),
    Cell("idle-mesh", IdleLinks("mesh"), LEADER, DEFAULTS),
    Cell("unread-8MB", StalledReaders(40, 8_000_000), FOLLOWER, DEFAULTS),
    Cell("unread-1MB", StalledReaders(40, 1_000_000, reads=3), LEADER, SMALL),
    Cell("send-30MB", WritesWithoutReading(30), LEADER, DEFAULTS),
    Cell("send-30MB", WritesWithoutReading(30), OBSERVER, SMALL),
    Cell("restart-longer-sessions", _LONGER_SESSIONS, LEADER, DEFAULTS),
    Cell("restart-longer-sessions", _LONGER_SESSIONS, OBSERVER, CLICKHOUSE),
    Cell("restart-shorter-sessions", RollingRestart("maxSessionTimeout", 40_000, 6000), LEADER, DOCKER),
    Cell("restart-shorter-tick", RollingRestart("tickTime", 2000, 500), MIXED_FOLLOWER, DEFAULTS),
]
CELLS = {cell.name: cell for cell in _CELLS}

#: The cells of the second tier: one of each family of faults.
SAMPLE = [
    "pause-1.6s-x4/leader/defaults",
    "loss-0.8s-x3/leader/defaults",
    "narrow-down-7s/follower/defaults",
    "disk-8s/leader/syncLimit=2",
    "idle-proxy/leader/defaults",
    "send-30MB/leader/defaults",
    "restart-longer-sessions/leader/defaults",
]
