"""Two clients that measure how long ordinary requests wait while something else happens on their server."""

import contextlib
import multiprocessing
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from multiprocessing.connection import Connection

from compat.support import harness
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, SESSION_TIMEOUT_MS
from compat.support.sessions import connect

PATH = "/bystander"
#: The pause between a reply and the next request.
PAUSE_S = 0.001


@dataclass
class Waits:
    """The latency of each request, and the duration of the `with` block."""

    reads_s: list[float] = field(default_factory=list)
    writes_s: list[float] = field(default_factory=list)
    took_s: float = 0


def _repeat(port: int, request: tuple[int, bytes], control: Connection) -> None:
    latencies: list[float] = []
    with connect(port, wait_s=LIMIT_S, timeout_ms=SESSION_TIMEOUT_MS) as client:
        client.call(*ops.create(PATH))
        control.send(None)
        control.recv()
        while not latencies or not control.poll():
            began = time.monotonic()
            client.call(request[0], request[1], timeout=LIMIT_S).ok()
            latencies.append(time.monotonic() - began)
            client.log.clear()
            time.sleep(PAUSE_S)
        control.send(latencies)


@contextlib.contextmanager
def bystanders(server: harness.Server, after_s: float = 0.2) -> Iterator[Waits]:
    """Reads and writes on `server` during the `with` block, and for `after_s` longer to include deferred work.

    Each client has a process of its own, so the caller's work does not delay it. The result is filled in at the end.
    """
    waits = Waits()
    with contextlib.ExitStack() as stack:
        controls = []
        for request in (ops.get_data(PATH), ops.set_data(PATH, bytes(100))):
            control, childs_end = multiprocessing.Pipe()
            # A forked child would keep the caller's connections open after the caller has closed them.
            process = multiprocessing.get_context("spawn").Process(
                target=_repeat, args=(server.client_port, request, childs_end), daemon=True
            )
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
            childs_end.close()
            controls.append(control)
        for control in controls:
            control.recv()
        for control in controls:
            control.send(None)
        time.sleep(10 * PAUSE_S)
        began = time.monotonic()
        yield waits
        waits.took_s = time.monotonic() - began
        time.sleep(after_s)
        for control in controls:
            control.send(None)
        waits.reads_s, waits.writes_s = (control.recv() for control in controls)
