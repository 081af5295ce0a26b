"""Measures a command or a function, and checks its result."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from compat.support import harness, rawclient
from compat.support.commands import Result, environment
from compat.support.measure import cpu_seconds, memory_mib
from compat.support.report import progress
from compat.timings.results import Sample
from compat.timings.sites import Site

#: The exit codes of `timeout` after it has killed a command, and of the shell for an unknown command.
_KILLED, _UNKNOWN_COMMAND = 137, 127
_POLL_S = 0.003


class Capped(Exception):
    """The work has not ended within its limit."""


def wait_for(condition: Callable[[], object], seconds: float) -> None:
    """Polls more often than `harness.until`, whose pauses would show in a measurement."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise Capped
        time.sleep(_POLL_S)


@contextlib.contextmanager
def judged(sample: Sample) -> Iterator[None]:
    """Marks `sample` if the block reaches a cap, or if one of its checks or connections fails."""
    try:
        yield
    except Capped as error:
        sample.state, sample.note = "capped", str(error)
    except (AssertionError, OSError, ValueError, KeyError, rawclient.Closed) as error:
        progress(f"{type(error).__name__}: {str(error)[-2000:]}")
        sample.state = "failed"


@contextlib.contextmanager
def measured(*sites: Site) -> Iterator[Sample]:
    """Measures the block, and what it costs the first server of each site. The sites share one link, if any."""

    def received() -> int:
        return sum(int(site.server.srvr()["Received"]) for site in sites)

    def server_cpu_s() -> float:
        return sum(cpu_seconds(site.server.process.pid) for site in sites)

    sample, link = Sample(), sites[0].link
    # This resets the server's peak to its present size.
    Path(f"/proc/{sites[0].server.process.pid}/clear_refs").write_text("5")
    requests, round_trips, cpu_s = received(), link.round_trips if link else 0, server_cpu_s()
    began = time.monotonic()
    with judged(sample):
        yield sample
    sample.seconds = time.monotonic() - began
    sample.server_cpu_s = server_cpu_s() - cpu_s
    sample.peak_mib = memory_mib(sites[0].server, "VmHWM")
    sample.round_trips = link.round_trips - round_trips if link else None
    # Each server also counts one of our own `srvr`.
    sample.requests = max(0, received() - requests - len(sites))


class Process:
    """A command whose output goes to files, and which is killed after `cap_s`.

    GNU time reports its peak memory, because the `ru_maxrss` of a direct child starts at the size of this process.
    """

    def __init__(self, words: Sequence[object], directory: Path, cap_s: float) -> None:
        self.output, self._errors, self._peak = (directory / name for name in ("stdout", "stderr", "peak"))
        launcher: list[object] = ["time", "--quiet", "--format=%M", "--output", self._peak]
        launcher += ["timeout", "--foreground", "--signal=KILL", "--kill-after=1", cap_s]
        with self.output.open("wb") as output, self._errors.open("wb") as errors:
            self._process = subprocess.Popen(
                list(map(str, [*launcher, *words])),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=errors,
                env=environment(),
                start_new_session=True,
            )
        self._cpu_s = 0.0

    def interrupt(self) -> None:
        """Presses Ctrl-C, which GNU time itself ignores. The command is killed if it runs for another second."""
        os.killpg(self._process.pid, signal.SIGINT)

    def wait(self) -> None:
        _, status, usage = os.wait4(self._process.pid, 0)
        self._process.returncode = os.waitstatus_to_exitcode(status)
        self._cpu_s = usage.ru_utime + usage.ru_stime

    def collect(self, sample: Sample) -> Result:
        """After `wait`, adds the command's CPU time and memory to `sample`, and returns its output."""
        sample.cpu_s, sample.peak_mib = self._cpu_s, int(self._peak.read_text()) / 1024
        texts = [file.read_text(errors="replace") for file in (self.output, self._errors)]
        # Truncating a large file would count towards the next command's time.
        self.output.unlink()
        return Result(self._process.returncode, *texts)


def program(words: Sequence[object], is_right: Callable[[Result], object], *sites: Site, code: int = 0) -> Sample:
    """Measures a program, which must exit with `code` and satisfy `is_right`."""
    with measured(*sites) as sample:
        process = Process(words, sites[0].directory, sites[0].cap_s)
        process.wait()
    result = process.collect(sample)
    with judged(sample):
        if result.code == _KILLED and sample.seconds >= sites[0].cap_s:
            raise Capped
        if result.code == _UNKNOWN_COMMAND and "Command not found" in result.errors:
            sample.state = "missing"
        else:
            is_good = result.code == code and is_right(result)
            assert is_good, f"{words}: exit code {result.code}\n{result.text[-500:]}\n{result.errors[-500:]}"
    return sample


def command(words: Sequence[object], is_right: Callable[[Result], object], *sites: Site, code: int = 0) -> Sample:
    """Measures `oxkeeper` with these arguments."""
    return program([harness.binary(), *words], is_right, *sites, code=code)


def prints(text: str, times: int = 1) -> Callable[[Result], bool]:
    """The check that standard output has `text` exactly this many times."""
    return lambda result: result.text.count(text) == times


def mentions(number: int) -> Callable[[Result], bool]:
    """The check that standard output has this number, with or without separators."""
    return lambda result: bool(re.search(rf"\b({number}|{number:,})\b", result.text))


def contains(text: str) -> Callable[[Result], bool]:
    """The check that standard output has `text`."""
    return lambda result: text in result.text
