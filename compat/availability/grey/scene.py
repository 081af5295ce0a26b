"""The ensemble and the clients of one run."""

import contextlib
import random
import socket
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from compat.availability.grey import network
from compat.availability.grey.clients import LOCKS, Address, Client, Work
from compat.availability.grey.proxy import IdleProxy
from compat.availability.grey.results import BULK, OTHERS, VICTIM
from compat.support import harness, rawclient
from compat.support.bulk import Request
from compat.support.rawclient import ops
from compat.support.servers import APACHE, LIMIT_S, PRODUCTION, connect, is_apache
from compat.support.slow_fsync import Disk

#: The session timeouts of each member's clients that only ping.
IDLE_SESSIONS_S = (4, 10, 20, 40)
#: The session timeouts of each member's clients that write, each with the time between two writes.
WRITING_SESSIONS_S = {6: 0.9, 30: 1.7}
WRITE = ops.set_data("/small", b"x")
#: The server ids at the start. Server 2 is a follower too.
FOLLOWER, LEADER, OBSERVER = 1, 3, 4
OBSERVER_MASTER_PORT = 2191
CLASS_ARCHIVE = "apache.jsa"


@dataclass(frozen=True)
class Victim:
    """The member that suffers the fault, and the ensemble that this needs."""

    name: str
    sid: int
    has_master: bool = False
    #: The member that runs Apache ZooKeeper on both sides of the comparison.
    apache_sid: int | None = None


@dataclass(frozen=True)
class Configuration:
    """The differences from Apache ZooKeeper's sample configuration."""

    name: str
    settings: Mapping[str, int] = field(default_factory=dict)
    #: Limits the whole process of Oxkeeper, but only the heap of Apache ZooKeeper, which favours the latter.
    memory_mib: int | None = None
    #: Puts each member's data on a volume of its own, whose device has this latency.
    device_latency_ms: int | None = None
    #: The size of the log before the clients start.
    log_mb: int = 0

    @property
    def tick_s(self) -> float:
        return {**PRODUCTION, **self.settings}["tickTime"] / 1000


