"""Delays every fsync of a program. It works on Linux 5.5 or later, also for static programs and without root.

    python slow_fsync.py SECONDS PROGRAM ARGUMENT...
    python slow_fsync.py @FILE PROGRAM ARGUMENT...      FILE contains the seconds, and may be replaced at any time

A seccomp filter suspends fsync, fdatasync and pwrite, and a helper process lets each call continue after the delay. A
pwrite is delayed only if its file was opened with O_DSYNC or O_SYNC, because it then includes a flush. Calls of
different threads are delayed in parallel. The program keeps this process's id, and the helper ends with it.

Suspending a call takes time even without a delay, so a pwrite is suspended only if it writes whole sectors. That covers
both servers: Oxkeeper uses O_DSYNC only together with O_DIRECT, and Apache ZooKeeper does not use it.
"""

import ctypes
import fcntl
import math
import os
import platform
import select
import struct
import sys
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple


class _Calls(NamedTuple):
    """The audit number of an architecture, and its system call numbers."""

    architecture: int
    seccomp: int
    fsync: int
    fdatasync: int
    pwrite: int


_CALLS = {"x86_64": _Calls(0xC000003E, 317, 74, 75, 18), "aarch64": _Calls(0xC00000B7, 277, 82, 83, 68)}
_SECTOR = 512
#: How often the delay is read again while a call waits.
_POLL_S = 0.05
# Constants of linux/prctl.h, linux/filter.h and linux/seccomp.h.
_SET_NO_NEW_PRIVS, _SET_TIMERSLACK = 38, 29
_LOAD, _JUMP_IF_EQUAL, _JUMP_IF_ANY_BIT, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _USER_NOTIF = 0x7FFF0000, 0x7FC00000
_SET_MODE_FILTER, _NEW_LISTENER, _CONTINUE = 1, 8, 1
_NOTIF_RECV, _NOTIF_SEND, _NOTIF_SIZE = 0xC0502100, 0xC0182101, 80
_LIBC = ctypes.CDLL(None, use_errno=True)


def command(delay_s: float) -> list[str]:
    """The words to put before a command line."""
    return [sys.executable, __file__, str(delay_s)]


class Disk:
    """A delay that can be changed while the program runs. It is stored in `file`, and starts at zero."""

    def __init__(self, file: Path) -> None:
        self.file = file
        #: The words to put before a command line.
        self.command = [sys.executable, __file__, f"@{file}"]
        self.restore()

    def delay(self, seconds: float) -> None:
        """Sets the delay, also for the calls that already wait."""
        temporary = self.file.with_suffix(".new")
        temporary.write_text(str(seconds))
        temporary.replace(self.file)

    def stall(self) -> None:
        self.delay(math.inf)

    def restore(self) -> None:
        self.delay(0)


def _install_filter(calls: _Calls) -> int:
    """Returns the descriptor on which the suspended calls are announced."""
    program = [
        (_LOAD, 0, 0, 4),
        (_JUMP_IF_EQUAL, 0, 6, calls.architecture),
        (_LOAD, 0, 0, 0),
        (_JUMP_IF_EQUAL, 5, 0, calls.fsync),
        (_JUMP_IF_EQUAL, 4, 0, calls.fdatasync),
        (_JUMP_IF_EQUAL, 0, 2, calls.pwrite),
        (_LOAD, 0, 0, 32),  # The third argument, which is the length.
        (_JUMP_IF_ANY_BIT, 0, 1, _SECTOR - 1),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _USER_NOTIF),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    _LIBC.prctl(_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    listener = int(_LIBC.syscall(calls.seccomp, _SET_MODE_FILTER, _NEW_LISTENER, header))
    if listener < 0:
        sys.exit(f"cannot install the seccomp filter that delays fsync: {os.strerror(ctypes.get_errno())}")
    return listener


def _flushes(thread: int, descriptor: int) -> bool:
    info = Path(f"/proc/{thread}/fdinfo/{descriptor}").read_text()
    return bool(int(info.partition("flags:")[2].split()[0], 8) & os.O_DSYNC)


def _continue(listener: int, call: int) -> None:
    fcntl.ioctl(listener, _NOTIF_SEND, struct.pack("QqiI", call, 0, 0, _CONTINUE))


def _delay_calls(listener: int, program: int, calls: _Calls, delay_s: Callable[[], float]) -> None:
    """Lets suspended calls continue until the descriptor `program` shows that the program has ended."""
    _LIBC.prctl(_SET_TIMERSLACK, 1, 0, 0, 0)
    waiting: deque[tuple[float, int]] = deque()
    while True:
        timeout = min(_POLL_S, max(0, waiting[0][0] + delay_s() - time.monotonic())) if waiting else None
        readable = select.select([listener, program], [], [], timeout)[0]
        if program in readable:
            return
        try:
            if readable:
                arrived, notification = time.monotonic(), bytearray(_NOTIF_SIZE)
                fcntl.ioctl(listener, _NOTIF_RECV, notification)
                call, thread, _, number, _, _, descriptor = struct.unpack_from("QIIiIQQ", notification)
                if number != calls.pwrite or _flushes(thread, descriptor):
                    waiting.append((arrived, call))
                else:
                    _continue(listener, call)
            while waiting and waiting[0][0] + delay_s() <= time.monotonic():
                _continue(listener, waiting.popleft()[1])
        except FileNotFoundError:
            pass  # The call was interrupted by a signal, or its thread has ended.


def main() -> None:
    calls = _CALLS.get(platform.machine()) or sys.exit(f"fsync cannot be delayed on {platform.machine()}")
    # Some builds of Python lack `os.pidfd_open`.
    listener, program = _install_filter(calls), _LIBC.pidfd_open(os.getpid(), 0)
    if os.fork():
        os.execvp(sys.argv[2], sys.argv[2:])
    delay = sys.argv[1]
    # The filter applies to this helper too, but it makes none of those calls.
    _delay_calls(listener, program, calls, lambda: float(Path(delay[1:]).read_text() if delay[0] == "@" else delay))


if __name__ == "__main__":
    main()
