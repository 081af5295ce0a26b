"""A stand-in for ClickHouse Keeper that serves the reads of an import, with Keeper's differences from ZooKeeper.

It answers no write. A test changes its tree through the methods of `Tree`, which fire the watches.
"""

import contextlib
import socket
import struct
import threading

from compat.migration.keeper_model import Acl, Tree, Znode, parent_of

EXISTS, GET_DATA, GET_ACL, GET_CHILDREN, SYNC, PING, ADD_WATCH, CLOSE = 3, 4, 6, 8, 9, 11, 106, -11
CREATED, DELETED, DATA_CHANGED, CHILDREN_CHANGED = 1, 2, 3, 4
NO_NODE = -101


def jute(value: bytes | str) -> bytes:
    data = value.encode() if isinstance(value, str) else value
    return struct.pack(">i", len(data)) + data


def stat(znode: Znode) -> bytes:
    times = struct.pack(">qqqq", znode.czxid, znode.mzxid, znode.ctime, znode.mtime)
    versions = struct.pack(">iiiq", znode.version, znode.cversion, znode.aversion, znode.owner)
    return times + versions + struct.pack(">iiq", len(znode.data), znode.children, znode.pzxid)


class Keeper(Tree):
    """Listens on a free loopback port. With `disguised`, it has no /keeper and shows open ACLs as ZooKeeper does."""

    def __init__(self, disguised: bool = False) -> None:
        super().__init__()
        self.open_acl: Acl = ((31, "world", "anyone"),) if disguised else ()
        if disguised:
            self.znodes = {"/": Znode()}
        else:
            self.znodes["/keeper/api_version"] = Znode(b"2")
            self.znodes["/keeper/feature_flags"] = Znode(b"\xff\x72")
        #: The numbers of all operations that clients have sent.
        self.operations: set[int] = set()
        self.watches: set[tuple[socket.socket, int, str]] = set()
        self.lock = threading.RLock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def create(self, path: str, data: bytes = b"", acl: Acl = (), owner: int = 0, sequential: bool = False) -> str:
        with self.lock:
            path = super().create(path, data, acl, owner, sequential)
            self._fire(CREATED, path)
        return path

    def set(self, path: str, data: bytes) -> None:
        with self.lock:
            super().set(path, data)
            self._fire(DATA_CHANGED, path)

    def delete(self, path: str) -> None:
        with self.lock:
            super().delete(path)
            self._fire(DELETED, path)

    def _fire(self, event: int, path: str) -> None:
        for watch in list(self.watches):
            connection, kind, watched = watch
            if kind == ADD_WATCH or (watched == path and (kind == GET_DATA or event == DELETED)):
                sent = event
            elif kind == GET_CHILDREN and watched == parent_of(path) and event != DATA_CHANGED:
                sent = CHILDREN_CHANGED
            else:
                continue
            if kind != ADD_WATCH:
                self.watches.remove(watch)
            # A recursive watch reports its own path too.
            with contextlib.suppress(OSError):
                connection.sendall(jute(struct.pack(">iqiii", -1, -1, 0, sent, 3) + jute(watched)))

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self.listener.accept()[0],), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with connection, connection.makefile("rb") as stream, contextlib.suppress(OSError):
            frames = iter(lambda: stream.read(int.from_bytes(stream.read(4))), b"")
            next(frames, None)
            connection.sendall(jute(struct.pack(">iiq", 0, 30_000, 1) + jute(bytes(16))))
            for frame in frames:
                xid, operation = struct.unpack_from(">ii", frame)
                with self.lock:
                    self.operations.add(operation)
                    # Keeper closes the connection at an operation that it does not know.
                    if operation not in (EXISTS, GET_DATA, GET_ACL, GET_CHILDREN, SYNC, PING, ADD_WATCH, CLOSE):
                        return
                    body = self._answer(connection, operation, frame[8:])
                    header = struct.pack(">iqi", xid, self.zxid, NO_NODE if body is None else 0)
                    connection.sendall(jute(header + (body or b"")))

    def _answer(self, connection: socket.socket, operation: int, request: bytes) -> bytes | None:
        end = 4 + int.from_bytes(request[:4])
        path, wants_watch = request[4:end].decode(), any(request[end:])
        if operation in (PING, CLOSE, SYNC):
            return request
        if path not in self.znodes:
            return None
        znode = self.znodes[path]
        if wants_watch:
            self.watches.add((connection, operation, path))
        if operation == GET_DATA:
            return jute(znode.data) + stat(znode)
        if operation == GET_ACL:
            acl = znode.acl or self.open_acl
            entries = b"".join(struct.pack(">i", perms) + jute(scheme) + jute(name) for perms, scheme, name in acl)
            return struct.pack(">i", len(acl)) + entries + stat(znode)
        if operation == GET_CHILDREN:
            names = [jute(it.rpartition("/")[2]) for it in self.znodes if it != "/" and parent_of(it) == path]
            return struct.pack(">i", len(names)) + b"".join(names)
        return stat(znode) if operation == EXISTS else bytes(4)
