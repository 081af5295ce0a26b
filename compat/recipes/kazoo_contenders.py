"""kazoo clients that compete with Lock or Election until standard input ends.

The argument is a plan as `contenders` writes it. `events` describes the output.
"""

import logging
import os
import random
import sys
import threading
import time
from pathlib import Path

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException

TICK_S = 0.05
#: A tick that is later than this is reported as a pause of the process.
PAUSE_S = 0.1
#: By default, kazoo's delay grows to many session timeouts, and a release is not retried.
RETRY = {"max_tries": -1, "max_delay": 0.5}


def emit(name: str, kind: str, detail: object = "") -> None:
    os.write(sys.stdout.fileno(), f"{time.monotonic()} {name} {kind} {detail}\n".encode())


def report_pauses(library: str) -> None:
    previous = time.monotonic()
    while True:
        time.sleep(TICK_S)
        current = time.monotonic()
        if (late := current - previous - TICK_S) > PAUSE_S:
            emit(library, "paused", late)
        previous = current


class Contender:
    """One client with a session of its own."""

    def __init__(self, line: str) -> None:
        self.name, self.recipe, self.path, hosts, session_ms, hold_ms, seed, naming = line.split()
        self.patterns = ["-lock-"] if naming == "curator-mutex" else []
        self.hold_s, self.random = int(hold_ms) / 1000, random.Random(seed)
        self.is_connected = self.is_holding = False
        self.state = threading.Condition()
        logger = logging.getLogger(self.name)
        self.client = KazooClient(
            hosts, int(session_ms) / 1000, connection_retry=RETRY, command_retry=RETRY, logger=logger
        )
        self.client.add_listener(self.changed)
        self.connection = ""

    def run(self) -> None:
        self.client.start_async().wait()
        while True:
            try:
                lock = self.client.Lock(self.path, self.name, extra_lock_patterns=self.patterns)
                if self.recipe == "Election":
                    election = self.client.Election(self.path, self.name)
                    if self.patterns:
                        election.lock = lock
                    election.run(self.hold)
                else:
                    with lock:
                        self.hold()
            except KazooException as error:
                emit(self.name, "error", repr(error))
                time.sleep(RETRY["max_delay"])

    def hold(self) -> None:
        with self.state:
            if not self.is_connected:
                return
            self.is_holding = True
            emit(self.name, "acquired", self.connection)
            self.state.wait(self.hold_s * self.random.uniform(0.5, 1.5))
            if self.is_holding:
                self.is_holding = False
                emit(self.name, "released")

    def changed(self, state: str) -> None:
        with self.state:
            self.is_connected = state == KazooState.CONNECTED
            if self.is_connected:
                self.connection = f"{self.client.client_id[0]:#x} port {self.port()}"
                emit(self.name, "connected", self.connection)
            else:
                emit(self.name, "lost" if state == KazooState.LOST else "suspended")
                self.is_holding = False
                self.state.notify()

    def port(self) -> object:
        try:
            # The address has no public accessor.
            return self.client._connection._socket.getpeername()[1]
        except OSError:
            return "unknown"


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    for line in Path(sys.argv[1]).read_text().splitlines():
        threading.Thread(target=Contender(line).run, daemon=True).start()
    threading.Thread(target=report_pauses, args=("kazoo",), daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    main()
