"""Compiles the driver programs, and talks to them.

A driver opens one session, trying its hosts in order, and closes the session at the end of its input. It reads one
command from each line. Arguments contain no spaces.

| command | results |
|---|---|
| `session`, `server` | the session id; the address of the connected server |
| `create PATH DATA FLAGS` | the created path |
| `set PATH DATA VERSION` | the new version |
| `get PATH`, `watch-data PATH` | the data |
| `watch-exists PATH` | none |
| `watch-children PATH` | the children |
| `multi OPERATION...` | for each operation `CODE`, `CODE:PATH` or `CODE:VERSION` |
| `create-private PATH DATA` (C only) | the path, with an ACL of the session's identities |
| `pipeline PATH COUNT` (C only) | none; sends this many `exists` requests, and waits only for the last reply |
| `state` (C only) | the current state of the session |
| `acl PATH` (C only) | `SCHEME:ID:PERMISSIONS` for each entry |

The operations of a multi are `create` and `set` as above, `delete PATH VERSION` and `check PATH VERSION`.

A driver prints `reply CODE RESULT...` for each command, `event TYPE PATH` for each watch event, and `state NAME` for
each change of its session's state.
"""

import os
import queue
import shutil
import signal
import subprocess
import threading
from pathlib import Path

import pytest

from compat.support.harness import CACHE, until

HERE = Path(__file__).resolve().parent
#: The C client of Debian's source package, compiled with TLS and SASL. Debian's binary package has neither.
SECURE_C_CLIENT = CACHE / "zookeeper-c"
HINT = "`cargo xtask test clients` installs it"

#: The time limit of each wait for a driver.
LIMIT_S = 40
SESSION_TIMEOUT_MS = 10_000

OK, RUNTIME_INCONSISTENCY, CONNECTION_LOSS, SSL_CONNECTION_ERROR = 0, -2, -4, -15
NO_NODE, NO_AUTH, BAD_VERSION, NODE_EXISTS, NOT_EMPTY = -101, -102, -103, -110, -111
PERSISTENT, EPHEMERAL, SEQUENTIAL = 0, 1, 2


def _compile_c(program: Path, needed: Path, *flags: str) -> Path:
    if not shutil.which("gcc"):
        pytest.skip(f"gcc is missing; {HINT}")
    if not needed.exists():
        pytest.skip(f"{needed} is missing; {HINT}")
    compiler = ["gcc", "-Wall", "-Wextra", "-Werror", "-DTHREADED", "-pthread"]
    subprocess.run([*compiler, "-o", str(program), str(HERE / "driver.c"), *flags], check=True)
    return program


def build_c(program: Path) -> Path:
    """Compiles the C driver with Debian's library, or skips the test."""
    return _compile_c(program, Path("/usr/include/zookeeper/zookeeper.h"), "-lzookeeper_mt")


def build_secure_c(program: Path) -> Path:
    """Compiles the C driver with the library that has TLS and SASL, or skips the test."""
    features = ["-DHAVE_OPENSSL_H", "-DHAVE_CYRUS_SASL_H"]
    paths = ["-isystem", str(SECURE_C_CLIENT / "include"), f"-L{SECURE_C_CLIENT}"]
    libraries = ["-lzookeeper", "-lhashtable", "-lssl", "-lcrypto", "-lsasl2", "-lm"]
    return _compile_c(program, SECURE_C_CLIENT / "installed.txt", *features, *paths, *libraries)


def build_go(program: Path) -> Path:
    """Compiles the Go driver without downloading anything, or skips the test."""
    if not shutil.which("go"):
        pytest.skip(f"Go is missing; {HINT}")
    offline = {**os.environ, "GOPROXY": "off", "GOTOOLCHAIN": "local", "CGO_ENABLED": "0"}
    command = ["go", "build", "-buildvcs=false", "-o", str(program)]
    built = subprocess.run(command, cwd=HERE / "go", env=offline, capture_output=True, text=True)
    if built.returncode and "GOPROXY=off" in built.stderr:
        pytest.skip(f"the module go-zookeeper is missing; {HINT}")
    assert built.returncode == 0, built.stderr
    return program


class Driver:
    """A running driver program. Its library logs to standard error, which pytest shows after a failure."""

    def __init__(self, program: Path, hosts: str, *options: str) -> None:
        command = [str(program), hosts, str(SESSION_TIMEOUT_MS), *options]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        #: All states of the session so far.
        self.states: list[str] = []
        self._events: queue.Queue[str] = queue.Queue()
        self._replies: queue.Queue[str] = queue.Queue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout
        receivers = {"state": self.states.append, "event": self._events.put, "reply": self._replies.put}
        with self.process.stdout as lines:
            for line in lines:
                word, _, rest = line.strip().partition(" ")
                receivers[word](rest)

    def _next(self, lines: queue.Queue[str], what: str) -> str:
        try:
            return lines.get(timeout=LIMIT_S)
        except queue.Empty:
            raise AssertionError(f"no {what} within {LIMIT_S} s: {self}") from None

    def call(self, command: str) -> tuple[int, list[str]]:
        """Runs a command, and returns its error code and its results."""
        print(command, file=self.process.stdin, flush=True)
        code, *results = self._next(self._replies, f"reply to `{command}`").split()
        return int(code), results

    def ok(self, command: str) -> list[str]:
        """Runs a command that must succeed, and returns its results."""
        code, results = self.call(command)
        assert code == OK, f"`{command}` failed with {code}: {self}"
        return results

    def session(self) -> int:
        return int(self.ok("session")[0])

    def events(self, count: int) -> list[str]:
        """Waits for the next `count` watch events, each as `TYPE PATH`."""
        return [self._next(self._events, "watch event") for _ in range(count)]

    def wait_state(self, state: str) -> Driver:
        until(lambda: state in self.states, LIMIT_S, lambda: f"the state {state}: {self}")
        return self

    def pause(self) -> None:
        """Returns when all threads of the driver have stopped."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def close(self) -> None:
        """Lets the library close the session, and waits until the driver has ended."""
        assert self.process.stdin
        self.process.stdin.close()
        assert self.process.wait(LIMIT_S) == 0

    def kill(self) -> None:
        """Ends the driver without closing its session."""
        self.process.kill()
        self.process.wait()
        self._reader.join()

    def __repr__(self) -> str:
        return f"driver with the states {self.states} and the exit status {self.process.poll()}"
