"""Clients that run `oxkeeper lock` again and again, until standard input ends.

The argument is a plan as `contenders` writes it. `events` describes the output. A hold lasts from the command's first
output until its last process has died, whatever `oxkeeper lock` believes. All these processes ignore SIGTERM.
"""

import os
import random
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

from compat.recipes.kazoo_contenders import emit, report_pauses
from compat.support import commands, harness

#: Only the command's processes write to the FIFO in $1, so its end shows that all of them are gone.
SCRIPT = 'trap "" TERM; exec >"$1"; echo "$OXKEEPER_LOCK_TOKEN"; sleep "$2" & wait'
#: The share of the holds in which `oxkeeper lock` itself is killed or stopped.
SIGNALLED_SHARE = 0.15
RETRY_S = 0.5


def contend(line: str, directory: Path) -> None:
    name, _, path, hosts, session_ms, hold_ms, seed, naming = line.split()
    rng, fifo = random.Random(seed), directory / f"{name}.fifo"
    os.mkfifo(fifo)
    flags = ["-c", hosts, "--session-timeout", f"{session_ms}ms", "--naming", naming]
    running: list[subprocess.Popen[bytes]] = []
    threading.Thread(target=observe, args=(name, fifo, running, random.Random(name + seed)), daemon=True).start()
    while True:
        seconds = int(hold_ms) / 1000 * rng.uniform(0.5, 1.5)
        words = [harness.binary(), "lock", *flags, path, "--", "sh", "-c", SCRIPT, "sh", fifo, f"{seconds:.3f}"]
        running[:] = [subprocess.Popen(words, stdin=subprocess.DEVNULL, env=commands.environment())]
        emit(name, "exited", running[0].wait())
        time.sleep(RETRY_S)


def observe(name: str, fifo: Path, running: list[subprocess.Popen[bytes]], rng: random.Random) -> None:
    """Reports each hold of one client, whose current `oxkeeper lock` is in `running`."""
    while True:
        with fifo.open() as output:
            process = running[0]
            # A second line would be an overlap of this client with itself.
            for token in output:
                emit(name, "acquired", f"token {token.strip()}")
                if rng.random() < SIGNALLED_SHARE:
                    number = rng.choice([signal.SIGKILL, signal.SIGSTOP])
                    emit(name, "signalled", number.name)
                    process.send_signal(number)
        emit(name, "released")
        process.send_signal(signal.SIGCONT)


def main() -> None:
    plan = Path(sys.argv[1])
    for line in plan.read_text().splitlines():
        threading.Thread(target=contend, args=(line, plan.parent), daemon=True).start()
    threading.Thread(target=report_pauses, args=("command",), daemon=True).start()
    sys.stdin.read()
    # `contenders` has made this process the leader of a group, which includes each `oxkeeper lock`.
    os.killpg(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main()
