"""A transparent TCP proxy with an idle timeout. The called member sees the proxy's address, and not the caller's."""

import contextlib
import select
import socket
import threading

from compat.availability.grey import network


class IdleProxy:
    """Relays connections to `target`. It closes an idle one, or with `forgets` discards its bytes from then on."""

    def __init__(self, target: tuple[str, int], idle_s: float, forgets: bool) -> None:
        self.target, self.idle_s, self.forgets = target, idle_s, forgets
        #: The numbers of connections that were relayed, and that have reached the idle timeout.
        self.relayed = self.timed_out = 0
        threading.Thread(target=self._accept, args=(network.intercept(*target),), daemon=True).start()

    def _accept(self, listener: socket.socket) -> None:
        while True:
            threading.Thread(target=self._relay, args=(listener.accept()[0],), daemon=True).start()

    def _relay(self, caller: socket.socket) -> None:
        with contextlib.suppress(OSError), caller, socket.create_connection(self.target) as callee:
            self.relayed += 1
            sinks = {caller: callee, callee: caller}
            for end in sinks:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while readable := select.select(sinks, [], [], self.idle_s)[0]:
                if not (block := readable[0].recv(1 << 16)):
                    return
                sinks[readable[0]].sendall(block)
            self.timed_out += 1
            while self.forgets and sinks:
                source = select.select(sinks, [], [])[0][0]
                with contextlib.suppress(OSError):
                    if source.recv(1 << 16):
                        continue
                del sinks[source]
