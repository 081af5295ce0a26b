"""The faults. Each asserts that it has taken effect, so that a run without a fault cannot count as equal."""

import contextlib
import select
import socket
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Literal

from compat.availability.grey import network
from compat.availability.grey.clients import IDLE, Client, Work
from compat.availability.grey.proxy import IdleProxy
from compat.availability.grey.results import BULK
from compat.availability.grey.scene import LEADER, Member, Scene, wait_for
from compat.support import rawclient
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, slow_disk


class Fault:
    #: The row of the summary table.
    family: ClassVar[str]

    def prepare(self, scene: Scene) -> None:
        """Changes the members or the network before the members start."""

    def apply(self, scene: Scene) -> None:
        """Returns when the fault is over."""
        raise NotImplementedError


def _targets(scene: Scene, times: int, every_s: float) -> Iterator[Member]:
    """Yields the victim at seeded times, which do not depend on how the servers react."""
    due = time.monotonic()
    for _ in range(times):
        time.sleep(max(0, due - time.monotonic()))
        yield scene.target()
        due += every_s + scene.random.random()


def _bulk_clients(scene: Scene, home: Member, count: int = 1, timeout_s: int = 40) -> list[Client]:
    clients = [scene.add_client(f"{BULK}{number}", home, timeout_s) for number in range(count)]
    assert wait_for(lambda: all(client.has_session for client in clients), LIMIT_S), "a bulk client got no session"
    return clients


@contextlib.contextmanager
def _load(scene: Scene, megabytes_per_s: int) -> Iterator[None]:
    """Writes values of 100 kB through a healthy member during the `with` block."""
    clients = _bulk_clients(scene, scene.healthy, 1 if megabytes_per_s else 0)
    for client in clients:
        client.begin(Work([ops.set_data("/large", bytes(100_000))], 0.1 / megabytes_per_s, window=50))
    yield
    for client in clients:
        client.begin(IDLE)
        scene.log(f"the load has sent {client.issued / 10} MB")


def _restart(scene: Scene, member: Member) -> None:
    scene.log(f"server {member.sid} restarts")
    member.stop()
    member.start()
    member.wait_serving()


@dataclass(frozen=True)
class Pause(Fault):
    """Stops the victim's process."""

    family = "Pause"
    seconds: float
    times: int = 1
    every_s: float = 8
    megabytes_per_s: int = 0

    def apply(self, scene: Scene) -> None:
        with _load(scene, self.megabytes_per_s):
            for member in _targets(scene, self.times, self.every_s):
                scene.log(f"server {member.sid} pauses for {self.seconds} s")
                end = time.monotonic() + self.seconds
                member.pause()
                time.sleep(max(0, end - time.monotonic()))
                member.resume()


@dataclass(frozen=True)
class Loss(Fault):
    """Drops packets between the victim and its peers. Below 100 percent the kernel chooses them, without the seed."""

    family = "Packet loss"
    seconds: float
    times: int = 1
    percent: int = 100

    def apply(self, scene: Scene) -> None:
        for member in _targets(scene, self.times, 2 * self.seconds + 4):
            scene.log(f"server {member.sid} loses {self.percent}% of its packets for {self.seconds} s")
            assert network.lose_packets(member.sid, self.seconds, self.percent), "no packet was lost"


@dataclass(frozen=True)
class LossWhileJoining(Fault):
    """Drops the victim's packets while it catches up after a restart. Later the leader restarts in good order."""

    family = "Packet loss"
    seconds: float

    def apply(self, scene: Scene) -> None:
        victim = scene.victim
        victim.stop()
        scene.call(*(ops.create(f"/missed{number}", scene.random.randbytes(500_000)) for number in range(8)))
        network.narrow(victim.sid, 1_000_000)
        victim.start()
        assert wait_for(lambda: network.carried_bytes(victim.sid) > 500_000, LIMIT_S), "the victim did not join"
        assert not victim.serving(), "the victim had caught up before the loss"
        scene.log(f"server {victim.sid} loses its packets for {self.seconds} s while it joins")
        assert network.lose_packets(victim.sid, self.seconds), "no packet was lost"
        victim.wait_serving()
        time.sleep(3)
        _restart(scene, scene.leader())


@dataclass(frozen=True)
class NarrowLink(Fault):
    """Puts the victim and its clients in a remote site. Four clients send as much as its link carries in `seconds`."""

    family = "Narrow link"
    #: "up" if those four are clients of the victim, and "down" if they are clients of another member.
    direction: Literal["up", "down"]
    seconds: int
    bytes_per_s: int = 500_000
    value_bytes: int = 125_000

    def prepare(self, scene: Scene) -> None:
        scene.is_victim_remote = True

    def apply(self, scene: Scene) -> None:
        clients = _bulk_clients(scene, scene.victim if self.direction == "up" else scene.healthy, 4)
        count = self.seconds * self.bytes_per_s // self.value_bytes // len(clients)
        network.narrow(scene.victim.sid, self.bytes_per_s)
        for client in clients:
            client.begin(Work([ops.set_data("/large", bytes(self.value_bytes))], window=count, count=count))
        time.sleep(self.seconds)
        wait_for(lambda: all(client.is_done for client in clients), self.seconds)
        assert network.carried_bytes(scene.victim.sid) > self.bytes_per_s, "the narrow link carried no bulk traffic"


