"""The options, hooks and fixtures of all suites."""

import pytest

from compat.support import harness
from compat.support.clients import Clients

pytest_plugins = ["compat.support.pytest_plugin"]

OURS, APACHE = "oxkeeper", "apache-3.10.0"
#: The ensembles that `--kinds mixed` stands for. The last server of an ensemble leads first.
MIXED = f"{APACHE}+{APACHE}+{OURS},{OURS}+{OURS}+{APACHE}"
#: The time limit of a test without the marker `limit`, by suite. Other suites have the default of the plugin.
#: The first run of a test in `applications` includes a large download.
LIMITS_S = {"applications": 1200, "pod": 90} | dict.fromkeys(
    ["availability", "backup", "blackbox", "clickhouse", "keeper", "membership", "ops", "security", "upgrade"], 120
)
#: These suites can test an image, a package or a running server, without the servers that `--kinds` names.
INDEPENDENT_SUITES = {"packages", "pod", "traps"}
_summaries = []


def pytest_addoption(parser):
    parser.addoption("--kinds", default="", help=f"comma-separated kinds of server, of {', '.join(harness.KINDS)}")


def ensembles(config):
    """The kinds of the three servers of each ensemble to test: `--kinds` names a kind, `mixed`, or three with +."""
    names = (config.getoption("--kinds") or OURS).replace("mixed", MIXED).split(",")
    return {name: name.split("+") if "+" in name else [name] * 3 for name in names}


def pytest_generate_tests(metafunc):
    """The argument `kinds` has the kinds of three servers, and `kind` that of a single one."""
    found = ensembles(metafunc.config)
    if "kinds" in metafunc.fixturenames:
        metafunc.parametrize("kinds", list(found.values()), ids=list(found), scope="session")
    if "kind" in metafunc.fixturenames:
        metafunc.parametrize("kind", list(dict.fromkeys(kinds[0] for kinds in found.values())), scope="session")


def pytest_collection_modifyitems(config, items):
    for item in items:
        if (seconds := LIMITS_S.get(item.path.parent.name)) and not item.get_closest_marker("limit"):
            item.add_marker(pytest.mark.limit(seconds))
    if {item.path.parent.name for item in items} - INDEPENDENT_SUITES:
        for kind in {kind for kinds in ensembles(config).values() for kind in kinds}:
            if reason := harness.unavailable(kind):
                raise pytest.UsageError(reason)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failure shows the end of the log of every server that runs."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for server in harness.RUNNING:
            report.sections.append((f"log of {server}: {server.log}", server.log_tail()))


def pytest_terminal_summary(terminalreporter):
    if _summaries:
        terminalreporter.section("measured")
        for line in _summaries:
            terminalreporter.write_line(line)


@pytest.fixture(scope="session")
def summary():
    """Collects one line of figures for the end of the run."""
    return _summaries.append


@pytest.fixture
def clients():
    """Opens kazoo clients that are closed at the end of the test."""
    opened = Clients()
    yield opened
    opened.close()


@pytest.fixture(scope="module")
def ensemble(kind, tmp_path_factory):
    """Three servers of one kind, shared by the tests of a module."""
    group = harness.Ensemble([kind] * 3, tmp_path_factory.mktemp("ensemble")).start()
    yield group
    for server in group.running():
        server.kill()


@pytest.fixture(autouse=True)
def _end_servers():
    """Ends the servers that a test has started, and frees their ports: the suites need more than the range has."""
    shared = list(harness.RUNNING)
    with harness.borrowed_ports():
        yield
        harness.end_all(except_for=shared)


@pytest.fixture(scope="module", autouse=True)
def _ports_of_the_module():
    with harness.borrowed_ports():
        yield
