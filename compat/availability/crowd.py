"""Thousands of sessions that each keep a pipeline of equal requests in flight, driven by one thread."""

import contextlib
import resource
import select
import socket
import time
from dataclasses import dataclass

from compat.support import bulk, harness
from compat.support.rawclient.client import connect_request, frame, request
from compat.support.sessions import address_of

#: Fewer sessions than the listen backlog connect at once.
AT_ONCE = 40
#: The receive buffer of a stalled reader. Its kernel would otherwise take the replies.
STALLED_BUFFER = 16 << 10


@dataclass(frozen=True)
class Group:
    """Sessions that behave alike. They read nothing for the first `stall_s` seconds."""

    sessions: int
    request: bulk.Request
    depth: int
    stall_s: float = 0


@dataclass
class Member:
    """One session of a group, and what it has received."""

    group: Group
    link: socket.socket
    frame: bytes
    reply_bytes: int
    #: The bytes of requests that the socket has not taken yet.
    unsent: int = 0
    sent: int = 0
    received: int = 0
    #: The replies before all sessions were under way, which show nothing about shares.
    early_replies: int = 0
    heard: float = 0
    longest_wait_s: float = 0
    is_closed: bool = False

    @property
    def replies(self) -> int:
        return self.received // self.reply_bytes

    def send(self, requests: int) -> None:
        self.unsent += requests * len(self.frame)
        start = self.sent % len(self.frame)
        frames = self.frame * min((start + self.unsent) // len(self.frame), 1 + (64 << 10) // len(self.frame))
        with contextlib.suppress(BlockingIOError):
            taken = self.link.send(frames[start:]) if frames else 0
            self.sent, self.unsent = self.sent + taken, self.unsent - taken

    def receive(self, scratch: bytearray) -> None:
        before = self.replies
        count = self.link.recv_into(scratch, 0, socket.MSG_TRUNC)
        if not count:
            raise ConnectionResetError
        self.received += count
        self.note_wait()
        self.send(self.replies - before)

    def note_wait(self) -> None:
        now = time.monotonic()
        self.longest_wait_s, self.heard = max(self.longest_wait_s, now - self.heard), now


def join(server: harness.Server, group: Group, reply_bytes: int, timeout_ms: int) -> list[Member]:
    """Opens the sessions of a group. Each reply to its request has `reply_bytes`, with the length prefix."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    encoded = request(*group.request, 1)
    members: list[Member] = []
    while len(members) < group.sessions:
        links = [socket.socket() for _ in range(min(AT_ONCE, group.sessions - len(members)))]
        for link in links:
            if group.stall_s:
                link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, STALLED_BUFFER)
            link.settimeout(30)
            link.connect(address_of(server))
            link.sendall(frame(connect_request(timeout_ms)))
        for link in links:
            assert link.recv(100), "the server has refused a session"
            link.setblocking(False)
        members += [Member(group, link, encoded, reply_bytes) for link in links]
    return members


def drive(members: list[Member], seconds: float) -> None:
    """Runs all pipelines for `seconds`. Each session gets one system call in each round."""
    by_descriptor = {member.link.fileno(): member for member in members}
    scratch, began = bytearray(1 << 22), time.monotonic()
    stalled = sorted(members, key=lambda member: -member.group.stall_s)
    for member in members:
        with contextlib.suppress(ConnectionError):
            member.send(member.group.depth)
    settling = members
    with select.epoll() as poller:
        while (now := time.monotonic()) < began + seconds:
            if began + seconds / 4 <= now:
                for member in settling:
                    member.early_replies = member.replies
                settling = []
            while stalled and began + stalled[-1].group.stall_s <= now:
                member = stalled.pop()
                member.heard = now
                if member.group.stall_s:
                    member.link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 * STALLED_BUFFER)
                poller.register(member.link, select.EPOLLIN)
            for descriptor, _ in poller.poll(0.1, 200):
                member = by_descriptor[descriptor]
                try:
                    member.receive(scratch)
                except ConnectionError:
                    member.is_closed = True
                    poller.unregister(descriptor)
    for member in members:
        if not member.is_closed:
            member.note_wait()
