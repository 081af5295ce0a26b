"""Many observers in one thread."""

import selectors
import socket
import struct
import threading
import time

OBSERVER_INFO, ACK_EPOCH, ACK, PING = 16, 18, 3, 5
NEW_LEADER, UP_TO_DATE = 10, 12
PROTOCOL = 0x10000
#: Between two signs of life.
SPEAK_S = 0.2


def packet(kind, zxid, data=None):
    body = struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data
    return struct.pack(">iq", kind, zxid) + body + struct.pack(">i", -1)


def skip_to(sock, kind, zxid):
    """Discards input until the header of this packet has arrived. It searches, because a snapshot has no length."""
    header, recent = struct.pack(">iq", kind, zxid), b""
    while header not in recent:
        block = sock.recv(1 << 16)
        assert block, "a server has closed the connection of a joining observer"
        recent = recent[-len(header) :] + block


class Fleet:
    """Observers of the servers at these addresses, in turn; gone at the end of the block."""

    def __init__(self, count, addresses):
        self.selector = selectors.DefaultSelector()
        self.received = 0
        self.ended = threading.Event()
        self.failure = None
        self.sockets = []
        for number in range(count):
            self.sockets.append(self.join(1000 + number, addresses[number % len(addresses)]))
            # All joins together may take longer than syncLimit.
            self.ping()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def join(self, sid, address):
        """Connects one observer, up to its ACK of UPTODATE. The history that it receives is discarded."""
        sock = socket.create_connection(address, timeout=10)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.sendall(packet(OBSERVER_INFO, 0, struct.pack(">qiq", sid, PROTOCOL, 0)))
        info = b""
        while len(info) < 24:
            info += sock.recv(24 - len(info))
        epoch_start = struct.unpack(">q", info[4:12])[0]
        sock.sendall(packet(ACK_EPOCH, epoch_start, struct.pack(">i", -1)))
        skip_to(sock, NEW_LEADER, epoch_start)
        sock.sendall(packet(ACK, epoch_start))
        skip_to(sock, UP_TO_DATE, -1)
        sock.sendall(packet(ACK, epoch_start))
        sock.setblocking(False)
        self.selector.register(sock, selectors.EVENT_READ)
        return sock

    def run(self):
        spoken, buffer = 0, bytearray(1 << 20)
        while not self.ended.is_set():
            # Late, so that much is read at once: it is the servers' cost that is measured.
            time.sleep(0.02)
            for key, _ in self.selector.select(0):
                count = key.fileobj.recv_into(buffer)
                self.received += count
                if not count:
                    self.failure = "a server has closed the connection of an observer"
                    self.selector.unregister(key.fileobj)
            if time.monotonic() > spoken + SPEAK_S:
                spoken = time.monotonic()
                self.ping()

    def ping(self):
        for sock in self.sockets:
            sock.sendall(packet(PING, 0, b""))

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.thread.join()
        for sock in self.sockets:
            sock.close()
        assert self.failure is None, self.failure
