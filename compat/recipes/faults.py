"""The seeded schedule of faults, and the ensemble that they are applied to."""

import contextlib
import random
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from compat.support import harness, links
from compat.support.servers import leader_of, production, slow_disk

VOTERS = 5
#: The time between two faults, unless the ensemble needs longer to recover.
RECOVERY_S = 9
#: The ranges of a fault's duration: around the session timeout, up to `syncLimit`, and beyond both together.
DURATIONS_S = ((2, 5), (7, 11), (12, 18))
#: The duration of an fsync while creates are broken. Java's client needs up to a second to reconnect.
SLOW_FSYNC_S = 0.9
#: The opcode of create or create2, and a path under a lock. Each attempt to acquire has a path of its own.
CREATE = re.compile(rb"\0\0\0[\x01\x0f]\0\0\0./(curator|kazoo|shared)-[\w-]+/[\w-]+", re.DOTALL)
#: Each kind of fault is an action and its victims. A minority is the leader and one follower. After `partition` they
#: still reach each other, and after `isolate` they do not. `mute` cuts outgoing traffic, and `deafen` incoming traffic.
KINDS = (
    *(f"partition-{victims}" for victims in ("follower", "observer", "leader", "minority")),
    "isolate-minority",
    *(f"{action}-{victims}" for action in ("mute", "deafen", "freeze", "stall") for victims in ("follower", "leader")),
    "stall-all",
    "break-all",
)


class Fault(NamedTuple):
    kind: str
    seconds: float
    #: The position of the affected follower among the followers.
    follower: int


def schedule(seed: int, seconds: float, kinds: Sequence[str] = KINDS) -> list[Fault]:
    """Faults that take `seconds` with their recovery. All kinds occur before any is repeated."""
    rng = random.Random(seed)
    faults: list[Fault] = []
    remaining: list[str] = []
    while seconds > 0:
        remaining = remaining or rng.sample(kinds, len(kinds))
        duration = rng.uniform(*rng.choices(DURATIONS_S, weights=(1, 2, 2))[0])
        faults.append(Fault(remaining.pop(), duration, rng.randrange(VOTERS - 1)))
        seconds -= duration + RECOVERY_S
    return faults


class FaultyEnsemble:
    """Five voters and an observer. The caller starts `member_links`, `client_links` and `group`."""

    def __init__(self, kind: str, directory: Path) -> None:
        self.group = production(kind, directory, members=VOTERS + 1)
        self.group[VOTERS].role = "observer"
        for server in self.group:
            # The load is light, and the harness's JVM flags need less CPU time.
            server.jvm_flags = []
        self.disks = {server: slow_disk(server) for server in self.group}
        self.member_links = links.between(self.group)
        self.client_links = links.Proxies([links.Route(server.client_port) for server in self.group])
        #: The ports at which the clients reach the members, in the order of their ids.
        self.ports = [route.port for route in self.client_links.routes]

    @contextlib.contextmanager
    def under(self, fault: Fault) -> Iterator[str]:
        """Applies `fault` during the `with` block, and yields its description."""
        action, target = fault.kind.split("-")
        leader = leader_of(self.group)
        follower = [server for server in self.group[:VOTERS] if server is not leader][fault.follower]
        victims = {
            "follower": [follower],
            "observer": self.group[VOTERS:],
            "leader": [leader],
            "minority": [leader, follower],
            "all": list(self.group),
        }[target]
        with contextlib.ExitStack() as undo:
            self._apply(action, victims, undo)
            ids = [server.sid for server in victims]
            yield f"{fault.kind} for {fault.seconds:.1f} s on servers {ids}, while server {leader.sid} leads"

    def _apply(self, action: str, victims: list[harness.Server], undo: contextlib.ExitStack) -> None:
        undo.callback(self.member_links.restore)
        undo.callback(self.client_links.restore)
        for server in victims:
            undo.callback(self.disks[server].restore)
        match action:
            case "freeze":
                for server in victims:
                    undo.callback(server.resume)
                    server.pause()
            case "stall":
                for server in victims:
                    self.disks[server].stall()
            case "break":
                for server in victims:
                    self.disks[server].delay(SLOW_FSYNC_S)
                self.client_links.break_after(CREATE)
            case "isolate":
                self.member_links.cut_off(*victims)
            case _:
                way = {"partition": "both", "mute": "outgoing", "deafen": "incoming"}[action]
                self.member_links.cut(links.around(self.group, victims, way))
