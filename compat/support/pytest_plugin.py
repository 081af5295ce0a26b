"""The pytest plugin of all suites. `pytest.ini` loads it.

It gives every test a time limit, puts the tools of `cargo xtask install` on the path, and lists
skipped tests in the form that `cargo xtask test` reads.
"""

import os
import signal
from collections.abc import Generator
from pathlib import Path

import pytest

#: Time limit of a test's setup, of the test itself and of its teardown, each.
LIMIT_S = 300
TOOLS = Path(__file__).resolve().parents[1] / ".cache/bin"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "limit(seconds): the time limit of the test, without setup and teardown")
    os.environ["PATH"] = f"{TOOLS}{os.pathsep}{os.environ.get('PATH', os.defpath)}"


def _limited(seconds: int) -> Generator[None, object, object]:
    message = f"the test was stopped after its limit of {seconds} s"
    previous = signal.signal(signal.SIGALRM, lambda *_: pytest.fail(message))
    signal.alarm(seconds)
    try:
        return (yield)
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, previous)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    marker = item.get_closest_marker("limit")
    return (yield from _limited(marker.args[0] if marker else LIMIT_S))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_setup() -> Generator[None, object, object]:
    return (yield from _limited(LIMIT_S))


pytest_runtest_teardown = pytest_runtest_setup


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for report in terminalreporter.stats.get("skipped", []):
        _file, _line, reason = report.longrepr
        reason = " ".join(reason.removeprefix("Skipped: ").split())
        terminalreporter.write_line(f"skipped test: {config.rootpath.name}/{report.nodeid}\t{reason}")
