"""The pytest plugin of all suites. `pytest.ini` loads it.

It gives every test a time limit, puts the tools of `cargo xtask install` on the path, and lists
skipped tests in the form that `cargo xtask test` reads.
"""

import os
import signal
from collections.abc import Generator
from pathlib import Path
from types import FrameType

import pytest

#: Time limit of a test's setup, of the test itself and of its teardown, each. Some suites replace
#: the limit of the test itself with their own, which the marker `limit` changes.
LIMIT_S = 300
TOOLS = Path(__file__).resolve().parents[1] / ".cache/bin"


def pytest_configure() -> None:
    os.environ["PATH"] = f"{TOOLS}{os.pathsep}{os.environ.get('PATH', os.defpath)}"


def _expired(_signal: int, _frame: FrameType | None) -> None:
    pytest.fail(f"the test was stopped after its limit of {LIMIT_S} s")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def _limit() -> Generator[None, object, object]:
    """Wraps one phase of a test. It is the outermost wrapper, so a suite's own alarm replaces it."""
    previous = signal.signal(signal.SIGALRM, _expired)
    signal.alarm(LIMIT_S)
    try:
        return (yield)
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, previous)


pytest_runtest_setup = pytest_runtest_call = pytest_runtest_teardown = _limit


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for report in terminalreporter.stats.get("skipped", []):
        _file, _line, reason = report.longrepr
        reason = " ".join(reason.removeprefix("Skipped: ").split())
        terminalreporter.write_line(f"skipped test: {config.rootpath.name}/{report.nodeid}\t{reason}")
