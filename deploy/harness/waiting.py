"""Waits for conditions, and prints progress and measurements."""

import contextlib
import time
from collections.abc import Callable

#: The default limit of a wait. It allows for a rollout on an overloaded machine.
LIMIT_S = 420
POLL_S = 1
FIGURES_PREFIX = "figures: "


def say(text: str) -> None:
    """Prints a line of progress with the time in UTC, which the pods' logs also use."""
    # A reader that has gone away must not keep a run from cleaning up.
    with contextlib.suppress(OSError):
        print(time.strftime("%H:%M:%S", time.gmtime()), text, flush=True)


def figures(**measured: object) -> None:
    """Prints measurements, which pytest's summary repeats."""
    print(FIGURES_PREFIX + " ".join(f"{name}={value}" for name, value in measured.items()), flush=True)


def wait[T](what: str, probe: Callable[[], T | None], limit: float = LIMIT_S) -> T:
    """Returns the first true result of `probe`, or fails after `limit` seconds."""
    say(f"waiting until {what}")
    deadline = time.monotonic() + limit
    while not (result := probe()):
        assert time.monotonic() < deadline, f"gave up after {limit} s of waiting until {what}"
        time.sleep(POLL_S)
    return result


def holds(what: str, probe: Callable[[], object], seconds: float = 25) -> None:
    """Fails unless `probe` stays true, to show that something does not happen."""
    say(f"checking for {seconds} s that {what}")
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        time.sleep(POLL_S)
        assert probe(), f"it is no longer true that {what}"
