"""TCP proxies between the members of an ensemble, which delay their traffic or go silent.

A cut link behaves like a network that drops packets: nothing passes, not even a close, and everything that was sent
arrives when the link is restored. One difference remains: a new connection seems to succeed, and is then silent.
A link can also be cut in one direction. It then accepts no new connection, because a TCP handshake needs both.
"""

import copy
import errno
import itertools
import multiprocessing
import re
import select
import socket
import time
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from typing import Self

from compat.support import harness

#: A connection is not read while this many blocks of it wait, so that the sender feels back pressure.
MAX_QUEUED_BLOCKS = 64
#: A proxy cannot refuse a connection that it has accepted, so it retries in the caller's place, for this long. A
#: follower often calls before its new leader listens.
CONNECT_LIMIT_S = 1
CONNECT_RETRY_S = 0.002
#: The time between a request and the break of its connection, in which the server starts to process the request.
BREAK_DELAY_S = 0.02


@dataclass(eq=False)
class Route:
    """The way from one member to one port of another."""

    target: int
    #: The ids of the calling member and of the called member, where 0 is not a member.
    ends: tuple[int, int] = (0, 0)
    #: Replaces the first of these byte strings by the second in the first block of each connection.
    rewrite: tuple[bytes, bytes] | None = None
    listener: socket.socket = field(default_factory=lambda: socket.create_server(("127.0.0.1", 0)))

    @property
    def port(self) -> int:
        return int(self.listener.getsockname()[1])


@dataclass
class _Faults:
    """The faults that the proxies apply."""

    #: The silent directions, each as the ids of its sender and its receiver.
    cut: frozenset[tuple[int, int]] = frozenset()
    #: A connection is closed after a block in which this pattern is found.
    break_after: re.Pattern[bytes] | None = None
    #: The matches that have closed a connection. A retry of the same request passes.
    broken: set[bytes] = field(default_factory=set)
    #: The open connections of the routes to these ports go silent for good. New connections work.
    forget: frozenset[int] = frozenset()

    def breaks(self, block: bytes) -> bool:
        match = self.break_after.search(block) if self.break_after else None
        if not match or match[0] in self.broken:
            return False
        self.broken.add(match[0])
        return True


@dataclass(eq=False)
class _Flow:
    """One direction of a connection."""

    direction: tuple[int, int]
    source: socket.socket
    sink: socket.socket
    target: int
    rewrite: tuple[bytes, bytes] | None = None
    #: Blocks with the time at which each is due. An empty block is the end of the stream.
    queue: deque[tuple[float, bytes]] = field(default_factory=deque)
    has_ended: bool = False

    def receive(self, due: float, faults: _Faults) -> None:
        try:
            block = self.source.recv(1 << 18)
        except OSError:
            block = b""
        if self.rewrite:
            block, self.rewrite = block.replace(*self.rewrite, 1), None
        self.queue.append((due, block))
        self.has_ended = not block
        if faults.breaks(block):
            self.queue.append((due + BREAK_DELAY_S, b""))
            self.has_ended = True

    def deliver(self, now: float) -> bool:
        """Sends the blocks that are due. Returns whether the connection is still open."""
        while self.queue and self.queue[0][0] <= now:
            due, block = self.queue.popleft()
            if not block:
                return False
            try:
                rest = block[self.sink.send(block) :]
            except BlockingIOError:
                rest = block
            except OSError:
                # The receiver has closed. The opposite direction reports that, unless it is cut.
                rest = b""
            if rest:
                self.queue.appendleft((due, rest))
                break
        return True


def _connect(route: Route, caller: socket.socket) -> list[_Flow]:
    """Returns both directions of a new connection, or nothing if the target refuses it."""
    # The backlog of a stopped server can be full, which must not delay other routes. Loopback refuses at once.
    callee = socket.socket()
    callee.setblocking(False)
    error = callee.connect_ex(("127.0.0.1", route.target))
    if error not in (0, errno.EINPROGRESS) or callee.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        callee.close()
        return []
    for end in (caller, callee):
        end.setblocking(False)
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return [
        _Flow(route.ends, caller, callee, route.target, route.rewrite),
        _Flow(route.ends[::-1], callee, caller, route.target),
    ]


