"""Changes of who serves whom: dynamic reconfiguration, read-only mode, local sessions.

    compat/.cache/venv/bin/python -m pytest compat/membership --kinds apache-3.9.7            proves the tests
    compat/.cache/venv/bin/python -m pytest compat/membership --kinds oxkeeper                 tests our server
    compat/.cache/venv/bin/python -m pytest compat/membership --kinds apache-3.9.7,oxkeeper,mixed
"""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

import harness  # noqa: E402
from blackbox.conftest import (  # noqa: E402,F401  (fixtures and hooks that work here as they do there)
    _end_servers,
    clients,
    summary,
    pytest_runtest_call,
    pytest_runtest_makereport,
    pytest_terminal_summary,
)

OURS, APACHE = "oxkeeper", "apache-3.9.7"
#: One of ours among Apache's, and one of Apache's among ours. The last of an ensemble leads first.
MIXED = (f"{APACHE}+{APACHE}+{OURS}", f"{OURS}+{OURS}+{APACHE}")


def pytest_addoption(parser):
    try:
        parser.addoption("--kinds", default=OURS, help="comma-separated kinds of server to start")
    except ValueError:
        pass  # the suite next door, run together with this one, has added it


def ensembles(config):
    """The kinds of the three servers of each ensemble to test: `--kinds` names a kind, `mixed`, or three with +."""
    names = config.getoption("--kinds").replace("mixed", ",".join(MIXED)).split(",")
    return {name: name.split("+") if "+" in name else [name] * 3 for name in names}


def pytest_configure(config):
    config.addinivalue_line("markers", "limit(seconds): the test fails when it runs longer (default 120)")
    for kind in {kind for kinds in ensembles(config).values() for kind in kinds}:
        if reason := harness.unavailable(kind):
            raise pytest.UsageError(reason)


@pytest.fixture(autouse=True)
def _ports():
    """Every test has new servers; together they need more ports than there are."""
    with harness.borrowed_ports():
        yield


def pytest_generate_tests(metafunc):
    """`kinds` are those of three servers, `kind` is for a test of a single one."""
    found = ensembles(metafunc.config)
    if "kinds" in metafunc.fixturenames:
        metafunc.parametrize("kinds", list(found.values()), ids=list(found), scope="session")
    if "kind" in metafunc.fixturenames:
        metafunc.parametrize("kind", list(dict.fromkeys(kinds[0] for kinds in found.values())), scope="session")