def wait_for(condition: Callable[[], object], seconds: float) -> bool:
    """Returns whether `condition` holds in time. It polls slowly, because many runs share the machine."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def archive_classes(scratch: Path) -> None:
    """Saves the loaded classes of Apache ZooKeeper, so that it starts faster in the runs directly below `scratch`."""
    group = harness.Ensemble([APACHE] * 2, scratch)
    group[1].jvm_flags = [f"-XX:ArchiveClassesAtExit={scratch / CLASS_ARCHIVE}"]
    with connect(group.start(LIMIT_S)[1]) as client:
        client.call(*ops.create(LOCKS)).ok()
    group[0].kill()
    group[1].stop(LIMIT_S)


class Member(harness.Server):
    """A server in a network namespace of its own."""

    disk: Disk

    def __init__(self, kind: str, directory: Path, sid: int, configuration: Configuration) -> None:
        settings = {**PRODUCTION, "preAllocSize": 1024, "maxSessionTimeout": 40_000, **configuration.settings}
        super().__init__(kind, directory / f"server{sid}", sid, settings)
        self.host = network.peer_host(sid)
        self.role = "observer" if sid == OBSERVER else "participant"
        self.endpoint: Address = (network.client_host(sid), self.client_port)
        if is_apache(kind):
            # The namespace has no name server. The flags with -XX save CPU time.
            self.jvm_flags = [f"-Xmx{configuration.memory_mib or 1000}m", "-Djdk.net.hosts.file=/etc/hosts"]
            self.jvm_flags += ["-XX:-UsePerfData", f"-XX:SharedArchiveFile={directory.parent / CLASS_ARCHIVE}"]

    def member_line(self) -> str:
        return super().member_line().replace(";127.0.0.1", f";{self.endpoint[0]}")

    def srvr(self) -> dict[str, str]:
        with contextlib.suppress(OSError), socket.create_connection(self.endpoint, 3) as connection:
            connection.sendall(b"srvr")
            return dict(line.strip().split(": ", 1) for line in connection.makefile() if ": " in line)
        return {}

    def wait_serving(self, seconds: float = LIMIT_S) -> None:
        assert wait_for(lambda: not self.alive() or self.serving(), seconds), f"server {self.sid} does not serve"
        assert self.alive(), f"server {self.sid} has ended: {self.log_tail(1)}"


class Scene:
    """Three voters, an observer if it is the victim, and their clients."""

    def __init__(self, kind: str, victim: Victim, configuration: Configuration, seed: int, directory: Path) -> None:
        sids = range(1, max(LEADER, victim.sid) + 1)
        network.build(sids)
        self.members = [
            Member(APACHE if sid == victim.apache_sid else kind, directory, sid, configuration) for sid in sids
        ]
        for member in self.members:
            member.members = self.members
            if victim.has_master:
                member.settings["observerMasterPort"] = OBSERVER_MASTER_PORT
        self.victim, self.healthy = self.members[victim.sid - 1], self.members[1]
        #: Whether the victim's clients can reach no other member, as in a remote site.
        self.is_victim_remote = False
        self.seed, self.random = seed, random.Random(seed)
        self.proxies: list[IdleProxy] = []
        self.clients: list[Client] = []
        #: The clients that were told to die with a lock, and the times at which any member first showed a lock as free.
        self.holders: list[Client] = []
        self.freed_at: dict[str, float] = {}
        self.events: list[str] = []

    def log(self, text: str) -> None:
        self.events.append(f"{datetime.now(UTC).time().isoformat('milliseconds')} {text}")

    def start_members(self) -> None:
        """Starts two voters first, so that the one with the highest id leads."""
        for member in self.members:
            member.wrapper = ["setpriv", "--pdeathsig=KILL", *network.inside(member.sid), *member.wrapper]
        for batch in (self.members[1:LEADER], [self.members[0], *self.members[LEADER:]]):
            for member in reversed(batch):
                member.start()
            for member in batch:
                member.wait_serving()
        assert self.leader().sid == LEADER, "the wrong member leads"
        if "observerMasterPort" in self.victim.settings:
            assert network.is_connected(OBSERVER, OBSERVER_MASTER_PORT), "the observer uses no observer master"

    def fill_log(self, megabytes: int) -> None:
        """Makes the log large, and leaves the tree small."""
        self.call(ops.create("/filler"), *[ops.set_data("/filler", bytes(1_000_000))] * megabytes)

    def start_clients(self) -> None:
        self.call(ops.create(LOCKS), ops.create("/small"), ops.create("/large"))
        for member in self.members:
            self.call(ops.sync(), member=member)
            for timeout_s in IDLE_SESSIONS_S:
                self.add_client("idle", member, timeout_s)
            for timeout_s, interval_s in WRITING_SESSIONS_S.items():
                self.add_client("writer", member, timeout_s).begin(Work([WRITE], interval_s))

    def add_client(self, job: str, home: Member, timeout_s: int) -> Client:
        """Starts a client. Every second one tries the other members in the reverse order."""
        others = [member for member in self.members if member is not home][:: -1 if len(self.clients) % 2 else 1]
        reachable = [home] if home is self.victim and self.is_victim_remote else [home, *others]
        group = BULK if job.startswith(BULK) else VICTIM if home is self.victim else OTHERS
        name = f"{job}-{timeout_s}s@{home.sid}"
        client = Client(name, group, [member.endpoint for member in reachable], timeout_s, self.seed, self.log)
        if job == "writer" and timeout_s == max(WRITING_SESSIONS_S):
            client.on_locks = self._see_locks
        self.clients.append(client)
        client.start()
        return client

    def kill_with_lock(self, client: Client) -> None:
        self.holders.append(client)
        client.die_after(ops.create(f"{LOCKS}/{client.name}", flags=ops.EPHEMERAL))

    def _see_locks(self, zxid: int, names: list[str]) -> None:
        for holder in self.holders:
            if holder.died_at and zxid > holder.zxid and holder.name not in (*names, *self.freed_at):
                self.freed_at[holder.name] = time.monotonic()
                self.log(f"the lock of {holder.name} is free {time.monotonic() - holder.died_at:.1f} s after its death")

    def call(self, *requests: Request, member: Member | None = None) -> None:
        """Makes requests in a session that is not measured."""
        with rawclient.Client.connect((member or self.healthy).endpoint, LIMIT_S) as client:
            for request in requests:
                client.call(*request).ok()

    def leader(self) -> Member:
        """The leader with the newest epoch. One that was replaced may still claim to lead."""
        claims: dict[int, Member] = {}

        def ask() -> bool:
            for member in self.members[:LEADER]:
                if (status := member.srvr()).get("Mode") == "leader":
                    claims[int(status["Zxid"], 16)] = member
            return bool(claims)

        assert wait_for(ask, LIMIT_S), "no member leads"
        return claims[max(claims)]

    def target(self) -> Member:
        """The victim of a repeated fault, which follows the leadership if it began with the leader."""
        return self.leader() if self.victim.sid == LEADER else self.victim