@dataclass(frozen=True)
class StalledDisk(Fault):
    """Lets no fsync of the victim return."""

    family = "Stalled disk"
    seconds: float
    megabytes_per_s: int = 0

    def prepare(self, scene: Scene) -> None:
        scene.victim.disk = slow_disk(scene.victim)

    def apply(self, scene: Scene) -> None:
        with _load(scene, self.megabytes_per_s):
            scene.victim.disk.stall()
            time.sleep(self.seconds)
            waits = ""
            for thread in Path(f"/proc/{scene.victim.process.pid}/task").iterdir():
                with contextlib.suppress(OSError):
                    waits += (thread / "wchan").read_text()
            scene.victim.disk.restore()
        assert "seccomp" in waits, "no thread of the victim waited for the disk"


@dataclass(frozen=True)
class IdleLinks(Fault):
    """Ends idle connections between the members, and then kills the leader, so that the election needs them.

    A "proxy" closes them, a "firewall" forgets them, and in a "mesh" a firewall between two proxies forgets them.
    A server may prevent that by keeping its connections busy, so it is enough that they pass through the device.
    """

    family = "Idle connections"
    device: Literal["proxy", "firewall", "mesh"]
    idle_s: int = 15

    def prepare(self, scene: Scene) -> None:
        if self.device == "firewall":
            network.forget_idle_connections(self.idle_s)
        else:
            targets = [(member.host, member.election_port) for member in scene.members]
            scene.proxies = [IdleProxy(target, self.idle_s, self.device == "mesh") for target in targets]

    def apply(self, scene: Scene) -> None:
        time.sleep(self.idle_s + 2)
        passed = network.take_count("tracked") + sum(proxy.relayed for proxy in scene.proxies)
        assert passed, f"no connection passed through the {self.device}"
        if scene.proxies:
            scene.log(f"{sum(proxy.timed_out for proxy in scene.proxies)} connections have reached the idle timeout")
        scene.leader().kill()
        scene.log("the leader is killed")


@dataclass(frozen=True)
class StalledReaders(Fault):
    """Clients of the victim ask for a large znode and stop reading. A healthy client reads the same znode."""

    family = "Stalled clients"
    readers: int
    value_bytes: int
    reads: int = 1

    def prepare(self, scene: Scene) -> None:
        if self.value_bytes > 1_000_000:
            for member in scene.members:
                member.jvm_flags.append(f"-Djute.maxbuffer={2 * self.value_bytes}")

    def apply(self, scene: Scene) -> None:
        scene.call(ops.set_data("/large", bytes(self.value_bytes)), member=scene.victim)
        [healthy] = _bulk_clients(scene, scene.victim, timeout_s=10)
        stalled = [rawclient.Client.connect(scene.victim.endpoint, timeout_ms=40_000) for _ in range(self.readers)]
        for client in stalled:
            client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            client.send_all([ops.get_data("/large")] * self.reads)
        time.sleep(1)
        healthy.begin(Work([ops.get_data("/large")], interval_s=1, count=6))
        time.sleep(12)
        assert select.select([client.sock for client in stalled], [], [], 0)[0], "no reply was left unread"
        for client in stalled:
            client.drop()


@dataclass(frozen=True)
class WritesWithoutReading(Fault):
    """A client of the victim sends large reads and writes by turns, and reads no reply until it has sent them all."""

    family = "Stalled clients"
    megabytes: int

    def apply(self, scene: Scene) -> None:
        write, count = ops.set_data("/large", bytes(1_000_000)), 2 * self.megabytes
        scene.call(write, member=scene.victim)
        [client] = _bulk_clients(scene, scene.victim, timeout_s=10)
        client.begin(Work([ops.get_data("/large"), write], window=count, count=count, blocks_in_send=True))
        time.sleep(10)
        assert client.issued == count, "the client did not send its requests"


@dataclass(frozen=True)
class RollingRestart(Fault):
    """Changes a setting on one member after another, and last on the leader."""

    family = "Rolling restart"
    setting: str
    old: int
    new: int
    every_s: float = 6

    def prepare(self, scene: Scene) -> None:
        for member in scene.members:
            member.settings[self.setting] = self.old

    def apply(self, scene: Scene) -> None:
        if self.new > self.old:
            # These try the members in opposite orders, so one gets its longer timeout while the leader has the old one.
            for job in ("moving0", "moving1"):
                scene.add_client(job, scene.healthy, 40)
        due = 0.0
        for member in sorted(scene.members, key=lambda member: member.sid == LEADER):
            time.sleep(max(1, due - time.monotonic()))
            # Both kinds of server get the same pace, although a JVM takes longer to start.
            due = time.monotonic() + self.every_s + scene.random.random()
            member.settings[self.setting] = self.new
            _restart(scene, member)