def _relay(routes: Sequence[Route], delay_s: float, control: Connection, parents_end: Connection) -> None:
    """Moves bytes until `control` is closed. Each message on it replaces the faults."""
    parents_end.close()
    flows: list[_Flow] = []
    callers: dict[socket.socket, tuple[Route, float]] = {}
    faults = _Faults()
    forgotten: list[_Flow] = []
    while True:
        now = time.monotonic()
        listeners = {route.listener: route for route in routes if not {route.ends, route.ends[::-1]} & faults.cut}
        active = [flow for flow in flows if flow.direction not in faults.cut]
        sources = {flow.source: flow for flow in active if not flow.has_ended and len(flow.queue) < MAX_QUEUED_BLOCKS}
        blocked = [flow.sink for flow in active if flow.queue and flow.queue[0][0] <= now]
        waits = [flow.queue[0][0] - now for flow in active if flow.queue and flow.queue[0][0] > now]
        waits += [CONNECT_RETRY_S] if callers else []
        # Unlike epoll, select takes a timeout in microseconds.
        watched: list[Connection | socket.socket] = [control, *listeners, *sources]
        readable = select.select(watched, blocked, [], min(waits, default=None))[0]
        now = time.monotonic()
        for ready in readable:
            if ready in sources:
                sources[ready].receive(now + delay_s, faults)
            elif ready in listeners:
                # With one caller in each round, a busy proxy would only reach those that have given up already.
                while select.select([ready], [], [], 0)[0]:
                    callers[listeners[ready].listener.accept()[0]] = (listeners[ready], now + CONNECT_LIMIT_S)
        for caller, (route, deadline) in list(callers.items()):
            if opened := _connect(route, caller):
                flows += opened
                del callers[caller]
            elif now >= deadline:
                caller.close()
                del callers[caller]
        closed = {end for flow in active if not flow.deliver(now) for end in (flow.source, flow.sink)}
        flows = [flow for flow in flows if flow.source not in closed]
        for end in closed:
            end.close()
        if control in readable:
            try:
                faults = control.recv()
            except EOFError:
                return
            # The list keeps their sockets open.
            forgotten += [flow for flow in flows if flow.target in faults.forget]
            flows = [flow for flow in flows if flow.target not in faults.forget]
            control.send(None)


class Proxies:
    """Serves `routes` in a process of its own, inside a `with` block. `delay_s` applies to each direction."""

    def __init__(self, routes: Sequence[Route], delay_s: float = 0) -> None:
        self.routes, self.delay_s = list(routes), delay_s

    def __enter__(self) -> Self:
        self._control, childs_end = multiprocessing.Pipe()
        arguments = (self.routes, self.delay_s, childs_end, self._control)
        self._process = multiprocessing.get_context("fork").Process(target=_relay, args=arguments, daemon=True)
        self._process.start()
        childs_end.close()
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.join()
        self._control.close()
        for route in self.routes:
            route.listener.close()

    def _apply(self, faults: _Faults) -> None:
        self._control.send(faults)
        self._control.recv()

    def cut(self, directions: Iterable[tuple[harness.Server, harness.Server]]) -> None:
        """Silences the traffic from the first server of each pair to the second, and restores all other traffic."""
        self._apply(_Faults(frozenset((sender.sid, receiver.sid) for sender, receiver in directions)))

    def break_after(self, pattern: re.Pattern[bytes]) -> None:
        """Until `restore`, closes a connection after it has delivered `pattern`, once for each distinct match."""
        self._apply(_Faults(break_after=pattern))

    def forget(self, ports: Iterable[int]) -> None:
        """Drops the open connections to `ports` without telling either end, as a firewall does."""
        self._apply(_Faults(forget=frozenset(ports)))

    def cut_off(self, *servers: harness.Server) -> None:
        """Silences all links of `servers`, and restores all others. Their clients still reach them."""
        ends = [route.ends for route in self.routes if any(server.sid in route.ends for server in servers)]
        self._apply(_Faults(frozenset(ends + [pair[::-1] for pair in ends])))

    def restore(self) -> None:
        self.cut_off()


def around(
    group: harness.Ensemble, side: Sequence[harness.Server], way: str = "both"
) -> list[tuple[harness.Server, harness.Server]]:
    """The directions between `side` and the rest of `group`. `way` is "incoming", "outgoing" or "both"."""
    outgoing = [(inner, outer) for inner in side for outer in group if outer not in side]
    incoming = [(outer, inner) for inner, outer in outgoing]
    return {"incoming": incoming, "outgoing": outgoing, "both": incoming + outgoing}[way]


def between(group: harness.Ensemble, delay_s: float = 0) -> Proxies:
    """Configures the members of `group`, which are not started yet, to reach each other through proxies."""
    quorum, election = {}, {}
    for caller, callee in itertools.permutations(group, 2):
        ends = (caller.sid, callee.sid)
        quorum[caller, callee] = Route(callee.quorum_port, ends)
        election[caller, callee] = Route(callee.election_port, ends)
    for (caller, callee), route in election.items():
        # The caller announces its election address, and the callee may call back there.
        route.rewrite = (b":%d" % caller.election_port, b":%d" % election[callee, caller].port)
    for caller in group:
        caller.members = [copy.copy(member) for member in group]
        for callee, seen in zip(group, caller.members, strict=True):
            if callee is not caller:
                seen.quorum_port, seen.election_port = quorum[caller, callee].port, election[caller, callee].port
    return Proxies([*quorum.values(), *election.values()], delay_s)


def round_trip_s(delay_s: float, samples: int = 200) -> float:
    """Measures the shortest round trip through a proxy with this delay in each direction."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        route = Route(listener.getsockname()[1])
        with Proxies([route], delay_s), socket.create_connection(("127.0.0.1", route.port)) as near:
            with listener.accept()[0] as far:
                times = []
                for _ in range(samples):
                    began = time.monotonic()
                    near.sendall(b"x")
                    far.sendall(far.recv(1))
                    near.recv(1)
                    times.append(time.monotonic() - began)
    return min(times)
