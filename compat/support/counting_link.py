"""Proxies on loopback that delay a client's connections, count its round trips, and cut them."""

import contextlib
import queue
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import Self

#: The xid of a watch notification, which answers no request.
_NOTIFICATION = b"\xff\xff\xff\xff"


class _Frames:
    """Counts the frames of a stream, without notifications."""

    def __init__(self) -> None:
        self.rest, self.skipped = b"", 0

    def count(self, block: bytes) -> int:
        data, at, count = self.rest + block, self.skipped, 0
        while at + 8 <= len(data):
            count += data[at + 4 : at + 8] != _NOTIFICATION
            at += 4 + int.from_bytes(data[at : at + 4])
        self.rest, self.skipped = data[at:], max(0, at - len(data))
        return count


class CountingLink:
    """The network of one command, with a proxy for each server.

    `round_trips` is the length of the longest chain in which each request was sent after the reply to the one before
    it, on any connection. When `requests` reaches a number in `cuts`, the server gets the latest requests, but their
    replies and the connection are lost.
    """

    def __init__(self, delay_s: float = 0, cuts: Iterable[int] = ()) -> None:
        self.delay_s, self.cuts = delay_s, sorted(cuts)
        self.round_trips = self.requests = 0
        self._lock = threading.Lock()
        self._listeners: list[socket.socket] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def to(self, port: int) -> str:
        """Returns the address of a new proxy for the server at this port on loopback."""
        listener = socket.create_server(("127.0.0.1", 0))
        self._listeners.append(listener)

        def accept() -> None:
            while True:
                _start(self._relay, listener.accept()[0], port)

        _start(accept)
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def _relay(self, client: socket.socket, port: int) -> None:
        # For each pending request, the number of round trips that its reply completes.
        pending: deque[int] = deque()
        # The blocks of replies, each with the time at which it is due.
        delayed: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
        is_cut = threading.Event()

        def receive() -> None:
            with contextlib.suppress(OSError):
                while block := server.recv(1 << 18):
                    delayed.put((time.monotonic() + self.delay_s, block))
            delayed.put((0, b""))

        def deliver() -> None:
            frames = _Frames()
            while (item := delayed.get())[1]:
                time.sleep(max(0, item[0] - time.monotonic()))
                if not is_cut.is_set():
                    answered = [pending.popleft() for _ in range(min(frames.count(item[1]), len(pending)))]
                    with self._lock:
                        self.round_trips = max([self.round_trips, *answered])
                    client.sendall(item[1])
            client.shutdown(socket.SHUT_RDWR)

        with client, socket.create_connection(("127.0.0.1", port)) as server:
            for each in client, server:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threads, frames = [_start(receive), _start(deliver)], _Frames()
            with contextlib.suppress(OSError):
                while not is_cut.is_set() and (block := client.recv(1 << 18)):
                    count = frames.count(block)
                    with self._lock:
                        pending.extend([self.round_trips + 1] * count)
                        self.requests += count
                        if self.cuts and self.cuts[0] <= self.requests:
                            del self.cuts[0]
                            is_cut.set()
                    server.sendall(block)
            if is_cut.is_set():
                # The server gets the time to apply some of the requests.
                time.sleep(0.1)
            server.shutdown(socket.SHUT_RDWR)
            for thread in threads:
                thread.join()


def _start(work: Callable[..., None], *arguments: object) -> threading.Thread:
    """Runs `work` on a thread until a socket fails."""

    def run() -> None:
        with contextlib.suppress(OSError):
            work(*arguments)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread
