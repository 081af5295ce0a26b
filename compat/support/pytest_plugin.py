"""The pytest plugin of all suites. `pytest.ini` loads it.

It gives every test a time limit, leaves slow tests out of the first tier, marks the tests that need
more than our server, puts the tools of `cargo xtask install` on the path, keeps the files of a run
that fails, and lists skipped tests in the form that `cargo xtask test` reads.
"""

import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from compat.support import needs

#: Time limit of a test's setup, of the test itself and of its teardown, each.
LIMIT_S = 300
TOOLS = Path(__file__).resolve().parents[1] / ".cache/bin"
#: The directory of the run's temporary files, unless `--basetemp` names one.
FILES = pytest.StashKey[Path]()
#: Whether the setup, the body or the teardown of a test has failed.
HAS_FAILED = pytest.StashKey[bool]()
#: Whether `--first-tier` or `--part` has left out a test.
HAS_LEFT_OUT_TESTS = pytest.StashKey[bool]()
SLOW_MARKER = (
    "slow(only=, but=): the test runs only in the second tier. With `only`, that holds for the cases whose ids start "
    "with this text or one of these texts. With `but`, it holds for all cases except the one with this id"
)
EXTERNAL_MARKER = "external(*needs): the test needs more than our server and Python; compat/support/needs.py sets this"
JDK_PROGRAMS = {"java", "javac", "keytool"}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--first-tier", action="store_true", help="leave out the tests that have the marker `slow`")
    parser.addoption(
        "--part", choices=["basic", "external"], help="run only the tests without, or with, the marker `external`"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    # pytest's own directories are removed by later runs, and those of a failed fixture at once.
    if not config.option.basetemp:
        config.option.basetemp = config.stash[FILES] = Path(tempfile.mkdtemp(prefix="oxkeeper-test-"))
    config.addinivalue_line("markers", "limit(seconds): the time limit of the test, without setup and teardown")
    config.addinivalue_line("markers", SLOW_MARKER)
    config.addinivalue_line("markers", EXTERNAL_MARKER)
    if config.getoption("--part") == "basic":
        sys.addaudithook(_refuse_external_programs)
    os.environ["PATH"] = f"{TOOLS}{os.pathsep}{os.environ.get('PATH', os.defpath)}"


def _refuse_external_programs(event: str, arguments: tuple[Any, ...]) -> None:
    """Fails a basic test that starts Java or a downloaded program, also on a machine that has the program."""
    if event != "subprocess.Popen":
        return
    words = [os.fsdecode(word) for word in arguments[1]]
    program = Path(shutil.which(words[0]) or words[0])
    is_downloaded = program.is_relative_to(TOOLS.parent) and not program.is_relative_to(sys.prefix)
    # A wrapper may precede `java`.
    if is_downloaded or program.name in JDK_PROGRAMS or "java" in words:
        pytest.fail(f"the test starts `{' '.join(words)}`; give the helper that starts it the decorator `needs`")


def pytest_itemcollected(item: pytest.Item) -> None:
    if not isinstance(item, pytest.Function):
        return
    parameters = list(item.callspec.params.values()) if hasattr(item, "callspec") else []
    # A parameter may name a fixture, which the test then gets with `getfixturevalue`.
    names = [*item.fixturenames, *(value for value in parameters if isinstance(value, str))]
    manager = item.session._fixturemanager
    fixtures = [fixture.func for name in names for fixture in manager.getfixturedefs(name, item) or ()]
    if found := needs.find([item.function, parameters, *fixtures]):
        item.add_marker(pytest.mark.external(*sorted(found)))


def _is_slow(item: pytest.Item) -> bool:
    if not (marker := item.get_closest_marker("slow")):
        return False
    case = item.name.partition("[")[2].removesuffix("]")
    return case.startswith(marker.kwargs.get("only", "")) and case != marker.kwargs.get("but")


def _is_left_out(item: pytest.Item) -> bool:
    if item.config.getoption("--first-tier") and _is_slow(item):
        return True
    part = "external" if item.get_closest_marker("external") else "basic"
    return item.config.getoption("--part") not in (None, part)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if left_out := [item for item in items if _is_left_out(item)]:
        config.stash[HAS_LEFT_OUT_TESTS] = True
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if not _is_left_out(item)]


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


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Removes the `tmp_path` of a test that has passed, so that a long run does not fill the disk."""
    report = yield
    item.stash[HAS_FAILED] = item.stash.get(HAS_FAILED, False) or report.failed
    directory = getattr(item, "funcargs", {}).get("tmp_path")
    if report.when == "teardown" and directory and not item.stash[HAS_FAILED]:
        shutil.rmtree(directory, ignore_errors=True)
    return report


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Removes the run's files, unless a test or a fixture has failed or was interrupted."""
    # A file may have only tests of the second tier, or of the other part.
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and session.config.stash.get(HAS_LEFT_OUT_TESTS, False):
        session.exitstatus = pytest.ExitCode.OK
    if not (files := session.config.stash.get(FILES, None)):
        return
    if exitstatus == pytest.ExitCode.OK or not any(files.iterdir()):
        shutil.rmtree(files, ignore_errors=True)
    else:
        print(f"\nThe files of this run are kept in {files}")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for report in terminalreporter.stats.get("skipped", []):
        _file, _line, reason = report.longrepr
        reason = " ".join(reason.removeprefix("Skipped: ").split())
        terminalreporter.write_line(f"skipped test: {config.rootpath.name}/{report.nodeid}\t{reason}")
